"""Check that each host resolves the advertised names, and not to its own loopback.

A name that leads to another machine, or to another address of the member's host, is found by the network probe.
"""

from collections.abc import Iterable, Iterator, Mapping
from urllib.parse import urlsplit

from ...desired.host import listeners
from ...desired.inventory.model import ClusterSpec, NodeSpec
from ...observed.connectivity.connections import Connection
from ...observed.connectivity.sockets import as_address
from ...observed.host.findings import CheckResult, Grade
from ...pki.profiles import Address
from ...values.fix import by_hand, steps, when
from .facts import Facts
from .facts_command import host_names

NAMES = "names"
AddressSet = frozenset[Address]


def names(cluster: ClusterSpec, facts: Mapping[str, Facts]) -> Iterator[CheckResult]:
    advertised_names = host_names(cluster)
    named_nodes = [node for node in cluster.nodes if node.advertised in advertised_names]
    for host, host_facts in facts.items():
        by_name = {name: addresses(host_facts.names.get(name, ())) for name in advertised_names}
        problems = list(_check_resolution(host, by_name))
        for node in named_nodes:
            problems += _check_loopback(host_facts, node)
        yield from problems
        if not advertised_names:
            yield CheckResult(host, NAMES, Grade.PASS, "not needed: all URLs use IP addresses")
        elif not problems:
            text = "; ".join(f"{name} resolves to {_format(resolved)}" for name, resolved in by_name.items())
            yield CheckResult(host, NAMES, Grade.PASS, text)


def explain_by_address(
    cluster: ClusterSpec, facts: Mapping[str, Facts], conn: Connection
) -> CheckResult | None:
    """Explain a failed connection that went to an address of the right host, at which etcd does not listen."""
    if not {conn.source, conn.target} <= facts.keys():
        return None
    node = cluster.node(conn.target)
    dialled = addresses([conn.host, *facts[conn.source].names.get(conn.host, ())])
    host_addresses = addresses(text.partition("/")[0] for _, text in facts[node.name].addresses)
    dialled_on_host = frozenset(address for address in dialled & host_addresses if not address.is_loopback)
    urls_of = listeners.peer_urls if conn.kind == "peer" else listeners.client_urls
    listening = addresses(urlsplit(url).hostname or "" for url in urls_of(cluster, node))
    went_to_etcd = dialled & (listening | addresses([node.bind_address]))
    if not dialled_on_host or went_to_etcd:
        return None
    if any(address.is_unspecified for address in listening):
        return None
    key = f"nodes.{node.name}"
    if as_address(conn.host):
        setting = f"{key}.advertise is {conn.host}"
        alternative = f"remove {key}.advertise"
    else:
        setting = f"{key}.advertise is {conn.host}, which resolves to {_format(dialled_on_host)}"
        alternative = f"make that name resolve to {node.bind_address} on all hosts"
    text = (
        f"{setting}, another address of this host. Members and clients connect there, but etcd listens on "
        f"{node.bind_address} ({key}.address)"
    )
    fix = by_hand(f"set {key}.address to {min(map(str, dialled_on_host))}").or_else(alternative)
    return CheckResult(node.name, "address", Grade.FAIL, text, fix)


def explain_by_name(cluster: ClusterSpec, facts: Mapping[str, Facts], conn: Connection) -> CheckResult | None:
    """Explain a failed connection by the name that it used; None if the name is not the cause."""
    host_facts = facts.get(conn.source)
    node = cluster.node(conn.target)
    used_advertised_name = conn.host.lower() == node.advertised.lower()
    if host_facts is None or not used_advertised_name or node.advertised not in host_facts.names:
        return None
    by_name = {name: addresses(host_facts.names.get(name, ())) for name in host_names(cluster)}
    resolved = addresses(host_facts.names[node.advertised])
    if not resolved:
        return next(_check_resolution(host_facts.node, by_name), None)
    if loopback := next(_check_loopback(host_facts, node), None):
        return loopback
    if resolved & addresses([node.bind_address, *node.names]):
        return None
    resolution = _describe_resolution(host_facts, conn.host, resolved)
    text = f"{resolution}, where nothing responds, but {node.name} has {node.bind_address}"
    fix = steps("fix DNS or /etc/hosts", when("behind NAT", "open etcd's ports on the way"))
    return CheckResult(host_facts.node, NAMES, Grade.FAIL, text, fix)


def addresses(texts: Iterable[str]) -> AddressSet:
    return frozenset(address for text in texts if (address := as_address(text)))


def _check_resolution(host: str, by_name: Mapping[str, AddressSet]) -> Iterator[CheckResult]:
    if unresolved := [name for name, resolved in by_name.items() if not resolved]:
        fix = by_hand("fix DNS or /etc/hosts").or_else("advertise an IP address")
        yield CheckResult(host, NAMES, Grade.FAIL, f"this host cannot resolve {', '.join(unresolved)}", fix)


def _check_loopback(host_facts: Facts, node: NodeSpec) -> Iterator[CheckResult]:
    """Find a member's name that a host resolves to its own loopback only, where the member does not listen."""
    name = node.advertised
    resolved = addresses(host_facts.names.get(name, ()))
    only_loopback = resolved and all(address.is_loopback for address in resolved)
    if not only_loopback or resolved & addresses([node.bind_address]):
        return
    where = _describe_resolution(host_facts, name, resolved)
    fix = by_hand(f"change the address to {node.bind_address}{_cloud_init_hint(host_facts)}")
    if host_facts.node == node.name:
        effect = "where etcd does not listen, so `etcdctl endpoint health --cluster` fails here"
        yield CheckResult(host_facts.node, NAMES, Grade.WARN, f"{where}, {effect}", fix)
    else:
        effect = f"a loopback address, so this host cannot reach {node.name}"
        yield CheckResult(host_facts.node, NAMES, Grade.FAIL, f"{where}, {effect}", fix)


def _format(resolved: AddressSet) -> str:
    return ", ".join(sorted(map(str, resolved)))


def _describe_resolution(host_facts: Facts, name: str, resolved: AddressSet) -> str:
    """Say what a name resolves to, and by which line of /etc/hosts, unless the answer came from DNS."""
    resolution = f"{name} resolves to {_format(resolved)} on this host"
    for number, text in host_facts.etc_hosts_lines:
        address, *line_names = text.partition("#")[0].split() or [""]  # without its comment
        if name.casefold() in map(str.casefold, line_names) and addresses([address]) <= resolved:
            return f"{resolution} (line {number} of /etc/hosts: `{' '.join([address, *line_names])}`)"
    return resolution


def _cloud_init_hint(host_facts: Facts) -> str:
    """Name cloud-init's template, if /etc/hosts says that cloud-init rewrites it at each boot."""
    # The entry with the line number 0 is no line of /etc/hosts, but the template's path.
    path = next((text for number, text in host_facts.etc_hosts_lines if number == 0), "")
    return f", also in {path}, from which cloud-init rewrites /etc/hosts at each boot" if path else ""
