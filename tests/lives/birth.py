"""How a cluster begins: deployed by us or our last release, or by another tool and adopted, attached or replaced."""

import shlex
from contextlib import contextmanager
from dataclasses import dataclass, replace

from etcdctl_remote.features.lab.hosts import write
from etcdctl_remote.features.lab.image import UUTILS
from tests.cluster import adopting, folders, installers
from tests.cluster.attached import owners_files
from tests.lab.fixture_types import MIXED

from . import access

RELEASED = "released"
"""The origin of a cluster that our last release has deployed."""
ORIGINS = (
    {"deployed": ("3.4.23", "3.5.37", "3.6.18", "3.7.5")},
    {"kubespray": ("3.5.37", "3.6.18"), "percona": ("3.5.37", "3.6.18")},
    {RELEASED: ("3.5.37", "3.6.18")},
)
"""Three groups of origins, which are equally likely. Each origin lists its versions of etcd."""
ATTACHED = {"attached-kubespray": ("3.4.23", "3.5.37", "3.6.18"), "attached-percona": ("3.5.37", "3.6.18")}
"""The origins of every third seed."""
ATTACHED_OPTIONS = ("encrypted", "alone")
OPTIONS = ("auth", "clients", "schedule", "encrypted", "shared")
REPLACED = "replaced"
"""The option of a deployed cluster whose hosts first had a failed installation."""
_ADOPTED = {"kubespray": ("adopted", "root"), "percona": ("adopted", "http")}
"""The facts that hold after the adoption of each tool's cluster."""


@dataclass(frozen=True)
class Birth:
    """How a life's cluster begins. Its text form is `kubespray,3.5.37,auth,schedule`."""

    origin: str
    version: str
    options: tuple

    @classmethod
    def parse(cls, text):
        origin, version, *options = text.split(",")
        assert any(origin in kind for kind in (*ORIGINS, ATTACHED)), f"unknown origin: {origin}"
        allowed = (*(ATTACHED_OPTIONS if origin in ATTACHED else OPTIONS), *UUTILS, REPLACED)
        assert set(options) <= set(allowed), f"the options are: {', '.join(allowed)}"
        return cls(origin, version, tuple(options))

    @classmethod
    def at_random(cls, random, *, attached, replaces=False):
        kind = ATTACHED if attached else random.choice(ORIGINS)
        origin, versions = random.choice(list(kind.items()))
        options = ATTACHED_OPTIONS if attached else OPTIONS
        version = random.choice(versions)
        chosen = tuple(name for name in options if random.random() < 0.5)
        return cls(origin, version, (*chosen, REPLACED) if replaces and origin == "deployed" else chosen)

    def __str__(self):
        return ",".join((self.origin, self.version, *self.options))

    @property
    def os(self):
        return next((name for name in self.options if name in UUTILS), MIXED)

    @property
    def hosts(self):
        """The number of hosts that the lab needs. A managed cluster has a spare one."""
        if self.origin not in ATTACHED:
            return 4
        return 1 if "alone" in self.options else 3

    @property
    def facts(self):
        """The facts that hold at the start. They decide which steps can run: see `steps/registry.py`."""
        if self.origin in ATTACHED:
            return frozenset({"attached", "backup", "small-quota", *self.options})
        minor_version = self.version.rpartition(".")[0]
        return frozenset({minor_version, "backup", *self.options, *_ADOPTED.get(self.origin, ())})


@contextmanager
def create_cluster(life, birth, program):
    """Make a cluster with one backup, and the folder of a second operator."""
    life.recipient = folders.new_identity(life.place)
    is_attached = birth.origin in ATTACHED
    with _install_and_attach(life, birth) if is_attached else _create_managed(life, birth, program):
        life.folders = {"a": life.here, "b": folders.copy(life.here, life.place / "b")}
        life.model.facts = birth.facts
        yield


@contextmanager
def _install_and_attach(life, birth):
    """Install another tool's cluster, and attach to it. Its nodes get an `etcdctl.sh`, because the steps write with that."""
    installer = installers.INSTALLERS[birth.origin.removeprefix("attached-")]
    settings = installer.settings | {"quota-backend-bytes": 16 << 20}
    installer = replace(installer, version=birth.version, settings=settings)
    with installers.installed_cluster(life.here, installer, life.place / "old"):
        for node in life.here.nodes:
            command = shlex.join((f"{installer.bin}/etcdctl", *installers.etcdctl_flags(node, installer)))
            write(node, "/usr/local/bin/etcdctl.sh", f'#!/bin/sh\nexec {command} "$@"\n'.encode(), mode=0o755)
        adopting.attach(life.here)
        life.edit(backup=_backup_section(life, birth))
        life.write_keys(number=0)
        life.run("backup")
        life.model.owners_files = owners_files(life.here)
        yield


@contextmanager
def _create_managed(life, birth, program):
    """Make a managed cluster of three. `program`, which may be the last release, runs the tasks."""
    current_program = life.program
    life.program = program
    prepare_hosts = _install_and_adopt if birth.origin in _ADOPTED else _declare
    with prepare_hosts(life, birth):
        _add_clients(life, birth)
        life.run("deploy")
        life.write_keys(number=0)
        life.run("backup")
        if "schedule" in birth.options:
            life.run("backup.schedule --every 1d")
        if "shared" in birth.options:
            key = {"recipients": [life.recipient], "identity": f"{life.place}/identity"}
            life.edit(pki={"shared": {"at": f"{life.place}/shared", **key}})
            life.run("deploy")

        life.program = current_program
        if program != current_program:
            life.run("deploy")
        yield


@contextmanager
def _declare(life, birth):
    """Write the inventory of a new cluster, without the spare host. With `REPLACED`, deploy over a failed installation."""
    life.edit(nodes={access.HOST: None}, backup=_backup_section(life, birth))
    if REPLACED in birth.options:
        installers.fail_to_install(
            replace(life.here, nodes=life.here.nodes[:3]), birth.version, life.place / "old"
        )
        life.run(f"deploy --replace {life.confirm}")
    yield


@contextmanager
def _install_and_adopt(life, birth):
    three = replace(life.here, nodes=life.here.nodes[:3])
    old = life.place / "old"
    installer = replace(installers.INSTALLERS[birth.origin], version=birth.version)
    with installers.installed_cluster(three, installer, old):
        adopting.write_inventory(three)
        life.edit(backup=_backup_section(life, birth))
        life.run(f"adopt --import {old}/ca.crt,{old}/ca.key" if installer.ca else "adopt")
        try:
            yield
        finally:
            installers.uninstall(life.here.node(access.HOST), installer)


def _backup_section(life, birth):
    key = {"encrypt": [life.recipient], "identity": f"{life.place}/identity"}
    return {
        "to": [f"{life.place}/backups"],
        "keep": {"last": 1},
        **(key if "encrypted" in birth.options else {}),
    }


def _add_clients(life, birth):
    if "clients" in birth.options:
        life.edit(auth=False, clients=access.usual_clients(life))
    if "auth" in birth.options:
        life.edit(auth=True)
