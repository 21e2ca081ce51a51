"""Defragment the databases where that frees much space: one member at a time, the leader last.

Deleted and compacted keys leave free pages; the file never shrinks by itself. Dangers, and what is done about them:

- A member is unavailable while its database is copied: the time is estimated, and refused above a budget.
- Another member fails meanwhile: the gate is asked before each member, and counts the remaining ones.
- A full disk: there must be free space for the copy. Copies left by interrupted runs are removed.
- Before 3.5.23 and 3.6.5, a snapshot that arrives meanwhile corrupts data. Only a lagging member gets one, and a
  lagging member is not defragmented.
- Before 3.5.37, 3.6.18 and 3.7.5, a crash of the host can undo the rename of the new file: the directory is synced.
- An interrupted run: etcd finishes its copy. The next run checks each member again.
"""

from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass

from ...desired.inventory.model import ClusterSpec
from ...engine.confirmation import confirm_and_execute
from ...engine.rollout import membership
from ...engine.rollout.observe_members import observe_members
from ...engine.session.consent import Consent
from ...engine.session.session import ConfirmedSession, Session
from ...observed.data.quota import is_filled_by_free_pages
from ...observed.state import ClusterState, HostState
from ...plan import conditions
from ...plan.permit import risks
from ...plan.step import Note, Plan
from ...values.quantities import size
from . import defrag_steps, defrag_time
from .defrag_steps import DefragLimits, DefragState


@dataclass(frozen=True)
class Thresholds:
    """When a database is worth its member's downtime. The defaults are those of OpenShift's operator."""

    free: int = 45
    """The unused share of the file, in per cent."""
    size: int = 100
    """MiB of the file."""

    def __str__(self) -> str:
        return f"at least {self.size} MiB and {self.free} % free"

    def reached_by(self, host: HostState) -> bool:
        if host.endpoint is None:
            return False
        file_bytes = host.endpoint.db_size
        free_bytes = file_bytes - host.endpoint.db_in_use
        return file_bytes >= self.size * 2**20 and 100 * free_bytes >= self.free * file_bytes


def defrag(
    session: Session, consent: Consent, thresholds: Thresholds, budget: float, nodes: Collection[str] = ()
) -> Plan:
    """Defragment those `nodes` (default: all) that reach the thresholds, each within `budget` seconds. Return the plan."""
    state = observe_members(session)
    selected = nodes or [node.name for node in session.cluster.nodes]
    databases = defrag_steps.observe_databases(session, state, selected, DefragLimits.of(session, budget))
    defrag_plan = membership.with_risks(plan(session.cluster, databases, thresholds, selected))
    if due := defrag_steps.steps(defrag_plan):
        defrag_steps.refuse_risky_release(state)
        defrag_steps.refuse_no_room(databases, defrag_plan)
        defrag_steps.refuse_beyond_probe(due, state)
        defrag_steps.refuse_long(due, databases.limits)

    def defragment_members(session: ConfirmedSession) -> None:
        if cleanup := Plan(defrag_plan.title, tuple(defrag_steps.remove_leftover_copies(databases))):
            session.execute(cleanup)
        names = [step.host for step in due]
        defrag_steps.run_turns(session, names, databases.limits, risks(defrag_plan))

    if defrag_plan:
        confirm_and_execute(session, consent, defrag_plan, state, defragment_members)
    return defrag_plan


def plan(
    cluster: ClusterSpec, databases: DefragState, thresholds: Thresholds, selected: Collection[str]
) -> Plan:
    """Plan a turn for each member that is due, and explain why the others are skipped."""
    due = _due(cluster, databases, thresholds)
    estimates = (
        defrag_time.estimate(name, used=0, measurements=databases.limits.measurements) for name in due
    )
    bases = dict.fromkeys(estimate.basis for estimate in estimates)  # `used` does not affect a basis
    unavailable = {name: why for name in selected if (why := _why_unavailable(databases.state, name))}
    not_worth = [name for name in selected if name not in (*due, *unavailable)]
    return Plan(
        f"defragment {', '.join(due) or 'no member'} of {cluster.name}",
        (
            *defrag_steps.remove_leftover_copies(databases),
            *defrag_steps.turns(databases.state, due, databases.limits),
        ),
        (
            *(f"the downtime of each member is estimated from {basis}" for basis in bases),
            *defrag_steps.api_server_notes(databases.state, due),
            *_not_worth_notes(databases, not_worth, thresholds),
            *(f"{name} is skipped: {why}" for name, why in unavailable.items()),
        ),
        left_out=tuple(unavailable),
        incomplete=bool(unavailable),
    )


def _why_unavailable(state: ClusterState, name: str) -> str:
    """Say why a member cannot be defragmented; empty if it can."""
    host = state.hosts.get(name)
    if host and host.health.learning:
        return "it is a learner, and etcd does not defragment learners"
    return conditions.why_unhealthy(state, name)


def _due(cluster: ClusterSpec, databases: DefragState, thresholds: Thresholds) -> list[str]:
    """Name the members to defragment: much of the file is free, or only free pages make it nearly full."""
    hosts = {name: databases.state.hosts[name] for name in sorted(databases.copies)}
    return [
        name
        for name, host in hosts.items()
        if host.health.serves_reads
        and (thresholds.reached_by(host) or is_filled_by_free_pages(cluster.node(name), host))
    ]


def _not_worth_notes(
    databases: DefragState, nodes: Iterable[str], thresholds: Thresholds
) -> Iterator[str | Note]:
    for name in nodes:
        if endpoint := databases.state.hosts[name].endpoint:
            free_percent = 100 * (endpoint.db_size - endpoint.db_in_use) // max(endpoint.db_size, 1)
            yield Note.fact(
                f"{name}: {size(endpoint.db_size)}, {free_percent} % of it free: "
                f"not worth defragmenting (needs {thresholds})"
            )
