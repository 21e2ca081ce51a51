"""What earlier destroys have left on the hosts."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass

from ...desired.host.identity import Identity
from ...desired.inventory.model import ClusterSpec
from ...errors import split_answers
from ...observed.data.moved_data import read_moved
from ...observed.state import ClusterState, Data, quorum
from ..session.ownership import identity_of
from ..session.session import Session

Moved = Mapping[str, Mapping[str, Identity]]
"""By node and date: whose data lies aside."""


@dataclass(frozen=True)
class PastDestroy:
    """What one destroy has left."""

    date: str
    cluster_id: int
    aside: Mapping[str, tuple[str, Identity]]
    """By node, the date and the owner of the data aside. The date is later where a second run finished the destroy."""
    in_place: tuple[str, ...] = ()
    """Nodes with their data in place: an interrupted destroy has not moved it, or an undo has moved it back."""

    @property
    def nodes(self) -> set[str]:
        return {*self.aside, *self.in_place}


def read_moved_data(session: Session) -> Moved:
    """Ask every host that answers which data lies aside there."""
    results = session.fleet.spread(session.fleet.hosts, lambda host: read_moved(session.cluster, host))
    moved, _ = split_answers(results, "look for data")
    return moved


def half_moved(session: Session, state: ClusterState) -> dict[str, str]:
    """Return, by node, the date of data that lies aside while its log is in place. The undo needs both under one date."""
    split = [
        host for host in state.hosts.values() if host.wal is Data.MEMBER and host.data is not Data.MEMBER
    ]
    moved = read_moved_data(session) if split else {}
    return {
        host.node: date
        for host in split
        for date, identity in sorted(moved.get(host.node, {}).items())
        if identity == identity_of(session.cluster, host)
    }


def destroys(cluster: ClusterSpec, state: ClusterState, moved: Moved) -> Iterator[PastDestroy]:
    """List the destroys that have left data for a quorum, newest first.

    Data aside may also be that of a replaced member. So it counts only with the date of a majority, or if the host is
    marked as that member: after an interrupted run, the data in place no longer shows its date.
    """
    markers = {name: host.marker for name, host in state.hosts.items() if host.marker}
    majority = quorum(len(cluster.nodes))
    dated = {(date, identity.cluster_id) for by_date in moved.values() for date, identity in by_date.items()}
    for date, cluster_id in sorted(dated, reverse=True):
        marked = {
            name: f"{marker.member_id:x}"
            for name, marker in markers.items()
            if marker.cluster_id == int(cluster_id, 16)
        }
        in_place = tuple(name for name in marked if state.hosts[name].data is Data.MEMBER)
        majority_has_date = sum(date in by_date for by_date in moved.values()) >= majority
        aside = {}
        for name, by_date in moved.items():
            if name in in_place:
                continue
            for moved_on, identity in sorted(by_date.items()):
                fits = moved_on >= date and identity.cluster_id == cluster_id
                if fits and (majority_has_date or marked.get(name) == identity.member_id):
                    aside[name] = (moved_on, identity)
        if len(in_place) + len(aside) >= majority:
            yield PastDestroy(date, int(cluster_id, 16), aside, in_place)


def destroyed_note(session: Session, state: ClusterState) -> str:
    """Name the undo if blank hosts have the data of a destroyed cluster; else empty."""
    last = next(destroys(session.cluster, state, read_moved_data(session)), None)
    if last is None:
        return ""
    return (
        f"{session.cluster.name} was destroyed ({last.date} UTC), and its data lies moved aside: `destroy --undo` brings "
        "it back with all its writes, while `deploy` creates an empty cluster"
    )
