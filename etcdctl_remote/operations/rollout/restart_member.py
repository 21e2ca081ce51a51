"""One member's turn in a rolling change: what goes before, the leadership handed over, the restart. Pure."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator
from dataclasses import replace

from ...desired.inventory.model import ClusterSpec
from ...observed.certificates import wire
from ...observed.state import ClusterState
from ...pki.generation import Generation
from ...pki.profiles import Kind
from ...plan import gates
from ...plan.may import Act, Intent
from ...plan.permit import permit, planned, stopping
from ...plan.quorum_view import quorum_view
from ...plan.step import Gate, Stage, Step
from ...plan.steps.leadership import MoveLeader
from ...plan.steps.membership import MoveMember
from ...plan.steps.node import RestartEtcd, StartEtcd, StopEtcd
from . import membership

HAND_OVER = 15.0
"""Seconds until another member leads: it takes well below one."""

RESTART_DEADLINE = 300.0
"""Seconds for one member to come back: a large database takes its time to load."""


def order(nodes: Iterable[str], now: ClusterState) -> list[str]:
    """Sort nodes for their turns: who is silent first, for that costs nothing; the leader last."""
    return sorted(nodes, key=lambda name: (now.hosts[name].serving, name == now.leader, name))


def start_steps(
    cluster: ClusterSpec, nodes: Collection[str], held: Generation | None = None
) -> tuple[StartEtcd, ...]:
    """Start members that have data, each once those before it answer: they are asked with the certificates we `held`."""
    peers = [(cluster.node(name).advertised, cluster.ports.peer) for name in nodes]
    return tuple(
        StartEtcd(name, after=tuple(peers[:place]), own=wire.own(held, (name, Kind.PEER)))
        for place, name in enumerate(nodes)
    )


def restart_stages(
    name: str,
    now: ClusterState,
    prepare: Iterable[Step],
    stayed: Gate,
    back: Gate,
    mended: Collection[str] = (),
) -> list[Stage]:
    """Prepare one member, then hand leadership over and restart it: the gate is asked anew.

    Preparing takes its time; whoever leads by then is seen by the member itself, right before it
    restarts. `stayed` says that the member can come back at all, `back` that it has; `mended` are
    the nodes that are well by then.
    """
    restart = Intent(Act.RESTART, name)
    gate = planned(restart, now=now, mended=mended, also=stayed)
    move = move_leader_steps(name, now)
    moves = [Intent(Act.MOVE_LEADER, name)] if move else []
    return [
        Stage(f"Prepare {name}", tuple(prepare), gate=gate),
        Stage(
            f"Restart {name}",
            (*move, RestartEtcd(name)),
            gate=replace(gate, intents=(restart, *moves)),
            until=gates.every(back, gates.linked(name)),
            deadline=RESTART_DEADLINE,
            dials=(name,),
        ),
    ]


def stop_all_stages(
    cluster: ClusterSpec, up: Collection[str], now: ClusterState, *, replaced: bool = False
) -> Iterator[Stage]:
    """Stop everybody: the leader after the others, or it waits seconds for one that is about to go to take over.

    Where their data is `replaced` next, nobody waits for anybody.
    """
    others = [(cluster.node(name).advertised, cluster.ports.peer) for name in up if name != now.leader]
    after = {now.leader: tuple(others)} if not replaced else {}
    steps = tuple(StopEtcd(name, after=after.get(name, ()), replaced=replaced) for name in up)
    if steps:
        yield Stage("Stop all members", steps, gate=stopping(now), until=gates.nobody_runs(tuple(up)))


def move_leader_steps(name: str, now: ClusterState, *, stops: bool = True) -> tuple[MoveLeader, ...]:
    """Return the step that moves leadership away from a member, if it leads when it comes to that.

    `stops`: whether that member stops next, or something else has to succeed first.
    To one that the gate counts on, the furthest ahead of them; else to one that serves at least.
    """
    steady = {member.name for member in quorum_view(now).voters if member.steady}
    able = [
        voter
        for voter in now.voters
        if (node := now.node_of(voter)) not in (None, name) and now.hosts[node].serving
    ]
    others = sorted(able, key=lambda voter: now.node_of(voter) not in steady)
    told = now.hosts[name].told
    if not (others and told and now.hosts[name].endpoint):
        return ()
    return (MoveLeader(name, others[0].name, others[0].id, told.argv, stops),)


def led_by_another(name: str, now: ClusterState, happens: str) -> Iterator[Stage]:
    """Hand leadership over before a member `happens` to go, or to move; nothing where it cannot lead."""
    if hand := move_leader_steps(name, now, stops=False) if now.hosts[name].serving else ():
        yield Stage(
            f"Hand leadership over before {name} {happens}",
            hand,
            gate=permit(Intent(Act.MOVE_LEADER, name)),
            until=membership.not_leading(name, now.hosts[name].member_id),
            deadline=HAND_OVER,
        )


def peer_url_stages(step: MoveMember, now: ClusterState, mended: Collection[str] = ()) -> Iterator[Stage]:
    """Hand leadership over, then tell the members where one of them moves to: its restart there comes next.

    Until then the others look for it where it is not yet.
    """
    name = step.target
    yield from led_by_another(name, now, "moves")
    yield Stage(
        f"Tell the members where {name} moves to",
        (step,),
        gate=planned(Intent(Act.RESTART, name), now=now, mended=mended),
        until=membership.listed_at(step.peer_url, name, now),
        deadline=membership.CONFIRMED,
    )
