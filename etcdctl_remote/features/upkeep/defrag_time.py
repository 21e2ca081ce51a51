"""Estimate how long a member is unavailable while it is defragmented, from the size of the copy. Pure.

etcd copies the `used` bytes to a new file, and serves nothing meanwhile. The speed depends on the processor, the disk,
and how small the keys are. So the estimate is cautious until a defragmentation of this cluster has been measured.
The journal keeps those measurements.
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from ...plan.journal_entries import Entry
from ...values.quantities import seconds, size

MIN_BYTES_PER_SECOND = 40e6
"""The speed that is assumed until a defragmentation of this cluster has been measured.

With 3.4.23, 3.5.33, 3.6.14 and 3.7.1, databases of 50 to 350 MB and two busy cores, we measured 44 to 168 MB/s, the least
with values of 200 bytes. An overloaded machine reached only 28 MB/s. Others saw 17 to 21 s for 2.1 GB
(gardener/etcd-backup-restore#1061), and 2 to 2.6 s for 950 MB (#1052).
"""
MARGIN = 1.5
"""The factor on the last measurement, because the load may differ now."""
FIXED_SECONDS = 1.0
"""Seconds that do not depend on the size: seen up to 0.8 on two busy cores."""
MIN_SAMPLE_BYTES = 32 << 20
"""The smallest copy, in bytes, whose time is a useful measure of speed."""


@dataclass(frozen=True)
class Measurement:
    """One measured defragmentation, from the request to the answer."""

    node: str
    copied: int  # bytes: the size of the new file
    seconds: float

    @property
    def speed(self) -> float:
        """Bytes a second."""
        return self.copied / max(self.seconds, 0.001)


@dataclass(frozen=True)
class Estimate:
    """How long one member may be unavailable, and what that is based on."""

    seconds: float
    basis: str  # words for the operator


def estimate(node: str, used: int, measurements: Sequence[Measurement]) -> Estimate:
    """Use this node's last measurement, or else the slowest of the others' last ones, or else `MIN_BYTES_PER_SECOND`."""
    last_by_node = {sample.node: sample for sample in measurements if sample.copied >= MIN_SAMPLE_BYTES}
    if not last_by_node:
        basis = f"an assumed {MIN_BYTES_PER_SECOND / 1e6:.0f} MB a second, which a busy host may not reach"
        return Estimate(FIXED_SECONDS + used / MIN_BYTES_PER_SECOND, basis)
    measurement = last_by_node.get(node) or min(last_by_node.values(), key=lambda other: other.speed)
    took = f"{seconds(measurement.seconds)} for {size(measurement.copied)}"
    basis = f"the last run on {measurement.node} ({took}), times {MARGIN:g}"
    return Estimate(FIXED_SECONDS + MARGIN * used / measurement.speed, basis)


def read_measurements(past: Iterable[Entry]) -> tuple[Measurement, ...]:
    """Read the measurements from a journal, oldest first."""
    return tuple(
        Measurement(str(entry["host"]), int(entry["after"]), float(entry["seconds"]))
        for entry in past
        if entry.get("event") == "defragmented"
    )
