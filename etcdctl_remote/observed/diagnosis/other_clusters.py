"""Find the inventory's cluster among several, and advise on hosts with another cluster's or member's data. Pure."""

from __future__ import annotations

from collections import Counter

from ...desired.layout import Layout
from ..state import ClusterState, Data, HostState, quorum
from .copied_data import describe_copied_data
from .remedies import Remedy, wording_on


def inventory_cluster_id(state: ClusterState, nodes: int) -> int | None:
    """Return the id of the inventory's cluster. None if that cannot be decided, or only one cluster responds.

    Two own ids mean one cluster from before a recovery and one from after it. Only their keys show which is in use, so
    neither is chosen.
    """
    if len(state.cluster_ids) < 2:
        return None
    candidates = own_cluster_ids(state, nodes)
    return candidates.pop() if len(candidates) == 1 else None


def own_cluster_ids(state: ClusterState, nodes: int) -> set[int]:
    """Return the ids that respond and may be the inventory's cluster. Any other is a stranger's.

    Such a cluster is healthy on a majority of the inventory's `nodes`, or one of its hosts has its id in the marker, the
    file that says which member a host became.
    """
    hosts = state.hosts.values()
    as_marked = {
        host.cluster_id for host in hosts if host.marker and host.marker.cluster_id == host.cluster_id
    }
    serving = Counter(host.cluster_id for host in state.serving.values())
    on_majority = {id for id, count in serving.items() if count >= quorum(nodes)}
    return {id for id in state.cluster_ids if id in as_marked | on_majority}


def several_clusters(state: ClusterState) -> str:
    """Say which clusters respond on which nodes; empty unless there are several."""
    ids = ", ".join(f"{id:x} on {' '.join(nodes)}" for id, nodes in state.cluster_ids.items())
    return f"more than one cluster responds: {ids}" if len(state.cluster_ids) > 1 else ""


def advise_other_clusters(state: ClusterState) -> dict[str, str]:
    """Give advice for each host of another cluster; for all hosts if the inventory's cluster is unknown."""
    if len(state.cluster_ids) < 2:
        return {}
    if state.inventory_cluster_id is None:
        return {
            name: f"is a member of cluster {id:x}, which may or may not be the inventory's cluster. Check which "
            f"cluster has your keys: {_command_to_show_keys(state, name)}. Then run `sudo systemctl stop etcd` on "
            "the nodes of the other cluster, and `status` to see how they can join"
            for id, names in state.cluster_ids.items()
            for name in names
        }
    ours_is_up = any(host.cluster_id == state.inventory_cluster_id for host in state.serving.values())
    fix = (
        "`replace-node --name {}` to move its data aside and add it to the cluster"
        if ours_is_up
        else "`status` for the next step"
    )
    return {
        name: f"is a member of cluster {id:x}, but the inventory's cluster is {state.inventory_cluster_id:x} (on "
        f"{' '.join(state.cluster_ids[state.inventory_cluster_id])}): "
        f"run `sudo systemctl stop etcd` on {name}, then {fix.format(name)}"
        for id, names in state.cluster_ids.items()
        if id != state.inventory_cluster_id
        for name in names
    }


def describe_cloned_host(state: ClusterState, name: str) -> str:
    """Say that a host is a clone of another member's host, and how to remove etcd from it; empty for any other host.

    This is said only if the original is healthy and has its data: otherwise the copy may be all that is left.
    """
    host = state.hosts.get(name)
    if not (host and host.installed and (marker := host.marker)) or marker.name == name:
        return ""
    if host.data_member_id not in (None, marker.member_id):  # only the marker was copied: the data is its own
        return ""
    original = state.serving.get(marker.name)
    if not (original and original.marker == marker and original.data is Data.MEMBER):
        return ""
    if host.unit.pid == original.unit.pid:  # no clone: both nodes of the inventory are the same machine
        return ""
    config = host.installed
    subfolders = {config.data: "member"} | ({config.wal: "wal"} if config.wal else {})
    move_aside = [f"mv -T {path}/{folder} {path}/moved-aside.copy" for path, folder in subfolders.items()]
    member_files = f"{Layout.UNIT} {config.paths.pki} {config.paths.identity} {config.paths.marker}"
    blank_command = " && ".join(
        ("systemctl disable --now etcd", *move_aside, f"rm -r {member_files}", "systemctl daemon-reload")
    )
    task = "replace-node" if any(member.name == name for member in state.members) else "add-node"
    return (
        f"is a copy of {marker.name}: it has the identity, keys and data of that member, and must never run as it. "
        f"Blank it with `sudo sh -c '{blank_command}'` on {name}, then run `{task} --name {name}`"
    )


def describe_other_data(state: ClusterState, host: HostState) -> str:
    """Warn if a host has the data of another member or cluster, and say what to do."""
    if host.copy_of:
        return describe_copied_data(state, host)
    serving_ids = {other.cluster_id for other in state.serving.values()}
    # Only a silent member is suspect: with another cluster's data, etcd waits for a quorum and never responds.
    if host.endpoint or host.installed is None or host.data is not Data.MEMBER or host.ids_in_log is None:
        return ""
    cluster_id, member_id = host.ids_in_log
    if not host.unit.running and (owner := _owner(state, host, member_id)):
        return (
            f"has the data of {owner}, so starting it would run that member twice. Put its own data back, or run "
            f"`replace-node --name {host.node}` to move this data aside and add it as a new member"
        )
    if len(serving_ids) != 1 or cluster_id in serving_ids:
        return ""
    serving_nodes = sorted(state.serving)
    running_ids = " ".join(f"{id:x}" for id in serving_ids if id)
    problem = f"has data of cluster {cluster_id:x}, but cluster {running_ids} is running"
    if len(serving_nodes) < quorum(len(state.hosts) + len(state.unreachable)):
        return (
            f"{problem} on {' '.join(serving_nodes)} only. "
            f"Check whether the running cluster has your keys: {_command_to_show_keys(state, serving_nodes[0])}. "
            f"If it has them all, run `replace-node --name {host.node}` to add {host.node} to it. If not, leave the "
            f"data on {host.node} untouched and run `sudo systemctl stop etcd` on {' '.join(serving_nodes)}"
        )
    return (
        f"{problem}: run `replace-node --name {host.node}` to move this data aside and add it as a new member"
    )


def _owner(state: ClusterState, host: HostState, id: int) -> str:
    """Name the other host whose member has this id: `host` then has a copy of that host's data. Empty if there is none."""
    if host.marker and host.marker.member_id == id:
        return ""
    for other in state.hosts.values():
        marked_id = other.marker.member_id if other.marker else None
        if other.node != host.node and id in (other.data_member_id, marked_id):
            return other.node
    return ""


def _command_to_show_keys(state: ClusterState, node: str) -> str:
    return wording_on(state.hosts[node]).say(Remedy.READ_KEYS, node, keys="/ --prefix --keys-only --limit 9")
