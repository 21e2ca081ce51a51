"""What the network probe saw means: what passes, what is blocked, and by whom. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence

from ..desired.inventory.model import ClusterSpec, NodeSpec
from ..observed.findings import Finding, Result
from ..pki.generation import Generation
from ..pki.profiles import Kind
from .connections import Connection, Trial
from .facts import Facts
from .firewall import End, opening
from .network import Probe
from .sockets import Source, admitted

CHECK = "network"
UNREAD = "ALERT_INTERNAL_ERROR"
"""What OpenSSL calls the answer of an etcd that cannot read its own certificate: it does so at each handshake."""
SKIP_SAN = ("peer-skip-client-san-verification", "experimental-peer-skip-client-san-verification")


def reach(
    cluster: ClusterSpec, generation: Generation, facts: Mapping[str, Facts], probe: Probe
) -> list[Finding]:
    """Turn a probe into findings: one for each blocked port, wrong address or wrong certificate."""
    found = [
        *blocked(cluster, facts, probe.trials),
        *mistaken(probe.trials),
        *_sources(cluster, generation, probe),
        *_unprobed(cluster, facts, probe),
    ]
    bad = {finding.node for finding in found}
    return [*(_good(name, probe) for name in facts if name not in bad and _tried(name, probe)), *found]


def _tried(node: str, probe: Probe) -> bool:
    return any(trial.way.source == node for trial in probe.trials)


def _good(node: str, probe: Probe) -> Finding:
    """Say what a node whose every way works reaches, and as whom."""
    others, shook = (
        dict.fromkeys(
            trial.way.target
            for trial in probe.trials
            if trial.way.source == node != trial.way.target and trial.outcome in outcomes
        )
        for outcomes in (("tls", "connected"), ("tls",))
    )
    seen = {str(a) for (one, _), source in probe.sources.items() if one == node for a in source.addresses}
    where = f"both ports of {' '.join(others)}" if others else "its own client port"
    if len(shook) == len(others):
        where += " over TLS"
    elif shook:
        where += f", {' '.join(shook)} over TLS"
    return Finding(node, CHECK, Result.PASS, f"reaches {where}{_as(sorted(seen))}")


def _as(seen: list[str]) -> str:
    return f", seen as {', '.join(seen)}" if seen else ""


# -- blocked ---------------------------------------------------------------------------------


def blocked(cluster: ClusterSpec, facts: Mapping[str, Facts], trials: Iterable[Trial]) -> Iterator[Finding]:
    """Group by the port that is not reached: one rule on its host opens it to all."""
    groups: dict[tuple[str, int, str, str], list[Connection]] = {}
    shut = [trial for trial in trials if trial.outcome in ("refused", "lost")]
    commands = _commands(cluster, facts, [trial.way for trial in shut])
    for trial in shut:
        key = (trial.way.target, trial.way.port, trial.outcome, trial.seen)
        groups.setdefault(key, []).append(trial.way)
    for (target, port, outcome, seen), ways in groups.items():
        sources = [cluster.node(way.source) for way in ways]
        who = ", ".join(f"{node.name} ({node.bind})" for node in sources)
        what = (
            "drops the packets"
            if outcome == "lost"
            else "rejects them, or the address leads to another machine"
        )
        text = (
            f"port {port} of {target} ({ways[0].host}) cannot be reached from {who}: {seen.lower()}; a firewall "
            f"{what}. "
        )
        for node, way_in in _ways_in(cluster, facts, ways, commands).items():
            yield Finding(node, CHECK, Result.FAIL, text + way_in)


def _ways_in(
    cluster: ClusterSpec,
    facts: Mapping[str, Facts],
    ways: Sequence[Connection],
    commands: Mapping[str, Sequence[str]],
) -> dict[str, str]:
    """Say what opens a port, by host, which is told all of its `commands` at once; else as its firewall is told."""
    if not (nodes := _commands(cluster, facts, ways)):
        target, sources = ways[0].target, [cluster.node(way.source) for way in ways]
        return {target: open_port(facts.get(target), sources, ways[0].port)}
    saved = (
        "then save the rules as that host does, or a reboot brings back the old ones. "
        "If the port stays closed, open it in the firewall between the hosts"
    )
    return {node: f"On {node}: `{'; '.join(commands[node])}`; {saved}" for node in nodes}


def _commands(
    cluster: ClusterSpec, facts: Mapping[str, Facts], ways: Iterable[Connection]
) -> dict[str, list[str]]:
    """List by host what opens these ways, in each chain that may close them."""
    found: dict[str, dict[str, None]] = {}
    for way in ways:
        source, target = _end(cluster, facts, way.source), _end(cluster, facts, way.target)
        for node, command in opening(source, target, way.port):
            found.setdefault(node, {})[command] = None
    return {node: list(commands) for node, commands in found.items()}


def _end(cluster: ClusterSpec, facts: Mapping[str, Facts], name: str) -> End:
    found = facts.get(name)
    address = cluster.node(name).bind
    return End(name, address, found.firewalls, found.rules) if found else End(name, address)


def open_port(target: Facts | None, sources: Iterable[NodeSpec], port: int) -> str:
    """Say how ufw or firewalld is told to let it in, if one of them is active."""
    froms = [node.bind for node in sources]
    active = target.firewalls if target else frozenset()
    rich = "firewall-cmd --permanent --add-rich-rule='rule family={} source address={} port port={} protocol=tcp accept'"
    commands = {
        "ufw": [f"ufw allow from {one} to any port {port} proto tcp" for one in froms],
        "firewalld": [
            *(rich.format("ipv6" if ":" in one else "ipv4", one, port) for one in froms),
            "firewall-cmd --reload",
        ],
    }
    chosen = [name for name in commands if name in active]
    where = target.node if target else "the target"
    if chosen:
        return f"On {where}: " + "; ".join(commands[chosen[0]])
    return (
        f"No rule that closes it was found on {where}: open it in the firewall between the hosts, "
        "or look at `nft list ruleset` and `iptables -S` there"
    )


# -- the wrong end ---------------------------------------------------------------------------


def mistaken(trials: Iterable[Trial]) -> Iterator[Finding]:
    """Find the ways at whose end somebody else answers, or etcd with certificates that are not taken."""
    for trial in trials:
        if trial.outcome == "certificate" and UNREAD in trial.seen.upper():
            text = (
                f"{trial.way}: etcd answers there without a certificate: its files on {trial.way.target} are gone, or "
                "it may not read them. Do not restart it: `deploy` puts them back"
            )
            yield Finding(trial.way.source, CHECK, Result.FAIL, text)
        elif trial.outcome == "certificate":
            text = (
                f"{trial.way}: TLS failed: {trial.seen}. Another machine or process answers there, or an etcd with "
                f"other certificates: see nodes.{trial.way.target} in the inventory, and `ss -ltnp` on that host"
            )
            yield Finding(trial.way.source, CHECK, Result.FAIL, text, tls=True)
        elif trial.outcome == "broken":
            text = (
                f"{trial.way}: connected, but {trial.seen}: something in between takes connections "
                "and does not pass them on (a proxy, a load balancer, or packets too big for the path: MTU)"
            )
            yield Finding(trial.way.source, CHECK, Result.FAIL, text)


# -- the wrong source ------------------------------------------------------------------------


def _sources(cluster: ClusterSpec, generation: Generation, probe: Probe) -> Iterator[Finding]:
    """Hold what acceptors see against the dialler's peer certificate, by etcd's own rule."""
    for name in dict.fromkeys(dialler for dialler, _ in probe.sources):
        names = generation.leaf(name, Kind.PEER).names
        strange: dict[str, list[str]] = {}
        for (dialler, acceptor), source in probe.sources.items():
            if dialler == name and not _lenient(cluster.node(acceptor)):
                for text in _refused(source, names, probe, acceptor):
                    strange.setdefault(text, []).append(acceptor)
        for seen, acceptors in strange.items():
            certain = all(probe.sources[name, acceptor].certain for acceptor in acceptors)
            listed = ", ".join(sorted(one for one in names if not one.startswith("urn:")))
            text = (
                f"{', '.join(acceptors)} {'sees' if len(acceptors) == 1 else 'see'} {name} as {seen}"
                f"{'' if certain else ' (or one of these)'}, which its peer certificate ({listed}) does not name: "
                f"etcd would turn it away. NAT, or another interface: set `nodes.{name}.names: [{seen}]`, "
                "or mend the route or `address`"
            )
            yield Finding(name, CHECK, Result.FAIL if certain else Result.WARN, text)


def _refused(source: Source, names: Iterable[str], probe: Probe, acceptor: str) -> list[str]:
    known = probe.resolved.get(acceptor, frozenset())
    return sorted(str(one) for one in source.addresses if not admitted(one, tuple(names), known))


def _lenient(node: NodeSpec) -> bool:
    return any(node.settings.get(flag) == "true" for flag in SKIP_SAN)


# -- not probed ------------------------------------------------------------------------------


def _unprobed(cluster: ClusterSpec, facts: Mapping[str, Facts], probe: Probe) -> Iterator[Finding]:
    ports = {"client": cluster.ports.client, "peer": cluster.ports.peer}
    for (node, kind), why in probe.unprobed.items():
        text = f"port {ports[kind]} cannot be probed: {why}"
        yield Finding(node, CHECK, Result.WARN, text)
    for node, why in probe.untold.items():
        text = f"under which address others see it, and it sees them, cannot be probed: {why}"
        yield Finding(node, CHECK, Result.WARN, text)
    for absent in cluster.nodes:
        if absent.name not in facts:
            text = "cannot be probed: nothing is known of the host"
            yield Finding(absent.name, CHECK, Result.WARN, text)
    yield from _half(
        probe, "waiting", "its etcd holds the port and does not answer yet (it waits for a quorum)"
    )
    yield from _half(probe, "tcp", "connected, but TLS cannot be probed: sshd forbids forwarding")
    for trial in probe.trials:
        if trial.outcome == "unknown":
            yield Finding(trial.way.source, CHECK, Result.WARN, f"{trial.way} cannot be probed: {trial.seen}")


def _half(probe: Probe, outcome: str, text: str) -> Iterator[Finding]:
    """One warning for each node that dialled, naming all the ways it concerns."""
    ways: dict[str, list[Trial]] = {}
    for trial in probe.trials:
        if trial.outcome == outcome:
            ways.setdefault(trial.way.source, []).append(trial)
    for source, trials in ways.items():
        to = ", ".join(f"{trial.way.target}:{trial.way.port}" for trial in trials)
        yield Finding(source, CHECK, Result.WARN, f"to {to}: {text}")
