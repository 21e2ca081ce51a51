"""What an observation sees of a host, before the world's parts add their facts."""

from collections.abc import Mapping
from functools import cache
from typing import TYPE_CHECKING

from etcdctl_remote.desired.host.identity import cluster_id
from etcdctl_remote.observed.member.member_state import Endpoint, Member, Wire
from etcdctl_remote.observed.state import HostState
from tests.simulation.machine import Machine

if TYPE_CHECKING:
    from tests.simulation.cluster import World


def plain_host(world: World, machine: Machine, *, dialled: bool) -> HostState:
    ids = world.member_ids(machine.name, machine.token)
    answers = machine.running and machine.ready and machine.answers(world.clock)
    has_leader = answers and any(each is machine for each in world.serving())
    return HostState(
        node=machine.name,
        installed=machine.installed() if machine.unit else None,
        arch="amd64",
        user_exists=machine.user,
        releases=frozenset(machine.releases),
        paths=machine.visible_paths(),
        unit=machine.unit_state(),
        data=machine.data(),
        marker=machine.marker,
        ids_in_log=(cluster_id(ids.values()), ids[machine.name]) if machine.log is not None else None,
        endpoint=_endpoint(world, machine, ids, has_leader) if answers else None,
        members=_members(world, ids) if has_leader else None,
        wire=wire(world, machine, ids) if dialled else None,
    )


def _endpoint(world: World, machine: Machine, ids: Mapping[str, int], has_leader: bool) -> Endpoint:
    cluster = cluster_id(ids.values())
    # The Raft index: an entry for each founder, and once there has been a leader, 10 more and one for each write.
    index = len(world.machines) + (10 + len(world.acknowledged) if world.led else 0)
    leader = ids[world.leader] if world.leader and has_leader else 0
    return Endpoint(
        cluster_id=cluster,
        member_id=ids[machine.name],
        version="3.6.14",
        leader=leader,
        raft_term=2,
        raft_index=index,
        raft_applied=index,
        db_size=1,
        db_in_use=1,
        learner=False,
        revision=1,
    )


def _members(world: World, ids: Mapping[str, int]) -> tuple[Member, ...]:
    """Return the member list. A member that has never started has published no client URL."""
    return tuple(
        listed_member(ids[name], name, machine.peer, has_started=name in world.history)
        for name, machine in world.machines.items()
    )


@cache
def listed_member(id: int, name: str, peer: str, *, has_started: bool, learner: bool = False) -> Member:
    """Return a line of the member list. It is cached, because planners compare the hosts' lists very often."""
    client_urls = (peer.replace("2380", "2379"),) if has_started else ()
    return Member(id=id, name=name, peer_urls=(peer,), client_urls=client_urls, learner=learner)


def wire(world: World, machine: Machine, ids: Mapping[str, int]) -> Wire:
    """Connect to both ports with the host's own certificates, and list the peers that its member is linked to."""
    address = machine.peer.removeprefix("https://").rpartition(":")[0]
    client = world.dial(address, 2379, machine.file("etcdctl.crt"))
    peer = world.dial(address, 2380, machine.file("peer.crt"))
    links = frozenset(ids[m.name] for m in world.connected_members(machine.name)) - {ids[machine.name]}
    return Wire(client, peer, links if client.accepted else None)
