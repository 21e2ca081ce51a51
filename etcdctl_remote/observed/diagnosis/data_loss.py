"""Find members that lost their data, and advise how to bring back members that do not respond. Pure.

A *marker* is a file outside the data that shows that a member has started on its host. `state.formed`: the cluster
once had a leader. `state.denied`: etcd's auth refuses us, so a quorum may exist that we cannot see.
"""

from collections.abc import Iterable
from urllib.parse import urlsplit

from ...desired.inventory.abilities import allows, has_store, is_managed
from ...desired.inventory.model import ClusterSpec
from ...desired.layout import Layout
from ...local.installed import page
from ...values.finding import Finding
from ...values.fix import NO_FIX, Fix, by_hand, run, see, steps, when
from ..data.directory import describe_contents
from ..health import StatusRow
from ..host.disk import hidden_data
from ..member.matching import READDRESS, own_peer_url
from ..state import EMPTY_DATABASE, ClusterState, Data, HostState, quorum
from .log_patterns import Topic
from .remedies import RECOVER, RESTORE, RESTORE_BEST, SALVAGE, Remedy, is_started_by_hand, wording_of
from .split import describe_split
from .start_obstacles import current_obstacle, damaged_database, just_failed, obstacles

_PAGE = page("docs/troubleshooting.md")
GUIDE = f'{_PAGE}, "A member lost its data"'
ALL_DATA_LOST = f'do not create a new cluster: see {_PAGE}, "All hosts lost their data"'
UNLESS_NEW = (
    "No member has a write-ahead log. If this cluster has ever served, start nothing: "
    "keep its files, and mount its disks, salvage its databases, or restore a backup"
)
FOREIGN_FILES_ADVICE = (
    "and no etcd installed by etcdctl-remote wrote these files. If their log is on another disk, mount it. Otherwise "
    "move them away or choose another `paths.data`"
)
"""What to add about etcd's files without a log, on a host that this cluster was not deployed to."""


def describe_shared_directory(cluster: ClusterSpec, path: str) -> str:
    """Say why a directory that also has other files cannot become etcd's, unless etcd's user owns it already."""
    key = "paths.data" if path == cluster.paths.data else "paths.wal"
    return (
        f"{path} contains files that are not etcd's, and does not belong to {cluster.user}: move those files "
        f"elsewhere, or choose another `{key}` if the cluster is new"
    )


def data_paths(cluster: ClusterSpec, host: HostState) -> tuple[tuple[str, Data], ...]:
    """Return each data directory with its state: those of the installed etcd, or else of the inventory."""
    paths = host.installed or cluster.paths
    return ((paths.data, host.data), (paths.wal, host.wal)) if paths.wal else ((paths.data, host.data),)


def describe_missing(cluster: ClusterSpec, host: HostState) -> str:
    """Name the directories that are proven to hold no member; empty if none is.

    A directory that cannot be read proves nothing.
    """
    return " and ".join(
        describe_contents(path, contents, host.moved_aside)
        for path, contents in data_paths(cluster, host)
        if contents not in (Data.MEMBER, Data.UNKNOWN)
    )


def runs_without_data(cluster: ClusterSpec, host: HostState) -> bool:
    """Whether one of our members still runs although its data was removed. It votes until it restarts.

    A member that was never ready is still starting, and has no data yet.
    """
    was_ready = host.endpoint or host.health.serves_reads or host.marker
    return bool(host.unit.running and was_ready and host.installed and describe_missing(cluster, host))


def runs_without_data_advice(cluster: ClusterSpec, state: ClusterState, host: HostState) -> Finding:
    """Describe a member that runs without its data, in words that follow its name."""
    problem = f"is running, but {describe_missing(cluster, host)}"
    fix = rescue_commands(cluster, state, host.node)
    return Finding("data-lost", problem, fix, details=("Do not restart it: it will not come back",))


def never_start(replacement: Fix) -> Fix:
    """Advise on lost data. The harmless cause comes first, because operators follow advice in its order."""
    mount = when("if its disk is just not mounted", "mount it")
    return steps("never start it without its data", mount, when("otherwise", replacement))


def rescue_commands(cluster: ClusterSpec, state: ClusterState, name: str) -> Fix:
    """Name the tasks that save the keys of a member that runs without its data, and give it new data."""
    if not state.may_have_quorum and needs_salvage(state):
        return SALVAGE
    if state.voter_count(len(cluster.nodes)) == 1:
        read_out = when("if the backup fails", "first read out the keys that older backups lack")
        return steps(run("backup").then(RESTORE), read_out)
    return run("backup").then(
        wording_of(cluster, state).replace(name).remark("now, while the cluster still works")
    )


def describe_loss(cluster: ClusterSpec, state: ClusterState, row: StatusRow) -> str:
    """Describe the lost data of a host that was a member; empty if it has its data, or is not known to have been one."""
    host = state.hosts.get(row.node or "")
    if host is None or row.role == "not a member":
        return ""
    marked = host.marker is not None and (row.role != "unstarted" or row.id == host.marker.member_id)
    listed = any(member.id == row.id and member.started for member in state.members)
    # An attached host keeps no marker when its data is lost. So once that cluster has run, each of its nodes counts as a
    # member. An ID in the inventory shows that it has run, and so does a database that is larger than an empty one.
    has_run = cluster.cluster_id is not None or state.formed or host.db_file_bytes > EMPTY_DATABASE
    may_have_joined = row.role != "unstarted" and not never_joined(cluster, state, host.node)
    counts_as_member = has_run and not is_managed(cluster) and may_have_joined
    was_member = marked or listed or counts_as_member
    proven = runs_without_data(cluster, host) if host.unit.running else was_member
    return describe_missing(cluster, host) if proven else ""


def never_joined(cluster: ClusterSpec, state: ClusterState, name: str) -> bool:
    """Whether a member list without a quorum shows that a node has never run a member: each started one is another's."""
    if state.unreachable or state.hosts[name].db_file_bytes > EMPTY_DATABASE:
        return False
    started = [member for member in state.last_members if member.started]
    if state.has_quorum or not started:
        return never_served(cluster, state)
    others = [node for node in cluster.nodes if node.name != name]
    urls = {own_peer_url(cluster, state, node) for node in others} - {
        own_peer_url(cluster, state, cluster.node(name))
    }
    ids = {host.data_member_id for host in state.hosts.values() if host.node != name}
    return all(member.id in ids or urls.intersection(member.peer_urls) for member in started)


def never_served(cluster: ClusterSpec, state: ClusterState) -> bool:
    """Whether members wait for their first quorum. After a restore by hand they do too, but mostly with more keys."""
    none_started = bool(state.last_members) and not any(member.started for member in state.last_members)
    all_empty = all(host.db_file_bytes <= EMPTY_DATABASE for host in state.hosts.values())
    is_unproven = cluster.cluster_id is None and not (is_managed(cluster) or state.unreachable)
    return none_started and all_empty and is_unproven


def task_to_join(host: HostState | None) -> str:
    """Name the task that adds a node to the cluster. A former member must drop its old state first."""
    was_member = host and (host.marker or (host.installed and host.data is Data.MEMBER))
    return "replace-node" if was_member else "add-node"


def never_deployed(state: ClusterState) -> tuple[str, ...]:
    """Name the hosts that have no etcd installed and never were a member."""
    bare = _without_unit_or_marker(state).items()
    return tuple(name for name, host in bare if not host.unit.running and host.data is not Data.MEMBER)


def unowned_data(state: ClusterState) -> tuple[str, ...]:
    """Name the hosts with data of an unknown cluster, as long as this cluster was never seen to form."""
    bare = _without_unit_or_marker(state).items()
    return tuple(name for name, host in bare if host.data is Data.MEMBER and not state.formed)


def _without_unit_or_marker(state: ClusterState) -> dict[str, HostState]:
    return {name: host for name, host in state.hosts.items() if not (host.installed or host.marker)}


def quorum_may_be_unasked(cluster: ClusterSpec, state: ClusterState) -> bool:
    """Whether running members may have a quorum that we cannot see, for lack of a program or certificate to ask them."""
    if not has_store(cluster):  # etcd may reject the certificates that we borrow on its host
        return any(name not in state.endpoints for name in state.uncertain)
    lacking_files = sum(bool(state.hosts[name].missing_files) for name in state.uncertain)
    return lacking_files >= quorum(state.voter_count(len(cluster.nodes)))


def describe_damage(host: HostState) -> Finding | None:
    """Describe the damage of a member that is down and cannot start with its data; None if none is proven."""
    if host.health.serves_reads or host.data is not Data.MEMBER:
        return None
    if obstacle := damaged_database(host):
        return obstacle
    if obstacles(host):  # on a full disk, etcd reports sound data as damaged
        return None
    failure = host.failure
    return failure.finding if failure and just_failed(host) and failure.kind is Topic.DATA else None


def with_data(state: ClusterState) -> tuple[str, ...]:
    """Name the hosts whose member can start with its data, as far as is known."""
    return tuple(
        name for name, host in state.hosts.items() if host.data is Data.MEMBER and not describe_damage(host)
    )


def with_remains(state: ClusterState) -> tuple[str, ...]:
    """Name the hosts that have a member's database or log, sound or not."""
    return tuple(name for name in state.installed if state.hosts[name].data in (Data.MEMBER, Data.NO_LOG))


def needs_salvage(state: ClusterState) -> bool:
    """Whether some data is left, but all of it is damaged."""
    return bool(with_remains(state)) and not with_data(state)


def advise_replacement(cluster: ClusterSpec, state: ClusterState, name: str) -> Fix:
    """Advise what to do about a member whose data is lost or damaged."""
    if state.may_have_quorum:
        return wording_of(cluster, state).replace(name)
    if state.voter_count(len(cluster.nodes)) == 1:
        return advise_start(cluster, state)
    return quorum_first(advise_start(cluster, state))


def quorum_first(fix: Fix) -> Fix:
    return when("to get the quorum back first", fix)


def quorum_has_data(cluster: ClusterSpec, state: ClusterState) -> bool:
    """Whether enough members for a quorum are known to have their data."""
    return len(_able_to_vote(cluster, state)) >= quorum(voter_count(cluster, state))


def voters_with_data(state: ClusterState) -> tuple[str, ...]:
    """Name the hosts whose start would count towards a quorum."""
    return tuple(name for name in with_data(state) if not _has_no_vote(state, state.hosts[name]))


def voter_count(cluster: ClusterSpec, state: ClusterState) -> int:
    """Count the voters. In the middle of a member change, the units and the inventory have one more."""
    if any(_has_no_vote(state, state.hosts[name]) for name in with_data(state)):
        return len(_last_voters(state))
    return state.voter_count(len(cluster.nodes))


def _has_no_vote(state: ClusterState, host: HostState) -> bool:
    """Whether a host's data is that of a learner, or of a member that its cluster has removed."""
    voters = _last_voters(state)
    cluster_ids = {other.marker.cluster_id for other in state.hosts.values() if other.marker}
    ids_are_comparable = bool(voters and host.data_member_id) and len(cluster_ids) == 1
    return ids_are_comparable and host.data_member_id not in voters


def _last_voters(state: ClusterState) -> set[int]:
    return {member.id for member in state.last_members if not member.learner}


def _able_to_vote(cluster: ClusterSpec, state: ClusterState) -> list[HostState]:
    sound = voters_with_data(state)
    return [
        host
        for name, host in state.hosts.items()
        if runs_without_data(cluster, host) or (name in sound and not describe_missing(cluster, host))
    ]


def peer_url_in_unit(host: HostState) -> str:
    """Return the peer URL of a host's member according to its unit; empty if the unit has none."""
    name = host.marker.name if host.marker else host.node
    listed = dict(pair.split("=", 1) for pair in host.installed.initial_cluster) if host.installed else {}
    return listed.get(name, "")


def readdressed_nodes(cluster: ClusterSpec, state: ClusterState) -> tuple[str, ...]:
    """Name the members whose units have another address than the inventory."""
    names = []
    for node in cluster.nodes:
        host = state.hosts.get(node.name)
        if host is None or host.data is not Data.MEMBER:
            continue
        in_unit = urlsplit(peer_url_in_unit(host)).hostname
        has_address = node.address or node.advertise
        if in_unit and has_address and in_unit != urlsplit(cluster.peer_url(node)).hostname:
            names.append(node.name)
    return tuple(names)


def majority_readdressed(cluster: ClusterSpec, state: ClusterState) -> bool:
    """Whether the quorum is lost and too few members with data are at their inventory address to form one."""
    readdressed = readdressed_nodes(cluster, state)
    size = state.voter_count(len(cluster.nodes))
    having_data = [name for name, host in state.hosts.items() if host.data is Data.MEMBER]
    at_their_address = len(having_data) - len(readdressed)
    return not state.has_quorum and at_their_address < quorum(size) <= len(having_data)


def advise_start(cluster: ClusterSpec, state: ClusterState, node: str = "") -> Fix:
    """Advise which task brings back the members that are down. A command on a host is given only for `node`."""
    if hidden := next(filter(None, map(hidden_data, state.hosts.values())), None):
        return when(f"because {hidden.problem}", hidden.fix)
    missing_paths = [
        path for host in state.hosts.values() if not host.health.serves_reads for path in host.missing_files
    ]
    can_write_files = missing_paths and not state.unreachable
    if can_write_files and (fix := _advise_missing_files(cluster, state, missing_paths)):
        return fix
    has_unseen_data = any(
        is_started_by_hand(host) and host.data is Data.UNKNOWN for host in state.hosts.values()
    )
    if state.has_quorum or has_unseen_data:
        can_deploy = is_managed(cluster) and not (state.unreachable or state.denied)
        if not can_deploy:
            return wording_of(cluster, state).start(node)
        if node in state.hosts and _was_only_stopped(state.hosts[node]):
            return run("start").or_else(run("deploy"))
        return run("deploy").or_else(run("start"))
    if majority_readdressed(cluster, state):
        return _advise_readdress(cluster, state)
    return _advise_without_quorum(cluster, state, node)


def _was_only_stopped(host: HostState) -> bool:
    """Whether nothing shows that a member needs new files. `deploy` would also roll out any edit of the inventory."""
    return host.unit.stopped_cleanly and host.data is Data.MEMBER


def _advise_readdress(cluster: ClusterSpec, state: ClusterState) -> Fix:
    if all(state.hosts[name].unit.active == "inactive" for name in readdressed_nodes(cluster, state)):
        return steps(
            run("start").then(run("readdress").remark("to move the stopped members one by one")),
            when("if their old addresses no longer exist", run("readdress").remark("without `start`")),
        )
    return READDRESS


def _advise_without_quorum(cluster: ClusterSpec, state: ClusterState, node: str) -> Fix:
    """Advise a start if enough voters have their data, and otherwise what must happen first, or a recovery."""
    able_hosts = _able_to_vote(cluster, state)
    voters = voter_count(cluster, state)
    needed = quorum(voters)
    able = len(able_hosts)
    if state.rebuild_advice and not state.unreachable:
        return state.rebuild_advice
    blocked = _obstacles_by_node(able_hosts)
    if able - len(blocked) < needed <= able:  # enough members have data, but too few of them can start
        first = blocked[min(blocked)].fix
        return steps(_advise_unblocking(blocked), first and when(f"for {min(blocked)}", first))
    is_new = allows(cluster, "deploy") and not (state.formed or state.unreachable)
    task = run("deploy") if is_new else wording_of(cluster, state).start(node)
    waiting = [
        name for name, host in state.hosts.items() if host.unit.running and not host.health.serves_reads
    ]
    if able >= needed and len(waiting) >= max(voters, able):  # every member runs already
        return see("status").which("tests why they have no quorum although all of them run")
    if able >= needed or is_new:
        return task
    if never_served(cluster, state):
        return when("if the cluster is new", task)
    if state.unreachable:
        if able + len(state.unreachable) < needed:  # even with those hosts, a start would give no quorum
            task = state.rebuild_advice or run("recover")
        return by_hand(f"make {' '.join(sorted(state.unreachable))} reachable").then(task)
    unseen = sorted(name for name, host in state.hosts.items() if host.data is Data.UNKNOWN)
    if unseen and able + len(unseen) >= needed:
        return by_hand(f"find out why the data of {', '.join(unseen)} could not be looked at").then(task)
    if may_be_new(cluster, state):
        blocked = _obstacles_by_node(state.hosts.values())
        fix = _advise_unblocking(blocked).then(task) if blocked else task
        return when("if the cluster is new", task) if node else steps(UNLESS_NEW, when("if it is new", fix))
    return advise_recovery(state)


def may_be_new(cluster: ClusterSpec, state: ClusterState) -> bool:
    """Whether nothing shows that the cluster has ever served.

    A first start makes its database before its log. So a database of the size of an empty one, without a log, is no sign.
    """

    def has_only_new_database(host: HostState) -> bool:
        return host.data is Data.NO_LOG and host.db_file_bytes <= EMPTY_DATABASE and not host.marker

    all_blank = all(host.data.blank or has_only_new_database(host) for host in state.hosts.values())
    return all_blank and cluster.cluster_id is None and not state.formed


def _obstacles_by_node(hosts: Iterable[HostState]) -> dict[str, Finding]:
    return {host.node: obstacle for host in hosts if (obstacle := current_obstacle(host))}


def _advise_unblocking(blocked: Iterable[str]) -> Fix:
    return by_hand(f"fix what keeps {', '.join(sorted(blocked))} from running")


def _advise_missing_files(cluster: ClusterSpec, state: ClusterState, missing_paths: list[str]) -> Fix:
    """Name the task that writes missing binaries or certificates. `deploy` refuses while a member has lost its data."""
    without_data = " ".join(
        name for name, host in state.hosts.items() if host.marker and describe_missing(cluster, host)
    )
    if state.has_quorum or not without_data:
        return run("deploy")
    if not quorum_has_data(cluster, state):  # the caller then advises a recovery
        return NO_FIX
    if all(Layout.CURRENT in path for path in missing_paths):  # only certificates are missing
        return run("rotate-certs").which("writes the missing certificates")
    return by_hand(f"take {without_data} out of the inventory for one `deploy`").which(
        "repairs and starts the other members"
    )


def advise_start_or_replace(cluster: ClusterSpec, state: ClusterState) -> Fix:
    """Advise how to start the members that are down, and what to do if a required host never comes back."""
    if split := describe_split(state):
        return when(f"because {split.problem}", split.fix)
    fix = advise_start(cluster, state)
    if quorum_has_data(cluster, state) or not state.unreachable:
        return fix
    give_up = when("if a host is permanently lost", wording_of(cluster).say(Remedy.GIVE_UP_HOST))
    return steps(fix, give_up.then(advise_recovery(state)))


def advise_recovery(state: ClusterState) -> Fix:
    """Advise which task brings back a cluster that has permanently lost its quorum."""
    if state.rebuild_advice:
        return state.rebuild_advice
    if with_data(state):
        return RECOVER
    return SALVAGE if needs_salvage(state) else RESTORE_BEST
