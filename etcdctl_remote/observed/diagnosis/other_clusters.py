"""Find the inventory's cluster among several, and advise on hosts with another cluster's or member's data. Pure."""

from collections import Counter

from ...desired.layout import Layout
from ...values.finding import Finding
from ...values.fix import Fix, by_hand, on_host, run, steps, when
from ..state import ClusterState, Data, HostState, quorum
from .copied_data import describe_copied_data
from .remedies import STOP_ETCD, can_rejoin, wording_on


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


def advise_other_clusters(state: ClusterState) -> dict[str, Finding]:
    """Advise each host of another cluster, or all if the inventory's is unknown. The words follow the host's name."""
    if len(state.cluster_ids) < 2:
        return {}
    others = {id: names for id, names in state.cluster_ids.items() if id != state.inventory_cluster_id}
    return {name: _in_other_cluster(state, name, id) for id, names in others.items() for name in names}


def _in_other_cluster(state: ClusterState, name: str, id: int) -> Finding:
    ours = state.inventory_cluster_id
    if ours is None:
        stop = on_host("", STOP_ETCD).remark("on the nodes of the other cluster")
        fix = when("to check which cluster has your keys", _show_keys(state, name)).then(stop)
        problem = f"is a member of cluster {id:x}, which may or may not be the inventory's cluster"
        return Finding(
            "several-clusters", problem, fix.also(run("status").remark("to see how they can join"))
        )
    next_step = run("status").remark("for the next step")
    if any(host.cluster_id == ours for host in state.serving.values()):
        next_step = run("replace-node", name=name).remark("to move its data aside and add it to the cluster")
    nodes = " ".join(state.cluster_ids[ours])
    problem = f"is a member of cluster {id:x}, but the inventory's cluster is {ours:x} (on {nodes})"
    return Finding("several-clusters", problem, on_host(name, STOP_ETCD).then(next_step))


def describe_cloned_host(state: ClusterState, name: str) -> Finding | None:
    """Say that a host is a clone of another member's host, and how to remove etcd from it; None for any other host.

    This is said only if the original is healthy and has its data: otherwise the copy may be all that is left.
    """
    host = state.hosts.get(name)
    if not (host and host.installed and (marker := host.marker)) or marker.name == name:
        return None
    if host.data_member_id not in (None, marker.member_id):  # only the marker was copied: the data is its own
        return None
    original = state.serving.get(marker.name)
    if not (original and original.marker == marker and original.data is Data.MEMBER):
        return None
    if host.unit.pid == original.unit.pid:  # no clone: both nodes of the inventory are the same machine
        return None
    config = host.installed
    subfolders = {config.data: "member"} | ({config.wal: "wal"} if config.wal else {})
    move_aside = [f"mv -T {path}/{folder} {path}/moved-aside.copy" for path, folder in subfolders.items()]
    member_files = f"{Layout.UNIT} {config.paths.pki} {config.paths.identity} {config.paths.marker}"
    blank_command = " && ".join(
        ("systemctl disable --now etcd", *move_aside, f"rm -r {member_files}", "systemctl daemon-reload")
    )
    is_listed = any(member.name == name for member in state.members)
    join = run("replace-node", name=name) if is_listed else run("add-node", name=name)
    problem = f"is a copy of {marker.name}: it has the identity, keys and data of that member, and must never run as it"
    blank = on_host(name, f"sudo sh -c '{blank_command}'").remark("to blank it")
    return Finding("cloned-host", problem, blank.then(join))


def describe_other_data(state: ClusterState, host: HostState) -> Finding | None:
    """Describe a host with the data of another member or cluster, in words that follow its name."""
    if host.copy_of:
        return describe_copied_data(state, host)
    serving_ids = {other.cluster_id for other in state.serving.values()}
    # Only a silent member is suspect: with another cluster's data, etcd waits for a quorum and never responds.
    if host.endpoint or host.installed is None or host.data is not Data.MEMBER or host.ids_in_log is None:
        return None
    cluster_id, member_id = host.ids_in_log
    rejoin = wording_on(host).replace(host.node)
    if can_rejoin(host):
        rejoin = rejoin.remark("to move this data aside and add it as a new member")
    if not host.unit.running and (owner := _owner(state, host, member_id)):
        problem = f"has the data of {owner}, so starting it would run that member twice"
        return Finding("wrong-data", problem, by_hand("put its own data back").or_else(rejoin))
    if len(serving_ids) != 1 or cluster_id in serving_ids:
        return None
    serving = sorted(state.serving)
    running_ids = " ".join(f"{id:x}" for id in serving_ids if id)
    problem = f"has data of cluster {cluster_id:x}, but cluster {running_ids} is running"
    if len(serving) >= quorum(len(state.hosts) + len(state.unreachable)):
        return Finding("wrong-data", problem, rejoin)
    fix = steps(
        when("to check whether the running cluster has your keys", _show_keys(state, serving[0])),
        when("if it has them all", rejoin),
        when("if not", f"leave the data on {host.node} untouched").also(
            on_host(" ".join(serving), STOP_ETCD)
        ),
    )
    return Finding("wrong-data", f"{problem} on {' '.join(serving)} only", fix)


def _owner(state: ClusterState, host: HostState, id: int) -> str:
    """Name the other host whose member has this id: `host` then has a copy of that host's data. Empty if there is none."""
    if host.marker and host.marker.member_id == id:
        return ""
    for other in state.hosts.values():
        marked_id = other.marker.member_id if other.marker else None
        if other.node != host.node and id in (other.data_member_id, marked_id):
            return other.node
    return ""


def _show_keys(state: ClusterState, node: str) -> Fix:
    return wording_on(state.hosts[node]).read_keys(node, "/ --prefix --keys-only --limit 9")
