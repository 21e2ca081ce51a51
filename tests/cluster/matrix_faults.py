"""The faults of the fault matrix: how to cause each on a node, and how to repair it."""

import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass

from etcdctl_remote.errors import Failed
from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import Lab, LabNode, each
from tests.lab import faults

from .matrix_tasks import AWAIT_ANSWER, second_address

ELECTION_TIMEOUT = 1.0
"""Seconds: etcd's election timeout in this lab."""
BRIEF_FAULT = 5.0
"""Seconds that a transient fault lasts."""


def do_nothing(lab: Lab, node: LabNode) -> None:
    """Do nothing to the node."""


@dataclass(frozen=True)
class Fault:
    """A fault on one node: how to cause it and how to repair it."""

    name: str
    strike: Callable[[Lab, LabNode], None] = do_nothing
    heal: Callable[[Lab, LabNode], None] = do_nothing
    prepare: Callable[[Lab, LabNode], None] = do_nothing
    """Prepares the lab for the fault, before the clients start writing."""
    before_task: bool = False
    """Whether it strikes before the task begins."""
    starts: int | None = 0
    """How many starts of the node's etcd the fault itself causes; None if that is unpredictable."""
    partitions: bool = False
    """Whether it partitions the node from the others. A joining etcd then exits, and systemd restarts it."""
    after_each_step: bool = False
    """Whether the task is run once for each step, with a fault after that step on its host. See `STEP_FAULTS`."""

    def __str__(self) -> str:
        return self.name


SHRINK_DISK = """run=$(systemctl is-active etcd); systemctl stop etcd 2>/dev/null; set -e
mkdir -p /var/lib/etcd; mv /var/lib/etcd /var/lib/etcd.big; mkdir /var/lib/etcd
mount -t tmpfs -o size=400m tmpfs /var/lib/etcd; cp -a /var/lib/etcd.big/. /var/lib/etcd/
chown --reference=/var/lib/etcd.big /var/lib/etcd; chmod --reference=/var/lib/etcd.big /var/lib/etcd
[ "$run" != active ] || systemctl start etcd"""
RESTORE_DISK = """run=$(systemctl is-active etcd); systemctl stop etcd 2>/dev/null; set -e
rm -rf /var/lib/etcd.big; cp -a /var/lib/etcd /var/lib/etcd.big; umount /var/lib/etcd
rmdir /var/lib/etcd; mv /var/lib/etcd.big /var/lib/etcd
[ "$run" = inactive ] || { systemctl reset-failed etcd; systemctl start --no-block etcd; }"""
AWAIT_HEALTHY = f"systemctl is-enabled -q etcd 2>/dev/null || exit 0; ({AWAIT_ANSWER}) || :"
"""Waits until a member is healthy, for a limited time. A node whose unit is not enabled is skipped."""
AWAIT_PEER_LINKS = """n=0; while ss -Hti state established '( sport = :2380 or dport = :2380 )' | grep -q backoff:
do n=$((n+1)); [ $n -lt 130 ] || exit 1; sleep 1; done"""
"""Waits for the connections between members.

etcd keeps them through a partition, and each resumes only at its next retransmission, up to two minutes later. So a
member may reach its leader again, but not yet the third member.
"""


def _cut_ssh(lab: Lab, node: LabNode) -> None:
    """Kill all SSH connections, but not the commands that they started. New connections work."""
    execute(node, "pkill -KILL '^sshd'; systemctl reset-failed ssh; systemctl restart ssh")


def _pull_cable(lab: Lab, node: LabNode) -> None:
    """Drop all SSH packets silently, as a pulled cable does."""
    faults.close(node, 22)


def _power_off(lab: Lab, node: LabNode) -> None:
    faults.power_off(node)


def _power_on(lab: Lab, node: LabNode) -> None:
    faults.power_on(node)


def _reboot(lab: Lab, node: LabNode) -> None:
    faults.reboot(node)


def _partition(lab: Lab, node: LabNode) -> None:
    faults.close(node, 2380)


def _partition_briefly(lab: Lab, node: LabNode) -> None:
    faults.close(node, 2380)
    time.sleep(BRIEF_FAULT)
    faults.rejoin(lab)


def _rejoin(lab: Lab, node: LabNode) -> None:
    faults.rejoin(lab)


def _rejoin_peers(lab: Lab, node: LabNode) -> None:
    faults.rejoin(lab)
    each(lab.nodes, lambda node: execute(node, AWAIT_PEER_LINKS))


def _shrink_disks(lab: Lab, node: LabNode) -> None:
    """Give each node's data a small disk, one member at a time."""
    for other in lab.nodes:
        execute(other, SHRINK_DISK)
        execute(other, AWAIT_HEALTHY)


def _fill_disk(lab: Lab, node: LabNode) -> None:
    faults.fill(node, "/var/lib/etcd")


def _restore_disks(lab: Lab, node: LabNode) -> None:
    faults.free(node, "/var/lib/etcd")
    for other in (node, *(other for other in lab.nodes if other != node)):
        execute(other, RESTORE_DISK)
        execute(other, AWAIT_HEALTHY)


def _freeze(lab: Lab, node: LabNode) -> None:
    faults.freeze(node, "etcd.service")
    time.sleep(2 * ELECTION_TIMEOUT)
    with suppress(Failed):  # `reboot` may be shutting the node down, which also ends the freeze
        faults.thaw(node, "etcd.service")


NO_FAULT = Fault("no fault")
"""Not a column of its own: `run_with_fault_after_each_step` begins with such a run."""
PARTITIONED = Fault("2380 partitioned", _partition, _rejoin_peers, partitions=True)
REBOOTED = Fault("node rebooted", _reboot, starts=1)
KILLED_TOOL = Fault("kill -9")
STEP_FAULTS = (KILLED_TOOL, Fault("cable pulled", _pull_cable, _rejoin), REBOOTED)
"""The faults that strike after a step. They take turns by step, and each task starts with a different one."""
FAULTS = (
    Fault("SSH cut", _cut_ssh),
    Fault("one other node down", _power_off, _power_on, before_task=True, starts=1),
    REBOOTED,
    Fault("2380 partitioned for 5 s", _partition_briefly, partitions=True),
    Fault("disk full", _fill_disk, _restore_disks, prepare=_shrink_disks, starts=None),
    Fault("etcd stopped for 2 election timeouts", _freeze),
    PARTITIONED,
    Fault(
        "disk full from the start",
        _fill_disk,
        _restore_disks,
        prepare=_shrink_disks,
        before_task=True,
        starts=None,
    ),
    Fault("struck after each step", after_each_step=True),
)


CLEAN_UP = """systemctl stop etcd 2>/dev/null; umount /var/lib/etcd 2>/dev/null; rm -rf /var/lib/etcd.big
ip addr del "$1/24" dev eth0 2>/dev/null; true"""


def clean_up(lab: Lab) -> None:
    """Remove what a failed cell may have left and a reset of the lab does not remove."""
    for node in lab.nodes:
        if node.handle().status == "running":
            execute(node, CLEAN_UP, second_address(lab))
