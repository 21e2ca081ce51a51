"""How full the disk with a member's data is, and whether it is mounted. Pure."""

from __future__ import annotations

import re
import shlex
from collections.abc import Sequence

from .. import untrusted
from ..quantities import size
from .state import ClusterState, Disk, HostState, Mount

SEGMENT = 64 << 20
"""Bytes that etcd allocates in advance for the next file of its log. It exits if they are not available."""

_LINE = re.compile(r"\S+ +([0-9]{1,15}) +[0-9]+ +([0-9]{1,15}) +[0-9]{1,3}% +(/.*)", re.ASCII)


def disk(lines: Sequence[str]) -> Disk | None:
    """Read the disk of the data or of the log, whichever has less free space. None: unknown."""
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
    """Give the advice for a member whose data disk is not mounted; empty if it is mounted."""
    units = " ".join(shlex.quote(mount.unit) for mount in host.unmounted)
    places = " and ".join(mount.path for mount in host.unmounted)
    return units and (
        f"{places} is not mounted. Run `sudo systemctl start {units}` on {host.node}, then `start`. If that disk is "
        f"lost, run `replace-node --name {host.node}`, or `recover` if there is no quorum"
    )


def failing_on_full_disk(now: ClusterState) -> dict[str, str]:
    """Return the advice of `full` for members that keep crashing on a full disk but are healthy right now."""
    found = {name: full(host) for name, host in sorted(now.hosts.items()) if host.serving and host.unit.fell}
    return {name: room for name, room in found.items() if room}


def full(host: HostState) -> str:
    """Describe a full disk and what to do; empty if there is enough free space."""
    seen = host.disk
    if seen is None or seen.free >= SEGMENT:
        return ""
    share = 100 - 100 * seen.free // max(seen.size, 1)
    way = "Free some space" if host.serving else "Its data is not lost. Free some space, then run `start`"
    return (
        f"the disk {seen.mount} on {host.node} is full ({share} %, {size(seen.free)} of {size(seen.size)} free), and "
        f"etcd exits when it cannot write. {way} (`sudo du -axh -d 2 {shlex.quote(seen.mount)} | sort -h | tail` "
        "shows what uses the space)"
    )
