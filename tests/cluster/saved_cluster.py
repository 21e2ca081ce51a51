"""A cluster as its first deploy left it, for tests that begin with one: deployed once, then unpacked on fresh nodes.

That takes a third of what a deploy takes, and no test depends on another: each finds the nodes' files, etcd's data and
the folder on the laptop as they were. What `deploy` itself does is for tests that call it.
"""

from __future__ import annotations

import shutil
import time
from contextlib import suppress

from etcdctl_remote.lab.hosts import execute
from etcdctl_remote.lab.model import Lab, LabNode, each
from tests.lab import faults
from tests.lab.fixture_types import NEWEST
from tests.waiting import PATIENCE

from . import drive, preinstalled

KEEP = """systemctl stop etcd && cd / && tar --format=posix -cSpf /.lab/deployed.tar \
    --exclude=etc/hosts --exclude=etc/hostname --exclude=etc/resolv.conf etc usr/local var/lib/etcd var/lib/etcdctl-remote"""
"""In a folder that a reset leaves alone, with all there is of a file's time."""
GIVE = "tar -C / -xpf /.lab/deployed.tar && systemctl daemon-reload"


def restore(lab: Lab) -> None:
    """Have a fresh lab with a preinstalled release serve, with the inventory it came with."""
    kept = lab.state.with_name(f"{lab.name}.deployed")
    if not kept.exists():
        _deploy_and_keep(lab)
        shutil.copytree(lab.state, kept, symlinks=True)
        return
    assert lab.inventory.read_bytes() == (kept / lab.inventory.name).read_bytes()
    shutil.copytree(kept, lab.state, symlinks=True, dirs_exist_ok=True)
    _give(lab)


def _deploy_and_keep(lab: Lab) -> None:
    """Deploy, and keep what that made; then prove on the nodes, made fresh, that it is all there was."""
    drive.deploy(lab)
    before = _files(lab)
    each(lab.nodes, lambda node: execute(node, KEEP))
    faults.reset(lab)
    each(lab.nodes, lambda node: execute(node, preinstalled.TAKE, NEWEST))
    _give(lab)
    changes = drive.differences(before, _files(lab))
    assert not changes, changes
    drive.assert_converged(lab)


def _files(lab: Lab) -> dict[str, str]:
    """Take down all files but the release's, which are links, and those that etcd writes."""
    return {path: line for path, line in drive.all_files(lab).items() if ":/etc" in path or ":/usr" in path}


def _give(lab: Lab) -> None:
    """Unpack and start; not all in the same instant, or each would wait seven seconds for another's answer.

    What systemd's journal says of it is there when this ends: tests ask it what came after.
    """
    each(lab.nodes, lambda node: execute(node, GIVE))
    for node in lab.nodes:
        execute(node, "systemctl start --no-block etcd")
        _await_peer_port(node)
    each(lab.nodes, lambda node: execute(node, "systemctl start etcd && journalctl --sync"))


def _await_peer_port(node: LabNode) -> None:
    """Wait until a member speaks to peers: it does so before there is a quorum."""
    deadline = time.monotonic() + PATIENCE
    while time.monotonic() < deadline:
        with suppress(OSError):
            drive.served(node, 2380)
            return
        time.sleep(0.05)
    raise AssertionError(f"{node.name} does not speak to its peers")
