"""Start or stop all members. Stopping them stops everything that depends on etcd, so it needs confirmation."""

from collections.abc import Collection, Mapping
from dataclasses import replace

from ...desired.inventory.abilities import allows
from ...desired.inventory.model import ClusterSpec
from ...engine.confirmation import confirm_and_execute
from ...engine.installation.choice import installation_of
from ...engine.installation.interface import Installation
from ...engine.rollout.checks.safety import refuse_unreachable
from ...engine.rollout.restart_member import refuse_obstacles, start_steps, stop_all_stages
from ...engine.rollout.stability import observe_stable
from ...engine.session.consent import Consent
from ...engine.session.ownership import may_change, refuse_foreign, refuse_other_store
from ...engine.session.session import ConfirmedSession, Session
from ...errors import Refused
from ...local.installed import page
from ...observed.diagnosis import data_loss
from ...observed.diagnosis.member_cause import describe_cause, find_cause, unhealthy_notes
from ...observed.diagnosis.other_clusters import describe_cloned_host, describe_other_data
from ...observed.diagnosis.remedies import Remedy, runner_on, wording_of
from ...observed.diagnosis.start_obstacles import (
    damaged_database,
    describe_masked,
    missing_files,
    obstacles_to_stop,
)
from ...observed.host.disk import hidden_data
from ...observed.state import ClusterState, Data, HostState, quorum
from ...pki.generation import Generation
from ...plan import conditions
from ...plan.quorum_gate import Risk
from ...plan.step import Note, Plan, Stage
from ...plan.unsafe_starts import hosts_to_start
from ...values.dangers import Circumstance, Danger
from ..backups.copy_survey import rank_if_in_doubt
from ..backups.newer_records import newer_records
from .empty_members import describe_empty, find_empty_beside_restored
from .end_restore import refuse_half_swapped, with_restore_ended
from .never_ran import never_ran
from .start_refusals import refuse_empty, refuse_outvoting
from .unlisted_members import refuse_unlisted, unlisted_members, with_unlisted

UP_STATES = ("active", "activating")
"""systemd's states for a unit that is running, or that keeps being restarted."""
BY_HAND = "To stop anyway, run `sudo systemctl stop etcd` on each host"
DEADLINE = 300.0
"""Seconds for all members to serve again: large databases take their time to load."""
NEW_CLUSTER = Danger(
    Circumstance.STARTS_EMPTY,
    "the members start as a new, empty cluster. If it ever had data, do not confirm: see `status`",
)


def start(session: Session, consent: Consent) -> Plan:
    """Start every member that has its data and does not run. That also ends an unfinished restore."""
    installation = installation_of(session)
    state, generation = _observe(session, settle=True)
    refuse_half_swapped(installation, state)
    new = never_ran(session, state)  # the only members that may start without data
    refuse_outvoting(session, state)
    if not (new or data_loss.quorum_has_data(session.cluster, state)):
        state, _ = rank_if_in_doubt(session, state)  # `plan_start` will refuse, and advise a copy
    to_start = hosts_to_start(plan_start(session.cluster, state, generation, new).steps)
    held_back = _hold_back(session, state, to_start)
    start_plan = plan_whole_start(installation, state, generation, new, held_back)
    plan = with_restore_ended(installation, state, start_plan)
    if plan:
        # No canary (a client that keeps writing, to measure the disruption): this plan stops no healthy member.
        confirm_and_execute(session, consent, plan, state, canary=False)
    return plan


def _hold_back(session: Session, state: ClusterState, to_start: set[str]) -> dict[str, str]:
    """Return the members in `to_start` that have newer data than the others, or none, and why they are left out.

    If no other member is left, the task is refused: here for an empty member, and by `NewerDataPart` for newer data.
    """
    newer = to_start & newer_records(session.cluster, state).keys()
    empty = find_empty_beside_restored(session, state, to_start - newer)
    if to_start == {*newer, *empty}:
        refuse_empty(session, state, empty)
        return {}
    reasons = dict.fromkeys(newer, "it has writes that the other members lack: see `status`")
    return reasons | {name: describe_empty(session.cluster, state, name).of("it").sentence for name in empty}


def plan_whole_start(
    installation: Installation,
    state: ClusterState,
    generation: Generation | None,
    new: Collection[str] = (),
    held_back: Mapping[str, str] | None = None,
) -> Plan:
    """Plan to start the members, and whatever an interrupted outage has left stopped with them, such as API servers."""
    members_plan = plan_start(installation.cluster, state, generation, new, held_back)
    stage = members_plan.stages[0] if members_plan else Stage("Wait for the members", ())
    return replace(members_plan, stages=tuple(installation.start_stages(stage, after_outage=False)))


def stop(session: Session, consent: Consent) -> Plan:
    """Stop every running member. No data is lost, but the cluster is unavailable until `start`.

    The operator may take minutes to confirm, so the check for data loss runs again afterwards.
    """
    state, generation = _observe(session)
    plan = plan_stop(session.cluster, state, generation)
    if plan and (
        executed := confirm_and_execute(session, consent, plan, state, _plan_and_stop, canary=False)
    ):
        return executed.result
    return plan


def _plan_and_stop(session: ConfirmedSession) -> Plan:
    plan = plan_stop(session.cluster, *_observe(session))
    session.execute(plan)
    return plan


def _observe(session: Session, *, settle: bool = False) -> tuple[ClusterState, Generation | None]:
    """Observe, and load the certificates (None if there are none). Their token identifies this cluster's hosts."""
    generation = session.certs.load()
    nodes = session.cluster.nodes
    layout = session.cluster.paths
    paths = {node.name: (layout.identity, layout.restore_note) for node in nodes}
    state = session.observer.examine(observe_stable(session, paths)) if settle else session.observe(paths)
    refuse_other_store(session.cluster, generation, state)
    return session.observer.with_unusable(state), generation


def plan_start(
    cluster: ClusterSpec,
    state: ClusterState,
    generation: Generation | None = None,
    new: Collection[str] = (),
    held_back: Mapping[str, str] | None = None,
) -> Plan:
    """Start every member that can start. A majority is enough, so an unreachable host must not block this.

    A member without its data is never started: it could bootstrap a new cluster, or rejoin without its log.
    The exception is the `new` members, which have never run. `held_back` names more members to leave out, and why.
    """
    if not state.hosts:
        refuse_unreachable(state)
    token = generation.token if generation else None

    def why_unsafe(host: HostState) -> str:
        if host.node in new:
            return _why_not_to_start(state, host)
        return _why_not_to_start(state, host) or _why_unsafe(cluster, state, host, token)

    unsafe = {name: why for name, host in state.hosts.items() if (why := why_unsafe(host))}
    unsafe |= held_back or {}
    startable = sorted(state.hosts.keys() - unsafe.keys())
    left_out = {**unsafe, **state.unreachable}
    still_voting = {name for name in unsafe if _still_votes(cluster, state.hosts[name], token)}
    _refuse_too_few(cluster, state, len(startable) + len(still_voting), left_out)
    _refuse_old_addresses(cluster, state)
    down = [name for name in startable if _needs_start(state.hosts[name])]
    steps = start_steps(cluster, state, down, generation)
    absent = tuple(sorted(left_out.keys() - still_voting))
    stage = Stage("Start all members", steps, until=conditions.all_serve(startable), deadline=DEADLINE)
    notes = [
        _left_out_note(name, why, state, runs=name in still_voting) for name, why in sorted(left_out.items())
    ]
    notes += [f"{name} {cause}" for name in down if (cause := describe_cause(cluster, state, name))]
    notes += [f"{name} has never run, and starts as a new member" for name in down if name in new]
    unhealthy = []
    if not down:  # there is nothing to start, so say why a running member does not serve
        unhealthy = [why for name, why in unhealthy_notes(cluster, state).items() if name in startable]
    # A host that is merely unreachable does not make the start incomplete: its member may be running.
    is_blocked = not {*unsafe, *state.foreign_hosts, *state.busy_hosts}.isdisjoint(absent)
    incomplete = bool(unhealthy) or is_blocked
    title = f"start {cluster.name}"
    stages = (stage,) if down else ()
    dangers = (NEW_CLUSTER,) if new and not (state.has_quorum or held_back) else ()
    return Plan(title, stages, (*notes, *unhealthy), left_out=absent, incomplete=incomplete, dangers=dangers)


def _needs_start(host: HostState) -> bool:
    """Whether etcd is down, or keeps crashing while its unit has edits that only our start makes systemd load."""
    keeps_crashing = host.unit.crashes > 0 and not host.health.ok
    return not host.unit.running or (keeps_crashing and runner_on(host).reloads)


def _still_votes(cluster: ClusterSpec, host: HostState, token: str | None) -> bool:
    """Whether a member of this cluster has lost its data but keeps running, so that it counts for the quorum."""
    return data_loss.runs_without_data(cluster, host) and may_change(cluster, host, token)


def _refuse_too_few(cluster: ClusterSpec, state: ClusterState, count: int, left_out: dict[str, str]) -> None:
    size = state.voter_count(len(cluster.nodes))
    hint = "follow the advice for each host above"
    if not count:
        if len(data_loss.never_deployed(state)) == len(state.hosts):
            hint = "run `deploy`"
        raise Refused(f"no node of {cluster.name} has a member to start", hint, left_out)
    if state.has_quorum or count >= quorum(size):
        return
    if unseen := " and ".join(state.unreachable):
        instead = wording_of(cluster).say(Remedy.GIVE_UP_HOST)
        hint = f"make {unseen} reachable. If a host is lost permanently, {instead}, then run `recover`"
    elif not data_loss.quorum_has_data(cluster, state):
        hint = (
            f"if the missing data is not on a disk that you can mount, {data_loss.advise_recovery(state)}. See "
            f'{page("docs/troubleshooting.md")}, "Most members lost their data"'
        )
    message = f"only {count} of {size} members of {cluster.name} could run, which is not a quorum"
    raise Refused(message, hint, left_out)


def _refuse_old_addresses(cluster: ClusterSpec, state: ClusterState) -> None:
    moved = {name: state.hosts[name] for name in data_loss.readdressed_nodes(cluster, state)}
    all_up = all(host.unit.active in UP_STATES for host in moved.values())
    if data_loss.majority_readdressed(cluster, state) and all_up:
        raise Refused.unchanged(
            f"the members of {cluster.name} still use their old addresses and have no quorum",
            data_loss.advise_start(cluster, state),
            {
                name: f"its unit has the peer URL {data_loss.peer_url_in_unit(host)}"
                for name, host in moved.items()
            },
        )


def _left_out_note(name: str, why: str, state: ClusterState, *, runs: bool) -> str:
    if runs:
        return f"{name} is running, but {why}; it will not come back after a restart"
    if name in state.busy_hosts:
        why += "; run `start` again when that has ended"
    elif name in state.unreachable and name not in state.foreign_hosts:
        why += "; it may or may not be running. Make the host reachable, then run `start` again"
    return f"{name} is not started: {why}"


def _why_not_to_start(state: ClusterState, host: HostState) -> str:
    """Say why a member must not be started, whatever its data directory holds; empty if it may be.

    An obstacle that only makes the start fail does not count: the attempt is harmless, and its error explains the cause.
    """
    if clone := describe_cloned_host(state, host.node):
        return clone.sentence
    if host.unit.enabled == "masked":
        return describe_masked(host)
    if host.overrides and (host.unit.stray or not host.unit.running):
        return str(host.overrides[0])
    return str(hidden_data(host) or "")


def _why_unsafe(cluster: ClusterSpec, state: ClusterState, host: HostState, token: str | None) -> str:
    """Say why a member that has run before must not be started with what its host has now; empty if it may be."""
    if missing := data_loss.describe_missing(cluster, host):
        return _advise_without_data(cluster, state, host, missing)
    if host.data is not Data.MEMBER:
        return "its data directory cannot be read: check the directory, then run `start` again"
    if damaged_database(host) and not host.health.serves_reads:
        return str(find_cause(cluster, state, host.node))
    if host.missing_files and not host.unit.running:
        return f"it would not start: {missing_files(host)}"
    if host.installed is None:
        return "the host has data, but this cluster's etcd is not installed: `deploy` installs it, or shows what to do"
    if not may_change(cluster, host, token):
        return f"the etcd installed there does not belong to {cluster.name}"
    return str(describe_other_data(state, host) or "")


def _advise_without_data(cluster: ClusterSpec, state: ClusterState, host: HostState, missing: str) -> str:
    """Complete the description of the `missing` data with what to do instead of starting the member."""
    in_member_list = any(member.name == host.node and member.started for member in state.members)
    if host.marker is None and in_member_list:
        fix = wording_of(cluster, state).replace(host.node)
        return f"{missing}, but it is in the member list: {fix}"
    if host.marker is None and allows(cluster, "deploy"):
        return f"etcd {'was never ready' if host.installed else 'is not installed'} there, and {missing}: run `deploy`"
    if state.voter_count(len(cluster.nodes)) == 1:
        return f"{missing}; {data_loss.never_start(data_loss.advise_recovery(state))}"
    return f"{missing}: a member without its data must be replaced, never started ({data_loss.GUIDE})"


def plan_stop(cluster: ClusterSpec, state: ClusterState, generation: Generation | None = None) -> Plan:
    """Stop all members. No order can keep the quorum, because all of them stop."""
    token = generation.token if generation else None
    refuse_unreachable(state)
    up = {name: host for name, host in sorted(state.hosts.items()) if not host.unit.idle}
    foreign = {
        name: f"runs an etcd that does not belong to {cluster.name} ({host.unit.fragment})"
        for name, host in up.items()
        if not may_change(cluster, host, token)
    }
    refuse_foreign(foreign)
    unlisted = unlisted_members(cluster, state)
    if state.has_quorum:  # without a quorum, a lost member cannot be removed
        refuse_unlisted(unlisted, "If a host is lost for good, run `remove-node --name NAME` first")
    _refuse_without_data(cluster, state)
    refuse_obstacles(state, (name for name, host in state.hosts.items() if host.unit.stray))
    refuse_obstacles(state, (name for name, host in up.items() if obstacles_to_stop(host)), anyway=BY_HAND)
    note = Note.loss(
        f"every client of {cluster.name} stops working: a Kubernetes control plane becomes read-only or "
        "unavailable, and Patroni demotes its primary unless you run `patronictl pause --wait` first. No data is lost, "
        "and `start` starts the cluster again",
        restates=Risk.OUTAGE.value,
    )
    plan = Plan(f"stop {cluster.name}", tuple(stop_all_stages(cluster, up, state)), (note,) if up else ())
    return with_unlisted(plan, unlisted, "it may still run. Add it to `nodes`, then run `stop` again")


def _refuse_without_data(cluster: ClusterSpec, state: ClusterState) -> None:
    """Refuse to stop a member whose data was removed while it ran: it would not start again."""
    without_data = {
        name: data_loss.describe_missing(cluster, host)
        for name, host in state.hosts.items()
        if data_loss.runs_without_data(cluster, host)
    }
    if not without_data:
        return
    size = state.voter_count(len(cluster.nodes))
    with_data = sum(
        host.data is Data.MEMBER and name not in without_data for name, host in state.hosts.items()
    )
    consequence = (
        f", which leaves {with_data} of {size} members and no quorum" if with_data < quorum(size) else ""
    )
    raise Refused.unchanged(
        f"{', '.join(sorted(without_data))} would not start again after a stop{consequence}",
        f"{data_loss.rescue_commands(cluster, state, min(without_data))}. {BY_HAND}",
        {name: f"is running, but {missing}" for name, missing in without_data.items()},
    )
