"""Check this computer's clock. It decides which certificates have expired, and dates new ones.

Members judge certificates by their own clocks. With a wrong clock here, all certificates or none seem
expired, and members reject new ones as not yet valid.
"""

from collections.abc import Mapping
from datetime import UTC, datetime, timedelta
from typing import TYPE_CHECKING

from ...errors import Refused
from ...pki.authority import BACKDATE
from ...pki.generation import Generation

if TYPE_CHECKING:
    from ...observed.state import ClusterState, HostState

CERTIFICATES = "this clock decides which certificates have expired and dates new ones, so nothing was issued"


def refuse_wrong_clock(state: ClusterState, why: str = CERTIFICATES) -> None:
    """Refuse if most nodes' clocks are off by more than new certificates are backdated. `why` says why that matters."""
    if offsets := disagreeing_clocks(state):
        raise _clock_refusal(offsets, why)


def disagreeing_clocks(state: ClusterState) -> Mapping[str, timedelta]:
    """Return the offsets of the nodes whose clocks disagree with this computer's, if they are a majority."""
    offsets = {name: offset for name, offset in clock_offsets(state.hosts).items() if abs(offset) > BACKDATE}
    return offsets if 2 * len(offsets) > len(state.hosts) else {}


def refuse_undated(generation: Generation, hosts: Mapping[str, HostState]) -> None:
    """Refuse certificates that most nodes would see as not yet valid or expired, because of this clock.

    A certificate that has expired by this clock too is no sign of a wrong clock: the task may have renewed only others.
    """
    now = datetime.now(UTC)
    ahead = clock_offsets(hosts)
    offsets = {}
    for (node, _), leaf in generation.leaves.items():
        if node not in ahead:
            continue
        valid_here = leaf.not_before <= now <= leaf.not_after
        valid_on_node = leaf.not_before <= now + ahead[node] <= leaf.not_after
        if valid_here and not valid_on_node:
            offsets[node] = ahead[node]
    if 2 * len(offsets) > len(ahead):
        raise _clock_refusal(offsets, CERTIFICATES)


def _clock_refusal(offsets: Mapping[str, timedelta], why: str) -> Refused:
    now = datetime.now(UTC)
    offsets = dict(sorted(offsets.items()))
    return Refused(
        f"this computer's clock ({now:%Y-%m-%d %H:%M} UTC) disagrees with {', '.join(offsets)}: {why}; nothing "
        "was changed",
        "set this computer's clock (`sudo timedatectl set-ntp true`), or the hosts' clocks if this one is right; "
        "then run the task again",
        {name: f"its clock shows {now + offset:%Y-%m-%d %H:%M} UTC" for name, offset in offsets.items()},
    )


def clock_offsets(hosts: Mapping[str, HostState]) -> Mapping[str, timedelta]:
    """Return how far each node's clock is ahead of this computer's, for nodes that reported their time."""
    return {
        name: timedelta(seconds=host.clock - host.asked_at)  # `asked_at` is our time at that moment
        for name, host in hosts.items()
        if host.clock and host.asked_at
    }
