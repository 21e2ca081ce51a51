"""Prepare a session for a cluster that we do not manage. A host belongs to it if its data has the cluster's ID."""

from collections.abc import Callable, Mapping
from contextlib import closing
from dataclasses import replace
from functools import partial

from ....desired.inventory import editing
from ....desired.inventory.model import ClusterSpec, NodeSpec
from ....desired.layout import Layout
from ....engine.installation.discovery.root_password import root_login, wrong_password
from ....engine.session.session import Session
from ....errors import NotOurs, Problem, gather
from ....etcd.api.gateway import ERRORS, Denied
from ....observed.connectivity.setup import Subject
from ....observed.diagnosis.first_identity import started_alone
from ....observed.member import answers
from ....observed.state import ClusterState, HostState
from ....plan.steps.data import ASIDE
from ....plan.steps.restore import PREPARED
from ....remote.fleet import Fleet
from ....remote.host import Host
from ....values.codes import Coded
from .connections import AttachedConnections, AttachedMember, with_access
from .first_identity import KeepsFirstIdentity, examine_identity
from .locate import Located, locate
from .observer import AttachedObserver, OtherCluster, read_host, setup_of
from .owners_only import refuse_shared_hosts, volume_warning
from .record import RestoreRun, read_restores

# The settings that tasks read.
_NUMBER_SETTINGS = ("election-timeout", "heartbeat-interval", "quota-backend-bytes")
_TEXT_SETTINGS = ("logger", "log-outputs", "enable-v2", "auto-compaction-retention")


def find_attached(session: Session, *, for_change: bool) -> Session:
    """Find each host's member. A host without a member of this cluster is left out, as if it were unreachable."""
    restores = read_restores(session)
    ids = {*restores.ids, *_ids_of_empty_members(session, restores.unfinished)}
    cluster = replace(session.cluster, restored_ids=frozenset(ids))
    found_unfinished = bool(restores.unfinished or restores.returned_hosts)
    session = replace(session, cluster=cluster, found_unfinished=found_unfinished)
    session, members = find_members(session)
    if for_change:
        refuse_shared_hosts(members)
    return connect_members(session, members)


def _ids_of_empty_members(session: Session, unfinished: RestoreRun | None) -> set[int]:
    """Find the cluster IDs of members that started empty, which the records of the restore may lack.

    A restore renames the old data away, and then the new data into place. A host that boots in between starts etcd empty.
    """
    if unfinished is None:
        return set()
    any_cluster = replace(session.cluster, cluster_id=None)  # so that `read_host` accepts any ID

    def id_of_empty_member(host: Host) -> int:
        member = locate(any_cluster, host)
        prepared = read_host(any_cluster, member.with_data_in(PREPARED), host)
        moved_aside = read_host(any_cluster, member.with_data_in(f"{ASIDE}.{unfinished.stamp}"), host)
        marker = read_host(any_cluster, member, host).marker
        between_renames = prepared.marker and moved_aside.marker
        return marker.cluster_id if marker and between_renames else 0

    ids, _ = session.fleet.ask_all(id_of_empty_member, "observe")
    return set(ids.values()) - {0}


def follow_cluster_id(session: Session) -> None:
    """After a rebuild, write the ID that the members now serve under into the inventory."""
    ids = ClusterState(session.contact.last_seen).cluster_ids
    if len(ids) == 1 and session.cluster.cluster_id not in ids:
        try:
            editing.set_cluster_id(session.cluster.source, min(ids))
        except Problem as problem:  # harmless: the hosts' record links the old ID to the new one
            session.ui.warn(str(problem))


def find_members(
    session: Session, refuse: Callable[[Mapping[str, Problem]], None] = lambda problems: None
) -> tuple[Session, dict[str, AttachedMember]]:
    """Return the session without the hosts that have no member, and the members of the other hosts.

    `refuse` is told first why those hosts have none.
    """
    cluster = session.cluster
    with_pending_change: list[str] = []

    def find(host: Host) -> AttachedMember:
        member = locate(cluster, host)
        observed = _read_own_host(cluster, member, host)
        _refuse_proxy(member, observed)
        if Layout.PENDING_CHANGE in observed.paths:  # a member change is open
            with_pending_change.append(host.name)
        return with_access(cluster, host, member)

    members, problems = session.fleet.ask_all(find, "look for etcd")
    refuse(problems)
    if problems and not members:
        raise gather(problems, "look for etcd")
    for name, member in members.items():
        if warning := volume_warning(name, member.etcd):
            session.ui.warn(warning)
    if with_pending_change:
        session = replace(session, found_unfinished=True)
    return session.without(problems), members


def _read_own_host(cluster: ClusterSpec, member: Located, host: Host) -> HostState:
    """Read a host. Raises NotOurs if it has another cluster's data.

    If the member once started alone and has kept the identity of that start, the error names this cause.
    """
    try:
        return read_host(cluster, member, host)
    except NotOurs as problem:
        observed = read_host(replace(cluster, cluster_id=None), member, host)
        if started_alone(observed) and (first := examine_identity(host, with_access(cluster, host, member))):
            raise KeepsFirstIdentity(first, problem.hint) from None
        setup = setup_of(cluster, host.name, member.etcd)
        raise OtherCluster(problem, Subject(host, setup, observed)) from None


def _refuse_proxy(member: Located, observed: HostState) -> None:
    """Raise NotOurs for the proxy mode of etcd 3.4 and 3.5. With a member's data, etcd ignores that setting."""
    mode = member.etcd.flags.get("proxy")
    if mode in ("on", "readonly") and observed.data.blank:
        node = observed.node
        message = (
            f"{node}: it is only a proxy for the v2 API, because {member.etcd.place_of('proxy')} is {mode}"
        )
        raise NotOurs(
            Coded("not-a-member", message),
            f"If that is meant, delete {node} from the inventory. To make it a member, stop it, remove that setting, "
            f"move {member.data}/proxy aside, and run `status`",
        )


def connect_members(session: Session, members: Mapping[str, AttachedMember]) -> Session:
    """Return the session with an observer of these members. If a password for root was given, test it."""
    password = session.access.root_password
    connections = AttachedConnections(members, root_login(password) if password else None)
    if password and is_denied(connections, session.fleet):
        raise wrong_password(password)
    return replace(
        session,
        cluster=_with_owners_settings(session.cluster, members),
        access=replace(session.access, ignores_store=True),  # an attached cluster uses no certificate store
        contact=replace(session.contact, connections=connections),
        make_observer=partial(AttachedObserver, connections=connections),
    )


def is_denied(connections: AttachedConnections, fleet: Fleet) -> bool:
    """Whether etcd's auth denies us a request that needs root. False if no member answers."""
    for host in fleet.hosts.values():
        try:
            with closing(connections.open(host, answers.TIMEOUT)) as etcd:
                etcd.ask("/v3/auth/user/list", {})
        except Denied:
            return True
        except ERRORS:
            continue
        break  # the first member that answers decides
    return False


def _with_owners_settings(cluster: ClusterSpec, members: Mapping[str, AttachedMember]) -> ClusterSpec:
    """Return the cluster with each member's own etcd settings in place of our defaults.

    A node without an IP address gets its DNS name or SSH host as its address. A name is enough, because we never tell an
    attached member where to listen.
    """

    def with_settings(node: NodeSpec) -> NodeSpec:
        flags = members[node.name].etcd.flags if node.name in members else {}
        settings = {
            name: value
            for name, value in flags.items()
            if name in _TEXT_SETTINGS or (name in _NUMBER_SETTINGS and value.isdecimal())
        }
        return replace(node, address=node.address or node.dns_name or node.host, settings=settings)

    return replace(cluster, nodes=tuple(map(with_settings, cluster.nodes)))
