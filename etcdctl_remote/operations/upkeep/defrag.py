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

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass

from ...desired.inventory.model import ClusterSpec
from ...observed.data.quota import wasted
from ...observed.state import ClusterState, HostState
from ...plan import conditions
from ...plan.permit import risks
from ...plan.step import Fact, Plan
from ...values.quantities import size
from ..carry_out import carry_out
from ..rollout import membership
from ..rollout.observe_members import observe_members
from ..session.consent import Consent
from ..session.session import Session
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
        """Format them for the note on a skipped member."""
        return f"at least {self.size} MiB and {self.free} % free"

    def it(self, host: HostState) -> bool:
        """Whether this member's database reaches both thresholds."""
        if host.endpoint is None:
            return False
        whole = host.endpoint.db_size
        free = host.endpoint.db_size - host.endpoint.db_in_use
        return whole >= self.size << 20 and 100 * free >= self.free * whole


def defrag(
    session: Session, consent: Consent, worth: Thresholds, budget: float, nodes: Collection[str] = ()
) -> Plan:
    """Defragment the members that are worth it, among all or those named; return what was planned."""
    state = observe_members(session)
    asked = nodes or [node.name for node in session.cluster.nodes]
    at = defrag_steps.observe_databases(session, state, asked, DefragLimits.of(session, budget))
    todo = membership.with_risks(plan(session.cluster, at, worth, asked))
    if due := defrag_steps.steps(todo):
        defrag_steps.refuse_risky_release(state)
        defrag_steps.refuse_no_room(at, todo)
        defrag_steps.refuse_beyond_probe(due, state)
        defrag_steps.refuse_long(due, at.known)

    def run(session: Session) -> None:
        if tidy := Plan(todo.title, tuple(defrag_steps.remove_leftover_copies(at))):
            session.execute(tidy)
        names = [each.host for each in due]
        defrag_steps.one_by_one(session, lambda: observe_members(session), names, at.known, risks(todo))

    if todo:
        carry_out(session, consent, todo, state, run)
    return todo


def plan(cluster: ClusterSpec, at: DefragState, worth: Thresholds, asked: Collection[str]) -> Plan:
    """Plan a turn for each member that is worth it, and explain why the others are skipped."""
    due = _due(cluster, at, worth)
    by = dict.fromkeys(defrag_time.estimate(name, 0, at.known.seen).by for name in due)
    silent = {name: why for name in asked if (why := _why_unavailable(at.now, name))}
    return Plan(
        f"defragment {', '.join(due) or 'no member'} of {cluster.name}",
        (*defrag_steps.remove_leftover_copies(at), *defrag_steps.turns(at.now, due, at.known)),
        (
            *(f"the downtime of each member is estimated from {each}" for each in by),
            *defrag_steps.api_server_notes(at.now, due),
            *_left_alone(at, [name for name in asked if name not in (*due, *silent)], worth),
            *(f"{name} is skipped: {why}" for name, why in silent.items()),
        ),
        left_out=tuple(silent),
        incomplete=bool(silent),
    )


def _why_unavailable(state: ClusterState, name: str) -> str:
    """Say why a member cannot be defragmented; empty if it can."""
    host = state.hosts.get(name)
    if host and host.health.learning:
        return "it is a learner, and etcd does not defragment learners"
    return conditions.why_unhealthy(state, name)


def _due(cluster: ClusterSpec, at: DefragState, worth: Thresholds) -> list[str]:
    """Name the members to defragment: much of the file is free, or only free pages make it nearly full."""
    hosts = {name: at.now.hosts[name] for name in sorted(at.beside)}
    return [
        name
        for name, host in hosts.items()
        if host.health.serves_reads and (worth.it(host) or wasted(cluster.node(name), host))
    ]


def _left_alone(at: DefragState, nodes: Iterable[str], worth: Thresholds) -> Iterator[str]:
    for name in nodes:
        if found := at.now.hosts[name].endpoint:
            free = 100 * (found.db_size - found.db_in_use) // max(found.db_size, 1)
            yield Fact(
                f"{name}: {size(found.db_size)}, {free} % of it free: not worth defragmenting (needs {worth})"
            )
