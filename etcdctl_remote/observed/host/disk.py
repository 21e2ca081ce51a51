"""How full the disk with a member's data is, and whether it is mounted. Pure."""

import re
import shlex
from collections.abc import Iterator, Sequence
from dataclasses import replace

from ...values import untrusted
from ...values.finding import Finding
from ...values.fix import by_hand, on_host, run, steps, when
from ..diagnosis.remedies import command_for_lost_data
from ..state import HostState
from .file_state import Disk, Mount

SEGMENT = 64 << 20
"""Bytes that etcd allocates in advance for the next file of its log. It exits if they are not available."""
FEWEST_INODES = 4
"""A start creates a test file and the next file of the log; a snapshot needs two more."""

_LINE = re.compile(r"\S+ +([0-9]{1,15}) +[0-9]+ +([0-9]{1,15}) +[0-9]{1,3}% +(/.*)", re.ASCII)
"""A line of `df`. The groups are the size, the free amount and the mount point."""


def disk(lines: Sequence[str], log_files: Sequence[str] = ()) -> Disk | None:
    """Read the disk of the data or of the log, whichever has less free space. None: unknown."""
    fullest = _fullest(lines, unit=1 << 10)  # `df` counts in KiB
    of_log = _fullest(lines[-1:], unit=1 << 10)
    has_log = fullest and of_log and fullest.mount == of_log.mount
    return replace(fullest, log_files=tuple(log_files)) if fullest and has_log else fullest


def inodes(lines: Sequence[str]) -> Disk | None:
    """Read the inodes of the disk that has the fewest left. None: unknown, or their number is not fixed."""
    return _fullest(lines, unit=1)


def _fullest(lines: Sequence[str], unit: int) -> Disk | None:
    disks = []
    for line in lines:
        if match := _LINE.fullmatch(line):
            size, free, mount = match.groups()
            disks.append(Disk(untrusted.clean(mount), int(size) * unit, int(free) * unit))
    return min(disks, key=lambda candidate: candidate.free, default=None)


def mounts(lines: Sequence[str]) -> tuple[Mount, ...]:
    """Read which mounts a member's data waits for, from lines of `UNIT PATH`."""
    entries = (line.partition(" ") for line in dict.fromkeys(lines))
    return tuple(
        Mount(untrusted.clean(unit), untrusted.clean(path))
        for unit, _, path in entries
        if unit.endswith(".mount")
    )


def hidden_data(host: HostState) -> Finding | None:
    """Describe a member whose data exists where etcd cannot see it; None for any other member."""
    if host.unlinked_log and host.installed:  # after `adopt`, etcd reaches its log through a symlink
        link = on_host(host.node, f"sudo ln -sT . {host.installed.paths.wal_dir}")
        return Finding(
            "disk-unmounted", f"the link to its log in {host.installed.wal} is gone", link.then(run("start"))
        )
    if not host.unmounted:
        return None
    units = " ".join(shlex.quote(mount.unit) for mount in host.unmounted)
    places = " and ".join(mount.path for mount in host.unmounted)
    mounting = on_host(host.node, f"sudo systemctl start {units}").then(run("start"))
    fix = steps(mounting, when("if that disk is lost", command_for_lost_data(host)))
    return Finding("disk-unmounted", f"{places} is not mounted", fix)


def full(host: HostState) -> bool:
    """Whether etcd has no room for the next file of its log."""
    return host.disk is not None and host.disk.free < SEGMENT


def few_inodes(host: HostState) -> Iterator[Finding]:
    """Warn if under 5 % of the inodes are free. Below `FEWEST_INODES`, that is an obstacle to a start instead."""
    usage = host.inodes
    if usage and FEWEST_INODES <= usage.free < usage.size // 20:
        problem = (
            f"the disk {usage.mount} on {host.node} has only {usage.free} of {usage.size} inodes left "
            f"(`df -i {shlex.quote(usage.mount)}`), and etcd exits when it cannot create a file"
        )
        yield Finding("few-inodes", problem, by_hand("delete files that are not etcd's"))
