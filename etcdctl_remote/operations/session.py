"""What an operation works with: its cluster, the hosts, the certificates, the journal.

An operation never learns how these were made: see `etcdctl_remote.tasks.runner.open_session`.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from functools import partial
from ssl import SSLContext

from ..desired.inventory.model import ClusterSpec
from ..desired.layout import Layout
from ..errors import (
    Failed,
    HostKeyRefused,
    LoginFailed,
    NotOurs,
    Problem,
    UsageError,
    answered,
    bare,
    none_reached,
)
from ..local.background import started
from ..observed.answers import MemberConnections
from ..observed.certificates.on_node import NodeCertificates, read
from ..observed.certificates.tls import client
from ..observed.certificates.unusable import with_unusable
from ..observed.certificates.wire import links, look
from ..observed.change_record import Author, Records
from ..observed.diagnosis.copied_data import without_copies
from ..observed.diagnosis.examine import examine
from ..observed.diagnosis.other_clusters import inventory_cluster_id
from ..observed.links import LinkProbe, LinkTrial, PeerLink
from ..observed.matching import case_matched
from ..observed.observe import Question, observe
from ..observed.ports import as_running
from ..observed.state import ClusterState, HostState, clock
from ..pki.generation import EXPIRED, Due, Formed, Generation
from ..pki.keyring import Keyring
from ..pki.store import Store
from ..plan.confirmed import ConfirmedPlan
from ..plan.entries import Entry, entries
from ..plan.events import Event
from ..plan.execute import AllLinks, Executor
from ..plan.explain import explain
from ..plan.journal import Journal, beside, lines
from ..plan.step import Plan, Stage
from ..remote.fleet import Fleet
from ..remote.host import Host
from ..values.secret import Login
from .laptop_clock import refuse_undated
from .ownership import with_lost_markers
from .user_interface import UserInterface


def _unconfirmed() -> None:
    raise RuntimeError("a change was started outside `carry_out`")


def _no_client_hosts() -> tuple[Fleet, Mapping[str, Problem]]:
    return Fleet({}), {}


@dataclass(frozen=True)
class Session:
    """One task's view of its cluster."""

    cluster: ClusterSpec
    fleet: Fleet
    journal: Journal | None
    ui: UserInterface
    unreachable: Mapping[str, Problem] = field(default_factory=dict)
    still_ours: Callable[[], None] = lambda: None
    """Raises when the lock on some host was lost."""
    lock_again: Callable[[str], None] = lambda name: None
    """Takes the lock on a host that this run has rebooted."""
    before_stage: Callable[[Stage], None] = lambda stage: None
    """Called before each stage and its gate. It may wait, or stop the run."""
    unedited: Callable[[], None] = lambda: None
    """Raises if the inventory was edited after this session read it."""
    begin: Callable[[], object] = _unconfirmed
    """Called before each change. It raises unless the session comes from `carry_out`."""
    confirmed: ConfirmedPlan | None = None
    """The confirmed plan, from `carry_out`. No other step is executed."""
    proven: bool = False
    """Whether a host proved that it belongs to the cluster of these certificates. Then no address has to match."""
    keys: Keyring | None = None
    """Decrypts the CA keys and remembers what was typed. None: use the inventory's settings."""
    listening: dict[str, HostState] = field(default_factory=dict)
    """Each host as last seen. Its member may listen on another address than the inventory asks for."""
    connections: MemberConnections | None = None
    """Direct connections to the members. Without them, `etcdctl` is run on every host."""
    link_trials: dict[PeerLink, LinkTrial] = field(default_factory=dict)
    """The last result of testing each link between members with a new connection."""

    client_hosts: Callable[[], tuple[Fleet, Mapping[str, Problem]]] = _no_client_hosts
    """Connects to the hosts of the clients, once; also returns why the others are unreachable. They are never locked."""

    records: Records = field(default_factory=Records)
    """What earlier runs had left on the hosts when this one began."""
    behind: Mapping[str, Author | None] = field(default_factory=dict)
    """The parts of the certificate store that another folder has changed: see `records/store_check.py`."""
    without_store: bool = False
    """Whether to act as a computer that has no certificate store, because this one is outdated."""
    record_change: Callable[[], None] = lambda: None
    """Leaves the record of this run on the hosts."""

    def past(self) -> Iterator[Entry]:
        """Read the journal entries of earlier runs, and report damaged ones."""
        try:
            yield from entries(lines(beside(self.cluster.source)), self.ui.tell)
        except UsageError as problem:
            self.ui.tell(problem.message)

    def require_a_host(self) -> None:
        """Raise Unreachable, with the reason of each host, if none is connected."""
        if not self.fleet.hosts:
            raise none_reached(self.unreachable)

    def without(self, left_out: Mapping[str, Problem]) -> Session:
        """Return the session without these hosts; they count as unreachable, for these reasons."""
        hosts = {name: host for name, host in self.fleet.hosts.items() if name not in left_out}
        unreachable = {**self.unreachable, **left_out}
        return replace(self, fleet=replace(self.fleet, hosts=hosts), unreachable=unreachable)

    def running(self, node: str) -> ClusterSpec:
        """Return the cluster with this member at the address it listens on now; only a restart moves it."""
        seen = self.listening.get(node)
        return as_running(self.cluster, seen) if seen else self.cluster

    def store(self) -> Store:
        """Return this cluster's certificate store. Its passphrase is asked for once in a run."""
        return Store.beside(self.cluster, self.keys)

    def prepare(self, due: Due | None = None, *, replacing: bool = False, moving: bool = False) -> Generation:
        """Work out the certificates in memory: what exists, and what would be issued.

        Without `due`, only certificates that are missing, expired or do not fit the inventory are issued. If
        signing needs an encrypted key or an external CA, the new ones are placeholders until `signed`.
        `replacing` allows other CAs in the inventory than those in use; `moving` allows other hosts.
        """
        now = datetime.now(UTC)
        moving = moving or self.proven
        return self.store().prepare(self.cluster, now, due or EXPIRED, replacing=replacing, moving=moving)

    def signed(self, generation: Generation) -> Generation:
        """Replace placeholders with signed certificates. Raise Refused while requests wait in a folder."""
        self._refuse_undated(generation)
        return self.store().signed(generation, self.cluster, datetime.now(UTC))

    def held(self) -> Generation | None:
        """Read the certificates this laptop holds, as they are; None if there are none."""
        return None if self.without_store else self.store().load()

    def readable(self) -> Generation | None:
        """Like `held`, but also None if they are damaged: for tasks that work without certificates."""
        with suppress(Problem):
            return self.held()
        return None

    def tls_context(self, node: str, speaks: str) -> SSLContext | None:
        """Return the TLS context for asking a node's member, from the certificates on this laptop now; None for http."""
        if self.running(node).tls.plain_clients:
            return None
        held = self.held()
        if held is None:
            raise Failed("there are no certificates on this computer")
        return client(held, node, speaks)

    def login(self) -> Login | None:
        """Return the user and password of our tasks in etcd; None where the nodes' certificates name their users."""
        held = self.readable()
        return held.login if held else None

    def save(self, generation: Generation) -> None:
        """Make prepared certificates the current ones."""
        self._refuse_undated(generation)
        store = self.store()
        store.save(generation)
        store.tidy(self.cluster, tuple(generation.credentials.values()))

    def _refuse_undated(self, generation: Generation) -> None:
        if generation.issued:
            refuse_undated(generation, self.listening)

    def issued(self, generation: Generation) -> Generation:
        """Sign prepared certificates and make them the current ones, which hosts get from then on."""
        generation = self.signed(generation)
        self.save(generation)
        return generation

    def remember(self, generation: Generation, now: ClusterState) -> None:
        """Record on the laptop, once, that this cluster has formed, so it is never mistaken for a new one."""
        if generation.formed is None and now.has_quorum and len(now.cluster_ids) == 1:
            formed = Formed(next(iter(now.cluster_ids)), datetime.now(UTC))
            self.store().remember(generation.token, formed)

    def observe(
        self, paths: Mapping[str, Sequence[str]] | None = None, dials: Collection[str] = ()
    ) -> ClusterState:
        """Observe every connected host at once; a host that fails to answer is unreachable.

        `paths` names the paths to look at, by node. `dials` names the nodes whose ports are tested
        with a new connection, using the certificates on this laptop.
        """
        began = clock()
        asked = paths or {}
        held = self.held() if dials else None

        def look_at(host: Host) -> HostState:
            question = Question(self.cluster.node(host.name), tuple(asked.get(host.name, ())))
            seen = self._look(question, host)
            self.listening[host.name] = seen
            return seen

        def ask(host: Host) -> HostState:
            if held is None or host.name not in dials:
                return look_at(host)
            shown = dials.shown if isinstance(dials, AllLinks) else dials
            dial = look if host.name in shown else links
            running = self.running(host.name)
            wire = started(dial, running, held, host)
            seen = look_at(host)
            moved = self.running(host.name) != running
            return replace(seen, wire=dial(self.running(host.name), held, host) if moved else wire.result())

        hosts, failed = answered(self.fleet.spread(self.fleet.hosts, ask), "observe")
        silent = {**self.unreachable, **failed}
        lost = {name: bare(name, problem) for name, problem in silent.items()}
        theirs = frozenset(name for name, problem in self.unreachable.items() if isinstance(problem, NotOurs))
        known = (NotOurs, LoginFailed, HostKeyRefused)
        fixes = {name: problem.hint for name, problem in silent.items() if isinstance(problem, known)}
        now = self._with_markers(case_matched(self.cluster, ClusterState(hosts, lost, began, fixes, theirs)))
        return now if held is None else self._links_tried(held, now)

    def _with_markers(self, now: ClusterState) -> ClusterState:
        now = without_copies(self.cluster, now)
        if len(now.cluster_ids) > 1:
            now = replace(now, own=inventory_cluster_id(now, len(self.cluster.nodes)))
        if not any(host.written_by for host in now.hosts.values()):
            return now
        return with_lost_markers(self.cluster, now, self.held())

    def _links_tried(self, held: Generation, now: ClusterState) -> ClusterState:
        """Test the links that metrics report as down, and those whose port may have been closed since."""
        return LinkProbe(self.fleet, self.link_trials).corrected(held, now)

    def _look(self, question: Question, host: Host) -> HostState:
        """Observe a host and ask its member in parallel. If an active member does not respond, use `etcdctl` there.

        Also use `etcdctl` if certificates are missing: a member that fails new connections must not count as healthy.
        """
        if self.connections is None or self.connections.needs_etcdctl(host.name):
            return observe(self.cluster, question, host)
        running = self.running(host.name)
        address, port = running.node(host.name).bind, running.ports.client
        answers = self.connections.asking(host, address, port)
        seen = observe(self.cluster, replace(question, etcdctl=False), host)
        if seen.unit.active != "active":
            return seen
        ours = seen.installed is not None and seen.installed.endpoint == running.endpoint(address)
        if ours and not any(Layout.CURRENT in path for path in seen.missing) and (found := answers()):
            return found.of(seen)
        later = as_running(self.cluster, seen)
        if (later.node(host.name).bind, later.tls) == (address, running.tls):  # else it has just changed
            self.connections.given_up.add(host.name)
        return observe(self.cluster, question, host)

    def execute(self, plan: Plan, seen: ClusterState | None = None) -> ClusterState | None:
        """Run a plan with journal, progress and gates (see `Executor`). `seen`, with all links, may open the first gate."""
        if self.confirmed:
            plan = self.confirmed.admit(plan)
        self.begin()
        self.record_change()
        if self.journal:
            self.journal.plan(plan)
        executor = Executor(
            self.fleet, lambda dials: self.observe(dials=dials), self.announce, self.explain, self.still_ours
        )
        return replace(executor, before_stage=self.before_stage).execute(plan, seen)

    def announce(self, event: Event) -> None:
        """Tell the journal and the display."""
        if self.journal:
            self.journal(event)
        self.ui.listen(event)

    def examined(self, now: ClusterState) -> ClusterState:
        """Look deeper at the members that are unhealthy, unless they were stopped in order: see `examine`."""
        unhealthy = (host for host in now.hosts.values() if host.installed and not host.health.ok)
        names = [
            host.node
            for host in unhealthy
            if host.unit.active != "inactive" or host.unit.result == "exit-code"
        ]
        if not names:
            return now
        held = self.readable()
        hosts = {name: host for name, host in self.fleet.hosts.items() if name in names}
        found = self.fleet.spread(hosts, lambda host: examine(self.running(host.name), held, now, host))
        return case_matched(self.cluster, replace(now, hosts={**now.hosts, **answered(found, "examine")[0]}))

    def certificates(self) -> dict[str, NodeCertificates]:
        """Read the certificates on every host that answers."""
        return answered(
            self.fleet.spread(self.fleet.hosts, partial(read, self.cluster)), "read certificates"
        )[0]

    def with_unusable(
        self, now: ClusterState, on_disk: dict[str, NodeCertificates] | None = None
    ) -> ClusterState:
        """Add the certificates that etcd could not load. For tasks that stop members without writing their files."""
        return with_unusable(now, self.readable(), self.certificates() if on_disk is None else on_disk)

    def explain(self, now: ClusterState, reason: str) -> Problem:
        """Say why the members that are unhealthy did not become healthy."""
        return explain(self.cluster, self.examined(now), reason)


def resolved(cluster: ClusterSpec) -> ClusterSpec:
    """Return the cluster if every address is known; Failed names those that are not."""
    if missing := [node.name for node in cluster.nodes if node.address is None]:
        raise Failed(f"the addresses of {', '.join(missing)} are not known", "make those hosts reachable")
    return cluster
