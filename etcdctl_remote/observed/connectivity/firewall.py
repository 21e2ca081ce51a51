"""The firewall commands that open a blocked port. Rules are read from the hosts only if a port is blocked.

Either end can block a connection, for incoming or outgoing packets, so all four chains that it passes are checked.
A host's rules decide which commands are shown, but their text is never copied into a command.
"""

import re
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from typing import Literal

from ... import scripts
from ...remote.fleet import Fleet
from ...remote.host import Command
from ...values.fix import NO_FIX, Fix, by_hand, on_host, steps
from ...values.groups import grouped

Side = Literal["INPUT", "OUTPUT"]

READ_RULES = Command(
    scripts.load("preflight/firewall"), about="read the firewall rules", writes=False, timeout=10
)

SAVE_RULES_ADVICE = steps(
    NO_FIX.then("save the rules in that host's usual way, or a reboot restores the old ones"),
    "if the port stays closed, open it in the firewall between the hosts",
)

_NAME = re.compile(r"[A-Za-z_][A-Za-z0-9_-]{0,63}")
_TARGET = re.compile(r" -[jg] (\S+)")
_NON_FINAL = frozenset(("", "ACCEPT", "RETURN", "LOG", "NFLOG", "MARK", "CONNMARK"))
"""Rule targets that neither drop a packet nor jump into another chain."""
SERVICES = frozenset(("ufw", "firewalld"))
"""Firewall services that keep their rules in their own chains."""


@dataclass(frozen=True)
class Rules:
    """One host's rules for incoming and outgoing packets."""

    tables: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    """The lines of `iptables-save`, by program: `iptables` or `ip6tables`."""
    chains: tuple[tuple[str, str, str, str], ...] = ()
    """Chains of nftables that may drop something: family, table, name, side."""
    services: frozenset[str] = frozenset()
    """Those of `SERVICES` that are active."""


@dataclass(frozen=True)
class Packet:
    """One packet of a connection: the first, or an answer to it."""

    source: str
    target: str
    port: int
    """The port on the host that accepts the connection."""
    answer: bool = False

    @property
    def tables(self) -> str:
        """The program that filters such packets."""
        return "ip6tables" if ":" in self.source else "iptables"


@dataclass(frozen=True)
class HostRules:
    """One end of a connection: the host, and its rules."""

    node: str
    address: str
    rules: Rules = Rules()


def read_rules(fleet: Fleet, nodes: Iterable[str]) -> dict[str, Rules]:
    """Read the rules of these hosts. A host that fails is left out."""
    hosts = {name: fleet.hosts[name] for name in dict.fromkeys(nodes) if name in fleet.hosts}
    rules, _ = fleet.ask(hosts, lambda host: read(host.run(READ_RULES).text.splitlines()), READ_RULES.about)
    return rules


def read(lines: Iterable[str]) -> Rules:
    """Parse lines of `iptables RULE`, `service NAME` and `nft FAMILY TABLE CHAIN SIDE`. Invalid names are left out."""
    tables: dict[str, list[str]] = {}
    chains = []
    services = set()
    for line in lines:
        program, _, rest = line.partition(" ")
        if program in ("iptables", "ip6tables"):
            tables.setdefault(program, []).append(rest)
        elif program == "service" and rest in SERVICES:
            services.add(rest)
        elif program == "nft" and len(words := rest.split()) == 4 and all(map(_NAME.fullmatch, words)):
            family, table, chain, side = words
            chains.append((family, table, chain, side))
    return Rules({name: tuple(rules) for name, rules in tables.items()}, tuple(chains), frozenset(services))


def opening_commands(source: HostRules, target: HostRules, port: int) -> Iterator[tuple[str, str]]:
    """Yield node and command for each chain that may keep `source` from that port of `target`."""
    request = Packet(source.address, target.address, port)
    answer = Packet(target.address, source.address, port, answer=True)
    checkpoints: tuple[tuple[HostRules, Side, Packet], ...] = (
        (target, "INPUT", request),
        (source, "OUTPUT", request),
        (target, "OUTPUT", answer),
        (source, "INPUT", answer),
    )
    for end, side, packet in checkpoints:
        if may_drop(end, side, packet):
            yield end.node, f"sudo {packet.tables} -I {side} {_iptables_match(packet)} -j ACCEPT"
        elif not packet.answer and not end.rules.services:  # otherwise see `advise_without_rule`
            yield from ((end.node, command) for command in _nft_commands(end, side, packet))


def opening_fixes(connections: Iterable[tuple[HostRules, HostRules, int]]) -> dict[str, Fix]:
    """Say how each host whose rules may block these connections opens them. Each is a source, a target and a port."""
    commands = grouped(dict.fromkeys(pair for each in connections for pair in opening_commands(*each)))
    return {node: steps(on_host(node, "; ".join(own)), SAVE_RULES_ADVICE) for node, own in commands.items()}


def advise_without_rule(node: str, services: Collection[str], sources: Iterable[str], port: int) -> Fix:
    """Give the ufw or firewalld commands that open a port, if one of the two is active."""
    addresses = list(dict.fromkeys(sources))
    rule = "firewall-cmd --permanent --add-rich-rule='rule family={} source address={} port port={} protocol=tcp accept'"
    if "ufw" in services:
        commands = [f"ufw allow from {address} to any port {port} proto tcp" for address in addresses]
    elif "firewalld" in services:
        commands = [rule.format("ipv6" if ":" in address else "ipv4", address, port) for address in addresses]
        commands.append("firewall-cmd --reload")
    else:
        return by_hand(
            f"open port {port} in the firewall between the hosts, because no rule that blocks it was found on {node}"
        ).or_else("check `nft list ruleset` and `iptables -S` on that host")
    return on_host(node, "; ".join(f"sudo {command}" for command in commands))


def _iptables_match(packet: Packet) -> str:
    port_flag = "--sport" if packet.answer else "--dport"
    return f"-s {packet.source} -d {packet.target} -p tcp {port_flag} {packet.port}"


def _nft_commands(end: HostRules, side: Side, packet: Packet) -> Iterator[str]:
    """Yield a command for every nftables chain, because a drop in any one of them is final."""
    family = "ip6" if ":" in packet.source else "ip"
    for kind, table, chain, hook in end.rules.chains:
        # The chains INPUT and OUTPUT of the table `filter` belong to iptables, and `may_drop` has judged them.
        if hook == side and kind in ("inet", family) and not (table == "filter" and chain == side):
            yield (
                f"sudo nft insert rule {kind} {table} {chain} {family} saddr {packet.source} {family} daddr "
                f"{packet.target} tcp dport {packet.port} accept"
            )


def may_drop(end: HostRules, side: Side, packet: Packet) -> bool:
    """Whether a chain of iptables may drop a packet. Chains that ufw or firewalld manages do not count.

    Most conditions of a rule are not evaluated. A false alarm is harmless: the ACCEPT rule that is then suggested opens
    only what etcd needs anyway.
    """
    rules = end.rules.tables.get(packet.tables, ())
    for rule in rules:
        if not rule.startswith(f"-A {side} "):
            continue
        match = _TARGET.search(rule)
        target = match[1] if match else ""
        if packet.answer and "--dport" in rule:  # an answer goes to a random port
            continue
        if target in ("DROP", "REJECT"):
            return True
        if packet.answer and target == "ACCEPT" and "ESTABLISHED" in rule:
            return False
        if target not in _NON_FINAL and end.rules.services:  # a jump into a chain of ufw or firewalld
            return False
    return any(rule.startswith(f":{side} DROP") for rule in rules)  # the chain's policy
