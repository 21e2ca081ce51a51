"""The addresses of nodes that the inventory gives only by a DNS name: etcd binds the one that is the host's own.

Debian maps a host's own name to 127.0.1.1, where no peer could connect. Then DNS, or else the other hosts, decide.
A member whose host or name is gone keeps the address in its certificate, so that tasks work during that outage.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from functools import partial

from ... import scripts
from ...desired.inventory import words
from ...errors import Problem, UsageError, answered
from ...pki.profiles import Kind, split_names
from ...preflight.names import addresses
from ...remote.host import Command, Host
from ..session.session import Session


def certified(session: Session) -> dict[str, str]:
    """Return the address that each node with a DNS name had when its certificate was issued."""
    nodes = [node for node in session.cluster.nodes if node.dns_name]
    held = session.certs.readable() if nodes else None
    found = {}
    for node in nodes:
        leaf = held.leaves.get((node.name, Kind.PEER)) if held else None
        extra = split_names((node.advertised, *node.names, *session.cluster.pki.names))[1]
        named = addresses(leaf.names if leaf else ())
        if len(own := named - set(extra) or named) == 1:
            found[node.name] = str(*own)
    return found


def read(session: Session, former: Mapping[str, str]) -> tuple[dict[str, str], dict[str, Problem]]:
    """Return the addresses that the connected hosts report, and a problem for each host without one."""
    asked = {name: host for name, host in session.fleet.hosts.items() if session.cluster.node(name).dns_name}
    return answered(
        session.fleet.spread(asked, partial(_address, session, former)), "resolve the nodes' names"
    )


def _address(session: Session, former: Mapping[str, str], host: Host) -> str:
    name = session.cluster.node(host.name).dns_name or ""
    before = former.get(host.name)
    command = Command(
        scripts.load("observe/name_addresses"), (name,), about=f"resolve {name}", writes=False, root=False
    )
    lines = host.run(command).text.splitlines()
    own = _parsed(line.removeprefix("own ") for line in lines if line.startswith("own "))
    found = _parsed(lines)
    if found and all(map(words.is_loopback, found)):
        found |= own & _resolved_by_others(session, host, name)
    usable = sorted(found & own)
    if before in usable:
        return before
    usable = [address for address in usable if ":" not in address] or usable
    if len(usable) == 1:
        return usable[0]
    problem = _undecided(host.name, name, found, own)
    if usable or before not in own:
        raise problem
    session.ui.tell(f"{problem.message}; using {before}, the address in its certificate")
    return before


def _resolved_by_others(session: Session, host: Host, name: str) -> set[str]:
    about = f"resolve {name}"
    command = Command(
        scripts.load("preflight/resolve"), (name,), about=about, writes=False, root=False, timeout=10
    )
    others = {other: each for other, each in session.fleet.hosts.items() if other != host.name}
    answers, _ = answered(session.fleet.spread(others, lambda other: other.run(command).text), about)
    return _parsed(line for text in answers.values() for line in text.splitlines())


def _parsed(lines: Iterable[str]) -> set[str]:
    """Read the addresses with which lines begin."""
    return set(map(str, addresses(line.partition(" ")[0] for line in lines)))


def _undecided(node: str, name: str, found: set[str], own: set[str]) -> UsageError:
    example = min(found & own or own, key=lambda address: (":" in address, address), default="ADDRESS")
    by_hand = f"write the node as `{node}: {{address: {example}, advertise: {name}, host: {name}}}`"
    if found & own:
        several = ", ".join(sorted(found & own))
        return UsageError(
            f"{node}: {name} resolves to several of its addresses: {several}", f"choose one: {by_hand}"
        )
    seen = f"resolves to {', '.join(sorted(found)[:8])}" if found else "does not resolve"
    return UsageError(
        f"{node}: {name} {seen} on this host, whose addresses are {', '.join(sorted(own)[:8]) or 'only loopback'}",
        f"correct the name in DNS or in the host's /etc/hosts; if it leads to the host through NAT, {by_hand}",
    )
