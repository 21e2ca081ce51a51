"""Deploy a cluster once, and unpack it on fresh nodes for each test that starts with a running cluster.

That takes a third of the time of a deploy. Tests stay independent, because each gets the original node files, etcd data
and operator's folder. Tests of `deploy` itself must call it.
"""

import shutil
import time
from contextlib import suppress

from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import Lab, LabNode, each
from tests.lab import faults
from tests.lab.fixture_types import NEWEST
from tests.waiting import PATIENCE

from . import drive, preinstalled

SAVE = """systemctl stop etcd && cd / && tar --format=posix -cSpf /.lab/deployed.tar \
    --exclude=etc/hosts --exclude=etc/hostname --exclude=etc/resolv.conf etc usr/local var/lib/etcd var/lib/etcdctl-remote"""
"""Archives a node's files with their exact times, in a folder that a reset does not touch."""
UNPACK = "tar -C / -xpf /.lab/deployed.tar && systemctl daemon-reload"


def restore(lab: Lab) -> None:
    """Give a fresh lab a running cluster. The lab needs a preinstalled release and its original inventory."""
    saved_state = lab.state.with_name(f"{lab.name}.deployed")
    if not saved_state.exists():
        _deploy_and_save(lab)
        shutil.copytree(lab.state, saved_state, symlinks=True)
        return
    assert lab.inventory.read_bytes() == (saved_state / lab.inventory.name).read_bytes()
    shutil.copytree(saved_state, lab.state, symlinks=True, dirs_exist_ok=True)
    _unpack_and_start(lab)


def _deploy_and_save(lab: Lab) -> None:
    """Deploy and save the result. Then reset the nodes, unpack it, and assert that nothing is missing."""
    drive.deploy(lab)
    before = _files(lab)
    each(lab.nodes, lambda node: execute(node, SAVE))
    faults.reset(lab)
    each(lab.nodes, lambda node: execute(node, preinstalled.LINK_CACHED_RELEASE, NEWEST))
    _unpack_and_start(lab)
    changes = drive.differences(before, _files(lab))
    assert not changes, changes
    drive.assert_converged(lab)


def _files(lab: Lab) -> dict[str, str]:
    """List the files below /etc and /usr. That leaves out the release, whose files are links, and etcd's data."""
    return {path: line for path, line in drive.all_files(lab).items() if ":/etc" in path or ":/usr" in path}


def _unpack_and_start(lab: Lab) -> None:
    """Unpack the saved files, and start the members one after the other.

    Started at the same instant, each would wait seven seconds for another's answer. The systemd journal is synced at the
    end, because tests read what it gets after this point.
    """
    each(lab.nodes, lambda node: execute(node, UNPACK))
    for node in lab.nodes:
        execute(node, "systemctl start --no-block etcd")
        _await_peer_port(node)
    each(lab.nodes, lambda node: execute(node, "systemctl start etcd && journalctl --sync"))


def _await_peer_port(node: LabNode) -> None:
    """Wait until a member's peer port answers, which it does before there is a quorum."""
    deadline = time.monotonic() + PATIENCE
    while time.monotonic() < deadline:
        with suppress(OSError):
            drive.served_certificate(node, 2380)
            return
        time.sleep(0.05)
    raise AssertionError(f"{node.name} does not speak to its peers")
