"""How long a member answers nobody while it is defragmented: estimated by what it copies. Pure.

etcd takes no read and no write from the first byte of the copy to the last. How many bytes that are is known, how fast
they go is not: it depends on the processor, the disk, and how small the keys are. So the estimate is a careful one until
a defragmentation of this cluster was seen; the journal remembers those.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from ...plan.entries import Entry
from ...quantities import seconds, size

SLOWEST = 40e6
"""Bytes a second. Seen with 3.4.23, 3.5.33, 3.6.14 and 3.7.1, 50 to 350 MB, on two busy cores: 44 to 168 million, the
least with values of 200 bytes. Others saw 17 to 21 s for 2.1 GB (gardener/etcd-backup-restore#1061), and 2 to 2.6 s for
950 MB (#1052)."""
MARGIN = 1.5
"""Times what the last one took: it was another moment."""
START = 1.0
"""Seconds that do not depend on the size: seen up to 0.8 on two busy cores."""
ENOUGH = 32 << 20
"""Bytes from which on the time of a copy says how fast it went."""


@dataclass(frozen=True)
class Measurement:
    """One defragmentation that was seen: from the request to the answer."""

    node: str
    copied: int
    seconds: float

    @property
    def speed(self) -> float:
        """Bytes a second."""
        return self.copied / max(self.seconds, 0.001)


@dataclass(frozen=True)
class Estimate:
    """How long one member may answer nobody, and how that was got."""

    seconds: float
    by: str


def estimate(node: str, used: int, seen: Sequence[Measurement]) -> Estimate:
    """Estimate it by the last one of this node, else by the slowest last one of another, else by the slowest we know."""
    last = {took.node: took for took in seen if took.copied >= ENOUGH}
    if not last:
        by = f"{SLOWEST / 1e6:.0f} MB a second, the slowest seen with any etcd"
        return Estimate(START + used / SLOWEST, by)
    took = last.get(node) or min(last.values(), key=lambda one: one.speed)
    by = f"what {took.node} took last, {seconds(took.seconds)} for {size(took.copied)}, times {MARGIN:g}"
    return Estimate(START + MARGIN * used / took.speed, by)


def seen(past: Iterable[Entry]) -> tuple[Measurement, ...]:
    """Read from a journal what was seen, oldest first."""
    return tuple(
        Measurement(str(entry["host"]), int(entry["after"]), float(entry["seconds"]))
        for entry in past
        if entry.get("event") == "defragmented"
    )
