"""The composition root: inventory, hosts, lock, journal, made into the `Session` of a task."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import ExitStack, closing, contextmanager
from dataclasses import replace
from pathlib import Path
from typing import Literal

from .desired.inventory import reader
from .desired.inventory.model import ClusterSpec
from .errors import Failed, Interrupted, Problem, Refused, UsageError, gather
from .operations.session import Session, UserInterface
from .pki.keyring import Keyring
from .plan.journal import Journal, beside, operator

Mode = Literal["read", "command", "change"]


@contextmanager
def session(
    path: Path,
    task: str,
    mode: Mode = "read",
    *,
    partial: bool = False,
    regaining: bool = False,
    ui: UserInterface | None = None,
    arguments: Mapping[str, object] | None = None,
) -> Iterator[Session]:
    """Connect to all hosts of an inventory, in one of three modes.

    `read`: the connections refuse every command that could change a host. `command`: they do
    not, and the journal is kept. `change`: moreover the lock is taken on every host.

    Hosts that are somebody else's are refused in each of them: see `connect.ownership_checks`.

    `partial` goes on when some hosts are unreachable, are somebody else's, lack the interface they are named by, or
    cannot be locked, and names them in the session; otherwise one of them ends the task. To
    change something, a majority has to be locked.

    Who is `regaining` the certificates knows the hosts by the cluster's name alone: what is here may be another's.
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
        session = refuse_others(session, partial=partial, by_name=regaining)
        session = replace(
            session, unedited=lambda: _refuse_edited(path, cluster), lines=MemberConnections(session.shown)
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

    # Before any connection is opened: one could get the number of a passphrase's file descriptor.
    keys = Keyring(cluster.pki.ca_key, ui.password)
    fleet, unreachable = Fleet.connect(
        cluster, read_only=mode == "read", require_all=False, password=ui.password, tell=ui.tell
    )
    with closing(fleet):
        yield Session(cluster, fleet, journal, ui, unreachable, keys=keys)


def _refuse_edited(path: Path, cluster: ClusterSpec) -> None:
    """Refuse to act by an inventory that another run, or a person, changed while we waited for lock or answer."""
    if reader.load(path) != cluster:
        raise Refused(
            f"{path} was changed while this run waited; nothing was changed",
            "look at it, and run the task again",
        )


@contextmanager
def _locked(session: Session, task: str, *, partial: bool) -> Iterator[Session]:
    """Take the lock on every host; with `partial`, leave out whom it cannot be taken on."""
    from .remote.lock import hold, hold_most

    fleet, tell = session.fleet, session.ui.tell
    if partial:
        holding = hold_most(fleet, session.unreachable, operator(), task, tell=tell)
    else:
        holding = hold(fleet, operator(), task, tell=tell)
    with holding as lock:
        unreachable = {**session.unreachable, **lock.left_out}
        yield replace(session, fleet=lock.fenced(fleet), unreachable=unreachable, still_ours=lock.require)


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
    """Fill in the addresses that only the hosts know; with `partial`, leave out a host that cannot say its own."""
    from .operations.connect import interface_addresses

    addresses, problems = interface_addresses.read(session.cluster, session.fleet)
    if problems and not partial:
        raise gather(problems, interface_addresses.DOING)
    # An interface that is down does not make the task's arguments wrong.
    left_out = {
        name: Failed(each.message, each.hint) if isinstance(each, UsageError) else each
        for name, each in problems.items()
    }
    return replace(session.without(left_out), cluster=session.cluster.with_addresses(addresses))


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
    """Work with what an inventory says, and write into its journal; no host is asked."""
    cluster = reader.load(path)
    with _run(cluster, task, arguments, ui) as journal:
        yield cluster, journal


def addressed(cluster: ClusterSpec, path: Path, ui: UserInterface) -> ClusterSpec:
    """Fill in the addresses that only the hosts know; where all are known, none is asked."""
    if all(node.address for node in cluster.nodes):
        return cluster
    with session(path, "read addresses", ui=ui) as opened:
        return opened.cluster
