"""One member's turn in a rolling change: prepare, transfer leadership, restart. Pure."""

from collections.abc import Collection, Iterable, Iterator
from dataclasses import replace

from ...desired.inventory.model import ClusterSpec
from ...errors import Refused
from ...observed.connectivity import wire
from ...observed.diagnosis.remedies import is_started_by_hand, runner_on
from ...observed.diagnosis.start_obstacles import obstacles
from ...observed.state import ClusterState, HostState
from ...pki.generation import Generation
from ...pki.profiles import Kind
from ...plan import conditions
from ...plan.permit import permit, permit_to_stop_all, planned_permit
from ...plan.quorum_gate import Act, Intent
from ...plan.quorum_view import quorum_view
from ...plan.step import Gate, Stage, Step
from ...plan.steps.leadership import MoveLeader
from ...plan.steps.membership import MoveMember
from ...plan.steps.node import RestartAsUser, RestartEtcd, StartEtcd, StopEtcd
from ...plan.steps.start_copy import copy_for
from ...remote.runners import Stoppable, Unit
from ...values.codes import Coded
from ...values.finding import Trait
from . import membership

HAND_OVER_DEADLINE = 15.0
"""Seconds to wait for a new leader. It normally takes well under one."""

RESTART_DEADLINE = 300.0
"""Seconds for one member to come back: a large database takes its time to load."""


def order(nodes: Iterable[str], state: ClusterState) -> list[str]:
    """Sort nodes for a rolling change: unhealthy ones first, because that costs no vote, and the leader last."""
    return sorted(nodes, key=lambda name: (name in state.serving, name == state.leader, name))


def require_runner(host: HostState) -> Stoppable:
    """Return what stops and starts a host's member; Refused if only its owner can. A blank host gets our unit."""
    runner = Unit(host.old_unit) if host.old_unit else runner_on(host)
    if is_started_by_hand(host) or not isinstance(runner, Stoppable):
        message = f"{host.node}: etcd runs in {runner}, which only its owner stops and starts"
        raise Refused.unchanged(message, f"to start it, {runner.advise_start(host.node)}")
    return runner


def start_steps(
    cluster: ClusterSpec, state: ClusterState, nodes: Collection[str], generation: Generation | None = None
) -> tuple[StartEtcd, ...]:
    """Return the steps that start members that have their data. Each waits until the earlier ones respond.

    A host connects to the earlier members with its peer certificate from `generation`.
    """
    peers = [cluster.peer_url(cluster.node(name)) for name in nodes]
    return tuple(
        StartEtcd(
            name,
            after=tuple(peers[:index]),
            credential=wire.credential_to_present(generation, (name, Kind.PEER)),
            runner=require_runner(state.hosts[name]),
            copy=copy_for(state.hosts[name]),
        )
        for index, name in enumerate(nodes)
    )


def restart_stages(
    name: str,
    state: ClusterState,
    prepare: Iterable[Step],
    stayed: Gate,
    back: Gate,
    repaired: Collection[str] = (),
    step: RestartEtcd | None = None,
) -> list[Stage]:
    """Prepare one member, then ask the gate again, transfer leadership and restart it.

    Preparing takes time, so the member itself checks whether it is the leader right before it restarts. The gate `stayed`
    must pass before each stage (it checks that the data is unchanged, say), and `back` after the restart. `repaired` are
    the nodes that will be healthy by then. A `step` replaces the plain restart.
    Raises Refused if the member has an obstacle that `prepare` does not remove.
    """
    prepare = tuple(prepare)
    if state.hosts[name].health.ok:
        refuse_obstacles(state, [name], rewritten=bool(prepare))
    restart = Intent(Act.RESTART, name)
    gate = planned_permit(restart, state=state, repaired=repaired, also=stayed)
    transfer = move_leader_steps(name, state)
    transfer_intents = [Intent(Act.MOVE_LEADER, name)] if transfer else []
    would_start = conditions.would_start(name, gets_data=isinstance(step, RestartAsUser))
    restart_gate = replace(
        gate, intents=(restart, *transfer_intents), also=conditions.all_gates(stayed, would_start)
    )
    return [
        Stage(f"Prepare {name}", prepare, gate=gate),
        Stage(
            f"Restart {name}",
            (*transfer, step or RestartEtcd(name)),
            gate=restart_gate,
            until=conditions.all_gates(back, conditions.has_all_links(name)),
            deadline=RESTART_DEADLINE,
            probed_nodes=(name,),
        ),
    ]


def refuse_obstacles(
    state: ClusterState, names: Iterable[str], *, rewritten: bool = False, anyway: str = ""
) -> None:
    """Refuse to stop members that would not start again.

    Pass `rewritten` if their files are written first, which removes some obstacles. `anyway` is added to the hint.
    """
    reasons = {}
    for name in sorted(names):
        present = obstacles(state.hosts[name])
        remaining = [
            obstacle for obstacle in present if not (rewritten and obstacle.has(Trait.MENDED_BY_DEPLOY))
        ]
        if remaining:
            reasons[name] = "; ".join(map(str, remaining))
    if reasons:
        hint = ". ".join(filter(None, ("follow the advice for each host above", anyway)))
        # `overrides` are settings outside our unit with which a start is forbidden, although it may work.
        hosts = (state.hosts[name] for name in reasons)
        verb = "must" if any(host.overrides or host.forbidden_version for host in hosts) else "would"
        message = Coded("needs-repair", f"{', '.join(reasons)} {verb} not start again after a stop")
        raise Refused.unchanged(message, hint, reasons)


def stop_all_stages(
    cluster: ClusterSpec,
    up: Collection[str],
    state: ClusterState,
    *,
    replaced: bool = False,
    at_once: bool = False,
) -> Iterator[Stage]:
    """Stop all members, the leader last. Otherwise it waits seconds to transfer leadership to a stopping member.

    Pass `replaced` if their data is replaced next, and `at_once` if it does not matter whose log ends up the longest.
    `up` are the nodes whose members run.
    """
    follower_urls = [cluster.peer_url(cluster.node(name)) for name in up if name != state.leader]
    waits_for = {state.leader: tuple(follower_urls)} if not at_once else {}
    steps = tuple(
        StopEtcd(
            name, after=waits_for.get(name, ()), replaced=replaced, runner=require_runner(state.hosts[name])
        )
        for name in up
    )
    if steps:
        yield Stage(
            "Stop all members", steps, gate=permit_to_stop_all(state), until=conditions.none_runs(tuple(up))
        )


def move_leader_steps(name: str, state: ClusterState, *, stops: bool = True) -> tuple[MoveLeader, ...]:
    """Return the step that transfers leadership away from a member. It acts only if the member is the leader by then.

    Pass `stops=False` if the member does not stop right afterwards, so that the transfer itself has to succeed.
    The new leader is preferably a voter that the gate counts on, and otherwise any healthy voter.
    """
    reliable = {member.name for member in quorum_view(state).voters if member.counts_for_quorum}
    other_serving = state.serving.keys() - {name}
    healthy = [voter for voter in state.voters if state.node_of(voter) in other_serving]
    candidates = sorted(healthy, key=lambda voter: state.node_of(voter) not in reliable)
    config = state.hosts[name].installed
    if not (candidates and config and state.hosts[name].endpoint):
        return ()
    successor = candidates[0]
    return (MoveLeader(name, successor.name, successor.id, config.client, stops),)


def once_handed_over(name: str, state: ClusterState) -> ClusterState:
    """Return the state as if `hand_over_stages` had run, so that later requests are planned for the new leader.

    With auth on, a follower cannot promote a learner before 3.5.28 and 3.6.6 (etcd-io/etcd#20757).
    """
    if state.leader != name or not (transfer := move_leader_steps(name, state)):
        return state
    new_leader = transfer[0].member_id
    hosts = {
        node: replace(state.hosts[node], endpoint=replace(endpoint, leader=new_leader))
        for node, endpoint in state.endpoints.items()
    }
    return replace(state, hosts={**state.hosts, **hosts})


def hand_over_stages(name: str, state: ClusterState, happens: str) -> Iterator[Stage]:
    """Transfer leadership before a member leaves or moves. `happens` is a verb for the title, such as "moves"."""
    if name in state.serving and (transfer := move_leader_steps(name, state, stops=False)):
        yield Stage(
            f"Transfer leadership before {name} {happens}",
            transfer,
            gate=permit(Intent(Act.MOVE_LEADER, name)),
            until=membership.not_leading(name, state.hosts[name].member_id),
            deadline=HAND_OVER_DEADLINE,
        )


def peer_url_stages(step: MoveMember, state: ClusterState, repaired: Collection[str] = ()) -> Iterator[Stage]:
    """Transfer leadership, then update one member's peer URL. Its restart at the new address must come next.

    Until that restart the others cannot reach it.
    """
    name = step.target
    yield from hand_over_stages(name, state, happens="moves")
    yield Stage(
        f"Update the peer URL of {name} in the member list",
        (step,),
        gate=planned_permit(Intent(Act.RESTART, name), state=state, repaired=repaired),
        until=membership.listed_at(step.peer_url, name, state),
        deadline=membership.CONFIRM_SECONDS,
    )
