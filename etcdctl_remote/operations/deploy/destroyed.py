"""What earlier destroys have left on the hosts."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass

from ...desired.host.identity import Identity
from ...desired.inventory.model import ClusterSpec
from ...errors import answered
from ...observed.data.moved_data import read_moved
from ...observed.state import ClusterState, Data, quorum
from ..session.ownership import identity_of
from ..session.session import Session

Moved = Mapping[str, Mapping[str, Identity]]
"""By node and date: whose data lies aside."""


@dataclass(frozen=True)
class Destroyed:
    """What one destroy has left."""

    date: str
    cluster_id: int
    aside: Mapping[str, tuple[str, Identity]]
    """By node. A host has a later date if a second run finished the destroy there."""
    in_place: tuple[str, ...] = ()
    """Nodes that an interrupted destroy has not reached, or that an interrupted undo has."""

    @property
    def nodes(self) -> set[str]:
        return {*self.aside, *self.in_place}


def moved_data(session: Session) -> Moved:
    """Ask every host that answers."""
    found = session.fleet.spread(session.fleet.hosts, lambda host: read_moved(session.cluster, host))
    return answered(found, "look for data")[0]


def half_moved(session: Session, state: ClusterState) -> dict[str, str]:
    """Return, by node, the date of data that lies aside while its log is in place. The undo needs both under one date."""
    split = [
        host for host in state.hosts.values() if host.wal is Data.MEMBER and host.data is not Data.MEMBER
    ]
    moved = moved_data(session) if split else {}
    return {
        host.node: date
        for host in split
        for date, whose in sorted(moved.get(host.node, {}).items())
        if whose == identity_of(session.cluster, host)
    }


def destroys(cluster: ClusterSpec, state: ClusterState, moved: Moved) -> Iterator[Destroyed]:
    """List the destroys that have left data for a quorum, newest first.

    Data aside may also be that of a replaced member. So it counts only with the date of a majority, or if the host is
    marked as that member: after an interrupted run, the data in place no longer shows its date.
    """
    markers = {name: host.marker for name, host in state.hosts.items() if host.marker}
    majority = quorum(len(cluster.nodes))
    dated = {(date, whose.cluster_id) for found in moved.values() for date, whose in found.items()}
    for date, id in sorted(dated, reverse=True):
        marked = {
            name: f"{each.member_id:x}" for name, each in markers.items() if each.cluster_id == int(id, 16)
        }
        in_place = tuple(name for name in marked if state.hosts[name].data is Data.MEMBER)
        shared = sum(date in found for found in moved.values()) >= majority
        aside = {
            name: (own, whose)
            for name, found in moved.items()
            for own, whose in sorted(found.items())
            if name not in in_place and own >= date and whose.cluster_id == id
            if shared or marked.get(name) == whose.member_id
        }
        if len(in_place) + len(aside) >= majority:
            yield Destroyed(date, int(id, 16), aside, in_place)


def destroyed_note(session: Session, state: ClusterState) -> str:
    """Name the undo if blank hosts have the data of a destroyed cluster; else empty."""
    last = next(destroys(session.cluster, state, moved_data(session)), None)
    if last is None:
        return ""
    return (
        f"{session.cluster.name} was destroyed ({last.date} UTC), and its data lies moved aside: `destroy --undo` brings "
        "it back with all its writes, while `deploy` creates an empty cluster"
    )
