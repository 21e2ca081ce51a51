"""Which cluster is the inventory's where several answer, and what to do with the other. Pure."""

from __future__ import annotations

from collections import Counter

from .state import ClusterState, Data, HostState, quorum


def inventory_cluster_id(now: ClusterState, nodes: int) -> int | None:
    """Return its id, where several answer; None if nothing tells, or one answers.

    A host that answers as another member than it was deployed as has gone astray, and the cluster whose members are all that
    they were is the inventory's. Two of that kind are one cluster from before a recovery and from after it: only its keys
    tell which is in use. Where no host knows what it was, a cluster that serves with most of the inventory's `nodes` is.
    """
    if len(now.cluster_ids) < 2:
        return None
    hosts = now.hosts.values()
    true = {host.cluster_id for host in hosts if host.marker and host.marker.cluster_id == host.cluster_id}
    serving = Counter(host.cluster_id for host in hosts if host.serving)
    used = {id for id, count in serving.items() if count >= quorum(nodes)}
    found = (true & set(now.cluster_ids)) | used
    return found.pop() if len(found) == 1 else None


def others(now: ClusterState) -> dict[str, str]:
    """Say of each host that answers as a member of another cluster than the inventory's what to do; of all if untold."""
    if len(now.cluster_ids) < 2:
        return {}
    if now.own is None:
        return {
            name: f"answers as a member of cluster {id:x}, and nothing tells which is the inventory's: see which has your "
            f"keys, `{_keys(name)}`; then `sudo systemctl stop etcd` on "
            "the nodes of the other, and `status` says how they join"
            for id, names in now.cluster_ids.items()
            for name in names
        }
    served = any(host.serving for host in now.hosts.values() if host.cluster_id == now.own)
    way = (
        "`replace-node --name {}` moves its data aside and has it join"
        if served
        else "`status` says how to go on"
    )
    return {
        name: f"answers as a member of cluster {id:x}, and the inventory's is {now.own:x}, on "
        f"{' '.join(now.cluster_ids[now.own])}: "
        f"`sudo systemctl stop etcd` on {name}, then {way.format(name)}"
        for id, names in now.cluster_ids.items()
        if id != now.own
        for name in names
    }


def another(now: ClusterState, host: HostState) -> str:
    """Say of a host that is down whose data it has, if not its own, or not the serving cluster's: there would be two."""
    serving = {each.cluster_id for each in now.hosts.values() if each.serving}
    if host.unit.running or host.told is None or host.data is not Data.MEMBER or host.written_by is None:
        return ""
    if owner := _owner(now, host, host.written_by[1]):
        return (
            f"has the data of {owner}'s member, which would run twice: put back its own data, or "
            f"`replace-node --name {host.node}` moves that aside and has it join"
        )
    if len(serving) != 1:
        return ""
    id, serves = host.written_by[0], sorted(name for name, each in now.hosts.items() if each.serving)
    if id in serving:
        return ""
    seen = f"has the data of a member of cluster {id:x}, and {' '.join(f'{each:x}' for each in serving if each)} serves"
    if len(serves) < quorum(len(now.hosts) + len(now.unreachable)):
        return (
            f"{seen} on {' '.join(serves)} alone: see whether that has your keys, `{_keys(serves[0])}`. If it has them all, "
            f"`replace-node --name {host.node}` has {host.node} join; if not, leave the data on {host.node} as it is, and "
            f"`sudo systemctl stop etcd` on {' '.join(serves)}"
        )
    return f"{seen}: `replace-node --name {host.node}` moves that aside and has it join"


def _owner(now: ClusterState, host: HostState, id: int) -> str:
    """Name the other host whose member has this id: somebody copied its data, or its disk went along."""
    if host.marker and host.marker.member_id == id:
        return ""
    others = (each for each in now.hosts.values() if each.node != host.node)
    return next((o.node for o in others if id in (o.holds, o.marker and o.marker.member_id)), "")


def _keys(node: str) -> str:
    """Spell the command that shows some keys of a member."""
    return f"etcdctl --node {node} -c 'get / --prefix --keys-only --limit 9'"
