"""Prepare a session after the SSH logins: check that the hosts belong to the cluster, lock them, and check the store.

`open_session` loads this module while the logins wait for the network. Code that only some tasks need is imported
where it is used. The *store* is this computer's folder of certificates. The *records* on the hosts describe the last
change, by any operator, and so show whether the store is outdated.
"""

from collections.abc import Callable, Iterator, Mapping
from contextlib import AbstractContextManager, ExitStack, closing, contextmanager, nullcontext
from dataclasses import replace
from functools import cache, partial
from pathlib import Path

from ...desired.inventory import reader
from ...desired.inventory.model import ClusterSpec
from ...engine.connect.ownership_checks import refuse_foreign_hosts
from ...engine.session.records import Records
from ...engine.session.session import Session
from ...engine.session.task_policy import StoreUse, TaskPolicy
from ...errors import Problem, Refused
from ...features.unfinished.at_end import report_unfinished_after
from ...local.background import start_in_background
from ...observed.member.answers import MemberConnections
from ...remote.fleet import Fleet


@contextmanager
def prepare_session(session: Session, path: Path, policy: TaskPolicy) -> Iterator[Session]:
    """Make a connected session ready for its task."""
    cluster = session.cluster
    session = replace(
        session, guards=replace(session.guards, refuse_edited_inventory=lambda: _refuse_edited(path, cluster))
    )
    prepare = _prepare_managed if cluster.managed else _prepare_attached
    with ExitStack() as stack:
        try:
            ready = stack.enter_context(prepare(session, policy))
        except Problem:
            from ...features.unfinished.in_store import report_from_store

            if cluster.managed:  # without a session, only the store can tell of an unfinished CA replacement
                report_from_store(cluster, session.ui)
            raise
        with report_unfinished_after(ready):
            yield ready


@contextmanager
def _prepare_attached(session: Session, policy: TaskPolicy) -> Iterator[Session]:
    """Prepare the session of an attached cluster, which has no certificate store and no records on its hosts."""
    from ...features.attach.installation.session import find_attached

    _keep_secrets_out_of_git(session, policy)
    session = replace(session, make_installation=_attached_installation)
    session = find_attached(session, for_change=policy.checks_as_change)
    locking = _hold_lock(session, policy) if policy.mode == "change" else nullcontext(session)
    with locking as ready:
        yield ready


def _attached_installation(session: Session) -> object:
    from ...features.attach.installation.installation import AttachedInstallation

    return AttachedInstallation(session)


@contextmanager
def _prepare_managed(session: Session, policy: TaskPolicy) -> Iterator[Session]:
    """Prepare the session of a cluster that we manage. After a change, complete its record on the hosts."""
    cluster = session.cluster
    is_change = policy.mode == "change"
    _require_hosts(session, policy)
    _keep_secrets_out_of_git(session, policy)
    get_records = _start_reading_records(session, policy)
    with ExitStack() as stack:
        if cluster.retired_nodes and not policy.leaves_out_retired:
            session = stack.enter_context(_with_leaving_nodes(session, policy))
            get_records = _start_reading_records(session, policy)  # they may be the only hosts with a record
        session = _check_hosts(session, policy, refuse_foreign_hosts)
        connections = MemberConnections(session.certs.tls_context, session.certs.login)
        session = replace(
            session,
            contact=replace(session.contact, connections=connections),
            # Connects at the first call, if any, and stays connected until the session ends.
            client_hosts=cache(lambda: stack.enter_context(_connect_client_hosts(session, policy))),
        )
        if is_change:
            connections.open_ahead(session.cluster, session.fleet.hosts)
            session = stack.enter_context(_hold_lock(session, policy))
            _require_hosts(session, policy)
            session.guards.refuse_edited_inventory()  # we may have waited long for the lock
        session = _check_addresses_and_store(session, policy, get_records)
        if is_change and session.journal:
            from ...engine.rollout.restore_state import read_restore_note_at_login
            from ...features.team.recorder import Recorder
            from .takeover import with_rebuild_parts

            # If the hosts' note shows an unfinished restore, the task may take on its remaining steps.
            full_policy = with_rebuild_parts(session, policy, read_restore_note_at_login(session))
            recorder = Recorder(session, full_policy, session.journal)
            yield recorder.recording_session()
            recorder.finish()
        else:
            yield session


def _require_hosts(session: Session, policy: TaskPolicy) -> None:
    needed = session.apart_from(session.cluster.leaving) if policy.converges else session
    if needed.unreachable and policy.needs_all_hosts:
        from ...engine.connect import unreachable_hosts

        raise unreachable_hosts.explain_unreachable(needed)


def _with_leaving_nodes(session: Session, policy: TaskPolicy) -> AbstractContextManager[Session]:
    from ...engine.connect.leaving_nodes import with_leaving_nodes
    from ...features.team.store_check import read_records

    return with_leaving_nodes(
        session, partial(read_records, session, policy), read_only=policy.mode == "read"
    )


def _check_hosts(
    session: Session, policy: TaskPolicy, check: Callable[[Session, TaskPolicy], Session]
) -> Session:
    """Run a check that refuses hosts, or leaves them out. The host of a leaving node may already serve another purpose."""
    if not session.cluster.leaving:
        return check(session, policy)
    session = check(session, replace(policy, needs_all_hosts=False))
    _require_hosts(session, policy)
    return session


def _check_addresses_and_store(
    session: Session, policy: TaskPolicy, get_records: Callable[[], Records]
) -> Session:
    if any(node.interface or node.dns_name for node in session.cluster.nodes):  # addresses to look up
        from ...engine.connect.addresses import with_addresses

        session = _check_hosts(session, policy, with_addresses)
    if policy.store is not StoreUse.UNCHECKED:
        from ...features.team.store_check import check_store, read_records

        records = read_records(session, policy) if policy.mode == "change" else get_records()
        session = check_store(session, policy, records)
    return session


def _keep_secrets_out_of_git(session: Session, policy: TaskPolicy) -> None:
    if policy.mode != "read":
        from ...engine.connect import git_secrets

        git_secrets.guard(session.cluster, session.ui)


def _start_reading_records(session: Session, policy: TaskPolicy) -> Callable[[], Records]:
    """Start reading the hosts' records of the last change, and return a function that gives them.

    If the store is shared and the task does not replace it, the records are read at once, and the local store is
    brought up to date. Otherwise two kinds of task get empty records: a change, which reads them later under the lock,
    and a task that does not check the store.
    """
    catches_up = session.cluster.pki.shared and policy.store is not StoreUse.REPLACES
    if not catches_up and (policy.mode == "change" or policy.store is StoreUse.UNCHECKED):
        return Records  # calling the class gives empty records
    from ...features.team.store_check import read_records

    if not catches_up:
        return start_in_background(read_records, session, policy).result
    from ...features.team.shared_store import catch_up

    records = read_records(session, policy)
    catch_up(session, policy, records)
    return lambda: records


@contextmanager
def _connect_client_hosts(
    session: Session, policy: TaskPolicy
) -> Iterator[tuple[Fleet, Mapping[str, Problem]]]:
    """Connect to the hosts of the clients that can be reached. A host that is also a node gets a second connection."""
    cluster = session.cluster
    clients = cluster.clients
    if cluster.retired_clients:
        from ...features.clients.departed import leaving_clients

        clients += leaving_clients(session)
    hosts_by_name = {host.name: host for client in clients for host in client.hosts}
    hosts = tuple(hosts_by_name.values())
    if not hosts:
        yield Fleet({}), {}
        return
    fleet, unreachable = Fleet.connect(
        replace(cluster, nodes=hosts),
        read_only=policy.mode == "read",
        require_all=False,
        password=session.ui.password,
        tell=session.ui.tell,
        called="client host",
    )
    with closing(fleet):
        yield fleet, unreachable


def _refuse_edited(path: Path, cluster: ClusterSpec) -> None:
    if reader.load(path) != cluster:
        raise Refused.unchanged(
            f"{path} was edited while this run waited", "check the file, then run the task again"
        )


@contextmanager
def _hold_lock(session: Session, policy: TaskPolicy) -> Iterator[Session]:
    """Take the lock on every host. Unless the task needs them all, leave out hosts that cannot be locked."""
    from ...plan.journal import operator
    from ...remote.lock import hold, hold_most

    fleet = session.fleet
    tell = session.ui.tell
    if policy.needs_all_hosts and not (policy.converges and session.cluster.leaving):
        locking = hold(fleet, operator(), policy.task, tell=tell)
    else:
        locking = hold_most(fleet, session.unreachable, operator(), policy.task, tell=tell)
    with locking as lock:
        unreachable = {**session.unreachable, **lock.left_out}
        guards = replace(
            session.guards,
            require_lock=lock.require,
            release_recording=partial(lock.release_recording, fleet),
            lock_again=lambda name: lock.take_again(fleet.hosts[name]),
        )
        yield replace(session, fleet=lock.guard_fleet(fleet), unreachable=unreachable, guards=guards)
