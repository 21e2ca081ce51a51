"""Find the address of a node that has only a DNS name: of the name's addresses, the one that its host has.

Debian maps a host's own name to 127.0.1.1, where no peer could connect. Then the address is taken from DNS, or else
from what the other hosts resolve.
A member whose host or name is gone keeps the address in its certificate, so that tasks work during that outage.
"""

from collections.abc import Iterable, Mapping
from functools import partial

from ... import scripts
from ...desired.inventory import value_checks
from ...errors import Problem, UsageError
from ...pki.profiles import Kind, split_names
from ...remote.host import Command, Host
from ...remote.resolver import resolve
from ..preflight.names import addresses
from ..session.session import Session


def certified_addresses(session: Session) -> dict[str, str]:
    """Return the address that each node with a DNS name had when its certificate was issued."""
    nodes = [node for node in session.cluster.nodes if node.dns_name]
    generation = session.certs.readable() if nodes else None
    by_node = {}
    for node in nodes:
        leaf = generation.leaves.get((node.name, Kind.PEER)) if generation else None
        _, configured_addresses = split_names((node.advertised, *node.names, *session.cluster.pki.names))
        in_certificate = addresses(leaf.names if leaf else ())
        # The certificate also has the extra addresses of the inventory. Ignore those, unless nothing else is left.
        addresses_of_node = (in_certificate - set(configured_addresses)) or in_certificate
        if len(addresses_of_node) == 1:
            by_node[node.name] = str(next(iter(addresses_of_node)))
    return by_node


def read(session: Session, former: Mapping[str, str]) -> tuple[dict[str, str], dict[str, Problem]]:
    """Return the addresses that the hosts report, and a problem for each without one. `former` is `certified_addresses`."""
    hosts = {name: host for name, host in session.fleet.hosts.items() if session.cluster.node(name).dns_name}
    return session.fleet.ask(hosts, partial(_find_address, session, former), "resolve the nodes' names")


def _find_address(session: Session, former: Mapping[str, str], host: Host) -> str:
    name = session.cluster.node(host.name).dns_name or ""
    former_address = former.get(host.name)
    command = Command(
        scripts.load("observe/name_addresses"), (name,), about=f"resolve {name}", writes=False, root=False
    )
    lines = host.run(command).text.splitlines()  # `own ADDRESS` for the host's, then those of the name
    on_host = _parse_addresses(line.removeprefix("own ") for line in lines if line.startswith("own "))
    resolved = _parse_addresses(lines)
    if resolved and all(map(value_checks.is_loopback, resolved)):
        resolved |= on_host & _resolved_by_others(session, host, name)
    usable = sorted(resolved & on_host)
    if former_address in usable:
        return former_address
    usable = [address for address in usable if ":" not in address] or usable  # prefer IPv4
    if len(usable) == 1:
        return usable[0]
    problem = _no_single_address(host.name, name, resolved, on_host)
    if usable or former_address not in on_host:  # several addresses, or none to fall back on
        raise problem
    session.ui.tell(f"{problem.message}; using {former_address}, the address in its certificate")
    return former_address


def _resolved_by_others(session: Session, host: Host, name: str) -> set[str]:
    others = {node: other for node, other in session.fleet.hosts.items() if node != host.name}
    answers, _ = session.fleet.ask(others, lambda other: resolve(other, name), f"resolve {name}")
    return _parse_addresses(address for answer in answers.values() for address in answer)


def _parse_addresses(lines: Iterable[str]) -> set[str]:
    return set(map(str, addresses(line.partition(" ")[0] for line in lines)))


def _no_single_address(node: str, name: str, resolved: set[str], on_host: set[str]) -> UsageError:
    usable = resolved & on_host
    example = min(usable or on_host, key=lambda ip: (":" in ip, ip), default="ADDRESS")  # prefer IPv4
    by_hand = f"write the node as `{node}: {{address: {example}, advertise: {name}, host: {name}}}`"
    if usable:
        several = ", ".join(sorted(usable))
        return UsageError(
            f"{node}: {name} resolves to several of its addresses: {several}", f"choose one: {by_hand}"
        )
    outcome = f"resolves to {', '.join(sorted(resolved)[:8])}" if resolved else "does not resolve"
    return UsageError(
        f"{node}: {name} {outcome} on this host, whose addresses are {', '.join(sorted(on_host)[:8]) or 'only loopback'}",
        f"correct the name in DNS or in the host's /etc/hosts; if it leads to the host through NAT, {by_hand}",
    )
