"""Observe all hosts of a cluster at once, and look deeper where a member is unhealthy. Only reads."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, replace
from ssl import SSLContext

from ...desired.inventory.model import ClusterSpec
from ...desired.layout import Layout
from ...errors import (
    HostKeyRefused,
    LoginFailed,
    NotOurs,
    Problem,
    Refused,
    Unreachable,
    message_without_host,
)
from ...local.background import result_within, start_in_background
from ...observed.certificates.on_node import NodeCertificates, read
from ...observed.certificates.tls import HTTP1
from ...observed.certificates.unloadable_files import with_unusable
from ...observed.connectivity.setup import MemberSetup, Port, Subject, names_in_inventory
from ...observed.connectivity.wire import (
    LINK_SECONDS,
    active_peers,
    credential_to_present,
    links,
    probe_ports,
)
from ...observed.diagnosis.copied_data import without_copies
from ...observed.diagnosis.examine import examine
from ...observed.diagnosis.member_lists import lists_member_without_node, without_zombies
from ...observed.diagnosis.next_start import NextStart
from ...observed.diagnosis.other_clusters import inventory_cluster_id
from ...observed.diagnosis.split import is_split_under_one_id, without_answers
from ...observed.host.owners_files import Reader
from ...observed.member.answers import SECONDS, TIMEOUT, MemberConnections
from ...observed.member.links import LinkProbe, PeerContext, stored_contexts
from ...observed.member.matching import case_matched, member_of
from ...observed.member.member_state import NO_LEADER, FromAfar, Member
from ...observed.member.ports import as_running
from ...observed.observe import Question, observe, same_activity
from ...observed.state import MAX_ANSWER_AGE, AllLinks, ClusterState, HostState, NoAnswer, clock
from ...pki.profiles import Kind
from ...plan.explain import explain
from ...remote.fleet import Fleet
from ...remote.host import Host
from ...remote.runners import OUR_UNIT, Runner
from ...remote.wire import HostLost
from ...values.finding import Finding
from ...values.fix import by_hand
from .contact import Contact
from .local_certificates import LocalCertificates
from .ownership import with_lost_markers
lazy from ...observed.diagnosis.next_version import with_forbidden_versions
lazy from ...observed.member.unreached import ask_from, linked_elsewhere


@dataclass(frozen=True)
class Placement:
    """Where a member is on its host."""

    runner: Runner
    wal: str
    """The directory with the files of its write-ahead log."""
    pid: str = ""
    """The id of etcd's process; empty if it can be read from our unit."""


@dataclass(frozen=True)
class MetricsListener:
    """Where a host reaches the metrics of its member."""

    address: str
    port: int
    plain: bool = False
    """Whether it has no TLS, whatever the client port has."""


@dataclass(frozen=True)
class MinorVersions:
    """What one member says about versions, each such as "3.4"."""

    own: str
    lowest: str
    """etcd raises it only when all members run a newer one, so it also speaks for those that are down."""


@dataclass(frozen=True)
class Observer:
    """Looks at the connected hosts, and asks their members with this computer's certificates."""

    cluster: ClusterSpec
    fleet: Fleet
    unreachable: Mapping[str, Problem]
    certs: LocalCertificates
    contact: Contact

    def observe(
        self, paths: Mapping[str, Sequence[str]] | None = None, dials: Collection[str] = ()
    ) -> ClusterState:
        """Observe every connected host at once; a host that fails to answer is unreachable.

        `paths` names the paths to look at, by node. `dials` names the nodes whose ports are tested
        with a new connection, using the certificates on this laptop.
        """
        began = clock()
        paths_by_node = paths or {}
        generation = self.certs.load() if dials else None

        def observe_host(host: Host) -> HostState:
            question = Question(self.cluster.node(host.name), tuple(paths_by_node.get(host.name, ())))
            host_state = self._look(question, host)
            self.contact.last_seen[host.name] = host_state
            return host_state

        def observe_and_dial(host: Host) -> HostState:
            if generation is None or host.name not in dials:
                return observe_host(host)
            # With `AllLinks`, only the nodes in `shown` are asked for their certificates too.
            with_certificates = dials.shown if isinstance(dials, AllLinks) else dials
            dial = probe_ports if host.name in with_certificates else links  # or only its peer links
            running = self.running(host.name)
            wire = start_in_background(dial, running, generation, host)
            host_state = observe_host(host)
            if self.running(host.name) != running:  # the member has moved, so the wrong address was dialled
                return replace(host_state, wire=dial(self.running(host.name), generation, host))
            return replace(host_state, wire=wire.result())

        hosts, failed = self.fleet.ask_all(observe_and_dial, "observe")
        state = self._with_markers(case_matched(self.cluster, self.cluster_state(hosts, failed, began)))
        return state if generation is None else self._test_links(stored_contexts(generation), state)

    def cluster_state(
        self, hosts: Mapping[str, HostState], failed: Mapping[str, Problem], began: float
    ) -> ClusterState:
        """Combine the hosts' answers with the reasons of those that `failed` now or were never connected."""
        silent = {**self.unreachable, **failed}
        reasons = {name: message_without_host(name, problem) for name, problem in silent.items()}
        not_ours = frozenset(name for name, problem in silent.items() if isinstance(problem, NotOurs))
        with_hints = (NotOurs, LoginFailed, HostKeyRefused)
        fixes = {
            name: Finding(problem.code, reasons[name], by_hand(problem.hint))
            for name, problem in silent.items()
            if isinstance(problem, with_hints)
        }
        busy = frozenset(name for name, problem in silent.items() if problem.code == Refused.code)
        state = ClusterState(hosts, reasons, began, fixes, not_ours, busy)
        has_other_program = any(host.next_start.version for host in hosts.values())
        return with_forbidden_versions(self.cluster, state) if has_other_program else state

    @property
    def last_seen(self) -> ClusterState:
        """Each host as this task last observed it."""
        return ClusterState(dict(self.contact.last_seen))

    def refresh(self, earlier: ClusterState) -> ClusterState | None:
        """Ask the members again through etcd's API, and keep what was seen of their hosts' files and disks.

        None if the hosts must be read again: something happened there, a member has stopped or begun to answer, or it
        cannot be asked in this way.
        """
        if not self._same_activity(earlier):
            return None
        began = clock()
        answers, _ = self.fleet.ask(earlier.hosts, self._ask_again, "observe")
        hosts = {name: host for name, host in answers.items() if host}
        if hosts.keys() != earlier.hosts.keys():
            return None
        state = self._with_markers(case_matched(self.cluster, replace(earlier, hosts=hosts, taken_at=began)))
        generation = self.certs.readable()
        return state if generation is None else self._test_links(stored_contexts(generation), state)

    def examine(self, state: ClusterState) -> ClusterState:
        """Look deeper at the members that are unhealthy, and at those whose host is unreachable."""
        from_afar = start_in_background(self._ask_from_afar, state)
        return replace(self._examine_unhealthy(state), from_afar=from_afar.result())

    def _ask_from_afar(self, state: ClusterState) -> dict[str, FromAfar]:
        """Ask the members of unreachable hosts through the host of a healthy member."""
        connections = self.contact.connections
        unreached = state.unreachable.keys() - state.foreign_hosts - state.busy_hosts
        nodes = (node for node in self.cluster.nodes if node.name in unreached)
        members = {node.name: member for node in nodes if (member := member_of(self.cluster, state, node))}
        if not (members and connections):
            return {}
        lost = {name: FromAfar.DOWN for name in members if isinstance(self.unreachable.get(name), HostLost)}
        serving = self.fleet.among(state.serving)
        pages, _ = serving.ask_all(
            lambda host: connections.metrics(host, *self.client_listener(host.name)), "read the links"
        )
        linked = linked_elsewhere(pages.values())
        if linked is None:
            return lost

        def ask(member: Member) -> FromAfar:
            host = next(serving.hosts[name] for name, page in pages.items() if page)
            return ask_from(host, self.tls_context(host.name, HTTP1), member, linked)

        asked, _ = self.fleet.ask(
            {name: members[name] for name in members.keys() - lost}, ask, "ask from afar"
        )
        for name, seen in asked.items():  # a host that hangs after the login has more than a dead login
            if seen is FromAfar.HEALTHY and not isinstance(self.unreachable.get(name), Unreachable):
                asked[name] = FromAfar.RUNS
        return lost | asked

    def _examine_unhealthy(self, state: ClusterState) -> ClusterState:
        """Diagnose the unhealthy members with `diagnosis/examine.py`, except those that were stopped cleanly."""
        unhealthy = (host for host in state.hosts.values() if host.installed and not host.health.ok)
        names = [host.node for host in unhealthy if not _was_stopped_cleanly(host)]
        if not names:
            return state
        generation = self.certs.readable()
        examined_hosts, _ = self.fleet.among(names).ask_all(
            lambda host: examine(self.running(host.name), generation, state, host), "examine"
        )
        return case_matched(self.cluster, replace(state, hosts={**state.hosts, **examined_hosts}))

    def minor_versions(self, node: str) -> MinorVersions:
        """Ask a member for its own version and the cluster's. The inventory's stands for one that it does not say."""
        wire = probe_ports(self.running(node), self.certs.readable(), self.fleet.hosts[node])

        def minor(version: str) -> str:
            if version in ("", "3.0.0"):  # etcd's placeholder until it has heard from all members
                return self.cluster.version.minor_version
            return version.rpartition(".")[0]

        return MinorVersions(own=minor(wire.member_version), lowest=minor(wire.cluster_version))

    def certificates(self) -> dict[str, NodeCertificates]:
        """Read the certificates on every host that answers."""
        by_host, _ = self.fleet.ask_all(self.certificates_of, "read certificates")
        return by_host

    def certificates_of(self, host: Host) -> NodeCertificates:
        return read(self.cluster, host)

    def address_faults(
        self, state: ClusterState, certificates: Mapping[str, NodeCertificates]
    ) -> list[Finding]:
        """Find former addresses in an attached cluster's settings. `diagnosis/new_address.py` covers our own hosts."""
        return []

    def member_setup(self, node: str, observed: HostState | None = None) -> MemberSetup | None:
        """Return the settings with which a member runs; None if they are unknown.

        Without an observation, the result has only the member's client URL from the inventory.
        """
        spec = self.cluster.node(node)
        if observed and observed.old_unit:
            return self.contact.old_setups.get(node)
        if observed:
            flags = {flag: value or "true" for flag, value in observed.unit.settings.items()}
        else:
            flags = {Port.CLIENT.advertise: self.cluster.client_url(spec)} if spec.address else {}
        if Port.CLIENT.advertise not in flags:
            return None
        generation = self.certs.readable()
        start = observed.next_start if observed else NextStart()
        groups = (start.group.name, *start.more_groups)
        return MemberSetup(
            node,
            flags,
            place=lambda flag: f"--{flag} in {OUR_UNIT}",
            addresses=names_in_inventory(spec),
            reader=Reader(start.user.name or self.cluster.user, groups, observed.unit.pid if observed else 0),
            client_credential=credential_to_present(generation, (node, Kind.CLIENT)),
            client_cas=generation.ca_bundle if generation else b"",
            peer_credential_in_store=credential_to_present(generation, (node, Kind.PEER)),
            from_inventory=True,
        )

    def outsiders(self) -> list[Subject]:
        """List the hosts that were left out for another cluster's data. A managed cluster has none: the token decides."""
        return []

    def placement(self, node: str) -> Placement:
        return Placement(OUR_UNIT, self.cluster.paths.wal_dir)

    def with_unusable(
        self, state: ClusterState, on_disk: dict[str, NodeCertificates] | None = None
    ) -> ClusterState:
        """Add the certificates that etcd could not load. For tasks that stop members without writing their files."""
        generation = self.certs.readable()
        return with_unusable(state, generation, self.certificates() if on_disk is None else on_disk)

    def explain(self, state: ClusterState, reason: str) -> Problem:
        """Say why the members that are unhealthy did not become healthy."""
        return explain(self.cluster, self.examine(state), reason)

    def running(self, node: str) -> ClusterSpec:
        """Return the cluster with this member at the address it listens on now; only a restart moves it."""
        host_state = self.contact.last_seen.get(node)
        return as_running(self.cluster, host_state) if host_state else self.cluster

    def asked_url(self, node: str) -> str:
        """Return the URL at which a node's own host asks its member."""
        running = self.running(node)
        return running.endpoint(running.node(node).bind_address)

    def client_listener(self, node: str) -> tuple[str, int]:
        """Return the address and the port at which a node's own host asks its member."""
        running = self.running(node)
        return running.node(node).bind_address, running.ports.client

    def metrics_listener(self, node: str) -> MetricsListener:
        return MetricsListener(*self.client_listener(node))

    def tls_context(self, node: str, speaks: str) -> SSLContext | None:
        """Return the TLS context for asking a node's member; None for http. An attached cluster has its own."""
        return self.certs.tls_context(node, speaks)

    def _with_markers(self, state: ClusterState) -> ClusterState:
        """Correct what only a comparison of the hosts shows: copied data, several clusters, zombies, lost markers."""
        state = without_copies(self.cluster, state)
        if len(state.cluster_ids) > 1:
            state = replace(state, inventory_cluster_id=inventory_cluster_id(state, len(self.cluster.nodes)))
        if is_split_under_one_id(state):
            return without_answers(state)
        state = self._without_zombies(state, self.contact.connections)
        if not any(host.ids_in_log for host in state.hosts.values()):
            return state
        return with_lost_markers(self.cluster, state, self.certs.load())

    def _without_zombies(self, state: ClusterState, connections: MemberConnections | None) -> ClusterState:
        """If a listed member has no node, ask the leader whether raft knows it."""
        if not lists_member_without_node(self.cluster, state):
            return state
        if not (connections and (leader := state.leader)):
            return without_zombies(state, in_raft=())
        place = self.fleet.hosts[leader], *self.client_listener(leader)
        return without_zombies(state, connections.ids_in_raft(*place))

    def _test_links(self, context_of: PeerContext, state: ClusterState) -> ClusterState:
        """Test the links that metrics report as down, and those whose port may have been closed since."""
        return LinkProbe(self.fleet, self.contact.link_trials).correct_links(context_of, state)

    def _look(self, question: Question, host: Host) -> HostState:
        """Observe a host and ask its member in parallel. If an active member does not respond, use `etcdctl` there.

        Also use `etcdctl` if certificates are missing: a member that fails new connections must not count as healthy.
        """
        connections = self.contact.connections
        if connections is None:
            return observe(self.cluster, question, host)
        running = self.running(host.name)
        by_etcdctl = connections.needs_etcdctl(host.name)  # the API has failed for it before
        address = running.node(host.name).bind_address
        answers = start_in_background(connections.ask, host, address, running.ports.client)
        host_state = observe(self.cluster, replace(question, etcdctl=by_etcdctl), host)
        if host_state.unit.active != "active":
            return host_state
        installed = host_state.installed
        at_expected_endpoint = installed is not None and installed.endpoint == running.endpoint(address)
        lacks_certificates = any(Layout.CURRENT in path for path in host_state.missing_files)
        usable = at_expected_endpoint and not lacks_certificates
        patience = 0 if by_etcdctl else SECONDS  # if etcdctl has asked already, do not wait for the API
        if usable and (answer := result_within(patience, answers)):
            connections.given_up.discard(host.name)
            return answer.of(host_state)
        if by_etcdctl:
            return host_state
        observed = as_running(self.cluster, host_state)
        asked_right_listener = (
            observed.node(host.name).bind_address == address and observed.tls == running.tls
        )
        if asked_right_listener:  # otherwise its address or its use of TLS has just changed
            connections.given_up.add(host.name)  # from now on, ask it with etcdctl
        lacks_leader = start_in_background(connections.lacks_leader, host, address, running.ports.client)
        host_state = observe(self.cluster, question, host)  # this time with etcdctl
        if at_expected_endpoint and host_state.endpoint is None and result_within(SECONDS, lacks_leader):
            return replace(host_state, endpoint_error=NO_LEADER, no_answer=NoAnswer.LEADERLESS)
        return host_state

    def _same_activity(self, earlier: ClusterState) -> bool:
        """Whether nothing has happened on the hosts since the `earlier` observation.

        A host is asked only if its observation is no longer fresh, or if its member was unhealthy.
        """
        to_ask = {
            name: host
            for name, host in earlier.hosts.items()
            if not host.health.ok or clock() - min(earlier.taken_at, host.read_at) > MAX_ANSWER_AGE
        }
        same, silent = self.fleet.ask(
            to_ask, lambda host: same_activity(host, self.fleet.hosts[host.node]), "observe"
        )
        return not silent and all(same.values())

    def _ask_again(self, host_state: HostState) -> HostState | None:
        """Ask one member again; None if its host must be read again. If its metrics are late, keep the old links."""
        connections = self.contact.connections
        if connections is None:
            return None
        place = self.fleet.hosts[host_state.node], *self.client_listener(host_state.node)
        answers = start_in_background(connections.ask, *place)
        if not host_state.health.ok:
            answer = result_within(SECONDS, answers)
            has_recovered = answer and answer.of(host_state).health.ok
            return None if has_recovered else host_state
        if host_state.wire:
            metrics = result_within(LINK_SECONDS, start_in_background(connections.metrics, *place))
            peers = active_peers(metrics or "")
            if peers is not None:
                host_state = replace(host_state, wire=replace(host_state.wire, links=peers))
        answer = result_within(TIMEOUT, answers)
        return answer.of(host_state) if answer and answer.endpoint.member_id == host_state.member_id else None


def _was_stopped_cleanly(host: HostState) -> bool:
    return host.unit.active == "inactive" and host.unit.result != "exit-code"
