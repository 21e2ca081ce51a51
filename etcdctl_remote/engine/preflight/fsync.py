"""Measure what etcd waits for at every write: fdatasync on the data disk, without fio.

`dd` writes one entry after the other into a preallocated file, each followed by fdatasync, and
prints the time from opening the file to the end of the sync. That time does not include the start of `dd`.
"""

import math
import re
from collections.abc import Sequence

from ... import scripts
from ...desired.inventory.model import ClusterSpec
from ...errors import CommandFailed, TimedOut
from ...observed.host.findings import CheckResult, Grade
from ...remote.host import Command, Host
from ...values.fix import by_hand

WRITES = 100
SIZE = 2300
"""Bytes in one write: what etcd's WAL writes on average (etcd's documentation, `fio`)."""
SECONDS = 2.0
"""The probe stops after this time, even if it made only a few writes."""
GOAL_MS = 10.0
"""Milliseconds at the 99th percentile, etcd's own goal (op-guide, "disk_wal_fsync_duration")."""


def command(path: str) -> Command:
    """Build the probe for the file system of `path`. It writes, and removes what it wrote."""
    args = (path, str(WRITES), str(SIZE), str(int(SECONDS * 1e9)))  # the last in nanoseconds
    return Command(scripts.load("preflight/fsync"), args, about=f"measure fdatasync at {path}", timeout=30)


def read(output: str) -> list[float]:
    """Read milliseconds from dd's `2300 bytes (2.3 kB, 2.2 KiB) copied, 0.000123 s, 18 MB/s`."""
    took = re.findall(r"copied, ([0-9.e-]+) s", output)
    return sorted(float(seconds) * 1000 for seconds in took)


def measure(cluster: ClusterSpec, host: Host) -> CheckResult:
    """Measure the disk of the write-ahead log."""
    path = cluster.paths.wal or cluster.paths.data
    try:
        return speed_finding(host.name, path, read(host.run(command(path)).text))
    except (CommandFailed, TimedOut) as problem:
        return CheckResult(host.name, "fsync", Grade.WARN, f"cannot be measured: {problem.message}")


def speed_finding(node: str, path: str, write_times: Sequence[float]) -> CheckResult:
    """Compare the 99th percentile with etcd's goal. A slow disk is only a warning."""
    if not write_times:
        return CheckResult(
            node, "fsync", Grade.WARN, f"cannot be measured: no write to {path} finished in time"
        )
    nearest_rank = math.ceil(0.99 * len(write_times))
    percentile = sorted(write_times)[nearest_rank - 1]
    measured = f"99 % of {len(write_times)} fdatasync writes at {path} took at most {percentile:.3g} ms"
    goal = f"etcd recommends at most {GOAL_MS:g} ms"
    if percentile <= GOAL_MS:
        return CheckResult(node, "fsync", Grade.PASS, f"{measured} ({goal})")
    fix = by_hand(f"put {path} on a dedicated SSD (`paths.wal` can be another disk)")
    return CheckResult(node, "fsync", Grade.WARN, f"{measured}; {goal}", fix)
