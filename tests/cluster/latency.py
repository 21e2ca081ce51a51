"""Nodes that are far from the others: each packet to and from them is on its way for a while.

Many kernels lack netem. So a node's link leads through a program that holds packets back.
"""

from __future__ import annotations

import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from etcdctl_remote.lab.hosts import execute
from etcdctl_remote.lab.machine import need, sh
from etcdctl_remote.lab.model import LabNode
from tests.waiting import until

INTERFACES = Path("/sys/class/net")


@contextmanager
def delayed(node: LabNode, milliseconds: float) -> Iterator[None]:
    """Have a round trip to a node take that long, from wherever."""
    switch = need("vde_switch", "vde-switch")
    wire = need("wirefilter", "vde-wirefilter")
    link = _outer_end(node)
    network = (INTERFACES / link / "master").resolve().name
    near, beyond, bridge = (f"{letter}{link[-10:]}" for letter in "nbf")
    with ExitStack() as stack:
        folder = stack.enter_context(tempfile.TemporaryDirectory(prefix="lab-far-"))
        for tap in (near, beyond):
            sh(["ip", "tuntap", "add", "dev", tap, "mode", "tap"])
            stack.callback(sh, ["ip", "link", "del", tap])
        sh(["ip", "link", "add", bridge, "type", "bridge"])
        stack.callback(sh, ["ip", "link", "del", bridge])
        for one, master in ((near, bridge), (beyond, network), (link, bridge)):
            sh(["ip", "link", "set", one, "master", master, "up"])
        stack.callback(sh, ["ip", "link", "set", link, "master", network])
        sh(["ip", "link", "set", bridge, "up"])
        # An engine may drop what is not from a bridge of its own, and give it another source address.
        for rule in (
            ["filter", "FORWARD", "-i", bridge, "-j", "ACCEPT"],
            ["raw", "PREROUTING", "-i", bridge, "-j", "NOTRACK"],
        ):
            sh(["iptables", "-w", "-t", rule[0], "-I", *rule[1:]])
            stack.callback(sh, ["iptables", "-w", "-t", rule[0], "-D", *rule[1:]])
        sockets = Path(folder, "switch")
        delay = f"{milliseconds / 2:g}"
        stack.enter_context(_running([switch, "--hub", "--tap", near, "--sock", str(sockets)], Path(folder)))
        until((sockets / "ctl").exists, "the switch listens")
        stack.enter_context(_running([wire, "-v", f"{sockets}:tap://{beyond}", "-d", delay], Path(folder)))
        yield


@contextmanager
def _running(words: list[str], folder: Path) -> Iterator[None]:
    """Run a program for as long; its standard input stays open, for at the end of that it would end."""
    with (folder / "log").open("ab") as log:
        program = subprocess.Popen(words, stdin=subprocess.PIPE, stdout=log, stderr=log)
    try:
        yield
    finally:
        program.terminate()
        program.wait(5)


def _outer_end(node: LabNode) -> str:
    """Name this machine's end of a node's link."""
    number = execute(node, "cat /sys/class/net/eth0/iflink").strip()
    return next(one.name for one in INTERFACES.iterdir() if (one / "ifindex").read_text().strip() == number)
