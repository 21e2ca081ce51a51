"""How full the disk under a member's data is. Pure, but for the shell that looks."""

from __future__ import annotations

import re
import shlex
from collections.abc import Sequence

from .. import untrusted
from ..quantities import size
from .state import ClusterState, Disk, HostState, Mount

SEGMENT = 64 << 20
"""Bytes that etcd takes for the next file of its log before it needs them: without them it ends."""

_LINE = re.compile(r"\S+ +([0-9]{1,15}) +[0-9]+ +([0-9]{1,15}) +[0-9]{1,3}% +(/.*)", re.ASCII)


def disk(lines: Sequence[str]) -> Disk | None:
    """Read it; of data and log the one with less room. None: not told."""
    found = (_LINE.fullmatch(line) for line in lines)
    disks = [Disk(untrusted.clean(each[3]), int(each[1]) << 10, int(each[2]) << 10) for each in found if each]
    return min(disks, key=lambda each: each.free, default=None)


def mounts(lines: Sequence[str]) -> tuple[Mount, ...]:
    """Read which mounts a member's data waits for."""
    found = (line.partition(" ") for line in dict.fromkeys(lines))
    return tuple(
        Mount(untrusted.clean(unit), untrusted.clean(path))
        for unit, _, path in found
        if unit.endswith(".mount")
    )


def unmounted(host: HostState) -> str:
    """Say of a member whose data is not there because its disk is not, what brings both back; empty if that is not so."""
    units = " ".join(shlex.quote(mount.unit) for mount in host.unmounted)
    places = " and ".join(mount.path for mount in host.unmounted)
    return units and (
        f"{places} is not mounted: `sudo systemctl start {units}` on {host.node}, then `start`; if that disk is lost, "
        f"`replace-node --name {host.node}`, or without a quorum `recover`"
    )


def failing_on_full_disk(now: ClusterState) -> dict[str, str]:
    """Say of members that come and go on a full disk, and happen to serve just now, what `full` says."""
    found = {name: full(host) for name, host in sorted(now.hosts.items()) if host.serving and host.unit.fell}
    return {name: room for name, room in found.items() if room}


def full(host: HostState) -> str:
    """Say of a full disk where it is, how full, and the way back; empty while there is room."""
    seen = host.disk
    if seen is None or seen.free >= SEGMENT:
        return ""
    share = 100 - 100 * seen.free // max(seen.size, 1)
    way = "free space there" if host.serving else "free space there, then `start`; its data is not lost"
    return (
        f"the disk {seen.mount} on {host.node} is full ({share} %, {size(seen.free)} of {size(seen.size)} free), and "
        f"etcd ends where it cannot write: {way} (`sudo du -xh -d 2 {shlex.quote(seen.mount)}` names what takes it)"
    )
