"""Whether the host names that members advertise mean the same everywhere: on their own host, on the others, here."""

from __future__ import annotations

import socket
import threading
import time
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress

from ..desired.inventory.model import ClusterSpec, NodeSpec
from ..observed.findings import Finding, Result
from ..pki.profiles import Address
from .facts import Facts
from .question import host_names
from .sockets import as_address

SECONDS = 3.0
"""A name server that does not answer this computer in this time tells it nothing."""
Found = frozenset[Address]


def names(cluster: ClusterSpec, facts: Mapping[str, Facts], here: Mapping[str, Found]) -> Iterator[Finding]:
    """Judge what each host, and this computer (`here`), takes the advertised names for."""
    wanted = host_names(cluster)
    members = [node for node in cluster.nodes if node.advertised in wanted]
    taken = {
        name: {host: addresses(seen.names.get(name, ())) for host, seen in facts.items()} for name in wanted
    }
    meant = {node.advertised: _meant(node, taken[node.advertised]) for node in members}
    for host, seen in facts.items():
        odd = [*_lost(host, taken), *(one for node in members for one in _odd(seen, node, taken, meant))]
        odd += [one for node in members if node.name == host for one in _differs_here(node, meant, here)]
        yield from odd
        if not wanted:
            yield Finding(host, "names", Result.PASS, "not needed: all URLs are addresses")
        elif not odd:
            told = "; ".join(f"{name} is {_told(found[host])}" for name, found in taken.items())
            yield Finding(host, "names", Result.PASS, told)


def addresses(texts: Iterable[str]) -> Found:
    """Read the addresses that a resolver gave."""
    return frozenset(address for text in texts if (address := as_address(text)))


def resolve(wanted: Iterable[str]) -> dict[str, Found]:
    """Ask this computer's own resolver; what it does not know, or not in time, is left out."""
    found: dict[str, Found] = {}

    def ask(name: str) -> None:
        with suppress(OSError, UnicodeError):
            found[name] = addresses(str(entry[4][0]) for entry in socket.getaddrinfo(name, None))

    asking = [threading.Thread(target=ask, args=(name,), daemon=True) for name in wanted]
    for thread in asking:
        thread.start()
    until = time.monotonic() + SECONDS
    for thread in asking:
        thread.join(max(0.0, until - time.monotonic()))
    return dict(found)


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


def _differs_here(node: NodeSpec, meant: Mapping[str, Found], here: Mapping[str, Found]) -> Iterator[Finding]:
    name = node.advertised
    if name in here and not here[name] & meant[name]:
        text = (
            f"{name} is {_told(here[name])} on this computer, and {_told(meant[name])} on the hosts: "
            f"clients here find it only if both lead to {node.name}"
        )
        yield Finding(node.name, "names", Result.PASS, text)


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
