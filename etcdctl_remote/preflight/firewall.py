"""What opens a closed port, in the words of the firewall that closes it. Hosts are asked only where a port is closed.

A port may be closed on its own host or on the one that dials, for packets that come or that go: so a connection is
followed through the four chains that it passes. Rules of a host decide what is said; no word of them is repeated in it.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from ipaddress import ip_address, ip_network
from typing import Literal

from .. import scripts
from ..remote.fleet import Fleet
from ..remote.host import Command, Host

Side = Literal["INPUT", "OUTPUT"]

LOOK = Command(scripts.load("preflight/firewall"), about="look at the firewall", writes=False, timeout=10)

_NAME = re.compile(r"[A-Za-z_][A-Za-z0-9_-]{0,63}")
_SERVICES = frozenset(("ufw", "firewalld"))
"""Those that keep their rules in chains of their own."""


@dataclass(frozen=True)
class Rules:
    """The rules of one host that concern what comes to it, and what leaves it."""

    tables: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    """Lines as `iptables-save` writes them, by `iptables` or `ip6tables`."""
    chains: tuple[tuple[str, str, str, str], ...] = ()
    """Chains of nftables that may drop something: family, table, name, side."""


@dataclass(frozen=True)
class Packet:
    """One packet of a connection: the first, or an answer to it."""

    source: str
    target: str
    port: int
    """Of the one who is dialled."""
    answer: bool = False

    @property
    def tables(self) -> str:
        """The program that rules such packets."""
        return "ip6tables" if ":" in self.source else "iptables"


@dataclass(frozen=True)
class End:
    """One end of a connection: the host, which service rules its firewall, and what the rules are."""

    node: str
    address: str
    services: frozenset[str] = frozenset()
    rules: Rules = Rules()


def look(fleet: Fleet, nodes: Iterable[str]) -> dict[str, Rules]:
    """Ask these hosts for their rules; one that does not tell has none."""

    def ask(host: Host) -> Rules:
        return read(host.run(LOOK).text.splitlines())

    hosts = {name: fleet.hosts[name] for name in dict.fromkeys(nodes) if name in fleet.hosts}
    return {name: found for name, found in fleet.spread(hosts, ask).items() if isinstance(found, Rules)}


def read(lines: Iterable[str]) -> Rules:
    """Read what the script prints; names that are none of a chain are left out."""
    tables: dict[str, list[str]] = {}
    chains = []
    for line in lines:
        first, _, rest = line.partition(" ")
        if first in ("iptables", "ip6tables"):
            tables.setdefault(first, []).append(rest)
        elif first == "nft" and len(words := rest.split()) == 4 and all(map(_NAME.fullmatch, words)):
            chains.append((words[0], words[1], words[2], words[3]))
    return Rules({name: tuple(found) for name, found in tables.items()}, tuple(chains))


def opening(source: End, target: End, port: int) -> Iterator[tuple[str, str]]:
    """Yield node and command for each chain that keeps `source` from that port of `target`."""
    first = Packet(source.address, target.address, port)
    back = Packet(target.address, source.address, port, answer=True)
    passed: tuple[tuple[End, Side, Packet], ...] = (
        (target, "INPUT", first),
        (source, "OUTPUT", first),
        (target, "OUTPUT", back),
        (source, "INPUT", back),
    )
    for end, side, packet in passed:
        if closed(end, side, packet):
            yield end.node, f"sudo {packet.tables} -I {side} {_words(packet)} -j ACCEPT"
        elif not packet.answer and not end.services & _SERVICES:
            yield from ((end.node, command) for command in _inserted(end, side, packet))


def _words(packet: Packet) -> str:
    return f"-s {packet.source} -d {packet.target} -p tcp --{'s' if packet.answer else 'd'}port {packet.port}"


def _inserted(end: End, side: Side, packet: Packet) -> Iterator[str]:
    """Each chain of nftables has to let it in: one that drops it has the last word."""
    family = "ip6" if ":" in packet.source else "ip"
    for kind, table, chain, hook in end.rules.chains:
        if hook == side and kind in ("inet", family) and not (table == "filter" and chain == side):
            yield (
                f"sudo nft insert rule {kind} {table} {chain} {family} saddr {packet.source} {family} daddr "
                f"{packet.target} tcp dport {packet.port} accept"
            )


def closed(end: End, side: Side, packet: Packet) -> bool:
    """Whether the rules of iptables drop a packet, as far as can be told; chains of a service are the service's."""
    policy = False
    for line in end.rules.tables.get(packet.tables, ()):
        words = _split(line)
        if words[:1] == [f":{side}"]:
            policy = words[1:2] == ["DROP"]
        if words[:2] != ["-A", side] or (fits := _fits(words[2:], packet)) is False:
            continue
        target = _after(words, "-j") or _after(words, "-g")
        if target in ("DROP", "REJECT"):
            return True
        if fits and target in ("ACCEPT", "RETURN"):
            return policy and target == "RETURN"
        if target not in _PASSING and end.services & _SERVICES:
            return False
    return policy


_PASSING = frozenset(("", "ACCEPT", "RETURN", "LOG", "NFLOG", "MARK", "CONNMARK"))
"""Targets after which the next rule is read, at least for packets of which it is not certain that they fit."""


def _split(line: str) -> list[str]:
    try:
        return shlex.split(line)
    except ValueError:
        return []


def _after(words: Sequence[str], option: str) -> str:
    return words[words.index(option) + 1] if option in words[:-1] else ""


def _fits(words: Sequence[str], packet: Packet) -> bool | None:
    """Whether a rule is about such a packet; None: perhaps, it asks for more than is known here."""
    certain, turned = True, False
    rest = iter(words)
    for option in rest:
        if option == "!":
            turned = True
            continue
        if option in ("-j", "-g"):
            break
        if not option.startswith("-"):
            continue
        found = _one(option, next(rest, ""), packet)
        if found is not None and found == turned:
            return False
        certain, turned = certain and found is not None, False
    return certain or None


def _one(option: str, value: str, packet: Packet) -> bool | None:
    """Whether one condition holds; None where that cannot be told."""
    with suppress(ValueError):
        match option:
            case "-m" | "--comment":
                return True
            case "-s":
                return ip_address(packet.source) in ip_network(value, strict=False)
            case "-d":
                return ip_address(packet.target) in ip_network(value, strict=False)
            case "-p":
                return value in ("tcp", "all")
            case "-i" | "-o" if value == "lo":
                return False
            case "--dport" | "--dports":
                return _holds(value, _CHOSEN if packet.answer else packet.port)
            case "--sport" | "--sports":
                return _holds(value, packet.port if packet.answer else _CHOSEN)
            case "--ctstate" | "--state":
                return ("ESTABLISHED" if packet.answer else "NEW") in value.split(",")
            case "--tcp-flags" if value == "FIN,SYN,RST,ACK":
                return not packet.answer
    return None


_CHOSEN = 40_000
"""Stands for the port that a kernel chooses for whoever dials."""


def _holds(ports: str, port: int) -> bool:
    """Whether a port is among `2380`, `2379:2380` or `22,2380`."""
    return any(
        int(first) <= port <= int(last or first)
        for first, _, last in (each.partition(":") for each in ports.split(","))
    )
