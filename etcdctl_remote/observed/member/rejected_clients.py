"""The clients whose certificates a member rejects, by its log. Pure."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass

from ...desired.inventory.model import ClusterSpec
from ...values import untrusted
from ...values.quantities import counted
from ..connectivity.sockets import as_address
from .log_events import BAD_CERTIFICATE, EventKind, Log

RECENT = 30.0
"""Seconds after a rejection in which it counts as still going on."""
SHOWN = 5
"""How many clients a report names."""
FIX = "give that client a valid certificate from a CA that the members trust"
_DETAILS = re.compile(r": | \(")
"""What follows a reason, such as the time of the attempt."""


@dataclass(frozen=True)
class Rejection:
    """One connection. `at` is by the clock of the log."""

    node: str
    at: float
    address: str
    reason: str
    names_port: bool
    """False for etcd 3.4, which logs both ports alike."""
    from_own_host: bool


def rejections(cluster: ClusterSpec, node: str, log: Log) -> Iterator[Rejection]:
    """List a member's rejections. Where the port is unknown, those of other members' hosts are left out."""
    others = (other for other in cluster.nodes if other.name != node)
    peers = {
        as_address(name or "") for other in others for name in (other.address, other.advertise, *other.names)
    }
    own_address = as_address(cluster.node(node).address or "")
    for event in log.of(EventKind.REJECTED):
        address = as_address(event.get("remote-addr").rpartition(":")[0].strip("[]"))
        names_port = "client endpoint" in event.text
        if address and (names_port or address not in peers):
            error = event.get("error").partition(BAD_CERTIFICATE)[2]
            reason = untrusted.line(_DETAILS.split(error)[0], 100).replace("`", "'")
            yield Rejection(
                node,
                event.at,
                str(address),
                reason,
                names_port,
                address.is_loopback or address == own_address,
            )


def repeated(found: Iterable[Rejection]) -> list[list[Rejection]]:
    """Group by address and reason, the largest group first. A single rejection may be somebody's test.

    etcd's JSON gateway connects from its own host with the server's certificate, which need not be valid for a client.
    So from there, only an expired certificate counts.
    """
    groups: dict[tuple[str, str], list[Rejection]] = defaultdict(list)
    for rejection in found:
        if not rejection.from_own_host or "expired" in rejection.reason:
            groups[rejection.address, rejection.reason].append(rejection)
    return sorted((group for group in groups.values() if len(group) > 1), key=len, reverse=True)


def describe(group: Sequence[Rejection]) -> str:
    """Say who was rejected, how often, and why."""
    first = group[0]
    who = "the client" if first.names_port else "a client or peer"
    return f"rejected {who} at {first.address} at least {counted(len(group), 'time')}: {first.reason}"
