"""Findings from the members' state: who does not serve at all. Pure.

The advice is left to `status`, which also knows the certificates and any unfinished task.
"""

from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace

from ...desired.inventory.model import ClusterSpec
from ...observed.diagnosis.faults import member_of_row
from ...observed.diagnosis.remedies import wording_of
from ...observed.health import StatusRow
from ...observed.host.unit_state import YOUNG, UnitState
from ...observed.member.alarms import active_alarms
from ...observed.rows import outside_code, rows
from ...observed.state import ClusterState
from ...values.finding import Finding
from ...values.fix import NO_FIX, see, steps, when
from ...values.quantities import pluralize
from .rules import FoundCause

TITLES = {
    "stopped": "a stopped member",
    "crashing": "a member that crashes",
    "first-identity": "an etcd outside the cluster",
    "unreachable": "an unreachable host",
    "no-quorum": "a member without a quorum",
    "no-response": "a member that does not respond",
}
SYMPTOMS = ("no-quorum", "no-response")
"""The outages that may only be the effect of another cause, and so are listed after those."""
_LED_HERE = ("no-writes", "memory-limit")
"""The causes for which `status` leads to `diagnose`. On their nodes, an outage does not lead back."""


def with_outages(cluster: ClusterSpec, state: ClusterState, slow: Sequence[FoundCause]) -> list[FoundCause]:
    """Merge the outages with the causes of slowness.

    The order is: outages other than `SYMPTOMS`, causes that still last, `SYMPTOMS`, and causes that have ended.
    """
    explained = {node for cause in slow if cause.finding.code in _LED_HERE for node in cause.finding.nodes}
    outages = list(_outages(cluster, state, explained))
    return [
        *(cause for cause in outages if cause.finding.code not in SYMPTOMS),
        *(cause for cause in slow if cause.ended_at is None),
        *(cause for cause in outages if cause.finding.code in SYMPTOMS),
        *(cause for cause in slow if cause.ended_at is not None),
    ]


def with_stop_signals(causes: Sequence[FoundCause], told_to_stop: Sequence[Finding]) -> list[FoundCause]:
    """List first the members that a signal told to stop. They do not crash, but systemd counts both restarts alike."""
    mistaken = {(finding.node, "crashing") for finding in told_to_stop}
    others = (cause for cause in causes if (cause.finding.node, cause.finding.code) not in mistaken)
    return [*(FoundCause("a member that is told to stop", finding) for finding in told_to_stop), *others]


def _outages(cluster: ClusterSpec, state: ClusterState, explained: Collection[str]) -> Iterator[FoundCause]:
    members = rows(cluster, state, cert_days={})
    for row in members:
        # A node that has not joined yet is no outage.
        joined = member_of_row(state, row) or not state.members or (row.node in state.installed)
        if row.node and joined and (outage := _outage(cluster, state, row)):
            why = NO_FIX if row.node in explained else see("status").which("says why, and what to do")
            fix = steps(why, outage.fix)
            yield FoundCause(TITLES[outage.code], replace(outage, fix=fix, nodes=(row.node,)))
    for alarm in active_alarms(state, members):
        yield FoundCause("an alarm", replace(alarm.finding, nodes=(alarm.who,)))


def _outage(cluster: ClusterSpec, state: ClusterState, row: StatusRow) -> Finding | None:
    host = state.hosts.get(row.name)
    if outside_code(state, row.name) == "not-a-member":  # a proxy
        return None
    if row.role == "outside":
        return Finding("first-identity", row.error)
    if host is None:
        return Finding("unreachable", row.error)
    if _is_crashing(host.unit):
        times = pluralize(host.unit.crashes, "time")
        return Finding("crashing", f"etcd has failed, and systemd has restarted it {times}")
    if not host.unit.running:
        return Finding(
            "stopped", row.error, when("if it was only stopped", wording_of(cluster, state).start(row.name))
        )
    if host.health.lacks_leader:
        return Finding(
            "no-quorum", "it has no leader: it does not reach a majority of the voters, and takes no writes"
        )
    if host.health.stalled:
        return Finding("no-response", row.error or host.members_error)
    return None


def _is_crashing(unit: UnitState) -> bool:
    """Whether etcd keeps crashing. Between two crashes, a young process may be running."""
    if unit.running:
        return unit.crashes > 1 and unit.age is not None and unit.age < YOUNG
    return unit.sub == "auto-restart"
