"""Faults for lab nodes: partitions, kills, reboots, full disks and frozen units, and the reset that undoes them."""

import contextlib
import time
from collections.abc import Callable, Iterator, Sequence

from etcdctl_remote.errors import TimedOut
from etcdctl_remote.features.lab.hosts import await_boot, execute
from etcdctl_remote.features.lab.model import Lab, LabNode, each
from tests.lab.scripts import script

BALLAST = "lab-ballast"


# -- the network ---------------------------------------------------------------------------


def cut(one: LabNode, other: LabNode) -> None:
    """Drop all IPv4 and IPv6 packets between two nodes, in both directions. SSH from outside still works."""
    execute(one, script("cut"), *_addresses(other))
    execute(other, script("cut"), *_addresses(one))


def isolate(lab: Lab, node: LabNode) -> None:
    """Cut a node off from all other nodes of the lab."""
    for other in lab.nodes:
        if other != node:
            cut(node, other)


def close(node: LabNode, port: int) -> None:
    """Drop a node's packets from and to a port, whether local or remote. `rejoin` undoes it."""
    execute(node, script("close"), str(port))


def rejoin(lab: Lab) -> None:
    """Undo every cut in a lab."""
    each(lab.hosts, lambda node: execute(node, script("heal")))


@contextlib.contextmanager
def limit_bandwidth(nodes: Sequence[LabNode], megabytes: float) -> Iterator[None]:
    """Limit the nodes' outgoing traffic to this many megabytes a second."""
    limit = 'tc qdisc replace dev eth0 root tbf rate "$1"kbit burst 256kb latency 1s'
    each(list(nodes), lambda node: execute(node, limit, f"{megabytes * 8000:.0f}"))
    try:
        yield
    finally:
        each(list(nodes), lambda node: execute(node, "tc qdisc del dev eth0 root"))


def _addresses(node: LabNode) -> list[str]:
    return [address for address in (node.address, node.address6) if address]


# -- the machine ---------------------------------------------------------------------------


def power_off(node: LabNode) -> None:
    """Kill the container with SIGKILL, so that no process can flush anything."""
    node.handle().kill("SIGKILL")
    _until(node, lambda: node.handle().status == "exited", "did not die")


def power_on(node: LabNode) -> None:
    """Start a node that is off, and wait until it is up."""
    node.handle().start()
    await_boot(node)


def reboot(node: LabNode) -> None:
    """Shut a node down cleanly and start it again, with the same address and disks."""
    node.handle().restart(timeout=30)
    await_boot(node)


def _until(node: LabNode, condition: Callable[[], bool], failure: str) -> None:
    deadline = time.monotonic() + 15
    while not condition():
        if time.monotonic() > deadline:
            raise TimedOut(f"{node.name} {failure} within 15 s")
        time.sleep(0.1)


def kill(node: LabNode, unit: str = "etcd.service") -> None:
    """Send SIGKILL to the main process of a unit."""
    execute(node, 'systemctl kill --kill-who=main -s KILL "$1"', unit)


def freeze(node: LabNode, unit: str = "ssh.service") -> None:
    """Stop every process of a unit (SIGSTOP): the kernel still answers, the program does not."""
    execute(node, 'systemctl kill -s STOP "$1"', unit)


def thaw(node: LabNode, unit: str = "ssh.service") -> None:
    """Undo `freeze`."""
    execute(node, 'systemctl kill -s CONT "$1"', unit)


@contextlib.contextmanager
def frozen(node: LabNode, unit: str = "ssh.service") -> Iterator[None]:
    """Freeze a unit during the block."""
    freeze(node, unit)
    try:
        yield
    finally:
        thaw(node, unit)


@contextlib.contextmanager
def busy(nodes: Sequence[LabNode]) -> Iterator[None]:
    """Give each node half a core and eight busy loops, for an hour at most."""
    loops = "for _ in 1 2 3 4 5 6 7 8; do while :; do :; done & done; wait"
    try:
        for node in nodes:
            node.handle().update(cpu_period=100_000, cpu_quota=50_000)
            execute(node, 'systemd-run -q --collect -u lab-busy -p RuntimeMaxSec=3600 sh -c "$1"', loops)
        yield
    finally:
        for node in nodes:
            node.handle().update(cpu_quota=-1)
            execute(node, "systemctl stop lab-busy || :")


# -- the disk ------------------------------------------------------------------------------


def fill(node: LabNode, folder: str, leave_kb: int = 0) -> None:
    """Fill the disk of a folder until `leave_kb` are free. Use it only on a lab's small disks."""
    execute(node, script("fill"), folder, BALLAST, str(leave_kb))


def free(node: LabNode, folder: str) -> None:
    """Undo `fill`."""
    execute(node, 'rm -f "$1/$2"', folder, BALLAST)


# -- reset ---------------------------------------------------------------------------------


def reset(lab: Lab, nodes: Sequence[LabNode] | None = None) -> None:
    """Return the nodes to their state at the lab's creation, in the same containers.

    This kills etcd and all processes started over SSH, removes new files, restores changed ones, and undoes network
    faults. Nodes that are off are started.
    """
    each(list(nodes or lab.hosts), lambda node: _reset(node, lab.disks))


def _reset(node: LabNode, disks: Sequence[str]) -> None:
    handle = node.handle()
    if handle.status == "paused":
        handle.unpause()
    if handle.status != "running":
        handle.start()
        execute(node, script("alone"))
        await_boot(node)
    execute(node, script("reset"), *disks)
