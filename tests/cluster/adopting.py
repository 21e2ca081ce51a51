"""Adopt a lab's foreign cluster as an operator does, and inspect the result."""

import json
from contextlib import contextmanager

import yaml

from etcdctl_remote.features.lab import releases
from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import each
from tests.lab.writer import PAUSE, writing

from . import drive, installers

ELECTION_TIMEOUT = 1.0


def inspect_hosts(lab, *flags, nodes=None, program=drive.PROGRAM, task="adopt"):
    """Run `adopt --host …` or `attach --host …`, which inspects the hosts and writes the inventory."""
    hosts = [word for node in nodes or lab.nodes for word in ("--host", node.address)]
    login = ("--user", "ops", "--key", str(lab.key), "--known-hosts", str(lab.known_hosts))
    return drive.run(lab, task, "--cluster", lab.name, *login, *hosts, *flags, program=program)


def write_inventory(lab):
    """Run `adopt --host …`, and return the inventory that it wrote and the run.

    Then point the inventory to the lab's release archives.
    """
    done = inspect_hosts(lab)
    assert done.code == 0, done
    inventory = yaml.safe_load(lab.inventory.read_text("utf-8"))
    if "release" not in inventory:
        edit(lab, release={"archive": releases.pattern()})
    return inventory, done


def allow_v2_loss(installer):
    """Return what a script adds to a restore, or to an upgrade to 3.6, if the installer has turned the v2 API on."""
    return ("--allow", "v2-keys") if "enable-v2" in installer.settings else ()


def allow_unknown_clients(installer):
    """Return what a script adds to replace the installer's CA: without its key, the store knows none of its clients."""
    return ("--allow", "locks-out") if installer.ca else ()


def attach(lab, *flags, program=drive.PROGRAM):
    """Attach, and point the inventory to the lab's release archives."""
    done = inspect_hosts(lab, *flags, program=program, task="attach")
    assert done.code == 0, done
    edit(lab, release={"archive": releases.pattern()})
    return done


def edit(lab, **sections):
    """Replace top-level keys of the inventory; None removes one."""
    inventory = yaml.safe_load(lab.inventory.read_text("utf-8")) | sections
    remaining = {key: value for key, value in inventory.items() if value is not None}
    lab.inventory.write_text(yaml.safe_dump(remaining, sort_keys=False), "utf-8")


def managers(lab, installer):
    """Return who runs etcd on each node: `ours`, `theirs`, `nobody`, or `unknown` in the middle of a change."""
    script = """pid=$(pgrep -x etcd) || { echo nobody; exit; }
    if grep -qz ^ETCDCTL_REMOTE_DIGEST= /proc/$pid/environ; then echo ours
    elif grep -q "/$1\\$" /proc/$pid/cgroup && systemctl is-enabled -q "$1"; then echo theirs
    else echo unknown; fi"""
    return each(lab.nodes, lambda node: execute(node, script, installer.unit).strip())


def member_list(lab, installer):
    """Return IDs, names and URLs, through the old installation's own etcdctl and certificates."""
    listed = json.loads(installers.etcdctl(lab.nodes[0], installer, "member", "list", "-w", "json"))
    return listed["header"]["cluster_id"], sorted(listed["members"], key=lambda member: member["ID"])


@contextmanager
def traffic(lab, installer, folder, *, wait=0.2, pause=PAUSE):
    """Write as the cluster's old clients do. Afterwards no write has failed, and every member has them all."""
    with writing(lab, folder, retry=True, wait=wait, pause=pause, scheme=installer.scheme) as logs:
        yield logs
    for mode, log in logs.items():
        assert (len(log.acked) > 30, log.failed) == (True, []), (mode, log.failed[:3])
        for node in lab.nodes:
            words = installers.etcdctl(node, installer, "get", "--prefix", f"{mode}/").split()
            stored = dict(zip(words[::2], words[1::2], strict=True))
            lost = [number for number, _ in log.acked if stored.get(f"{mode}/{number}") != log.value(number)]
            assert lost == []


_LISTING = r"""cd / && find etc usr/local opt var/lib/etcdctl-remote -xdev -printf '%p %y %m %u:%g %l\n' 2>/dev/null | sort
find etc usr/local opt -xdev -type f -print0 | sort -z | xargs -0 cksum"""


def files(lab):
    """List the nodes' programs and configuration with names, permissions and contents, but without times."""
    listings = each(lab.nodes, lambda node: execute(node, _LISTING).splitlines())
    return {f"{node.name}: {line}" for node, lines in zip(lab.nodes, listings, strict=True) for line in lines}
