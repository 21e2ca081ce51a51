"""Find what earlier runs of `destroy` have left: each moved the members' data aside, under a name with its date."""

import re
from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass

from ... import scripts
from ...desired.host.identity import Identity
from ...desired.inventory.model import ClusterSpec
from ...engine.session.ownership import identity_of
from ...engine.session.session import Session
from ...observed.state import ClusterState, Data, quorum
from ...remote.host import Command, Host
from ...values.finding import Finding, anywhere
from ...values.fix import run
from .former_backups import NOT_DEPLOY

Moved = Mapping[str, Mapping[str, Identity]]
"""The identity of the member whose data was moved aside, by node and then by date."""
DATE = re.compile(r"2[0-9]{7}T[0-9]{6}")  # such as 20250131T235959


@dataclass(frozen=True)
class PastDestroy:
    """What one destroy has left."""

    date: str
    cluster_id: int
    aside: Mapping[str, tuple[str, Identity]]
    """By node, the date and the owner of the moved data. The date is later where a second run finished the destroy."""
    in_place: tuple[str, ...] = ()
    """Nodes with their data in place: an interrupted destroy has not moved it, or an undo has moved it back."""

    @property
    def nodes(self) -> set[str]:
        return {*self.aside, *self.in_place}


def read_moved_data(session: Session) -> Moved:
    """Ask every host that answers which data lies aside there."""
    moved, _ = session.fleet.ask_all(lambda host: read_moved(session.cluster, host), "look for data")
    return moved


def half_moved(session: Session, state: ClusterState) -> dict[str, str]:
    """Return, by node, the date of data that was moved aside while its log stayed in place.

    The log has to be moved under the same date, or an undo would not find it.
    """
    with_log_only = [
        host for host in state.hosts.values() if host.wal is Data.MEMBER and host.data is not Data.MEMBER
    ]
    moved = read_moved_data(session) if with_log_only else {}
    return {
        host.node: date
        for host in with_log_only
        for date, identity in sorted(moved.get(host.node, {}).items())
        if identity == identity_of(session.cluster, host)
    }


def destroys(cluster: ClusterSpec, state: ClusterState, moved: Moved) -> Iterator[PastDestroy]:
    """List the destroys that have left data for a quorum, newest first.

    Data that lies aside may also be that of a replaced member. So it counts only if a majority of the hosts has data of
    that date, or if the host's marker (its identity file) names that member. The marker is needed after an interrupted
    run, because data in place has no date.
    """
    markers = {name: host.marker for name, host in state.hosts.items() if host.marker}
    majority = quorum(len(cluster.nodes))
    dates_and_ids = {
        (date, identity.cluster_id) for by_date in moved.values() for date, identity in by_date.items()
    }
    for date, cluster_id in sorted(dates_and_ids, reverse=True):
        marked_member_ids = {
            name: f"{marker.member_id:x}"
            for name, marker in markers.items()
            if marker.cluster_id == int(cluster_id, 16)
        }
        in_place = tuple(name for name in marked_member_ids if state.hosts[name].data is Data.MEMBER)
        majority_has_date = sum(date in by_date for by_date in moved.values()) >= majority
        aside = {}
        for name, by_date in moved.items():
            if name in in_place:
                continue
            for moved_on, identity in sorted(by_date.items()):
                # Dates sort as text. A later one fits too, because a second run may have finished the destroy.
                fits = moved_on >= date and identity.cluster_id == cluster_id
                if fits and (majority_has_date or marked_member_ids.get(name) == identity.member_id):
                    aside[name] = (moved_on, identity)
        if len(in_place) + len(aside) >= majority:
            yield PastDestroy(date, int(cluster_id, 16), aside, in_place)


def destroyed_note(session: Session, state: ClusterState) -> Finding | None:
    """Point to `destroy --undo` if the hosts have the data of a destroyed cluster; None if they have none."""
    last = next(destroys(session.cluster, state, read_moved_data(session)), None)
    if last is None:
        return None
    problem = f"{session.cluster.name} was destroyed ({last.date} UTC), and its data lies moved aside"
    undo = run("destroy", undo=True).which("brings it back with all its writes")
    return Finding("destroyed", problem, undo.remark(NOT_DEPLOY), explains=anywhere("not-installed"))


def read_moved(cluster: ClusterSpec, host: Host) -> dict[str, Identity]:
    """Return the member of each directory that was moved aside, by date. Other clusters and nodes are left out."""
    words = (cluster.paths.data, cluster.paths.wal or "")
    command = Command(scripts.load("deploy/moved"), words, "look for data that was moved aside", writes=False)
    by_date = {}
    for line in host.run(command).text.split("\n"):
        date, _, content = line.partition(" ")
        with suppress(ValueError):
            identity = Identity.decode(content.encode())
            if DATE.fullmatch(date) and (identity.cluster, identity.name) == (cluster.name, host.name):
                by_date[date] = identity
    return by_date
