"""Check this computer's clock. It decides which certificates have expired, and dates new ones.

Members judge certificates by their own clocks. With a wrong clock here, all certificates or none seem
expired, and members reject new ones as not yet valid.
"""

from __future__ import annotations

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
    """Refuse if most nodes' clocks differ from this one by more than new certificates are backdated."""
    if others := denied(state):
        raise _wrong(others, why)


def denied(state: ClusterState) -> Mapping[str, timedelta]:
    """Return the offsets of the nodes whose clocks disagree with this computer's, if they are a majority."""
    others = {name: offset for name, offset in _ahead(state.hosts).items() if abs(offset) > BACKDATE}
    return others if 2 * len(others) > len(state.hosts) else {}


def refuse_undated(made: Generation, hosts: Mapping[str, HostState]) -> None:
    """Refuse certificates that most nodes would see as not yet valid or expired, because of this clock.

    Certificates that have expired by this clock too are ignored: perhaps only others were renewed.
    """
    here = datetime.now(UTC)
    ahead = _ahead(hosts)
    others = {
        name: offset
        for name, offset in ahead.items()
        for (node, _), leaf in made.leaves.items()
        if node == name and leaf.not_before <= here <= leaf.not_after
        if not leaf.not_before <= here + offset <= leaf.not_after
    }
    if 2 * len(others) > len(ahead):
        raise _wrong(others, CERTIFICATES)


def _wrong(others: Mapping[str, timedelta], why: str) -> Refused:
    here = datetime.now(UTC)
    others = dict(sorted(others.items()))
    return Refused(
        f"this computer's clock ({here:%Y-%m-%d %H:%M} UTC) disagrees with {', '.join(others)}: {why}; nothing "
        "was changed",
        "set this computer's clock (`sudo timedatectl set-ntp true`), or the hosts' clocks if this one is right; "
        "then run the task again",
        {name: f"its clock shows {here + offset:%Y-%m-%d %H:%M} UTC" for name, offset in others.items()},
    )


def _ahead(hosts: Mapping[str, HostState]) -> Mapping[str, timedelta]:
    """Return how far each node's clock is ahead of this computer's, for nodes that reported their time."""
    return {
        name: timedelta(seconds=host.clock - host.asked_at)
        for name, host in hosts.items()
        if host.clock and host.asked_at
    }
