"""Build the `Session` of a task: load the inventory, open the journal (the local record of runs), and connect."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, ExitStack, closing, contextmanager
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from ...desired.inventory import reader
from ...desired.inventory.model import ClusterSpec, NodeSpec, SshSpec
from ...engine.session.task_policy import StoreUse, TaskPolicy, read_policy, refuse_attached
from ...engine.session.user_interface import UserInterface
from ...errors import Interrupted, Problem, Unreachable
from ...pki.keyring import Keyring, Passphrase
from .deferred import Deferred, load

if TYPE_CHECKING:
    from ...engine.session.session import Session
    from ...plan.journal import Journal
    from ...plan.step import Plan
    from ...remote.fleet import Fleet

BYSTANDER_SECONDS = 2.0
"""The login timeout for a host that a task does not need. Its record only adds reminders, as of an unfinished change."""


@Deferred
def _prepare_session() -> Callable[[Session, Path, TaskPolicy], AbstractContextManager[Session]]:
    from .checked_session import prepare_session

    return prepare_session


@Deferred
def _plan_silently() -> Callable[[Session], Plan | None]:
    from .silent_plan import plan_silently

    return plan_silently


@Deferred
def _misses_all_others() -> Callable[[ClusterSpec, str, Fleet], bool]:
    from .lost_hosts import misses_all_others

    return misses_all_others


def _plan_once() -> Callable[[Session], Plan | None]:
    """Keep the plan, because both `status` and its last lines ask."""
    plans: list[Plan | None] = []

    def ask(session: Session) -> Plan | None:
        if not plans:
            plans.append(_plan_silently(session))
        return plans[0]

    return ask


@contextmanager
def open_session(
    path: Path,
    policy: TaskPolicy,
    *,
    ui: UserInterface | None = None,
    arguments: Mapping[str, object] | None = None,
    needs: Sequence[Callable[..., object]] = (),
    only_node: str = "",
) -> Iterator[Session]:
    """Connect to all hosts of an inventory, and check them as the task's `policy` requires.

    `arguments` are the flags for the journal. The `Deferred` functions in `needs` are imported during the logins.
    A task that works on an `only_node` does not wait long for the other hosts.
    """
    from ...remote.fleet import Fleet

    ui = ui or UserInterface()
    cluster = reader.load(path)
    refuse_attached(cluster, policy.task)
    with ExitStack() as stack:
        read_only = policy.mode == "read"
        journal = None
        if not read_only:
            journal = stack.enter_context(_record_run(cluster, policy.task, arguments or {}, ui))
        # These two come before any connection: if `fd:N` names a closed descriptor, a socket could get that number.
        keys = Keyring(cluster.pki.ca_key, ui.password)
        password_source = cluster.attach.root_password
        root_password = (
            Passphrase(password_source, ui.password, by="`attach.root_password`", noun="password")
            if password_source
            else None
        )
        may_leave_out = policy.mode != "change" and not policy.needs_all_hosts
        fleet, unreachable = Fleet.connect(
            _impatient_except(only_node, cluster) if only_node else cluster,
            read_only=read_only,
            require_all=False,
            password=ui.password,
            tell=ui.tell,
            meanwhile=partial(load, _prepare_session, *needs),
            misses_all_others=partial(_misses_all_others, cluster, only_node) if may_leave_out else None,
        )
        stack.enter_context(closing(fleet))
        from ...engine.session.local_certificates import StoreAccess
        from ...engine.session.session import Session

        access = StoreAccess(keys, root_password=root_password)
        connected = Session(
            cluster, fleet, journal, ui, unreachable, access=access, plan_silently=_plan_once()
        )
        yield stack.enter_context(_prepare_session(connected, path, policy))


def _impatient_except(name: str, cluster: ClusterSpec) -> ClusterSpec:
    """Shorten the default timeout of the other nodes. A shared store needs the records of most hosts."""
    if cluster.pki.shared:
        return cluster

    def impatient(node: NodeSpec) -> NodeSpec:
        is_default = node.ssh.timeout == SshSpec.timeout
        return replace(node, ssh=replace(node.ssh, timeout=BYSTANDER_SECONDS)) if is_default else node

    return replace(
        cluster, nodes=tuple(node if node.name == name else impatient(node) for node in cluster.nodes)
    )


@contextmanager
def _record_run(
    cluster: ClusterSpec, task: str, arguments: Mapping[str, object], ui: UserInterface
) -> Iterator[Journal]:
    """Write the start of a run into the journal, and how it ended, whatever ended it."""
    from ...plan.journal import Journal
    from ...plan.journal_entries import journal_path

    journal = Journal(journal_path(cluster.source), warn=ui.tell)
    try:
        journal.start(task, cluster.name, dict(arguments))
        yield journal
    except Problem as problem:
        journal.end(problem.exit_code, str(problem), problem.code)
        raise
    except BaseException as error:
        if isinstance(error, KeyboardInterrupt):
            journal.end(130, "interrupted", Interrupted.code)
        else:
            journal.end(1, f"{type(error).__name__}: {error}", "bug")
        raise
    journal.end(1 if ui.work_left else journal.exit)  # `work_left`: parts that the task had to leave out


@contextmanager
def open_offline(
    path: Path, task: str, arguments: Mapping[str, object], ui: UserInterface
) -> Iterator[tuple[ClusterSpec, Keyring]]:
    """Open the journal and the keyring for work on the certificate store. Contacts no host."""
    from ...engine.connect import git_secrets
    from ...features.unfinished.in_store import report_from_store

    with open_journal(path, task, arguments, ui) as (cluster, _):
        if not arguments.get("dry_run"):
            git_secrets.guard(cluster, ui)
        yield cluster, Keyring(cluster.pki.ca_key, ui.password)
        report_from_store(cluster, ui)  # reminds of an unfinished CA replacement


@contextmanager
def changing_store(
    path: Path, task: str, arguments: Mapping[str, object], ui: UserInterface
) -> Iterator[tuple[ClusterSpec, Keyring]]:
    """Open the certificate store for a change, and keep the journal.

    Hosts are contacted only if a team shares the store (`pki.shared`). It is then changed under the cluster's lock, and
    the hosts record which version is the newest.
    """
    policy = TaskPolicy(task, needs_all_hosts=False, writes_units=False, clients=None)
    with ExitStack() as stack:
        session = None
        if reader.load(path).pki.shared and not arguments.get("dry_run"):
            try:
                session = stack.enter_context(open_session(path, policy, ui=ui, arguments=arguments))
            except Unreachable as problem:  # go on locally, and report that the change is not shared
                from ...features.team.shared_store import not_shared

                ui.work_left.append(not_shared(problem.what))
        if session:
            yield session.cluster, session.certs.store().keys
        else:
            yield stack.enter_context(open_offline(path, task, arguments, ui))


def catch_up(path: Path, ui: UserInterface) -> None:
    """Update the local store from the shared one, if there is one, for a task that reads the store before it connects."""
    if reader.load(path).pki.shared:
        with open_session(path, read_policy("catch up", store=StoreUse.UNCHECKED), ui=ui):
            pass  # opening a session updates the store


@contextmanager
def open_journal(
    path: Path, task: str, arguments: Mapping[str, object], ui: UserInterface
) -> Iterator[tuple[ClusterSpec, Journal]]:
    """Load an inventory and open its journal. Contacts no host."""
    cluster = reader.load(path)
    refuse_attached(cluster, task)
    with _record_run(cluster, task, arguments, ui) as journal:
        yield cluster, journal


def fill_in_addresses(cluster: ClusterSpec, path: Path, ui: UserInterface) -> ClusterSpec:
    """Fill in the addresses that only the hosts know. Contacts no host if all are known."""
    if all(node.address or node.dns_name for node in cluster.nodes):
        return cluster
    policy = TaskPolicy("read addresses", mode="read", store=StoreUse.UNCHECKED)
    with open_session(path, policy, ui=ui) as session:
        return session.cluster
