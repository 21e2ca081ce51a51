"""Resolve the alarms that make a cluster reject writes.

NOSPACE: compact, shrink each member's file, and only then disarm. In any other order the next write raises the alarm
again. CORRUPT: no alarm is disarmed until the members are known to hold the same data. The refusal names a member
that differs, and the task that replaces it.

Dangers, and what is done about them:

- The history of keys is lost: the plan says so. The history is kept if every database is well below its quota by now.
- A member is unavailable while its database is copied: one at a time, behind the gate, the leader last.
- The database is still too big afterwards: nothing is disarmed, and the error says what helps.
- An interrupted run: the next one does what is left.
"""

from collections.abc import Collection, Iterator
from dataclasses import dataclass, replace
from functools import partial, reduce

from ...desired.inventory.model import ClusterSpec
from ...engine.confirmation import confirm_and_execute
from ...engine.rollout import membership
from ...engine.rollout.observe_members import observe_members
from ...engine.rollout.restart_member import order
from ...engine.session.consent import Consent
from ...engine.session.session import ConfirmedSession, Session
from ...errors import Failed, Refused
from ...observed.data.quota import NEARLY_FULL_SHARE, advise_raising, is_full, running_quota, used_share
from ...observed.diagnosis.remedies import Remedy, wording_of
from ...observed.diagnosis.vacancies import vacancies
from ...observed.member.alarms import NOSPACE
from ...observed.member.member_state import CORRUPT
from ...observed.rows import alarms_by_member
from ...observed.state import ClusterState, Data
from ...plan.permit import Permit, risks
from ...plan.quorum_view import quorum_view
from ...plan.step import Note, Plan, Stage
from ...values.dangers import Circumstance, Danger
from ...values.fix import Fix, run
from ...values.quantities import size
from . import compact, defrag_steps
from .corrupt_data import refuse_different
from .defrag_steps import DefragLimits, DefragState
from .steps.upkeep import DisarmAlarms, ProveWrites

DISARM_DEADLINE = 10.0
"""Seconds to wait until no member reports an alarm."""


@dataclass(frozen=True)
class AlarmCase:
    """The active alarms, and the members that must shrink."""

    kinds: frozenset[str]
    full_nodes: tuple[str, ...]
    """Nodes whose databases are at their quota, or nearly."""


def resolve(session: Session, consent: Consent) -> Plan:
    """Resolve every active alarm; return what was planned."""
    observe = partial(observe_members, session)
    state = observe()
    case = find_alarm_case(session.cluster, state)
    if not case.kinds:
        return Plan(
            _title(session.cluster, case),
            notes=(
                Note.fact("no alarm is active; to check that the members hold the same data, run `compare`"),
            ),
        )
    comparison_warning = refuse_different(session, consent, state) if CORRUPT in case.kinds else ""
    databases = defrag_steps.observe_databases(
        session, _without_alarms(state), case.full_nodes, DefragLimits.of(session)
    )
    apiserver_dangers = compact.find_apiserver(session, state) if case.full_nodes else ()
    comparison_dangers = (
        (Danger(Circumstance.NOT_COMPARED, comparison_warning),) if comparison_warning else ()
    )
    resolve_plan = plan(session.cluster, databases, case, *comparison_dangers, *apiserver_dangers)
    refuse_missing_voters(session.cluster, state, resolve_plan)
    resolve_plan = membership.with_risks(resolve_plan)
    if case.full_nodes:
        defrag_steps.refuse_risky_release(state)

    def shrink_and_disarm(session: ConfirmedSession) -> None:
        if preparation := Plan(resolve_plan.title, tuple(_preparing_stages(databases, case))):
            session.execute(preparation)
        # The first member shows whether shrinking is enough. If not, the others are spared the downtime.
        nodes = order(case.full_nodes, state)
        for group in filter(None, (nodes[:1], nodes[1:])):
            defrag_steps.run_turns(session, group, databases.limits, risks(resolve_plan))
            refuse_full(session.cluster, observe(), group)
        session.execute(Plan(resolve_plan.title, tuple(disarm_stage(observe(), case))))
        if comparison_warning:
            session.ui.tell(comparison_warning)

    # No canary (the client that measures outages during a plan), because an alarm rejects its test writes.
    confirm_and_execute(session, consent, resolve_plan, state, shrink_and_disarm, canary=False)
    return resolve_plan


def find_alarm_case(cluster: ClusterSpec, state: ClusterState) -> AlarmCase:
    kinds = frozenset(kind for alarms in alarms_by_member(state).values() for kind in alarms)
    full = [
        node.name
        for node in cluster.nodes
        if (host := state.serving.get(node.name)) and used_share(node, host) >= NEARLY_FULL_SHARE
    ]
    return AlarmCase(kinds, tuple(full) if NOSPACE in kinds else ())


def _without_alarms(state: ClusterState) -> ClusterState:
    """Hide the alarms (`endpoint.errors`) for planning: under CORRUPT, a gate allows nothing but a replacement."""
    hosts = {
        name: replace(host, endpoint=replace(host.endpoint, errors=())) if host.endpoint else host
        for name, host in state.hosts.items()
    }
    return replace(state, hosts=hosts)


def plan(cluster: ClusterSpec, databases: DefragState, case: AlarmCase, *dangers: Danger) -> Plan:
    """Plan all steps, assuming that the compaction does not make the databases smaller."""
    current, _ = compact.require_revision(databases.state)
    notes: list[str | Note] = list(dangers)
    if case.full_nodes:
        notes.append(compact.describe_discarded(current, current))  # all history is discarded
    notes += defrag_steps.api_server_notes(databases.state, case.full_nodes)
    stages = (
        *_preparing_stages(databases, case),
        *defrag_steps.turns(databases.state, case.full_nodes, databases.limits),
        *disarm_stage(databases.state, case),
    )
    return Plan(_title(cluster, case), stages, tuple(notes), dangers=dangers)


def _title(cluster: ClusterSpec, case: AlarmCase) -> str:
    return f"resolve {' and '.join(sorted(case.kinds)) or 'the alarms'} of {cluster.name}"


def _preparing_stages(databases: DefragState, case: AlarmCase) -> Iterator[Stage]:
    """Plan the steps before the defragmentation. etcd does not compact under CORRUPT, so that is disarmed first."""
    if case.full_nodes and CORRUPT in case.kinds:
        yield _disarm_only_stage(databases.state, agreed=True)
    yield from defrag_steps.remove_leftover_copies(databases)
    if case.full_nodes:
        current, _ = compact.require_revision(databases.state)
        yield compact.stage(databases.state, current)


def disarm_stage(state: ClusterState, case: AlarmCase) -> Iterator[Stage]:
    """Disarm, and check that every voter accepts writes. One that is still too big would raise the alarm again."""
    # If some nodes are full, `_preparing_stages` has disarmed CORRUPT already.
    yield _disarm_only_stage(state, agreed=CORRUPT in case.kinds and not case.full_nodes)
    steps = tuple(
        ProveWrites(name, host.installed.client)
        for name, host in sorted(state.serving.items())
        if host.installed
    )
    yield Stage("Check that every member accepts writes", steps, until=_no_alarm, deadline=DISARM_DEADLINE)


def _disarm_only_stage(state: ClusterState, *, agreed: bool) -> Stage:
    """Plan to disarm. A CORRUPT alarm is disarmed only with `agreed`: the members were seen to hold the same data."""
    node, _ = membership.choose_voter(state)
    return Stage("Disarm the alarms", (DisarmAlarms(node, state.installed[node].client, agreed),))


def _no_alarm(state: ClusterState) -> str | None:
    active = sorted({kind for alarms in alarms_by_member(state).values() for kind in alarms})
    return f"the alarm {' and '.join(active)} is still active" if active else None


def refuse_missing_voters(cluster: ClusterSpec, state: ClusterState, plan: Plan) -> None:
    """Refuse if the gate forbids a defragmentation because a voter is down. Advise bringing it back or removing it."""
    gate_closed = any(isinstance(stage.gate, Permit) and stage.gate.lasting_refusals for stage in plan.stages)
    away = [voter.name for voter in quorum_view(state).voters if not voter.live]
    if not gate_closed or not away:
        return
    with_data = [name for name in away if name in state.hosts and state.hosts[name].data is Data.MEMBER]
    lost = [name for name in away if name not in with_data]
    fixes = [str(wording_of(cluster, state).start())] if with_data else []
    if lost:
        replacements = {place.lost: place.command for place in vacancies(cluster, state)}
        removing = reduce(
            Fix.also, (replacements.get(name) or run("remove-node", name=name) for name in lost)
        )
        fixes.append(f"bring back {' and '.join(lost)} (if permanently lost, {removing})")
    raise Refused.unchanged(
        f"{', '.join(away)} {'does' if len(away) == 1 else 'do'} not respond, so no other member can be taken out "
        "of service for a defragmentation. The alarm stays active",
        f"{'; '.join(fixes)}; then run `alarms.resolve`",
    )


def refuse_full(cluster: ClusterSpec, state: ClusterState, nodes: Collection[str]) -> None:
    """Refuse to disarm while a database is at its quota: the next write would raise the alarm again."""
    at_quota = {
        node.name: f"{size(host.endpoint.db_size)} of {size(running_quota(node, host) or 0)}"
        for node in cluster.nodes
        if node.name in nodes
        and (host := state.hosts.get(node.name))
        and host.endpoint
        and is_full(node, host)
    }
    if at_quota:
        how = wording_of(cluster).say(Remedy.DELETE_KEYS)
        raising = dict.fromkeys(str(advise_raising(state.hosts[name])) for name in at_quota)
        fix = f"delete keys ({how}), or {'; '.join(raising)}"
        raise Failed(
            "the keys fill the whole quota even after compaction and defragmentation, so the alarm stays active",
            f"{fix}; then run `alarms.resolve` again",
            at_quota,
        )
