"""What follows the logins of a task: check whose the hosts are, lock them, and compare this folder with them.

`open_session` loads this module, and all that it needs, while the logins wait for the network.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, closing, contextmanager, nullcontext
from dataclasses import replace
from functools import cache
from pathlib import Path

from ...desired.inventory import reader
from ...desired.inventory.model import ClusterSpec
from ...errors import Failed, Problem, Refused, UsageError, gather
from ...local.background import started
from ...observed.member.answers import MemberConnections
from ...operations.connect import git_secrets, interface_addresses, name_addresses, unreachable_hosts
from ...operations.connect.ownership_checks import refuse_others
from ...operations.session.duties import Duties, Mode, StoreUse
from ...operations.session.records import Records
from ...operations.session.session import Session
from ...operations.session.user_interface import UserInterface
from ...operations.team.store_check import judged, read_records
from ...operations.unfinished.at_end import reporting_unfinished
from ...plan.journal import operator
from ...remote.fleet import Fleet
from ...remote.lock import hold, hold_most


@contextmanager
def checked(session: Session, path: Path, duties: Duties) -> Iterator[Session]:
    """Make a connected session ready for its task."""
    cluster = session.cluster
    session = replace(session, guards=replace(session.guards, unedited=lambda: _refuse_edited(path, cluster)))
    prepare = _managed if cluster.managed else _attached
    with prepare(session, duties) as ready, reporting_unfinished(ready):
        yield ready


@contextmanager
def _attached(session: Session, duties: Duties) -> Iterator[Session]:
    """There is no store to judge, and the hosts get no record."""
    from ...operations.installation.attached.session import attached

    if duties.mode != "read":
        git_secrets.guard(session.cluster, session.ui)
    session = attached(session)
    with _locked(session, duties) if duties.mode == "change" else nullcontext(session) as ready:
        yield ready


@contextmanager
def _managed(session: Session, duties: Duties) -> Iterator[Session]:
    """After a change, complete the hosts' record of it."""
    cluster, ui, changes = session.cluster, session.ui, duties.mode == "change"
    if session.unreachable and duties.needs_all_hosts:
        raise unreachable_hosts.problem(session)
    if duties.mode != "read":
        git_secrets.guard(cluster, ui)
    records = _first_records(session, duties)
    session = refuse_others(session, duties)
    connections = MemberConnections(session.certs.tls_context, session.certs.login)
    with ExitStack() as stack:
        session = replace(
            session,
            contact=replace(session.contact, connections=connections),
            client_hosts=cache(lambda: stack.enter_context(_client_hosts(cluster, ui, duties.mode))),
        )
        if changes:
            connections.open_ahead(cluster, session.fleet.hosts)
            session = stack.enter_context(_locked(session, duties))
            session.guards.unedited()
        session = _addressed(session, duties)
        if duties.store is not StoreUse.UNCHECKED:
            session = judged(session, duties, read_records(session, duties) if changes else records())
        if changes and session.journal:
            from ...operations.team.recorder import Recorder

            recorder = Recorder(session, duties, session.journal)
            yield recorder.guarded()
            recorder.finish()
        else:
            yield session


def _first_records(session: Session, duties: Duties) -> Callable[[], Records]:
    """Start reading the hosts' records where they are needed before the lock, and catch up with a shared store."""
    if session.cluster.pki.shared and duties.store is not StoreUse.REPLACES:
        from ...operations.team.shared_store import catch_up

        found = read_records(session, duties)
        catch_up(session, duties, found)
        return lambda: found
    if duties.mode == "change" or duties.store is StoreUse.UNCHECKED:
        return Records
    return started(read_records, session, duties).result


@contextmanager
def _client_hosts(
    cluster: ClusterSpec, ui: UserInterface, mode: Mode
) -> Iterator[tuple[Fleet, Mapping[str, Problem]]]:
    """Connect to the hosts of the clients that can be reached. One that is also a node gets a second connection."""
    hosts = tuple({host.name: host for client in cluster.clients for host in client.hosts}.values())
    if not hosts:
        yield Fleet({}), {}
        return
    fleet, unreachable = Fleet.connect(
        replace(cluster, nodes=hosts),
        read_only=mode == "read",
        require_all=False,
        password=ui.password,
        tell=ui.tell,
        called="client host",
    )
    with closing(fleet):
        yield fleet, unreachable


def _refuse_edited(path: Path, cluster: ClusterSpec) -> None:
    """Refuse if the inventory was edited while this run waited for the lock or for an answer."""
    if reader.load(path) != cluster:
        raise Refused(
            f"{path} was edited while this run waited; nothing was changed",
            "check the file, then run the task again",
        )


@contextmanager
def _locked(session: Session, duties: Duties) -> Iterator[Session]:
    """Take the lock on every host. Unless the task needs them all, leave out hosts that cannot be locked."""
    fleet, tell = session.fleet, session.ui.tell
    if duties.needs_all_hosts:
        holding = hold(fleet, operator(), duties.task, tell=tell)
    else:
        holding = hold_most(fleet, session.unreachable, operator(), duties.task, tell=tell)
    with holding as lock:
        unreachable = {**session.unreachable, **lock.left_out}
        guards = replace(
            session.guards,
            still_ours=lock.require,
            lock_again=lambda name: lock.take_again(fleet.hosts[name]),
        )
        yield replace(session, fleet=lock.fenced(fleet), unreachable=unreachable, guards=guards)


def _addressed(session: Session, duties: Duties) -> Session:
    """Fill in the addresses that only the hosts know. A host that reports none is left out if the task allows that."""
    cluster, former = session.cluster, name_addresses.certified(session)
    found, problems = interface_addresses.read(cluster, session.fleet)
    resolved, unresolved = name_addresses.read(session, former)
    found |= resolved
    problems |= unresolved | interface_addresses.taken(cluster.with_addresses(found), found)
    if problems and duties.needs_all_hosts:
        raise gather(problems, "find the nodes' addresses")
    addresses = former | {name: address for name, address in found.items() if name not in problems}
    # An interface that is down does not make the task's arguments wrong.
    left_out = {
        name: Failed(each.message, each.hint) if isinstance(each, UsageError) else each
        for name, each in problems.items()
    }
    return replace(session.without(left_out), cluster=cluster.with_addresses(addresses))
