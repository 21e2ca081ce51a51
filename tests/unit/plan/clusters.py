"""Build observations of clusters in any state, for tests of the decisions that depend on them."""

from collections.abc import Sequence
from dataclasses import dataclass, replace

from etcdctl_remote.observed.host.unit_state import UnitState
from etcdctl_remote.observed.member.member_state import Endpoint, Member
from etcdctl_remote.observed.state import ClusterState, Data, HostState, quorum

CLUSTER = 0xC1


@dataclass(frozen=True)
class Voter:
    """One entry of the member list, and the member's state on its host."""

    alive: bool = True
    started: bool = True
    """A member that never started has no name and cannot be alive."""
    learner: bool = False
    host: bool = True
    """Whether the member's host is in the inventory."""
    cluster: int = CLUSTER
    applied: int = 100
    digest: str = "new"


def cluster_state(members: Sequence[Voter], leader: int = 0) -> ClusterState:
    """Return the cluster's state. Members serve only if a majority of all voters is alive. All know the committed index."""
    voters = [member for member in members if not member.learner]
    living = sum(voter.alive and voter.started for voter in voters)
    listed = tuple(_member_entry(number, member) for number, member in enumerate(members, 1))
    member_list = listed if living >= quorum(len(voters)) else None
    committed = max((voter.applied for voter in voters if voter.alive), default=0)
    hosts = {
        f"n{number}": _host(number, member, member_list, leader + 1, committed)
        for number, member in enumerate(members, 1)
        if member.host
    }
    return ClusterState(hosts)


def _member_entry(number: int, member: Voter) -> Member:
    started = member.started
    client = (f"https://10.0.0.{number}:2379",) if started else ()
    peer = (f"https://10.0.0.{number}:2380",)
    return Member(number, f"n{number}" if started else "", peer, client, member.learner)


def _host(
    number: int, member: Voter, listed: tuple[Member, ...] | None, leader: int, committed: int
) -> HostState:
    node = f"n{number}"
    if not (member.alive and member.started):
        return HostState(node, unit=UnitState("failed", "failed", result="exit-code"), data=Data.MEMBER)
    endpoint = Endpoint(
        member.cluster, number, "3.6.14", leader if listed else 0, 2, committed, member.applied, 1, 1,
        member.learner, 1,
    )  # fmt: skip
    unit = UnitState("active", "running", pid=7, digest=member.digest)
    return HostState(node, unit=unit, data=Data.MEMBER, endpoint=endpoint, members=listed)


def with_unreachable(state: ClusterState, node: str, why: str = "timed out") -> ClusterState:
    """Return the state with one host unreachable."""
    hosts = {name: host for name, host in state.hosts.items() if name != node}
    return replace(state, hosts=hosts, unreachable={**state.unreachable, node: why})
