"""Add network latency to a node.

Many kernels lack netem, so the node's link is routed through a program that delays packets.
"""

import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.machine import ensure_program, sh
from etcdctl_remote.features.lab.model import LabNode
from tests.waiting import until

INTERFACES = Path("/sys/class/net")


@contextmanager
def delay_round_trips(node: LabNode, milliseconds: float) -> Iterator[None]:
    """Make every round trip to a node take this long during the block."""
    switch = ensure_program("vde_switch", "vde-switch")
    wire = ensure_program("wirefilter", "vde-wirefilter")
    link = _outer_end(node)
    network = (INTERFACES / link / "master").resolve().name
    # Packets go: the node's link → `bridge` → the tap `near` → the delay → the tap `beyond` → the lab's network.
    near, beyond, bridge = (f"{letter}{link[-10:]}" for letter in "nbf")
    with ExitStack() as stack:
        folder = stack.enter_context(tempfile.TemporaryDirectory(prefix="lab-far-"))
        for tap in (near, beyond):
            sh(["ip", "tuntap", "add", "dev", tap, "mode", "tap"])
            stack.callback(sh, ["ip", "link", "del", tap])
        sh(["ip", "link", "add", bridge, "type", "bridge"])
        stack.callback(sh, ["ip", "link", "del", bridge])
        for interface, master in ((near, bridge), (beyond, network), (link, bridge)):
            sh(["ip", "link", "set", interface, "master", master, "up"])
        stack.callback(sh, ["ip", "link", "set", link, "master", network])
        sh(["ip", "link", "set", bridge, "up"])
        # A container engine may drop or masquerade packets that are not from one of its own bridges.
        for table, *rule in (
            ["filter", "FORWARD", "-i", bridge, "-j", "ACCEPT"],
            ["raw", "PREROUTING", "-i", bridge, "-j", "NOTRACK"],
        ):
            sh(["iptables", "-w", "-t", table, "-I", *rule])
            stack.callback(sh, ["iptables", "-w", "-t", table, "-D", *rule])
        sockets = Path(folder, "switch")
        delay = f"{milliseconds / 2:g}"  # for each direction
        stack.enter_context(
            _run_in_background([switch, "--hub", "--tap", near, "--sock", str(sockets)], Path(folder))
        )
        until((sockets / "ctl").exists, "the switch listens")
        stack.enter_context(
            _run_in_background([wire, "-v", f"{sockets}:tap://{beyond}", "-d", delay], Path(folder))
        )
        yield


@contextmanager
def _run_in_background(words: list[str], folder: Path) -> Iterator[None]:
    """Run a program during the block. Its standard input stays open, because it would exit at end of file."""
    with (folder / "log").open("ab") as log:
        program = subprocess.Popen(words, stdin=subprocess.PIPE, stdout=log, stderr=log)
    try:
        yield
    finally:
        program.terminate()
        program.wait(5)


def _outer_end(node: LabNode) -> str:
    """Return the name of this machine's end of a node's veth pair."""
    number = execute(node, "cat /sys/class/net/eth0/iflink").strip()
    return next(
        interface.name
        for interface in INTERFACES.iterdir()
        if (interface / "ifindex").read_text().strip() == number
    )
