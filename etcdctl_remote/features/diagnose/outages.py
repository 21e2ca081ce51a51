"""Findings from the members' state: who does not serve at all. Pure.

The advice is left to `status`, which also knows the certificates and any unfinished task.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from ...desired.inventory.model import ClusterSpec
from ...observed.diagnosis.faults import member_of_row
from ...observed.diagnosis.remedies import wording_of
from ...observed.health import StatusRow
from ...observed.host.unit_state import YOUNG, UnitState
from ...observed.member.alarms import active_alarms
from ...observed.rows import outside_code, rows
from ...observed.state import ClusterState
from ...values.finding import Finding
from ...values.quantities import pluralize
from .rules import CauseKind, FoundCause, Sign

STOPPED = CauseKind("stopped", "a stopped member")
CRASHING = CauseKind("crashing", "a member that crashes")
TOLD_TO_STOP = CauseKind("told-to-stop", "a member that is told to stop")
FIRST_IDENTITY = CauseKind("first-identity", "an etcd outside the cluster")
UNREACHABLE = CauseKind("unreachable", "an unreachable host")
ALARM = CauseKind("alarm", "an alarm")
NO_QUORUM = CauseKind("no-quorum", "a member without a quorum")
NO_RESPONSE = CauseKind("no-response", "a member that does not respond")
SYMPTOMS = (NO_QUORUM, NO_RESPONSE)
"""The outages that may only be the effect of another cause, and so are listed after those."""


def with_outages(cluster: ClusterSpec, state: ClusterState, slow: Sequence[FoundCause]) -> list[FoundCause]:
    """Merge the outages with the causes of slowness.

    The order is: outages other than `SYMPTOMS`, causes that still last, `SYMPTOMS`, and causes that have ended.
    """
    outages = list(_outages(cluster, state))
    return [
        *(cause for cause in outages if cause.rule not in SYMPTOMS),
        *(cause for cause in slow if cause.sign.ended_at is None),
        *(cause for cause in outages if cause.rule in SYMPTOMS),
        *(cause for cause in slow if cause.sign.ended_at is not None),
    ]


def with_stop_signals(causes: Sequence[FoundCause], told_to_stop: Sequence[Finding]) -> list[FoundCause]:
    """List first the members that a signal told to stop. Drop `CRASHING` for them: systemd counts both restarts alike."""
    stopped = {finding.node for finding in told_to_stop}
    first = (
        FoundCause(TOLD_TO_STOP, each.node, Sign(each.description, str(each.fix))) for each in told_to_stop
    )
    others = (cause for cause in causes if not (cause.node in stopped and cause.rule is CRASHING))
    return [*first, *others]


def _outages(cluster: ClusterSpec, state: ClusterState) -> Iterator[FoundCause]:
    members = rows(cluster, state, cert_days={})
    for row in members:
        # A node that has not joined yet is no outage.
        joined = member_of_row(state, row) or not state.members or (row.node in state.installed)
        if row.node and joined and (outage := _outage(state, row)):
            cause, description = outage
            how_to_start = wording_of(cluster, state).start(row.node)
            advice = f"; if it was only stopped, {how_to_start}" if cause is STOPPED else ""
            yield FoundCause(cause, row.node, Sign(description, f"`status` says why, and what to do{advice}"))
    for alarm in active_alarms(state, members):
        yield FoundCause(ALARM, alarm.who, Sign(f"{alarm.kind} is active", alarm.advice))


def _outage(state: ClusterState, row: StatusRow) -> tuple[CauseKind, str] | None:
    host = state.hosts.get(row.name)
    if outside_code(state, row.name) == "not-a-member":  # a proxy
        return None
    if row.role == "outside":
        return FIRST_IDENTITY, row.error
    if host is None:
        return UNREACHABLE, row.error
    if _is_crashing(host.unit):
        times = pluralize(host.unit.crashes, "time")
        return CRASHING, f"etcd has failed, and systemd has restarted it {times}"
    if not host.unit.running:
        return STOPPED, row.error
    if host.health.lacks_leader:
        return NO_QUORUM, "it has no leader: it does not reach a majority of the voters, and takes no writes"
    if host.health.stalled:
        return NO_RESPONSE, row.error or host.members_error
    return None


def _is_crashing(unit: UnitState) -> bool:
    """Whether etcd keeps crashing. Between two crashes, a young process may be running."""
    if unit.running:
        return unit.crashes > 1 and unit.age is not None and unit.age < YOUNG
    return unit.sub == "auto-restart"
