"""Check that each host resolves the advertised names, and not to its own loopback.

A name that leads to another machine is found by the network probe.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping

from ..desired.inventory.model import ClusterSpec, NodeSpec
from ..observed.host.findings import Finding, Grade
from ..pki.profiles import Address
from .connections import Connection
from .facts import Facts
from .facts_command import host_names
from .sockets import as_address

NAMES = "names"
Found = frozenset[Address]


def names(cluster: ClusterSpec, facts: Mapping[str, Facts]) -> Iterator[Finding]:
    """Check what the advertised names resolve to on each host."""
    wanted = host_names(cluster)
    members = [node for node in cluster.nodes if node.advertised in wanted]
    for host, seen in facts.items():
        taken = {name: addresses(seen.names.get(name, ())) for name in wanted}
        odd = [*_unresolved(host, taken), *(one for node in members for one in _loopback(seen, node))]
        yield from odd
        if not wanted:
            yield Finding(host, NAMES, Grade.PASS, "not needed: all URLs use IP addresses")
        elif not odd:
            text = "; ".join(f"{name} resolves to {_listed(found)}" for name, found in taken.items())
            yield Finding(host, NAMES, Grade.PASS, text)


def misled(cluster: ClusterSpec, facts: Mapping[str, Facts], conn: Connection) -> Finding | None:
    """Explain a failed connection by the name that it used; None if that leads to the right host."""
    seen = facts.get(conn.source)
    node = cluster.node(conn.target)
    if seen is None or conn.host.lower() != node.advertised.lower() or node.advertised not in seen.names:
        return None
    taken = {name: addresses(seen.names.get(name, ())) for name in host_names(cluster)}
    found = addresses(seen.names[node.advertised])
    if not found:
        return next(_unresolved(seen.node, taken), None)
    if loopback := next(_loopback(seen, node), None):
        return loopback
    if found & addresses([node.bind, *node.names]):
        return None
    text = (
        f"{conn.host} resolves to {_listed(found)} on this host{_line(seen, conn.host, found)}, where nothing responds, but "
        f"{node.name} has {node.bind}: fix DNS or /etc/hosts. Behind NAT, open etcd's ports on the way"
    )
    return Finding(seen.node, NAMES, Grade.FAIL, text)


def addresses(texts: Iterable[str]) -> Found:
    """Read the addresses that a resolver gave."""
    return frozenset(address for text in texts if (address := as_address(text)))


def _unresolved(host: str, taken: Mapping[str, Found]) -> Iterator[Finding]:
    if lost := [name for name, found in taken.items() if not found]:
        fix = "fix DNS or /etc/hosts, or advertise an IP address"
        yield Finding(host, NAMES, Grade.FAIL, f"this host cannot resolve {', '.join(lost)}: {fix}")


def _loopback(seen: Facts, node: NodeSpec) -> Iterator[Finding]:
    """Find a member's name that a host resolves to its own loopback only, where the member does not listen."""
    name = node.advertised
    found = addresses(seen.names.get(name, ()))
    if not found or found & addresses([node.bind]) or not all(address.is_loopback for address in found):
        return
    where = f"{name} resolves to {_listed(found)} on this host{_line(seen, name, found)}"
    fix = f"change the address to {node.bind}{_template(seen)}"
    if seen.node == node.name:
        effect = "where etcd does not listen, so `etcdctl endpoint health --cluster` fails here"
        yield Finding(seen.node, NAMES, Grade.WARN, f"{where}, {effect}; {fix}")
    else:
        effect = f"a loopback address, so this host cannot reach {node.name}"
        yield Finding(seen.node, NAMES, Grade.FAIL, f"{where}, {effect}; {fix}")


def _listed(found: Found) -> str:
    return ", ".join(sorted(map(str, found)))


def _line(seen: Facts, name: str, found: Found) -> str:
    """Name the line of /etc/hosts with this entry; empty if the answer came from DNS."""
    for number, text in seen.hosts:
        address, *known = text.partition("#")[0].split() or [""]
        if name.casefold() in map(str.casefold, known) and addresses([address]) <= found:
            return f" (line {number} of /etc/hosts: `{' '.join([address, *known])}`)"
    return ""


def _template(seen: Facts) -> str:
    """Name cloud-init's template, if /etc/hosts says that cloud-init rewrites it at each boot."""
    path = next((text for number, text in seen.hosts if not number), "")
    return f", also in {path}, from which cloud-init rewrites /etc/hosts at each boot" if path else ""
