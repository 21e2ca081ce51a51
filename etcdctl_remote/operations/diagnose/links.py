"""The links between members, as the kernels measured them and as the logs tell. Pure."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass

from ...observed.member.log_events import EventKind
from .evidence import Evidence, MemberEvidence, far_end

READ_TIMEOUT = 5.0
"""Seconds after which etcd gives up a silent peer."""


@dataclass(frozen=True)
class MeasuredLink:
    """All peer connections between two nodes, seen from both. Times are milliseconds."""

    other: str
    round_trip: float
    """Now, on the busiest connection: the average of an idle one is out of date."""
    least: float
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
    """Whether the member logged meanwhile that it missed the others."""


def links(member: MemberEvidence, evidence: Evidence) -> Iterator[MeasuredLink]:
    """List a member's links that carried data between the two samples."""
    for other in evidence.others(member):
        used = [
            (source.host, ends)
            for source, target in ((member, other), (other, member))
            for ends in source.host.items("peer.rtt")
            if far_end(ends) == evidence.cluster.node(target.node).address
            and source.host.rise(f"peer.data_segs_out:{ends}")
        ]
        if used:
            yield MeasuredLink(
                other.node,
                max(
                    (host.rise(f"peer.data_segs_out:{ends}"), host[f"peer.rtt:{ends}"]) for host, ends in used
                )[1],
                min(host[f"peer.minrtt:{ends}"] for host, ends in used),
                sum(host.rise(f"peer.data_segs_out:{ends}") for host, ends in used),
                sum(host.rise(f"peer.retrans:{ends}") for host, ends in used),
            )


def blamed(
    member: MemberEvidence, evidence: Evidence, bad: Callable[[MeasuredLink], bool]
) -> list[MeasuredLink]:
    """Return the bad links whose fault lies at this member's end.

    That is the end with more bad links, and else the one with less traffic on good links: followers hardly talk to
    each other, so a follower's second link proves little.
    """
    every = {each.node: list(links(each, evidence)) for each in evidence.members}

    def suspicion(node: str) -> tuple[int, float, str]:
        return sum(map(bad, every[node])), -sum(link.sent for link in every[node] if not bad(link)), node

    return [
        link for link in every[member.node] if bad(link) and suspicion(member.node) > suspicion(link.other)
    ]


def absences(member: MemberEvidence, evidence: Evidence) -> Iterator[Absence]:
    """List the times in which another member gave up waiting for this one."""
    known_from = max(evidence.since, member.log.complete_since)
    for other in evidence.others(member):
        about = [each for each in other.log.events if each.get("peer-id") == member.id]
        for lost in (
            each for each in about if each.kind is EventKind.PEER_LOST and "timeout" in each.get("error")
        ):
            back = (each.at for each in about if each.kind is EventKind.PEER_BACK and each.at >= lost.at)
            began = lost.at - READ_TIMEOUT
            ended = min(back, default=evidence.now)
            restarted = any(
                began < each.at < ended + 1 for each in member.log.of(EventKind.STARTING, EventKind.EXITED)
            )
            # A member that was itself away finds, when it returns, that all its peers have been silent.
            if not restarted and began > known_from and ended - lost.at > 1:
                yield Absence(began, ended, other.node, logged(member, began + 0.5, ended - 1))


def logged(member: MemberEvidence, began: float, ended: float) -> bool:
    """Whether a member wrote any event in this time, and so was running."""
    return any(began < each.at < ended for each in member.log.events)
