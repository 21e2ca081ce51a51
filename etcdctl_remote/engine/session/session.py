"""What an operation works with: its cluster, the hosts, the certificates, the journal.

An operation never learns how these were made: see `etcdctl_remote.tasks.runner.open_session`.
"""

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import closing, suppress
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Any, Self

from ...desired.inventory.model import ClusterSpec
from ...errors import Failed, Problem, UsageError, none_reached
from ...etcd.api.gateway import ERRORS, MemberApi
from ...observed.member.answers import TIMEOUT
from ...plan.journal_entries import Entry, entries, journal_path, read_lines
from ...remote.fleet import Fleet
from .contact import Contact
from .local_certificates import LocalCertificates, StoreAccess
from .records import Records
from .user_interface import UserInterface

if TYPE_CHECKING:
    from ...observed.state import ClusterState
    from ...plan.confirmed import ConfirmedPlan
    from ...plan.events import Event
    from ...plan.journal import Journal
    from ...plan.step import Plan, Stage, Step
    from .observer import Observer


def _our_observer(*arguments: Any) -> Observer:
    from .observer import Observer  # noqa: PLC0415 (`health` observes no host while all members are healthy)

    return Observer(*arguments)


def _no_client_hosts() -> tuple[Fleet, Mapping[str, Problem]]:
    return Fleet({}), {}  # no host is connected, and none is unreachable


@dataclass(frozen=True)
class Guards:
    """The hooks that a change must pass before it reaches a host. By default each does nothing."""

    require_lock: Callable[[], None] = lambda: None
    """Raises when the lock on some host was lost."""
    lock_again: Callable[[str], None] = lambda name: None
    """Takes the lock on a host that this run has rebooted."""
    release_recording: Callable[[Mapping[str, str]], Mapping[str, str]] | None = None
    """Frees hosts' locks, and has them write a record in the same round trip: see `Lock`. Nothing may follow it."""
    before_stage: Callable[[Stage], None] = lambda stage: None
    """Called before each stage and its gate. It may wait, or stop the run."""
    refuse_edited_inventory: Callable[[], None] = lambda: None
    record_change: Callable[[], None] = lambda: None
    """Leaves the record of this run on the hosts. Raises if they would get a CA whose key `pki.shared` lacks."""
    before_new_ca: Callable[[], None] = lambda: None
    """Raises if the key of a new CA could not be stored in `pki.shared`, for the other operators."""
    try_sharing: Callable[[], str] = lambda: ""
    """Writes the store to `pki.shared` once more, and returns why that has failed; empty if it has not."""
    cannot_share_store: Callable[[], bool] = lambda: False
    """Says whether `pki.shared` has not taken the store in this run, so that the task will fail at its end."""


@dataclass(frozen=True)
class Session:
    """One task's connection to its cluster. It observes; only a `ConfirmedSession` executes plans."""

    cluster: ClusterSpec
    fleet: Fleet
    journal: Journal | None
    ui: UserInterface
    unreachable: Mapping[str, Problem] = field(default_factory=dict)
    client_hosts: Callable[[], tuple[Fleet, Mapping[str, Problem]]] = _no_client_hosts
    """Connects to the hosts of the clients, once; also returns why the others are unreachable. They are never locked."""
    records: Records = field(default_factory=Records)
    """What earlier runs had left on the hosts when this one began."""
    found_unfinished: bool = False
    """Whether a host showed a trace of an unfinished change when this run began."""
    access: StoreAccess = field(default_factory=StoreAccess)
    contact: Contact = field(default_factory=Contact)
    guards: Guards = field(default_factory=Guards)
    plan_silently: Callable[[Session], Plan | None] = lambda session: None
    """Returns what `plan` would show; None for a refusal. The runner supplies it, because that takes all features."""
    make_observer: Callable[..., Observer] = _our_observer
    """Makes the observer. An attached cluster has another kind."""
    make_installation: Callable[[Session], object] = lambda session: None
    """Makes the `Installation` of an attached cluster: see `installation_of`."""

    @property
    def certs(self) -> LocalCertificates:
        """The certificates on this computer. Not cached, because tasks copy a session with other nodes or addresses."""
        return LocalCertificates(self.cluster, self.access, self.contact.last_seen)

    @property
    def observer(self) -> Observer:
        return self.make_observer(self.cluster, self.fleet, self.unreachable, self.certs, self.contact)

    def observe(
        self, paths: Mapping[str, Sequence[str]] | None = None, dials: Collection[str] = ()
    ) -> ClusterState:
        from .stray_records import unrecorded_strays  # noqa: PLC0415 (as in `_our_observer`)

        state = self.observer.observe(paths, dials)
        for stray in unrecorded_strays(self.cluster, state):
            self.record_sighting("observation", stray, f"{stray.host} has its data in {stray.data}")
        return state

    def with_confirmed_plan(self, plan: ConfirmedPlan, begin: Callable[[], object]) -> ConfirmedSession:
        """Return a session that may execute this plan. Only the code that asks the operator calls this."""
        return ConfirmedSession(**vars(self), confirmed=plan, begin=begin)

    def record_event(self, event: Event) -> None:
        """Send an event to the journal and the display."""
        if self.journal:
            self.journal(event)
        self.ui.listen(event)

    def record_sighting(self, task: str, sighting: Event, message: str) -> None:
        """Journal what a later task may no longer see. Without a journal, add a run of `task` that ends with `message`."""
        from ...plan.journal import Journal  # noqa: PLC0415 (a healthy cluster needs no journal)

        if self.journal:
            self.journal(sighting)
            return
        journal = Journal(journal_path(self.cluster.source), warn=self.ui.tell)
        try:
            journal.start(task, self.cluster.name, {})
        except Problem as problem:
            self.ui.warn(f"{problem.message}. So later tasks may miss what this one has seen")
            return
        journal(sighting)
        journal.end(0, message)  # 0 is the exit code

    def past_entries(self) -> Iterator[Entry]:
        """Read the journal entries of earlier runs, and report damaged ones."""
        try:
            yield from entries(read_lines(journal_path(self.cluster.source)), self.ui.tell)
        except UsageError as problem:
            self.ui.tell(problem.message)

    def unlisted_members(self, state: ClusterState) -> list[str]:
        """Name the members that were deployed, and that this inventory lacks."""
        members = self.records.listed_nodes & {member.name for member in state.members}
        return sorted(members - {node.name for node in self.cluster.nodes})

    def require_a_host(self) -> None:
        """Raise Unreachable, with the reason of each host, if none is connected."""
        if not self.fleet.hosts:
            raise none_reached(self.unreachable)

    def with_usable_store(self) -> Self:
        """Return a session that reads an outdated store after all, if its CAs and its secrets for auth are current."""
        if not self.access.still_connects:
            return self
        return replace(self, access=replace(self.access, ignores_store=False))

    def without(self, left_out: Mapping[str, Problem]) -> Self:
        """Return the session without these hosts; they count as unreachable, for these reasons."""
        fleet = self.fleet.among(self.fleet.hosts.keys() - left_out.keys())
        return replace(self, fleet=fleet, unreachable={**self.unreachable, **left_out})

    def with_proven_store(self) -> Self:
        """Return the session after a host has proved that it belongs to the cluster of our certificates."""
        return replace(self, access=replace(self.access, proven_by_host=True))

    def among(self, names: Collection[str]) -> Self:
        """Return the session as if the inventory had only these nodes."""
        nodes = tuple(node for node in self.cluster.nodes if node.name in names)
        return replace(self, cluster=replace(self.cluster, nodes=nodes), fleet=self.fleet.among(names))

    def apart_from(self, names: Collection[str]) -> Self:
        """Return the session as if the inventory had never had these nodes, reachable or not."""
        others = self.among([node.name for node in self.cluster.without(names).nodes])
        return replace(
            others, unreachable={name: why for name, why in self.unreachable.items() if name not in names}
        )


@dataclass(frozen=True, kw_only=True)
class ConfirmedSession(Session):
    """A session whose plan the operator has confirmed. It executes the steps of that plan, and no others."""

    confirmed: ConfirmedPlan
    begin: Callable[[], object]
    """Called before each change. The first call starts the canary, a client that writes test keys during the plan."""

    def execute(self, plan: Plan, planned_from: ClusterState | None = None) -> ClusterState | None:
        """Run all or part of the confirmed plan, with journal, progress and gates (see `Executor`).

        `planned_from` is the observation behind the plan. If it is recent and has all links, the first gate uses it.
        """
        from ...plan.execute import Executor  # noqa: PLC0415 (only a change needs the steps and the gate)

        plan = self.confirmed.admit(plan)
        self.begin()
        self.guards.record_change()
        if self.journal:
            self.journal.plan(plan)
        executor = Executor(
            self.fleet,
            lambda dials: self.observe(dials=dials),
            self.record_event,
            self.observer.explain,
            self.guards.require_lock,
            before_stage=self.guards.before_stage,
            refresh=self.observer.refresh,
        )
        return executor.run_stages(plan, planned_from)

    def with_confirmed_plan(self, plan: ConfirmedPlan, begin: Callable[[], object]) -> Self:
        return replace(self, confirmed=plan, begin=begin)

    def allowing(self, *kinds: type[Step]) -> Self:
        """Also admit these kinds of steps, which depend on how earlier ones end. The plan must announce them in a note."""
        return replace(self, confirmed=replace(self.confirmed, announced=(*self.confirmed.announced, *kinds)))

    def without_canary(self) -> Self:
        """Return the session for steps that must run before the canary starts."""
        return replace(self, begin=lambda: None)

    def take_back(self, undo: Plan) -> None:
        """Undo a confirmed step that has failed, within the accepted risks. That needs no further confirmation."""
        self.allowing(*map(type, undo.steps)).execute(undo)


def ask_first_member[Answer](session: Session, question: Callable[[MemberApi], Answer]) -> Answer | None:
    """Return the answer of the first member that gives one, or None. This needs no observation, and can run beside one."""
    connections = session.contact.connections
    if connections is None:
        return None
    serving = [name for name, host in dict(session.contact.last_seen).items() if host.health.serves_reads]
    for name in sorted(session.fleet.hosts, key=lambda name: name not in serving):  # serving ones first
        host = session.fleet.hosts[name]
        with suppress(*ERRORS):
            address = session.cluster.node(name).bind_address
            with closing(connections.connect(host, address, session.cluster.ports.client, TIMEOUT)) as etcd:
                return question(etcd)
    return None


def require_addresses(cluster: ClusterSpec) -> ClusterSpec:
    """Return the cluster if every address is known; Failed names those that are not."""
    if missing := [node.name for node in cluster.nodes if node.address is None]:
        raise Failed(f"the addresses of {', '.join(missing)} are not known", "make those hosts reachable")
    return cluster
