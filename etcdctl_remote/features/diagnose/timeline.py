"""Elections, restarts and slow periods of all members, in the order of time. Pure."""

import re
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass

from ...values.quantities import pluralize, seconds
from ..status.log_events import SLOW, EventKind, LogEvent
from .evidence import Evidence, MemberEvidence

GAP = 30.0  # seconds without slow work that end a slow period
_LEADER = re.compile(r" ([0-9a-f]{1,16}) at term ([0-9]{1,20})$")  # as in `elected leader ID at term 5`
_VERBS = {EventKind.STARTING: "starts", EventKind.STOPPING: "is stopped", EventKind.EXITED: "exits"}
_NOUNS = {
    EventKind.LATE_HEARTBEAT: "late heartbeat",
    EventKind.SLOW_SYNC: "slow sync",
    EventKind.SLOW_APPLY: "slow request",
}


@dataclass(frozen=True, order=True)
class Moment:
    """What happened on a node, in seconds since 1970."""

    at: float
    node: str
    what: str


def timeline(evidence: Evidence) -> list[Moment]:
    """List all moments, oldest first."""
    moments = list(_elections(evidence))
    for member in evidence.members:
        moments += _restarts(member, evidence)
        moments += _slow_periods(member)
    return sorted(moments)


def _elections(evidence: Evidence) -> Iterator[Moment]:
    """Yield one moment for each raft term: when the first member logged that term's leader."""
    events = [event for member in evidence.members for event in member.log.events]
    transfer_times = [event.at for event in events if event.kind is EventKind.TRANSFERRED]
    first_logged: dict[tuple[str, str], float] = {}  # by the leader's id and the term
    for event in sorted(events, key=lambda event: event.at):
        names_leader = event.kind in (EventKind.ELECTED, EventKind.LEADER_CHANGED)
        if names_leader and (match := _LEADER.search(event.text)):
            id, term = match.groups()
            first_logged.setdefault((id, term), event.at)
    for (id, term), at in first_logged.items():
        transferred = any(abs(at - transfer) < 2 for transfer in transfer_times)
        how = "was handed leadership" if transferred else "is elected leader"
        yield Moment(at, evidence.name(id), f"{how} (term {term})")


def _restarts(member: MemberEvidence, evidence: Evidence) -> Iterator[Moment]:
    if member.booted_at and member.booted_at > evidence.since:
        yield Moment(member.booted_at, member.node, "the host boots")
    for event in member.log.of(*_VERBS):
        # systemd logs `Main process exited, code=…, status=…`.
        how = f" ({event.text.partition(', ')[2]})" if event.kind is EventKind.EXITED else ""
        yield Moment(event.at, member.node, f"etcd {_VERBS[event.kind]}{how}")


def _slow_periods(member: MemberEvidence) -> Iterator[Moment]:
    """Group a member's slow events into periods. A single slow request is normal, and is left out."""
    periods: list[list[LogEvent]] = []
    for event in member.log.of(*SLOW):
        if not periods or event.at - periods[-1][-1].at > GAP:
            periods.append([])
        periods[-1].append(event)
    for events in periods:  # an event is logged when its slow work ends, and `seconds` is how long that took
        longest = max(event.seconds for event in events)
        if len(events) >= 3 or longest >= 1:
            began = min(event.at - event.seconds for event in events)
            by_kind = Counter(event.kind for event in events)
            counts = (pluralize(count, _NOUNS[kind]) for kind, count in by_kind.items())
            summary = f"slow for {seconds(events[-1].at - began)}: at least {', '.join(counts)}"
            yield Moment(max(0.0, began), member.node, f"{summary}; up to {seconds(longest)}")
