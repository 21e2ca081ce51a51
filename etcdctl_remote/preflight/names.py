"""Whether the host names that members advertise mean the same everywhere: on their own host and on the others."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping

from ..desired.inventory.model import ClusterSpec, NodeSpec
from ..observed.findings import Finding, Result
from ..pki.profiles import Address
from .facts import Facts
from .question import host_names
from .sockets import as_address

Found = frozenset[Address]


def names(cluster: ClusterSpec, facts: Mapping[str, Facts]) -> Iterator[Finding]:
    """Judge what each host takes the advertised names for."""
    wanted = host_names(cluster)
    members = [node for node in cluster.nodes if node.advertised in wanted]
    taken = {
        name: {host: addresses(seen.names.get(name, ())) for host, seen in facts.items()} for name in wanted
    }
    meant = {node.advertised: _meant(node, taken[node.advertised]) for node in members}
    for host, seen in facts.items():
        odd = [*_lost(host, taken), *(one for node in members for one in _odd(seen, node, taken, meant))]
        yield from odd
        if not wanted:
            yield Finding(host, "names", Result.PASS, "not needed: all URLs are addresses")
        elif not odd:
            told = "; ".join(f"{name} is {_told(found[host])}" for name, found in taken.items())
            yield Finding(host, "names", Result.PASS, told)


def addresses(texts: Iterable[str]) -> Found:
    """Read the addresses that a resolver gave."""
    return frozenset(address for text in texts if (address := as_address(text)))


def _meant(node: NodeSpec, taken: Mapping[str, Found]) -> Found:
    """Tell whom a name is meant for: the member's own address if another host says so, else what most others say."""
    said = Counter(
        found for host, found in taken.items() if host != node.name and found and not _is_itself(found)
    )
    own = addresses([node.bind])
    return next((found for found in said if found & own), said.most_common(1)[0][0] if said else own)


def _is_itself(found: Found) -> bool:
    return all(address.is_loopback for address in found)


def _lost(host: str, taken: Mapping[str, Mapping[str, Found]]) -> Iterator[Finding]:
    lost = [name for name, found in taken.items() if not found[host]]
    if lost:
        fix = "mend DNS or /etc/hosts, or advertise an address"
        yield Finding(host, "names", Result.FAIL, f"{', '.join(lost)} cannot be resolved here: {fix}")


def _odd(
    seen: Facts, node: NodeSpec, taken: Mapping[str, Mapping[str, Found]], meant: Mapping[str, Found]
) -> Iterator[Finding]:
    """Find a name that leads a host elsewhere than to the member it stands for."""
    name, own = node.advertised, seen.node == node.name
    found, right = taken[name][seen.node], meant[name] | (addresses([node.bind]) if own else frozenset())
    if not found or found & right:
        return
    where = f"{name} is {_told(found)} here{_line(seen, name, found)}"
    if not _is_itself(found):
        text = f"{where}, and {_told(meant[name])} on others: mend it, unless both lead to {node.name}"
        yield Finding(seen.node, "names", Result.WARN, text)
    elif own:
        text = (
            f"{where}, where etcd does not listen: on this host `etcdctl endpoint health --cluster` fails, and whoever "
            f"else dials it by name; put {node.bind} in its place{_template(seen)}"
        )
        yield Finding(seen.node, "names", Result.WARN, text)
    else:
        text = f"{where}, this host itself: {node.name} is not found; put {_told(meant[name])} in its place{_template(seen)}"
        yield Finding(seen.node, "names", Result.FAIL, text)


def _told(found: Found) -> str:
    return ", ".join(sorted(map(str, found)))


def _line(seen: Facts, name: str, found: Found) -> str:
    """Name the line of /etc/hosts that says so; nothing if it is a name server."""
    for number, text in seen.hosts:
        address, *known = text.partition("#")[0].split() or [""]
        if name.casefold() in map(str.casefold, known) and addresses([address]) <= found:
            return f" (line {number} of /etc/hosts: `{' '.join([address, *known])}`)"
    return ""


def _template(seen: Facts) -> str:
    """Tell where else: cloud-init writes /etc/hosts anew at each boot, and says so in it."""
    path = next((text for number, text in seen.hosts if not number), "")
    return f", also in {path}, from which cloud-init writes it at each boot" if path else ""
