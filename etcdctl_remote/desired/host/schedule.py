"""The backup schedule of the nodes, and the files that run it. Pure."""

import re
from dataclasses import dataclass
from datetime import timedelta

from ...errors import UsageError
from ...values.quantities import read_size
from ...values.untrusted import MEMBER, matching
from ..inventory.model import ClusterSpec
from ..layout import CANARY_KEYS, Layout
from . import render, service
from .spec import DirSpec, FileSpec

SERVICE = "etcd-backup.service"
TIMER = "etcd-backup.timer"
UNITS = tuple(f"{Layout.UNITS}/{name}" for name in (SERVICE, TIMER))

DAY = timedelta(days=1)
HOUR = timedelta(hours=1)
MIN_INTERVAL = timedelta(minutes=5)
LOSS_DAYS = 30
"""For how long the last backup from before a loss of data is kept, on the hosts and in every backup location."""
LOSS_MIN_KEYS = 20
"""With at least this many keys, losing over half counts as a loss of data. With fewer, only losing all does."""

_PROCESS_OPTIONS = (
    "IOSchedulingClass IOSchedulingPriority LimitNOFILE Nice OOMScoreAdjust Restart RestartSec TimeoutStartSec "
    "TimeoutStopSec UMask"
)
PROCESS_OPTIONS = frozenset(_PROCESS_OPTIONS.split())
"""The options of etcd's unit that say how its process runs. The rest of `service.DEFAULTS` make up its sandbox."""

# Two lines of the installed script: `nodes="n1 n2"` and `every=21600 keep=14 days=30 max_size=10737418240`.
_NODES = re.compile(r'^nodes="(.*)"$', re.M)
_COUNT = "([1-9][0-9]{0,18})"
_SETTINGS = re.compile(f"^every=([0-9]{{1,5}}) keep={_COUNT} days={_COUNT} max_size={_COUNT}$", re.M)


@dataclass(frozen=True)
class Schedule:
    """When backups are taken, and how many each node keeps."""

    nodes: tuple[str, ...]
    """The nodes that take turns, sorted by name: the same list on every node."""
    every: timedelta = timedelta(hours=6)
    keep: int = 14  # the most backups on each node
    days: int = 30  # older backups are deleted
    max_size: int = 10 << 30  # the most bytes of all backups on one node


def folder(cluster: ClusterSpec) -> str:
    return f"{Layout.BACKUPS}/etcd-{cluster.name}"


def file_paths(cluster: ClusterSpec) -> tuple[str, ...]:
    """Name the files of a schedule, without the backups."""
    return (cluster.paths.backup_script, *UNITS)


def directory(cluster: ClusterSpec) -> DirSpec:
    """Return the directory of backups. It is private: backups hold all of etcd's data, secrets included."""
    return DirSpec(folder(cluster), 0o700, cluster.user, cluster.user)


def files(cluster: ClusterSpec, schedule: Schedule, node: str) -> tuple[FileSpec, FileSpec, FileSpec]:
    """Return a node's script, service and timer.

    The node's name is written into the script, because a name that etcd reports could be forged.
    """
    paths = cluster.paths
    script = render.backup(
        "sh",
        cluster=cluster.name,
        folder=folder(cluster),
        bin=paths.bin,
        nodes=schedule.nodes,
        name=node,
        every=int(schedule.every.total_seconds()),
        keep=schedule.keep,
        days=schedule.days,
        max_size=schedule.max_size,
        canary_keys=CANARY_KEYS,
        loss_days=LOSS_DAYS,
        loss_floor=LOSS_MIN_KEYS,
    )
    unit = render.backup(
        "service",
        cluster=cluster.name,
        folder=folder(cluster),
        user=cluster.user,
        script=cluster.paths.backup_script,
        unset=service.UNSET,
        data=paths.directories,
        sandbox=_sandbox(cluster),
    )
    timer = render.backup("timer", cluster=cluster.name, calendar=calendar(schedule.every))
    script_path, unit_path, timer_path = file_paths(cluster)
    return (
        FileSpec(script_path, script.encode()),
        FileSpec(unit_path, unit.encode()),
        FileSpec(timer_path, timer.encode()),
    )


def _sandbox(cluster: ClusterSpec) -> tuple[tuple[str, tuple[str, ...]], ...]:
    """Give the backup's unit the same sandbox as etcd's, with the inventory's changes: some hosts reject a default."""
    options = service.DEFAULTS.keys() - PROCESS_OPTIONS
    return tuple(sorted((key, lines) for key, lines in cluster.service.items() if key in options))


def read(text: str) -> Schedule | None:
    """Read the schedule from an installed script; None if this tool did not write it.

    One node's schedule may be copied to the others, so only values that this tool can have written are accepted.
    """
    nodes = _NODES.search(text)
    settings = _SETTINGS.search(text)
    if nodes is None or settings is None:
        return None
    names = tuple(nodes[1].split())
    if not all(matching(MEMBER, name) for name in names):
        return None
    every, keep, days, max_size = map(int, settings.groups())
    try:
        calendar(timedelta(seconds=every))
    except UsageError:
        return None
    return Schedule(names, timedelta(seconds=every), keep, days, max_size)


def calendar(every: timedelta) -> str:
    """Write an interval as a systemd calendar, so that all nodes fire at the same times: 6 h is `*-*-* 00/6:00:00 UTC`."""
    if every >= MIN_INTERVAL and not HOUR % every:  # minutes that divide an hour
        times = "*:00" if every == HOUR else f"*:00/{every // timedelta(minutes=1)}"
    elif every >= MIN_INTERVAL and not every % HOUR and not DAY % every:  # whole hours that divide a day
        times = "00:00" if every == DAY else f"00/{every // HOUR}:00"
    else:
        raise UsageError(
            "--every must be 5 or more minutes that divide an hour, or whole hours that divide a day",
            "use 5m, 6m, 10m, 12m, 15m, 20m, 30m, 1h, 2h, 3h, 4h, 6h, 8h, 12h or 1d",
        )
    return f"*-*-* {times}:00 UTC"


def parse_size_flag(text: str, flag: str) -> int:
    """Read a size such as `10G` and return bytes; UsageError on anything else."""
    count = read_size(text.strip())
    if not count or count >= 1 << 60:
        raise UsageError(f"{flag} {text!r} is not a size", "use a number and a unit: 500M, 10G, 1T")
    return count
