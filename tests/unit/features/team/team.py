"""Simulate several operators' folders. Hosts are local directories, so the scripts for the change record really run."""

import json
import os
import shutil
import subprocess
import sys
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime, timedelta
from pathlib import Path

from etcdctl_remote.desired.host.spec import FileSpec
from etcdctl_remote.desired.inventory import reader
from etcdctl_remote.engine.session.task_policy import TaskPolicy
from etcdctl_remote.engine.session.user_interface import UserInterface
from etcdctl_remote.features.team import by_certificates, shared_store
from etcdctl_remote.features.team.recorder import Recorder
from etcdctl_remote.features.team.store_check import check_store, read_records
from etcdctl_remote.pki.generation import Due
from etcdctl_remote.plan.journal import Journal
from etcdctl_remote.plan.journal_entries import journal_path
from etcdctl_remote.tasks.deploy import DEPLOY
from tests.simulation.fake_hosts import LocalHost, fake_session
from tests.simulation.prototypes import built_once

NODES = {f"n{number}": f"192.0.2.{number}" for number in (1, 2, 3)}
RENEW = TaskPolicy("rotate-certs", writes_units=False)
DEPLOY_AS_RELEASED = """
import importlib, json, pathlib, sys
(helper,) = pathlib.Path().glob("tests/unit/*/team/team.py")
team = importlib.import_module(".".join(helper.with_suffix("").parts))
team.OperatorFolder(pathlib.Path(sys.argv[1])).write_inventory(**json.loads(sys.argv[2])).deploy()
"""


@dataclass
class OperatorFolder:
    """One operator's inventory and certificate store. The hosts' directories are beside it, and all folders share them."""

    path: Path
    warnings: list[str] = field(default_factory=list)

    def write_inventory(self, **keys):
        """Write the inventory, with these additional keys."""
        self.path.mkdir(exist_ok=True)
        inventory = {"cluster": "demo", "version": "3.6.18", "nodes": NODES, **keys}
        (self.path / "inventory.yaml").write_text(json.dumps(inventory))
        return self

    def copy(self, name, *without):
        """Return a copy beside this folder, without the files that match these patterns."""
        place = self.path.with_name(name)
        shutil.copytree(self.path, place, symlinks=True, ignore=shutil.ignore_patterns(*without))
        return OperatorFolder(place)

    def node_file(self, node, path="/var/lib/etcdctl-remote/last-change"):
        """Return the local path of a node's file: by default, its change record."""
        return self.path.with_name(node) / path.lstrip("/")

    def unchecked_session(self, hosts=NODES):
        """Return a session whose store has not been checked against the hosts."""

        def host(name):
            return LocalHost(
                name, rename=lambda word: str(self.node_file(name, word)) if word[:1] == "/" else word
            )

        session = fake_session(*map(host, hosts), spec=reader.load(self.path / "inventory.yaml"))
        return replace(
            session,
            access=replace(session.access, proven_by_host=True),
            ui=UserInterface(warn=self.warnings.append),
        )

    def session(self, policy=DEPLOY, hosts=NODES):
        """Return a session as a task gets it: the store has caught up, if it is shared, and has been checked."""
        session = self.unchecked_session(hosts)
        records = read_records(session, policy)
        if session.cluster.pki.shared:
            shared_store.catch_up(session, policy, records)
        return check_store(session, policy, records)

    @contextmanager
    def recording_change(self, policy=DEPLOY, hosts=NODES):
        """Yield a session whose change is recorded on the hosts."""
        session = self.session(policy, hosts)
        recorder = Recorder(session, policy, Journal(journal_path(session.cluster.source)))
        yield recorder.recording_session()
        recorder.finish()

    def renew(self, policy=RENEW, hosts=NODES):
        with self.recording_change(policy, hosts) as session:
            self.install(session, session.certs.prepare(Due(force=True)))

    def renew_without_record(self, only=None):
        """Renew the certificates a minute later, without updating the record, as releases before 0.4.0 do."""
        session = self.unchecked_session()
        later = datetime.now(UTC) + timedelta(minutes=1)
        self.install(
            session, session.certs.store().prepare(session.cluster, later, Due(force=True, only=only))
        )

    def deploy(self):
        with self.recording_change() as session:
            self.install(session, session.certs.prepare())
        return self

    def install(self, session, generation):
        """Save the certificates, record the change, and put them on the session's hosts."""
        session.certs.save(generation)
        session.guards.record_change()
        for node in session.fleet.hosts:
            place = self.node_file(node, f"/etc/etcd/pki/{by_certificates.directory(generation, node)}")
            for folder in (place, self.node_file(node, "/var/lib")):
                folder.mkdir(parents=True, exist_ok=True)
            for name, content in generation.node_files(node).items():
                (place / name).write_bytes(FileSpec("", content).data)
            place.with_name("current").unlink(missing_ok=True)
            place.with_name("current").symlink_to(place.name)

    def edit_record(self, node, edit):
        """Let `edit` change the JSON of a node's change record in place."""
        first, text = self.node_file(node).read_text().splitlines()  # the certificates in use, then JSON
        record = json.loads(text)
        edit(record)
        self.node_file(node).write_text(f"{first}\n{json.dumps(record)}\n")

    @property
    def certificates(self):
        return self.unchecked_session().certs.load().credentials


def deployed_folder(tmp_path, **keys):
    """Return the folder `a`, which has deployed an inventory with these additional keys. `tmp_path` must be empty."""
    folder = OperatorFolder(tmp_path / "a")
    assert not any(tmp_path.iterdir())
    folder.warnings = built_once(
        ("folder", repr(keys)), tmp_path, lambda: folder.write_inventory(**keys).deploy().warnings
    )
    return folder


def deploy_as_released(source, folder, **keys):
    """Let the unpacked `source` of a release deploy from a folder, with these additional inventory keys."""
    command = [sys.executable, "-c", DEPLOY_AS_RELEASED, folder.path, json.dumps(keys)]
    subprocess.run(command, cwd=source, env={**os.environ, "PYTHONPATH": str(source)}, check=True)
