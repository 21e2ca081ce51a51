"""Recognise member lists that are wrong, or that differ between the members. Pure.

etcd keeps the list twice. Up to 3.5 it reads the v2 store, and from 3.6 on the database, which `etcdctl snapshot restore`
of 3.4 and patches before 3.5.26 did not keep up to date (etcd-io/etcd#20967, #19557). So a move to 3.6 can bring former
members back into the list. These *zombies* are unknown to raft: they have no vote, and the quorum does not count them.
The v2 store lacks them too, so their removal crashes every member, at each start again.

3.7 takes raft's voters from the database too. There a zombie is a dead member like any other, and can be removed.

An observation keeps zombies apart from the members, in `HostState.zombies`. Only a rebuild writes both lists anew.
"""

from collections.abc import Collection, Sequence
from dataclasses import replace

from ...desired.inventory.model import ClusterSpec, Version
from ...values.finding import Finding
from ...values.fix import run
from ...values.groups import grouped
from ...values.quantities import join_words, pluralize
from ..member.matching import member_of
from ..member.member_state import Member
from ..state import ClusterState, HostState

_LISTS_ZOMBIES = Version(3, 6, 0)
_COUNTS_ZOMBIES = Version(3, 7, 0)


def lists_member_without_node(cluster: ClusterSpec, state: ClusterState) -> bool:
    """Whether some list has a member that no node runs. Only such a member can be a zombie."""
    of_nodes = {member.id for node in cluster.nodes if (member := member_of(cluster, state, node))}
    return any(member.id not in of_nodes for host in state.serving.values() for member in host.members or ())


def without_zombies(state: ClusterState, in_raft: Collection[int]) -> ClusterState:
    """Move the zombies out of each host's lists. `in_raft` are the members by the leader's raft; empty if unknown.

    While only some members run 3.7, a zombie is both: they count its vote, and its removal crashes the others.
    """
    versions = {
        name: Version.parse_leading(status.version)
        for name, status in state.endpoints.items()
        if status.version
    }
    counting = {name for name, version in versions.items() if version >= _COUNTS_ZOMBIES}
    listing = {name for name, host in state.hosts.items() if host.members}  # auth may hide their versions
    if counting >= listing | versions.keys():
        return state
    if state.leader in counting:
        in_raft = ()
    hosts = {
        name: _with_zombies(host, _zombie_ids(state, host, in_raft)) for name, host in state.hosts.items()
    }
    if not counting:
        hosts = {name: _without_their_votes(host) for name, host in hosts.items()}
    lists_zombies = any(version >= _LISTS_ZOMBIES for version in versions.values())
    return replace(state, hosts=hosts, may_have_zombies=lists_zombies and not in_raft)


def _with_zombies(host: HostState, ids: Collection[int]) -> HostState:
    return replace(host, zombies=tuple(member for member in host.members or () if member.id in ids))


def _without_their_votes(host: HostState) -> HostState:
    ids = {zombie.id for zombie in host.zombies}
    return replace(
        host,
        members=host.members and tuple(member for member in host.members if member.id not in ids),
        own_members=tuple(member for member in host.own_members if member.id not in ids),
    )


def _zombie_ids(state: ClusterState, host: HostState, in_raft: Collection[int]) -> set[int]:
    listed = host.members or ()
    if host.member_id not in in_raft:
        return _at_urls_of_others(listed, state)
    unknown = [member for member in listed if member.id not in in_raft and not state.node_of(member)]
    leader = state.hosts.get(state.leader or "")
    by_leader = (leader.members if leader else None) or ()
    # A follower may list a new member before the leader has applied its addition.
    may_be_new = all(not member.started and member not in by_leader for member in unknown)
    return set() if may_be_new else {member.id for member in unknown}


def _at_urls_of_others(listed: Sequence[Member], state: ClusterState) -> set[int]:
    """Find the entries with the peer URL of a listed member that responds. etcd adds no member at a URL that is in use."""
    responding = [member for member in listed if state.node_of(member)]
    urls = {url for member in responding for url in member.peer_urls}
    return {
        member.id for member in listed if member not in responding and urls.intersection(member.peer_urls)
    }


def lists_differ(state: ClusterState) -> bool:
    """Whether members of one cluster list other members or roles. During a member change, they do for a moment."""
    return len(state.cluster_ids) == 1 and len(_nodes_by_list(state)) > 1


def nodes_with_wrong_list(state: ClusterState) -> list[str]:
    """Name the nodes that list zombies. If the lists differ otherwise, any of them may be the wrong one."""
    return sorted(name for name, host in state.serving.items() if host.zombies or lists_differ(state))


def describe_wrong_lists(state: ClusterState) -> Finding | None:
    """Say what is wrong with the lists. The repair takes the leader's data, whose log is the longest when members stop."""
    if not nodes_with_wrong_list(state):
        return None
    problem, *details = _describe_zombies(state) or _describe_difference(state)
    recover = run("recover", node=state.leader or min(state.serving))
    fix = recover.which("stops all members, and starts them with the same keys and a new list")
    return Finding("wrong-member-list", problem, fix, tuple(details))


def _describe_zombies(state: ClusterState) -> tuple[str, ...]:
    nodes = sorted(name for name, host in state.serving.items() if host.zombies)
    zombies = sorted({f"{member.id:x}" for name in nodes for member in state.hosts[name].zombies})
    if not zombies:
        return ()
    return (
        f"the member list on {join_words(nodes)} has {pluralize(len(zombies), 'former member')} "
        f"({', '.join(zombies)})",
        "These are the zombie members of a known bug, etcd-io/etcd#20967: etcd 3.6 reads an outdated copy of the list, "
        "as left by a restore with etcdctl 3.4",
        "Removing one can crash every member",
    )


def _describe_difference(state: ClusterState) -> tuple[str, ...]:
    lists = "; ".join(f"on {join_words(nodes)}: {listed}" for listed, nodes in _nodes_by_list(state).items())
    return (
        f"the members have different member lists ({lists})",
        "etcd 3.6 reads a copy of the list that patches before 3.5.26 did not keep up to date (etcd-io/etcd#19557, #20967)",
    )


def _nodes_by_list(state: ClusterState) -> dict[str, list[str]]:
    lists = ((name, host.members) for name, host in sorted(state.serving.items()) if host.members)
    return grouped((", ".join(sorted(map(_describe_member, members))), name) for name, members in lists)


def _describe_member(member: Member) -> str:
    return f"{member.id:x} as a learner" if member.learner else f"{member.id:x}"
