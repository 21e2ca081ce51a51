"""What was measured and logged on each host, in the form that the rules read. Pure."""

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field

from ...desired.inventory.model import ClusterSpec
from ...observed.data.wal_size import WalSize
from ..status.log_events import Log

# One line `NAME NUMBER`, such as `uptime 12.5` or `peer.rtt:10.0.0.1:2380,10.0.0.2:41234 0.3`.
_COUNTER = re.compile(r"^([-\w.:,\[\]%]{1,200}) ([0-9]{1,20}(?:\.[0-9]{1,9})?)$", re.M | re.A)


def _read_counters(sample: str) -> dict[str, float]:
    return {name: float(value) for name, value in _COUNTER.findall(sample)}


@dataclass(frozen=True)
class Samples:
    """Counters by name, read twice, some seconds apart. `samples[name]` is the second value, or 0 if it is missing."""

    first: Mapping[str, float] = field(default_factory=dict)
    second: Mapping[str, float] = field(default_factory=dict)

    @classmethod
    def parse(cls, text: str) -> Samples:
        """Read the output of `diagnose/scripts/sample.sh`."""
        first, _, second = text.partition("\n@@second\n")
        return cls(_read_counters(first), _read_counters(second))

    def __getitem__(self, name: str) -> float:
        return self.second.get(name, 0.0)

    def rise(self, name: str) -> float:
        return max(0.0, self[name] - self.first.get(name, 0.0))

    def ratio(self, name: str, other: str) -> float:
        """Return the rise of the counter `name` divided by the rise of `other`; 0 if `other` did not change."""
        return self.rise(name) / self.rise(other) if self.rise(other) else 0.0

    def rate(self, name: str) -> float:
        """Return by how much a counter has grown per second."""
        return self.ratio(name, "uptime")

    def items(self, counter: str) -> Iterator[str]:
        """List the processes or connections that have this counter. Their counters are named `COUNTER:ITEM`."""
        return (name.partition(":")[2] for name in self.second if name.startswith(f"{counter}:"))

    def fastest(self, counter: str) -> tuple[str, float]:
        """Return the item whose counter has grown most, and its rise per second."""
        rates = ((item, self.rate(f"{counter}:{item}")) for item in self.items(counter))
        return max(rates, key=lambda pair: pair[1], default=("", 0.0))


@dataclass(frozen=True)
class MemberEvidence:
    """One node. Times are seconds since 1970."""

    node: str
    id: str = ""  # the member's id, in hex as in the logs
    host: Samples = field(default_factory=Samples)  # the kernel's counters
    metrics: Samples = field(default_factory=Samples)  # etcd's own
    log: Log = field(default_factory=Log)
    booted_at: float | None = None
    frozen: bool = False
    wal: WalSize = field(default_factory=WalSize)


@dataclass(frozen=True)
class Evidence:
    """All nodes that were reached, between `since` and `now`."""

    cluster: ClusterSpec
    members: tuple[MemberEvidence, ...]
    since: float
    now: float

    def others(self, member: MemberEvidence) -> list[MemberEvidence]:
        return [other for other in self.members if other is not member]

    def name(self, id: str) -> str:
        """Return the node of a member id, or else the id."""
        return next((member.node for member in self.members if member.id == id), id)


def far_end(ends: str) -> str:
    """Return the remote address in `LOCAL:PORT,REMOTE:PORT`, or in `REMOTE:PORT` alone."""
    remote = ends.rpartition(",")[2]
    return remote.rpartition(":")[0].strip("[]").removeprefix("::ffff:")  # IPv4, mapped into IPv6
