"""The composition root: inventory, hosts, lock, journal, made into the `Session` of a task."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, Literal

from . import scripts
from .desired.inventory import reader, words
from .desired.inventory.model import ClusterSpec, NodeSpec
from .errors import Failed, Interrupted, Problem, Refused, UsageError, gather
from .operations.session import Session, Ways
from .pki.keyring import Keyring
from .plan.journal import Journal, beside, operator
from .remote.host import Command, Host

if TYPE_CHECKING:
    from .remote.fleet import Fleet

Mode = Literal["read", "command", "change"]

_PASSING = frozenset({"secondary", "deprecated", "temporary", "dadfailed"})
"""Marks of an address that may be gone tomorrow, or is somebody else's to move."""


@contextmanager
def session(
    path: Path,
    task: str,
    mode: Mode = "read",
    *,
    partial: bool = False,
    regaining: bool = False,
    ways: Ways | None = None,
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
    ways = ways or Ways()
    cluster = reader.load(path)
    keys = Keyring(cluster.pki.ca_key, ways.password)
    journal = Journal(beside(path), warn=ways.tell) if mode != "read" else None
    with _journaled(journal), ExitStack() as stack:
        if journal:
            journal.start(task, cluster.name, dict(arguments or {}))
        from .observed.answers import MemberConnections
        from .operations.connect import unreachable_hosts
        from .operations.connect.ownership_checks import refuse_others
        from .remote.fleet import Fleet

        fleet, unreachable = Fleet.connect(
            cluster, read_only=mode == "read", require_all=False, password=ways.password, tell=ways.tell
        )
        stack.callback(fleet.close)
        session = Session(cluster, fleet, journal, ways, unreachable, keys=keys)
        if unreachable and not partial:
            raise unreachable_hosts.problem(session)
        session = refuse_others(session, partial=partial, by_name=regaining)
        session = replace(
            session, unedited=lambda: _refuse_edited(path, cluster), lines=MemberConnections(session.shown)
        )
        if mode == "change":
            session = stack.enter_context(_locked(session, task, partial=partial))
            session.unedited()
        yield _addressed(session, partial=partial)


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

    fleet, tell = session.fleet, session.ways.tell
    if partial:
        holding = hold_most(fleet, session.unreachable, operator(), task, tell=tell)
    else:
        holding = hold(fleet, operator(), task, tell=tell)
    with holding as lock:
        unreachable = {**session.unreachable, **lock.left_out}
        yield replace(session, fleet=lock.fenced(fleet), unreachable=unreachable, still_ours=lock.require)


@contextmanager
def _journaled(journal: Journal | None) -> Iterator[None]:
    """Write how the run ended, whatever ended it."""
    try:
        yield
    except Problem as problem:
        if journal:
            journal.end(problem.exit_code, str(problem), problem.code)
        raise
    except KeyboardInterrupt:
        if journal:
            journal.end(130, "interrupted", Interrupted.code)
        raise
    except BaseException as error:
        if journal:
            journal.end(1, f"{type(error).__name__}: {error}", "bug")
        raise
    if journal:
        journal.end(journal.exit)


def _addressed(session: Session, *, partial: bool) -> Session:
    """Fill in the addresses that only the hosts know; a host that cannot say its own is left out."""
    fleet = session.fleet
    addresses, silent = _interfaces(session.cluster, fleet, partial=partial)
    taken = _taken(session.cluster.with_addresses(addresses), addresses)
    if taken and not partial:
        raise gather(taken, "read interface addresses")
    addresses = {name: address for name, address in addresses.items() if name not in taken}
    silent |= taken
    if silent:
        fleet = replace(fleet, hosts={name: host for name, host in fleet.hosts.items() if name not in silent})
    return replace(
        session,
        cluster=session.cluster.with_addresses(addresses),
        fleet=fleet,
        unreachable={**session.unreachable, **silent},
    )


def _interfaces(
    cluster: ClusterSpec, fleet: Fleet, *, partial: bool = False
) -> tuple[dict[str, str], dict[str, Problem]]:
    """Read the addresses of nodes that name an interface instead; with `partial`, why some have none."""
    asked = [node.name for node in cluster.nodes if node.interface and node.name in fleet.hosts]

    def address(host: Host) -> str:
        interface = cluster.node(host.name).interface or ""
        about = f"read the address of {interface}"
        command = Command(
            scripts.load("observe/addresses"), (interface,), about=about, writes=False, root=False
        )
        found = candidates(host.run(command).text)
        if len(found) != 1:
            raise _undecided(host.name, interface, found)
        return found[0]

    if not asked:
        return {}, {}
    if not partial:
        return fleet.each(address, hosts=asked, doing="read interface addresses"), {}
    answers = fleet.spread({name: fleet.hosts[name] for name in asked}, address)
    failures = {name: answer for name, answer in answers.items() if isinstance(answer, Exception)}
    if not all(isinstance(error, Problem) for error in failures.values()):
        raise gather(failures, "read interface addresses")
    silent = {name: _no_usage(error) for name, error in failures.items() if isinstance(error, Problem)}
    return {name: answer for name, answer in answers.items() if isinstance(answer, str)}, silent


def _taken(cluster: ClusterSpec, found: Mapping[str, str]) -> dict[str, Problem]:
    """Say which hosts tell an address by which another node is dialled: it would stand in their certificates."""
    dialled = {
        name: [node.name for node in cluster.nodes if node.name != name and address == _dialled(node)]
        for name, address in found.items()
    }
    return {
        name: Failed(
            f"{name}: it says that it has the address {found[name]}, which is that of {', '.join(others)}",
            f"see `ip addr` on both; each node needs an address of its own in {cluster.source.name}",
        )
        for name, others in dialled.items()
        if others
    }


def _dialled(node: NodeSpec) -> str | None:
    return node.advertise or node.address


def candidates(listed: str) -> list[str]:
    """Keep the addresses a member can be known by, in the kernel's order; IPv4 before IPv6.

    An address without a network beside one that has one is a virtual one: it floats.
    """
    found: dict[str, list[tuple[str, bool]]] = {"inet": [], "inet6": []}
    for line in listed.split("\n"):
        fields = line.partition("\\")[0].split()
        if len(fields) > 3 and fields[2] in found and not _PASSING & set(fields):
            text, _, prefix = fields[3].partition("/")
            with suppress(ValueError):
                found[fields[2]].append((words.address(text), prefix not in ("", "32", "128")))
    family = found["inet"] or found["inet6"]
    networked = [address for address, network in family if network]
    return networked or [address for address, _ in family]


def _undecided(node: str, interface: str, found: list[str]) -> UsageError:
    if found:
        return UsageError(
            f"{node}: the interface {interface} has several addresses: {', '.join(found)}",
            "say which one by the node's `address` instead of `interface`",
        )
    return UsageError(
        f"{node}: the interface {interface} does not exist or has no lasting global address",
        "`ip addr` there lists them; mend the node's `interface`, or give its `address` instead",
    )


def _no_usage(problem: Problem) -> Problem:
    """An interface that is down does not make the task's arguments wrong."""
    return Failed(problem.message, problem.hint) if isinstance(problem, UsageError) else problem


@contextmanager
def offline(
    path: Path, task: str, arguments: Mapping[str, object], ways: Ways
) -> Iterator[tuple[ClusterSpec, Keyring]]:
    """Work with the certificates beside an inventory: the journal is kept, no host is asked."""
    with recorded(path, task, arguments, ways) as (cluster, _):
        yield cluster, Keyring(cluster.pki.ca_key, ways.password)


@contextmanager
def recorded(
    path: Path, task: str, arguments: Mapping[str, object], ways: Ways
) -> Iterator[tuple[ClusterSpec, Journal]]:
    """Work with what an inventory says, and write into its journal; no host is asked."""
    cluster = reader.load(path)
    journal = Journal(beside(path), warn=ways.tell)
    with _journaled(journal):
        journal.start(task, cluster.name, dict(arguments))
        yield cluster, journal


def addressed(cluster: ClusterSpec, path: Path, ways: Ways) -> ClusterSpec:
    """Fill in the addresses that only the hosts know; where all are known, none is asked."""
    if all(node.address for node in cluster.nodes):
        return cluster
    with session(path, "read addresses", ways=ways) as opened:
        return opened.cluster
