"""Decide whether a host belongs to this cluster. Tasks need different degrees of proof, so each has a function. Pure.

The same host may be in two inventories, or run an etcd that was set up by hand. The evidence is the cluster token in
its unit, the names and ids in its identity file, the marker that links to that file once etcd was ready, and the ids
in its WAL. A function named `…_reason` says why the host is not ours, or returns an empty string.
Without the store, tasks rely on the cluster name in the identity file. Data without a token or marker is foreign.
"""

from collections.abc import Collection, Mapping
from dataclasses import replace

from ...desired.host.identity import Identity, member_id
from ...desired.inventory.model import ClusterSpec
from ...errors import Refused
from ...observed.data.directory import describe_contents
from ...observed.data.location import directory
from ...observed.diagnosis.data_loss import FOREIGN_FILES_ADVICE, data_paths, describe_shared_directory
from ...observed.host.file_state import Marker
from ...observed.host.foreign import LEAVE_UNTOUCHED
from ...observed.member.matching import advise_name
from ...observed.state import ClusterState, Data, HostState
from ...pki.generation import Generation
from ...pki.renewal import refuse_other_nodes


def has_our_name(cluster: ClusterSpec, host: HostState) -> bool:
    """Whether the host says that it belongs to a cluster of this name."""
    return _cluster_name(cluster, host) == cluster.name


def _cluster_name(cluster: ClusterSpec, host: HostState) -> str:
    """Return the cluster name that a host reports; "" if it has none that can be read."""
    identity = identity_of(cluster, host)
    return identity.cluster if identity else ""


def identity_of(cluster: ClusterSpec, host: HostState) -> Identity | None:
    """Return the identity of a host's member, from its marker or else its identity file; None if neither can be read."""
    if marker := host.marker:
        ids = f"{marker.cluster_id:x}", f"{marker.member_id:x}"
        return Identity(marker.cluster, *ids, marker.name) if marker.cluster else None
    file = host.paths.get(cluster.paths.identity)
    try:
        return Identity.decode((file.text or "").encode()) if file else None
    except ValueError:
        return None


def may_change(cluster: ClusterSpec, host: HostState, token: str | None) -> bool:
    """Whether the host belongs to the cluster that this laptop deployed, so that it may be changed.

    The token is random and created once, so a unit with that token proves it. Without a token of
    our own (the certs folder is elsewhere), the name is enough. Without a unit (a deploy was
    interrupted early), the name is enough only if the host has no data.
    """
    if token is None:
        return has_our_name(cluster, host)
    if host.token is None:
        return has_our_name(cluster, host) and host.data not in (Data.MEMBER, Data.NO_LOG)
    return host.token == token


def matches_store(generation: Generation, host: HostState) -> bool:
    """Whether a host's files prove that it belongs to the cluster of these certificates, whatever its address."""
    if host.token == generation.token:
        return True
    if generation.formed is None:
        return False
    if host.marker:
        return host.marker.cluster_id == generation.formed.cluster_id
    if host.ids_in_log:  # the cluster ID and member ID in its log
        cluster_id, _ = host.ids_in_log
        return cluster_id == generation.formed.cluster_id
    return False


def refuse_foreign(foreign: Mapping[str, str]) -> None:
    """Refuse to stop or wipe a cluster if any host has another etcd. `foreign` says what was seen on each."""
    if foreign:
        raise Refused(
            "some hosts in the inventory have an etcd that is not this cluster's",
            "remove those nodes from the inventory",
            foreign,
        )


def refuse_other_store(cluster: ClusterSpec, generation: Generation | None, state: ClusterState) -> None:
    """Refuse when neither an address nor a host's own unit ties these nodes to the certificates."""
    if generation and not any(host.token == generation.token for host in state.hosts.values()):
        refuse_other_nodes(generation, cluster)


def store_is_wrong(cluster: ClusterSpec, token: str | None, hosts: Collection[HostState]) -> bool:
    """Whether the certificate store belongs to another cluster of the same name.

    That is so if no host has the store's `token`, and the hosts with this cluster's name share one other token.
    """
    rejected = [host for host in hosts if other_cluster_reason(cluster, host, token)]
    other_tokens = {host.token for host in rejected if has_our_name(cluster, host)}
    return len(other_tokens) == 1 and all(host.token != token for host in hosts)


def foreign_process_reason(cluster: ClusterSpec, host: HostState, token: str) -> str:
    """Describe an etcd on the host that etcdctl-remote did not install."""
    unit = host.unit
    reason = other_installation_reason(cluster, host)
    if not reason and unit.running and unit.digest is None and host.token != token:  # our unit sets a digest
        reason = (
            f"etcd runs from a unit that etcdctl-remote did not install ({unit.fragment}, {unit.program})"
        )
    return f"{reason}: {LEAVE_UNTOUCHED}" if reason else ""


def foreign_data_reason(cluster: ClusterSpec, host: HostState, token: str) -> str:
    """Describe data on a host that is not, or may not be, this cluster's."""
    marked = host.marker is not None
    reason = ""
    ours = marked or host.token == token
    for path, data in data_paths(cluster, host):
        if data is Data.UNKNOWN:
            reason = f"did not report what is in {path}: check that directory, then run the task again"
        elif data is Data.OTHER and not marked and not other_installation_reason(cluster, host):
            folder = directory(host, path)
            if folder is None or folder.owner != cluster.user:
                reason = describe_shared_directory(cluster, path)
        elif data is Data.NO_LOG and not ours:
            reason = f"{describe_contents(path, data, host.moved_aside)}, {FOREIGN_FILES_ADVICE}"
        elif data is Data.MEMBER and not ours:
            reason = (
                f"{path} contains the data of an etcd that is not part of this cluster: {LEAVE_UNTOUCHED}, "
                "or choose another `paths.data`"
            )
    return reason


def other_cluster_reason(cluster: ClusterSpec, host: HostState, token: str | None) -> str:
    """Say why a host belongs to another cluster of etcdctl-remote: its cluster name or its unit's token differs.

    If this laptop has no token (its certs folder is elsewhere, or lost), only the name is compared.
    """
    name = _cluster_name(cluster, host)
    unit_token = host.token
    if name not in ("", cluster.name):
        return (
            f"is a member of the cluster {name}, not of {cluster.name}; if you renamed the cluster, put the old name "
            "back, otherwise remove the node from the inventory"
        )
    if token and unit_token and unit_token != token and host.data is Data.MEMBER:
        return (
            f"its unit has the cluster token {unit_token}, but the certs folder has {token}. If the host belongs to another "
            "cluster, remove it from the inventory. Otherwise put back the certs folder that it was deployed with "
            f"(until then, move certs/{cluster.name} aside to use `status`, `logs` and `backup`)"
        )
    return ""


def other_installation_reason(cluster: ClusterSpec, host: HostState) -> str:
    """Describe any etcd of another installation that is in the way on this host."""
    descriptions = [str(etcd) for etcd in host.foreign if etcd.in_the_way(cluster)]
    return "" if has_our_name(cluster, host) else "; ".join(descriptions)


def wrong_identity_reason(
    cluster: ClusterSpec, generation: Generation, state: ClusterState, name: str
) -> str:
    """Say why a host is not the member of this name in this cluster, by its marker and its token."""
    host = state.hosts[name]
    identity = cluster.paths.identity
    marker = host.marker
    if marker and not marker.cluster:
        return (
            f"{identity} is missing or unreadable, so the cluster of this member is unknown. Put the file back, or "
            "write it again with the ids that `status` shows"
        )
    if marker and marker.cluster != cluster.name:
        return other_cluster_reason(cluster, host, token=None)
    if marker and marker.name != name:
        return f"is member {marker.name}, not {name}: {advise_name(cluster, name, marker.name)}"
    if marker and host.cluster_id != marker.cluster_id and not _cluster_id_confirmed(generation, state, name):
        return (
            f"reports cluster id {host.cluster_id:x}, but {identity} has {marker.cluster_id:x}. If it was restored "
            f"from a snapshot, run `sudo sed -i s/{marker.cluster_id:x}/{host.cluster_id:x}/ {identity}` on {name}. "
            f"If not, stop etcd on {name} and move its data aside"
        )
    # A store that was just created has a new token, which no host can have.
    return "" if generation.new_authorities else other_cluster_reason(cluster, host, generation.token)


def _cluster_id_confirmed(generation: Generation, state: ClusterState, name: str) -> bool:
    """Whether other evidence shows that the host's cluster is ours. The deploy then corrects the host's marker.

    The evidence is the id in the certificate store, or in all other markers. If the host reports no id, or the members
    report several, the result is True as well: there is no single id to confirm.
    """
    cluster_id = state.hosts[name].cluster_id
    formed = generation.formed
    ids_in_other_markers = {
        host.marker.cluster_id for other, host in state.hosts.items() if host.marker and other != name
    }
    is_only_reported_id = list(state.cluster_ids) == [cluster_id]
    is_in_store = formed is not None and formed.cluster_id == cluster_id
    return not is_only_reported_id or is_in_store or ids_in_other_markers == {cluster_id}


def with_lost_markers(
    cluster: ClusterSpec, state: ClusterState, generation: Generation | None
) -> ClusterState:
    """Fill in the marker of each host that lost it or its identity file, but kept its data. The ids come from its log.

    The cluster id must be the one that other hosts or the certificate store know. The member id must be this
    node's own: with another member's disk, or a copy of it, one member would run twice.
    """
    our_cluster_ids = {host.marker.cluster_id for host in state.hosts.values() if host.marker}
    if generation and generation.formed:
        logs = [host.ids_in_log for host in state.hosts.values() if host.token == generation.token]
        our_cluster_ids.add(generation.formed.cluster_id)
        our_cluster_ids.update(cluster_id for cluster_id, _ in filter(None, logs))
    peer_urls = {member.id: member.peer_urls for member in state.members}
    hosts = dict(state.hosts)
    for name, host in state.hosts.items():
        starting = host.unit.running and host.unit.active != "active" and not host.missing_files
        marked = host.marker and host.marker.cluster  # `cluster` is empty if the identity file is lost
        if marked or starting or host.data is not Data.MEMBER or host.ids_in_log is None:
            continue
        log_cluster_id, log_member_id = host.ids_in_log
        listed = not peer_urls or cluster.peer_url(cluster.node(name)) in peer_urls.get(log_member_id, ())
        ours = log_cluster_id in our_cluster_ids or (log_cluster_id in state.cluster_ids and not host.marker)
        if ours and listed and log_member_id not in _other_member_ids(cluster, state, name, generation):
            hosts[name] = replace(host, marker=Marker(cluster.name, log_cluster_id, log_member_id, name))
    return replace(state, hosts=hosts)


def _other_member_ids(
    cluster: ClusterSpec, state: ClusterState, name: str, generation: Generation | None
) -> set[int | None]:
    """Return the other nodes' member ids: as they report them, from their logs, and as first assigned by etcd."""
    others = [host for other, host in state.hosts.items() if other != name]
    reported = {host.member_id for host in others} | {host.marker.member_id for host in others if host.marker}
    logs = [host.ids_in_log for host in others if host.ids_in_log]
    in_logs = {log_member_id for _, log_member_id in logs}
    founding = set()
    if generation:
        other_nodes = (node for node in cluster.nodes if node.name != name)
        founding = {member_id([cluster.peer_url(node)], generation.token) for node in other_nodes}
    return reported | in_logs | founding
