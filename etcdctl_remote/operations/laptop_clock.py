"""Whether this computer's clock can be believed: by it is judged what has expired, and dated what is issued.

Members judge certificates by their own clocks. One that is wrong here finds all of them expired, or none, and makes new
ones that nobody takes yet.
"""

from __future__ import annotations

from collections.abc import Mapping
from datetime import UTC, datetime, timedelta

from ..errors import Refused
from ..observed.state import ClusterState, HostState
from ..pki.authority import BACKDATE
from ..pki.generation import Generation

CERTIFICATES = "by it is judged which certificates have expired, and new ones are dated; nothing was issued"


def refuse_wrong_clock(now: ClusterState, why: str = CERTIFICATES) -> None:
    """Refuse where most nodes say another time, by more than new certificates are dated back."""
    if others := denied(now):
        raise _wrong(others, why)


def denied(now: ClusterState) -> Mapping[str, timedelta]:
    """How far the clocks of the nodes are ahead of this computer's where most of them deny it; else nothing."""
    others = {name: offset for name, offset in _ahead(now.hosts).items() if abs(offset) > BACKDATE}
    return others if 2 * len(others) > len(now.hosts) else {}


def refuse_undated(made: Generation, hosts: Mapping[str, HostState]) -> None:
    """Refuse certificates that most nodes would not take yet, or not any more: they were dated by the clock here.

    Those that have expired here as well say nothing of it: others may have been renewed alone.
    """
    here, ahead = datetime.now(UTC), _ahead(hosts)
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
    here, others = datetime.now(UTC), dict(sorted(others.items()))
    return Refused(
        f"the clock of this computer says {here:%Y-%m-%d %H:%M} UTC, and {', '.join(others)} another time: {why}, nothing "
        "was changed",
        "set the clock here (`sudo timedatectl set-ntp true`), or theirs, if this one is right; then run it again",
        {name: f"there it is {here + offset:%Y-%m-%d %H:%M} UTC" for name, offset in others.items()},
    )


def _ahead(hosts: Mapping[str, HostState]) -> Mapping[str, timedelta]:
    """How far the clocks of the nodes are ahead of this computer's, as far as they were told."""
    return {
        name: timedelta(seconds=host.clock - host.asked_at)
        for name, host in hosts.items()
        if host.clock and host.asked_at
    }
