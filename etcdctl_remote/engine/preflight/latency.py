"""Whether etcd's heartbeats and elections suit the network between the members. Pure.

From etcd's tuning guide (etcd.io, "Tuning"): the heartbeat interval should be about one round trip to the farthest
member, and at least half of one. The election timeout should be ten round trips.
"""

import math
import re
from collections.abc import Iterable, Iterator, Mapping

from ...desired.inventory.model import ClusterSpec
from ...desired.inventory.setting_checks import number_in
from ...observed.connectivity.sockets import as_address
from ...observed.host.findings import CheckResult, Grade
from ...pki.profiles import Address

CHECK = "latency"
DEFAULT_HEARTBEAT = 100
DEFAULT_ELECTION = 1000
"""etcd's defaults, in milliseconds."""
MAX_ELECTION_TIMEOUT_MS = 50_000
"""Milliseconds; the longest election timeout that etcd accepts."""
STEP = 50
"""Milliseconds. The proposed heartbeat interval is the round trip plus a tenth, rounded up to a multiple of this."""

Trips = Mapping[tuple[str, str], float]
"""By source and target: the fastest round trip, in milliseconds."""

_NUMBER = r"([0-9]{1,9}(?:\.[0-9]{1,9})?)"  # such as 0.042
_QUICKEST = re.compile(rf"(?<!\S)minrtt:{_NUMBER}")
_AVERAGE = re.compile(rf"(?<!\S)rtt:{_NUMBER}")  # at the start of a word, so not minrtt: or rcv_rtt:


def round_trips(lines: Iterable[str]) -> dict[Address, float]:
    """Return the fastest round trip to each address. `ss -Hnti` prints a connection's ends, then a line of measurements."""
    fastest: dict[Address, float] = {}
    remote: Address | None = None
    for line in lines:
        rtt = _QUICKEST.search(line) or _AVERAGE.search(line)
        ends = [word.rpartition(":")[0].strip("[]") for word in line.split() if ":" in word]
        if rtt and remote:
            fastest[remote] = min(fastest.get(remote, math.inf), float(rtt[1]))
        elif len(ends) > 1:  # the local end, then the remote one
            remote = as_address(ends[1])
    return fastest


def latency(cluster: ClusterSpec, trips: Trips) -> Iterator[CheckResult]:
    """Propose both settings if the current ones are too short for the farthest members."""
    if not trips:
        return
    (source, target), round_trip = max(trips.items(), key=lambda trip: trip[1])
    if not is_too_far(cluster, round_trip):
        return
    heartbeat, election = timeouts(cluster)
    proposed = heartbeat_for(round_trip)
    text = (
        f"a round trip to {target} takes {round_trip:.0f} ms: with heartbeat-interval {heartbeat} "
        f"and election-timeout {election}, "
        "healthy members may lose their leader. Copy the `settings` below this table into the inventory"
    )
    lines = ("settings:", f"  heartbeat-interval: {proposed}", f"  election-timeout: {proposed * 10}")
    yield CheckResult(source, CHECK, Grade.WARN, text, lines=lines)


def timeouts(cluster: ClusterSpec) -> tuple[int, int]:
    """Return the shortest heartbeat interval and election timeout of any node."""
    beat = min(number_in(node.settings, "heartbeat-interval", DEFAULT_HEARTBEAT) for node in cluster.nodes)
    election = min(number_in(node.settings, "election-timeout", DEFAULT_ELECTION) for node in cluster.nodes)
    return beat, election


def is_too_far(cluster: ClusterSpec, round_trip: float) -> bool:
    """Whether the heartbeat interval or the election timeout is too short for this round trip.

    The limits are 0.5 and 10 round trips. The measurement may be off by a tenth, so 0.45 and 9 are used.
    """
    beat, election = timeouts(cluster)
    return beat < round_trip * 0.45 or election < round_trip * 9


def heartbeat_for(round_trip: float) -> int:
    """Propose a heartbeat interval. The election timeout should be ten times as long."""
    return min(math.ceil(round_trip * 1.1 / STEP) * STEP, MAX_ELECTION_TIMEOUT_MS // 10)
