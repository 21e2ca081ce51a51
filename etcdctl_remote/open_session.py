"""The composition root: inventory, hosts, lock, journal, made into the `Session` of a task."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import ExitStack, closing, contextmanager
from dataclasses import replace
from functools import cache
from pathlib import Path
from typing import TYPE_CHECKING, Literal

from .desired.inventory import reader
from .desired.inventory.model import ClusterSpec
from .errors import Failed, Interrupted, Problem, Refused, UsageError, gather
from .operations.session import Session, UserInterface
from .pki.keyring import Keyring
from .plan.journal import Journal, beside, operator

if TYPE_CHECKING:
    from .remote.fleet import Fleet

Mode = Literal["read", "command", "change"]


@contextmanager
def session(
    path: Path,
    task: str,
    mode: Mode = "read",
    *,
    partial: bool = False,
    regaining: bool = False,
    adopting: bool = False,
    ui: UserInterface | None = None,
    arguments: Mapping[str, object] | None = None,
) -> Iterator[Session]:
    """Connect to all hosts of an inventory, in one of three modes.

    `read`: the connections refuse every command that could change a host. `command`: they allow
    such commands, and the journal is written. `change`: in addition, the lock is taken on every host.

    Every mode refuses hosts of another cluster or installation: see `connect.ownership_checks`.

    With `partial`, the task continues without hosts that are unreachable, are not this cluster's, lack their
    `interface`, or cannot be locked; the session names them. Without it, one such host ends the task. A change
    always needs the lock on a majority.

    With `regaining`, hosts are recognised by the cluster's name alone: the local certificates may be another cluster's.
    With `adopting` too, and hosts may have an etcd of another installation. No other change runs during an adoption.
    """
    from .observed.answers import MemberConnections
    from .operations.connect import unreachable_hosts
    from .operations.connect.ownership_checks import refuse_others

    ui, cluster = ui or UserInterface(), reader.load(path)
    with ExitStack() as stack:
        journal = None if mode == "read" else stack.enter_context(_run(cluster, task, arguments or {}, ui))
        session = stack.enter_context(_connected(cluster, journal, ui, mode))
        if session.unreachable and not partial:
            raise unreachable_hosts.problem(session)
        session = refuse_others(
            session,
            partial=partial,
            by_name=regaining or adopting,
            adopting=adopting,
            changes=mode == "change",
        )
        session = replace(
            session,
            unedited=lambda: _refuse_edited(path, cluster),
            connections=MemberConnections(session.tls_context, session.login),
            client_hosts=cache(lambda: stack.enter_context(_client_hosts(cluster, ui, mode))),
        )
        if mode == "change":
            session = stack.enter_context(_locked(session, task, partial=partial))
            session.unedited()
        yield _addressed(session, partial=partial)


@contextmanager
def _connected(
    cluster: ClusterSpec, journal: Journal | None, ui: UserInterface, mode: Mode
) -> Iterator[Session]:
    """Connect to the hosts that can be reached; the session names the others."""
    from .remote.fleet import Fleet

    # Before any connection is opened: a connection could reuse the number of a passphrase's file descriptor.
    keys = Keyring(cluster.pki.ca_key, ui.password)
    fleet, unreachable = Fleet.connect(
        cluster, read_only=mode == "read", require_all=False, password=ui.password, tell=ui.tell
    )
    with closing(fleet):
        yield Session(cluster, fleet, journal, ui, unreachable, keys=keys)


@contextmanager
def _client_hosts(
    cluster: ClusterSpec, ui: UserInterface, mode: Mode
) -> Iterator[tuple[Fleet, Mapping[str, Problem]]]:
    """Connect to the hosts of the clients that can be reached. One that is also a node gets a second connection."""
    from .remote.fleet import Fleet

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
def _locked(session: Session, task: str, *, partial: bool) -> Iterator[Session]:
    """Take the lock on every host. With `partial`, leave out hosts that cannot be locked."""
    from .remote.lock import hold, hold_most

    fleet, tell = session.fleet, session.ui.tell
    if partial:
        holding = hold_most(fleet, session.unreachable, operator(), task, tell=tell)
    else:
        holding = hold(fleet, operator(), task, tell=tell)
    with holding as lock:
        unreachable = {**session.unreachable, **lock.left_out}
        yield replace(
            session,
            fleet=lock.fenced(fleet),
            unreachable=unreachable,
            still_ours=lock.require,
            lock_again=lambda name: lock.take_again(fleet.hosts[name]),
        )


@contextmanager
def _run(
    cluster: ClusterSpec, task: str, arguments: Mapping[str, object], ui: UserInterface
) -> Iterator[Journal]:
    """Write the start of a run into the journal, and how it ended, whatever ended it."""
    journal = Journal(beside(cluster.source), warn=ui.tell)
    try:
        journal.start(task, cluster.name, dict(arguments))
        yield journal
    except Problem as problem:
        journal.end(problem.exit_code, str(problem), problem.code)
        raise
    except KeyboardInterrupt:
        journal.end(130, "interrupted", Interrupted.code)
        raise
    except BaseException as error:
        journal.end(1, f"{type(error).__name__}: {error}", "bug")
        raise
    journal.end(journal.exit)


def _addressed(session: Session, *, partial: bool) -> Session:
    """Fill in the addresses that only the hosts know. With `partial`, leave out hosts that report none."""
    from .operations.connect import interface_addresses, name_addresses

    cluster, former = session.cluster, name_addresses.certified(session)
    found, problems = interface_addresses.read(cluster, session.fleet)
    resolved, unresolved = name_addresses.read(session, former)
    found |= resolved
    problems |= unresolved | interface_addresses.taken(cluster.with_addresses(found), found)
    if problems and not partial:
        raise gather(problems, "find the nodes' addresses")
    addresses = former | {name: address for name, address in found.items() if name not in problems}
    # An interface that is down does not make the task's arguments wrong.
    left_out = {
        name: Failed(each.message, each.hint) if isinstance(each, UsageError) else each
        for name, each in problems.items()
    }
    return replace(session.without(left_out), cluster=cluster.with_addresses(addresses))


@contextmanager
def offline(
    path: Path, task: str, arguments: Mapping[str, object], ui: UserInterface
) -> Iterator[tuple[ClusterSpec, Keyring]]:
    """Work with the certificates beside an inventory: the journal is kept, no host is asked."""
    with recorded(path, task, arguments, ui) as (cluster, _):
        yield cluster, Keyring(cluster.pki.ca_key, ui.password)


@contextmanager
def recorded(
    path: Path, task: str, arguments: Mapping[str, object], ui: UserInterface
) -> Iterator[tuple[ClusterSpec, Journal]]:
    """Load an inventory and open its journal. Contacts no host."""
    cluster = reader.load(path)
    with _run(cluster, task, arguments, ui) as journal:
        yield cluster, journal


def addressed(cluster: ClusterSpec, path: Path, ui: UserInterface) -> ClusterSpec:
    """Fill in the addresses that only the hosts know. Contacts no host if all are known."""
    if all(node.address or node.dns_name for node in cluster.nodes):
        return cluster
    with session(path, "read addresses", ui=ui) as opened:
        return opened.cluster
