"""The links between members, as the kernels measured them and as the logs tell. Pure."""

from collections.abc import Callable, Iterator
from dataclasses import dataclass

from ..status.log_events import EventKind
from .evidence import Evidence, MemberEvidence, far_end

READ_TIMEOUT = 5.0  # seconds after which etcd gives up a silent peer


@dataclass(frozen=True)
class MeasuredLink:
    """All peer connections between two nodes, seen from both. Times are milliseconds."""

    other: str
    round_trip: float
    """The present round trip on the busiest connection. The average of an idle connection is out of date."""
    min_rtt: float
    """The fastest round trip of the last minutes."""
    sent: float
    resent: float


@dataclass(frozen=True)
class Absence:
    """A time in which a peer heard nothing from a member whose process did not exit."""

    began: float
    ended: float
    witness: str
    running: bool
    """Whether the member logged any event meanwhile, which shows that it was cut off, and not paused."""


def links(member: MemberEvidence, evidence: Evidence) -> Iterator[MeasuredLink]:
    """List a member's links that carried data between the two samples."""
    for other in evidence.others(member):
        used = [  # each connection that sent data: its host's counters, and its `LOCAL:PORT,REMOTE:PORT`
            (source.host, ends)
            for source, target in ((member, other), (other, member))
            for ends in source.host.items("peer.rtt")
            if far_end(ends) == evidence.cluster.node(target.node).address
            and source.host.rise(f"peer.data_segs_out:{ends}")
        ]
        if used:
            _, round_trip = max(  # of the connection that sent most
                (host.rise(f"peer.data_segs_out:{ends}"), host[f"peer.rtt:{ends}"]) for host, ends in used
            )
            yield MeasuredLink(
                other.node,
                round_trip=round_trip,
                min_rtt=min(host[f"peer.minrtt:{ends}"] for host, ends in used),
                sent=sum(host.rise(f"peer.data_segs_out:{ends}") for host, ends in used),
                resent=sum(host.rise(f"peer.retrans:{ends}") for host, ends in used),
            )


def blamed_links(
    member: MemberEvidence, evidence: Evidence, is_bad: Callable[[MeasuredLink], bool]
) -> list[MeasuredLink]:
    """Return the bad links whose fault lies at this member's end.

    The fault lies at the end with more bad links. In a tie, it lies at the end with less traffic on good links:
    followers hardly talk to each other, so a follower's second link proves little.
    """
    by_node = {peer.node: list(links(peer, evidence)) for peer in evidence.members}

    def suspicion(node: str) -> tuple[int, float, str]:
        bad_count = sum(map(is_bad, by_node[node]))
        good_traffic = sum(link.sent for link in by_node[node] if not is_bad(link))
        return bad_count, -good_traffic, node

    bad_links = filter(is_bad, by_node[member.node])
    return [link for link in bad_links if suspicion(member.node) > suspicion(link.other)]


def absences(member: MemberEvidence, evidence: Evidence) -> Iterator[Absence]:
    """List the times in which another member gave up waiting for this one."""
    known_from = max(evidence.since, member.log.complete_since)
    for other in evidence.others(member):
        events = [event for event in other.log.events if event.get("peer-id") == member.id]
        for lost in events:
            if lost.kind is not EventKind.PEER_LOST or "timeout" not in lost.get("error"):
                continue
            reconnections = (
                event.at for event in events if event.kind is EventKind.PEER_BACK and event.at >= lost.at
            )
            began = lost.at - READ_TIMEOUT
            ended = min(reconnections, default=evidence.now)
            restarted = any(
                began < event.at < ended + 1 for event in member.log.of(EventKind.STARTING, EventKind.EXITED)
            )
            # Skip losses that end within a second: a witness that was paused itself logs them for all peers when it wakes.
            if not restarted and began > known_from and ended - lost.at > 1:
                running = has_logged(member, began + 0.5, ended - 1)  # both times are only approximate
                yield Absence(began, ended, other.node, running=running)


def has_logged(member: MemberEvidence, began: float, ended: float) -> bool:
    """Whether a member wrote any event in this time, and so was running."""
    return any(began < event.at < ended for event in member.log.events)
