"""What follows the logins of a task: check whose the hosts are, lock them, and read their addresses.

`open_session` loads this module, and all that it needs, while the logins wait for the network.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import ExitStack, closing, contextmanager
from dataclasses import replace
from functools import cache
from pathlib import Path
from typing import Literal

from .desired.inventory import reader
from .desired.inventory.model import ClusterSpec
from .errors import Failed, Problem, Refused, UsageError, gather
from .observed.answers import MemberConnections
from .operations.connect import interface_addresses, name_addresses, unreachable_hosts
from .operations.connect.ownership_checks import refuse_others
from .operations.session import Session
from .operations.user_interface import UserInterface
from .plan.journal import operator
from .remote.fleet import Fleet
from .remote.lock import hold, hold_most

Mode = Literal["read", "command", "change"]


@contextmanager
def checked(
    session: Session, path: Path, task: str, mode: Mode, *, partial: bool, regaining: bool, adopting: bool
) -> Iterator[Session]:
    """Make a connected session ready for its task. `open_session.session` describes the arguments."""
    cluster, changes = session.cluster, mode == "change"
    if session.unreachable and not partial:
        raise unreachable_hosts.problem(session)
    session = refuse_others(
        session, partial=partial, by_name=regaining or adopting, adopting=adopting, changes=changes
    )
    connections, ui = MemberConnections(session.tls_context, session.login), session.ui
    with ExitStack() as stack:
        session = replace(
            session,
            unedited=lambda: _refuse_edited(path, cluster),
            connections=connections,
            client_hosts=cache(lambda: stack.enter_context(_client_hosts(cluster, ui, mode))),
        )
        if changes:
            connections.open_ahead(cluster, session.fleet.hosts)
            session = stack.enter_context(_locked(session, task, partial=partial))
            session.unedited()
        yield _addressed(session, partial=partial)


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


def _addressed(session: Session, *, partial: bool) -> Session:
    """Fill in the addresses that only the hosts know. With `partial`, leave out hosts that report none."""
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
