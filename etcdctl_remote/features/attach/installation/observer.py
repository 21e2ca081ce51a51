"""Observe members that we do not manage. The result is the same `ClusterState` as for our own."""

import time
from collections.abc import Collection, Mapping, Sequence
from contextlib import ExitStack, closing, suppress
from dataclasses import dataclass, replace
from functools import partial
from ssl import SSLContext, SSLError

from .... import scripts
from ....desired.inventory.model import ClusterSpec, MemberPlace, Version
from ....desired.layout import Layout
from ....engine.installation.discovery.found import FoundEtcd
from ....engine.session.observer import MetricsListener, Observer, Placement
from ....errors import NotOurs, Problem, TimedOut, error_text
from ....etcd.api.gateway import ERRORS, Closing, MemberApi
from ....local.background import result_within, start_in_background
from ....observed.certificates.on_node import NodeCertificates
from ....observed.certificates.tls import HTTP2
from ....observed.connectivity.attempt import MEMBERS_PATH, Destination, PortRequest, Reach, try_port
from ....observed.connectivity.setup import MemberSetup, Subject, names_in_inventory, urls_in
from ....observed.connectivity.wire import LINK_SECONDS, active_peers
from ....observed.data import quota
from ....observed.diagnosis.examine import LINES, failure_in
from ....observed.diagnosis.first_identity import started_alone
from ....observed.diagnosis.split import without_split
from ....observed.diagnosis.start_obstacles import STARTUP_SECONDS
from ....observed.diagnosis.unit_process import stray_process, unheard_start
from ....observed.host.answer import parse
from ....observed.host.file_state import Marker
from ....observed.host.unit_state import UnitConfig, WrongDataDir
from ....observed.member import answers
from ....observed.member.etcdctl import listed_by_peer_port
from ....observed.member.matching import case_matched
from ....observed.member.member_state import NO_LEADER, Member, Served, Wire
from ....observed.state import ClusterState, Data, HostState, NoAnswer, clock
from ....remote.host import Command, Host
from ....remote.runners import StaticPod
from ....values.finding import Finding
from ....values.fix import by_hand
from .certificates import MEMBER_FILES, read_certificates, read_other_clients, with_proven_files
from .connections import AttachedConnections, AttachedMember, with_access
from .first_identity import KeepsFirstIdentity, first_identity
from .locate import Located, locate
from .new_address import AddressCheck
from .next_start import bad_certificates, overrides, wrong_wal_dir
from .owners_only import owners_only
from .version import of_program

_CONNECTION_ERRORS = (Problem, SSLError, EOFError, Closing, ConnectionResetError)
"""The errors of our own connection. Any other error is an answer from etcd."""
Opened = tuple[HostState, MemberApi | None]
"""A host's state, and a connection to its member if the member has answered."""


class OtherCluster(NotOurs):
    """A host's etcd has another cluster's data. A mistake at its first start may be the cause."""

    def __init__(self, problem: NotOurs, outsider: Subject) -> None:
        super().__init__(problem.message, problem.hint)
        self.outsider = outsider


@dataclass(frozen=True)
class AttachedObserver(Observer):
    """Reads the hosts with `attach/scripts/host.sh`, and asks the members through etcd's API."""

    connections: AttachedConnections

    def observe(
        self, paths: Mapping[str, Sequence[str]] | None = None, dials: Collection[str] = ()
    ) -> ClusterState:
        """Read all hosts and connect first, and then ask the members, so that a slow host makes no answer stale."""
        with ExitStack() as stack:
            opened, failed = self.fleet.ask_all(partial(self._open, stack), "observe")
            began = clock()  # the age of the answers counts from here
            hosts, _ = self.fleet.ask(opened, partial(self._ask, dials), "observe")
        self.contact.last_seen.update(hosts)
        problems = {**self.unreachable, **failed, **self._alone_without_v3_keys(hosts)}
        hosts = {name: host for name, host in hosts.items() if name not in problems}
        hints = {name: _advise(problem, ClusterState(hosts)) for name, problem in problems.items()}
        state = case_matched(self.cluster, replace(self.cluster_state(hosts, problems, began), hints=hints))
        state = self._without_zombies(without_split(state), self.connections)
        return self._test_links(self._peer_context, state)

    def _peer_context(self, node: str) -> SSLContext | None:
        return self.connections.peer_context(self.fleet.hosts[node])

    def _alone_without_v3_keys(self, hosts: Mapping[str, HostState]) -> dict[str, Problem]:
        """Find the members without v3 keys that first started alone, and so still are clusters of their own.

        If the inventory has a cluster ID, the comparison with that ID has found these members already.
        """
        if self.cluster.cluster_id is not None:
            return {}
        identities = (
            first_identity(self.fleet.hosts[name], self.connections.members[name], v3_keys=0)
            for name, host in hosts.items()
            if host.endpoint and started_alone(host) and not host.shows_keys
        )
        return {identity.node: KeepsFirstIdentity(identity, hint="") for identity in identities}

    def refresh(self, earlier: ClusterState) -> ClusterState | None:
        """Return None, so that the hosts are read again: the owner's tools do not respect our lock."""
        return None

    def _examine_unhealthy(self, state: ClusterState) -> ClusterState:
        """Only a member list tells a host that has lost its data from one that has never joined."""
        needs_list = not state.last_members and any(
            host.data is not Data.MEMBER for host in state.hosts.values()
        )

        def with_failure(observed: HostState) -> HostState:
            if needs_list and observed.unit.running and not observed.unit.frozen:
                observed = replace(observed, own_members=self._ask_peer_port(observed))
            log = self.placement(observed.node).runner.log(self.fleet.hosts[observed.node], LINES)
            return replace(observed, failure=failure_in(observed, log))

        unhealthy = {name: host for name, host in state.hosts.items() if not host.health.ok}
        examined, _ = self.fleet.ask(unhealthy, with_failure, "examine")
        return replace(state, hosts={**state.hosts, **examined})

    def _ask_peer_port(self, observed: HostState) -> tuple[Member, ...]:
        """Ask for a member's own list. The peer port answers before the member is ready."""
        host = self.fleet.hosts[observed.node]
        for url in urls_in(observed.installed.peer_url if observed.installed else ""):
            with suppress(Problem, OSError, ValueError):
                request = PortRequest(
                    self._peer_context(host.name) if url.has_tls else None, MEMBERS_PATH, LINK_SECONDS
                )
                return listed_by_peer_port(
                    try_port(host, Destination(url.host, url.port, LINK_SECONDS), request).body
                )
        return ()

    def explain(self, state: ClusterState, reason: str) -> Problem:
        """Return a timeout error with the symptom from each failing member's messages.

        The error has to name the symptoms itself: while a restore is unfinished, `status` reports only that restore.
        """
        causes = {
            name: host.failure.finding.description
            for name, host in self.examine(state).hosts.items()
            if host.failure
        }
        causes |= {
            name: start.sentence for name, host in state.hosts.items() if (start := unheard_start(host))
        }
        return TimedOut(reason, "`status` says what to do, and `logs` shows etcd's last messages", causes)

    def certificates_of(self, host: Host) -> NodeCertificates:
        etcd = self.connections.members[host.name].etcd
        member_files = with_proven_files(
            host, etcd, read_certificates(host, etcd), partial(self._serves, host)
        )
        return NodeCertificates(
            host.name,
            attached_files=member_files,
            other_clients=read_other_clients(host, etcd.reader, member_files),
        )

    def _serves(self, host: Host) -> bool:
        """Whether the member takes a new connection, and reaches a quorum of its peers."""
        try:
            with closing(self.connections.open(host, answers.TIMEOUT)) as etcd:
                return bool(answers.ask_status_and_members(etcd).members)
        except ERRORS:
            return False

    def address_faults(
        self, state: ClusterState, certificates: Mapping[str, NodeCertificates]
    ) -> list[Finding]:
        hosts = {name: self.fleet.hosts[name] for name in state.hosts}
        check = AddressCheck(self.cluster, state, certificates, hosts, self.connections)
        by_host, _ = self.fleet.ask(hosts, check.faults, "compare addresses")
        return [fault for faults in by_host.values() for fault in faults]

    def with_unusable(
        self, state: ClusterState, on_disk: dict[str, NodeCertificates] | None = None
    ) -> ClusterState:
        hosts = dict(state.hosts)
        for name, files in (self.certificates() if on_disk is None else on_disk).items():
            if host := hosts.get(name):
                member_files = (file for file in files.attached_files if file.role in MEMBER_FILES)
                hosts[name] = replace(host, overrides=(*host.overrides, *bad_certificates(member_files)))
        return replace(state, hosts=hosts)

    def member_setup(self, node: str, observed: HostState | None = None) -> MemberSetup | None:
        member = self.connections.members[node]
        if member.etcd.data_from_inventory or member.etcd.why_settings_unknown:
            return None
        setup = setup_of(self.cluster, node, member.etcd)
        return replace(setup, client_credential=member.access.client, client_cas=member.access.client_cas)

    def outsiders(self) -> list[Subject]:
        return [
            problem.outsider for problem in self.unreachable.values() if isinstance(problem, OtherCluster)
        ]

    def placement(self, node: str) -> Placement:
        member = self.connections.members[node]
        return Placement(member.etcd.runner, member.wal, str(member.etcd.pid))

    def running(self, node: str) -> ClusterSpec:
        address, port = self.connections.members[node].address_and_port
        nodes = tuple(
            replace(spec, address=address) if spec.name == node else spec for spec in self.cluster.nodes
        )
        return replace(self.cluster, nodes=nodes, ports=replace(self.cluster.ports, client=port))

    def asked_url(self, node: str) -> str:
        return self.connections.members[node].endpoint.geturl()

    def metrics_listener(self, node: str) -> MetricsListener:
        return self.connections.members[node].metrics

    def tls_context(self, node: str, speaks: str) -> SSLContext | None:
        return self.connections.context(node, speaks)

    def version(self, state: ClusterState) -> Version | None:
        """Return etcd's version: from the members' answers, or else from a program's output or an image's tag."""
        if reported := [status.version for status in state.endpoints.values() if status.version]:
            return min(map(Version.parse_leading, reported))
        members = self.connections.members.items()
        return next(
            filter(None, (of_program(self.fleet.hosts[name], each.etcd) for name, each in members)), None
        )

    def data_in(self, folder: str) -> dict[str, HostState]:
        """Read the hosts as if their member's data were in this subfolder of the data directory. Accept any cluster ID."""
        any_cluster = replace(self.cluster, cluster_id=None)

        def read(host: Host) -> HostState:
            return read_host(any_cluster, self.connections.members[host.name].with_data_in(folder), host)

        return self.fleet.each(read, doing="observe")

    def _open(self, stack: ExitStack, host: Host) -> Opened:
        """Read a host, connect to its member, and ask what needs no quorum. This includes the login, which is slow."""
        observed = read_host(self.cluster, self.connections.members[host.name], host)
        member = self._follow_restart(host, observed.unit.pid)
        config = self._config(host.name, member)
        observed = replace(observed, installed=replace(config, wal="") if observed.wrong_dir else config)
        forbidding = (
            *stray_process(observed),
            *wrong_wal_dir(member.etcd, observed),
            *overrides(member.etcd),
        )
        observed = replace(observed, overrides=forbidding)
        if not observed.unit.running or observed.unit.frozen:
            return observed, None
        silent = replace(observed, endpoint_error=f"etcd does not respond at {config.endpoint}")
        try:
            if observed.unit.sub == "start" and self._is_silent(host, member):  # systemd still waits for it
                return silent, None
            etcd = stack.enter_context(closing(self.connections.open(host, answers.TIMEOUT)))
            answer = answers.ask_status_and_members(etcd, quorum=False)
        except ConnectionRefusedError:
            # `unasked` means that the member may serve, although we could not ask it. A new process may just not listen yet.
            return replace(silent, unasked=(observed.unit.age or 0) > STARTUP_SECONDS), None
        except TimeoutError:
            if self.connections.lacks_leader(host, *member.address_and_port):
                return replace(observed, endpoint_error=NO_LEADER, no_answer=NoAnswer.LEADERLESS), None
            may_serve = observed.health.uncertain and _is_blocked(host, member)  # behind a firewall, say
            return replace(silent, unasked=may_serve), None
        except ERRORS as error:
            unasked = isinstance(error, _CONNECTION_ERRORS)
            return replace(observed, endpoint_error=error_text(host.name, error), unasked=unasked), None
        _refuse_other_cluster(self.cluster, host, answer.endpoint.cluster_id)
        if member.etcd.config_file:
            # The file may have been edited since the start, so etcd is asked for its quota.
            metrics = self.connections.metrics(host, *member.address_and_port) or ""
            observed = quota.with_reported_quota(observed, metrics)
        return replace(observed, endpoint=answer.endpoint, own_members=answer.members or ()), etcd

    def _is_silent(self, host: Host, member: AttachedMember) -> bool:
        """Briefly test an etcd that has not told systemd that it is ready.

        An etcd inside a container or a platform is not tested, because its notice may never reach systemd.
        """
        if member.etcd.is_wrapped:
            return False
        request = PortRequest(self.connections.context(host.name, HTTP2), path=None, seconds=LINK_SECONDS)
        return try_port(host, Destination(*member.address_and_port), request).outcome is Reach.SILENT

    def _follow_restart(self, host: Host, pid: int) -> AttachedMember:
        """Find a member again after a start, if that may have changed its address or revealed its settings."""
        members = self.connections.members
        former = members[host.name].etcd
        has_new_process = pid not in (0, former.pid)  # 0: none runs
        if has_new_process and (former.has_own_network or former.data_from_inventory or former.next_urls):
            place = MemberPlace(former.runner.key, former.data)
            pinned = replace(self.cluster, attach=replace(self.cluster.attach, members={host.name: place}))
            present = locate(pinned, host)
            if present.data == former.data:
                members[host.name] = with_access(self.cluster, host, present)
        return members[host.name]

    def _config(self, node: str, member: Located) -> UnitConfig:
        etcd = member.etcd
        is_pod = isinstance(etcd.runner, StaticPod)
        return UnitConfig(
            data=member.data,
            wal=etcd.flags.get("wal-dir", ""),
            config="",
            etcdctl="",
            endpoint=member.endpoint.geturl(),
            runner=etcd.runner,
            connect=self.connections.open,
            quota_source=etcd.source_of(quota.FLAG),
            peer_url=etcd.flags.get("initial-advertise-peer-urls", "").partition(",")[0],
            by_hand=owners_only(node, etcd) is not None,
            start_erases=etcd.start_erases,
            has_api_server=etcd.platform.has_api_server if etcd.platform else is_pod,
            fellow_members=etcd.fellow_members,
            unused_settings=tuple(
                f"{etcd.place_of(flag)} is {urls}" for flag, urls in etcd.next_urls.items()
            ),
        )

    def _ask(self, dials: Collection[str], opened: Opened) -> HostState:
        observed, etcd = opened
        if not (etcd and observed.endpoint and observed.endpoint.leader):
            return observed
        asking = start_in_background(answers.ask_status_and_members, etcd)
        if observed.node in dials:  # the caller wants this member's peer links, which its metrics show
            where = self.fleet.hosts[observed.node], *self.connections.members[observed.node].address_and_port
            metrics = result_within(LINK_SECONDS, start_in_background(self.connections.metrics, *where))
            links = active_peers(metrics or "")
            observed = replace(observed, wire=Wire(client=Served(), peer=Served(), links=links))
        try:
            return asking.result().of(observed)
        except ERRORS as error:
            return replace(observed, members_error=error_text(observed.node, error))


def _is_blocked(host: Host, member: AttachedMember) -> bool:
    return not try_port(host, Destination(*member.address_and_port, LINK_SECONDS)).connected


def setup_of(cluster: ClusterSpec, node: str, etcd: FoundEtcd) -> MemberSetup:
    remembered = cluster.attach.members.get(node, MemberPlace()).data_dir
    ips = (str(interface.ip) for interface in etcd.host_network.interfaces if not interface.ip.is_loopback)
    return MemberSetup(
        node,
        etcd.flags,
        place=etcd.place_of,
        files_of=etcd.files_of,
        addresses=names_in_inventory(cluster.node(node)).union(ips),
        runner=etcd.runner,
        reader=etcd.reader,
        config_file=etcd.config_file,
        has_own_network=etcd.has_own_network,
        former_data_dir=remembered if remembered and remembered != etcd.data else "",
    )


def _advise(problem: Problem, state: ClusterState) -> Finding:
    if isinstance(problem, KeepsFirstIdentity):
        return problem.identity.finding(state)
    return Finding(problem.code, problem.message, by_hand(problem.hint))


def read_host(cluster: ClusterSpec, member: Located, host: Host) -> HostState:
    """Read a host; NotOurs if its data is another cluster's. It has no marker, so one is made from the IDs in etcd's WAL."""
    etcd = member.etcd
    wrapped = "wrapped" if etcd.is_wrapped else ""
    values = (
        etcd.runner.service,
        member.data,
        member.wal,
        str(etcd.pid),
        Layout.PENDING_CHANGE,
        wrapped,
        etcd.program,
    )
    command = Command(scripts.load("attach/host"), values, "observe", writes=False, timeout=30)
    before = time.time()
    answer = host.run(command).text
    observed = parse(host.name, answer)
    flags = tuple(f"--{name}={value}" for name, value in etcd.flags.items())
    observed = replace(
        observed,
        unit=replace(observed.unit, flags=flags),
        asked_at=(before + time.time()) / 2,  # our best guess of when the host answered
        read_at=clock(),
    )
    if not etcd.has_volume and observed.data is not Data.MEMBER:
        # The files of a stopped container can be seen only if they are in a volume.
        observed = replace(observed, data=Data.UNKNOWN)
    if log_bytes := scripts.sections(answer).get("wrong wal-dir"):  # the rest is about the real log
        observed = replace(observed, wrong_dir=WrongDataDir(member.wal, has_new_log=log_bytes[0] != "0"))
    elif etcd.flags.get("wal-dir"):
        observed = replace(observed, wal=observed.data)  # the script judges both directories together
    if observed.ids_in_log is None:
        return observed
    cluster_id, member_id = observed.ids_in_log
    _refuse_other_cluster(cluster, host, cluster_id)
    return replace(observed, marker=Marker(cluster.name, cluster_id, member_id, host.name))


def _refuse_other_cluster(cluster: ClusterSpec, host: Host, cluster_id: int) -> None:
    if cluster.cluster_id is not None and cluster_id not in {cluster.cluster_id, *cluster.restored_ids}:
        raise NotOurs(
            f"{host.name}: its etcd belongs to the cluster {cluster_id:x}, but {cluster.name} is {cluster.cluster_id:x}",
            f'if all of {cluster.name} was restored, set `cluster_id: "{cluster_id:x}"` in the inventory',
        )
