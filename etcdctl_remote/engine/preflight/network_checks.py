"""Turn the network probe's results into findings: what works, what is blocked, and where. Pure.

The *dialler* of a connection is the node that opens it, and the *acceptor* its target. A `Trial` is one tested
connection. It was blocked if its outcome is "refused" or "lost" (no response); `Trial.outcome` lists the others.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import partial

from ...desired.etcd.settings import SKIP_SAN
from ...desired.inventory.model import ClusterSpec, NodeSpec
from ...observed.connectivity.connections import Connection, Trial
from ...observed.connectivity.firewall import HostRules, advise_without_rule, opening_fixes
from ...observed.connectivity.sockets import Source, is_admitted
from ...observed.host.findings import CheckResult, Grade
from ...pki.generation import Generation
from ...pki.profiles import Kind
from ...values.fix import Fix, by_hand, run, steps
from ...values.groups import grouped
from .facts import Facts
from .names import explain_by_address, explain_by_name
from .network_probe import Probe

CHECK = "network"
UNREADABLE_CERTIFICATE = "ALERT_INTERNAL_ERROR"
"""OpenSSL's name for the alert of an etcd that cannot read its own certificate, which it reads at each handshake."""
_REJECTED = ("ALERT_UNKNOWN_CA", "ALERT_BAD_CERTIFICATE")


def network_findings(
    cluster: ClusterSpec, generation: Generation, facts: Mapping[str, Facts], probe: Probe
) -> list[CheckResult]:
    """Turn a probe into findings: one for each blocked port, wrong address or wrong certificate."""
    problems = [
        *blocked_findings(cluster, facts, probe.trials),
        *handshake_findings(trial for trial in probe.trials if not _awaits_signature(generation, trial)),
        *_source_findings(cluster, generation, probe),
        *_untested_findings(cluster, facts, probe),
    ]
    affected = {finding.node for finding in problems}
    tried = {trial.conn.source for trial in probe.trials}
    passed = [name for name in facts if name not in affected and name in tried]
    return [*(_pass_finding(name, probe) for name in passed), *problems]


def _awaits_signature(generation: Generation, trial: Trial) -> bool:
    """Whether a member rejected a new node's placeholder certificate. That is expected until the real one is signed."""
    kind = Kind.PEER if trial.conn.kind == "peer" else Kind.CLIENT
    slot = (trial.conn.source, kind)  # names the dialler's certificate
    return (
        slot in generation.pending_requests
        and slot not in generation.credentials_in_use
        and trial.reason.endswith(_REJECTED)
    )


def _pass_finding(node: str, probe: Probe) -> CheckResult:
    """For a node whose connections all work, say which nodes it reaches and with which source address."""
    outgoing = [trial for trial in probe.trials if trial.conn.source == node and trial.conn.target != node]
    reached = dict.fromkeys(trial.conn.target for trial in outgoing if trial.outcome in ("tls", "connected"))
    handshakes = dict.fromkeys(trial.conn.target for trial in outgoing if trial.outcome == "tls")
    sources = [source for (dialler, _), source in probe.sources.items() if dialler == node]
    addresses = {str(address) for source in sources for address in source.addresses}
    where = f"both ports of {' '.join(reached)}" if reached else "its own client port"
    if len(handshakes) == len(reached):
        where += " over TLS"
    elif handshakes:
        where += f", {' '.join(handshakes)} over TLS"
    if addresses:
        where += f", seen as {', '.join(sorted(addresses))}"
    return CheckResult(node, CHECK, Grade.PASS, f"reaches {where}")


# -- blocked ---------------------------------------------------------------------------------


def blocked_findings(
    cluster: ClusterSpec, facts: Mapping[str, Facts], trials: Iterable[Trial]
) -> Iterator[CheckResult]:
    """Report blocked connections: first those that a wrong address or name explains, then the others, grouped by port."""
    explanations = {
        trial: explain_by_address(cluster, facts, trial.conn) or explain_by_name(cluster, facts, trial.conn)
        for trial in trials
        if trial.outcome in ("refused", "lost")
    }
    yield from dict.fromkeys(filter(None, explanations.values()))
    unexplained = [trial for trial, explanation in explanations.items() if not explanation]
    fixes = _opening_fixes(cluster, facts, [trial.conn for trial in unexplained])
    groups = grouped(
        ((each.conn.target, each.conn.port, each.outcome, each.reason), each.conn) for each in unexplained
    )
    for (target, port, outcome, error), conns in groups.items():
        sources = [cluster.node(conn.source) for conn in conns]
        who = ", ".join(f"{node.name} ({node.bind_address})" for node in sources)
        effect = (
            "drops the packets"
            if outcome == "lost"
            else "rejects the connection, or the address belongs to another machine"
        )
        text = (
            f"port {port} of {target} ({conns[0].host}) cannot be reached from {who}: {error.lower()}; a firewall "
            f"{effect}"
        )
        for node, hint in _opening_hints(cluster, facts, conns, fixes).items():
            yield CheckResult(node, CHECK, Grade.FAIL, text, hint)


def _opening_hints(
    cluster: ClusterSpec, facts: Mapping[str, Facts], conns: Sequence[Connection], fixes: Mapping[str, Fix]
) -> dict[str, Fix]:
    """Say how to open a port, for each host that may block `conns`. Its hint is that in `fixes`, for other ports too."""
    if nodes := _opening_fixes(cluster, facts, conns):
        return {node: fixes[node] for node in nodes}
    target = conns[0].target
    sources = [cluster.node(conn.source).bind_address for conn in conns]
    services = _host_rules(cluster, facts, target).rules.services
    return {target: advise_without_rule(target, services, sources, conns[0].port)}


def _opening_fixes(
    cluster: ClusterSpec, facts: Mapping[str, Facts], conns: Iterable[Connection]
) -> dict[str, Fix]:
    end = partial(_host_rules, cluster, facts)
    return opening_fixes((end(conn.source), end(conn.target), conn.port) for conn in conns)


def _host_rules(cluster: ClusterSpec, facts: Mapping[str, Facts], name: str) -> HostRules:
    return HostRules(name, cluster.node(name).bind_address, facts.get(name, Facts(name)).rules)


# -- the wrong end ---------------------------------------------------------------------------


def handshake_findings(trials: Iterable[Trial]) -> Iterator[CheckResult]:
    """Find connections that reach another process, or an etcd whose certificates are rejected."""
    for trial in trials:
        conn = trial.conn
        if trial.outcome == "certificate" and UNREADABLE_CERTIFICATE in trial.reason.upper():
            cause = f"its certificate files on {conn.target} are missing or unreadable"
            text = f"{conn}: etcd responds without a certificate: {cause}"
            fix = steps("do not restart it", run("deploy").remark("to restore them"))
            yield CheckResult(conn.source, CHECK, Grade.FAIL, text, fix)
        elif trial.outcome == "certificate":
            cause = "Another machine, another process or an etcd with other certificates responds there"
            text = f"{conn}: TLS failed: {trial.reason}. {cause}"
            fix = by_hand(f"check nodes.{conn.target} in the inventory, and `ss -ltnp` on that host")
            yield CheckResult(conn.source, CHECK, Grade.FAIL, text, fix, tls=True)
        elif trial.outcome == "broken":
            text = (
                f"{conn}: connected, but {trial.reason}: something between the hosts accepts connections "
                "but does not forward the data (a proxy, a load balancer, or an MTU problem)"
            )
            yield CheckResult(conn.source, CHECK, Grade.FAIL, text)


# -- the wrong source ------------------------------------------------------------------------


def _source_findings(cluster: ClusterSpec, generation: Generation, probe: Probe) -> Iterator[CheckResult]:
    """Compare each node's source address with its peer certificate, by etcd's own rule."""
    for name in dict.fromkeys(dialler for dialler, _ in probe.sources):
        names = generation.leaf(name, Kind.PEER).names
        acceptors_by_address: dict[str, list[str]] = {}
        for (dialler, acceptor), source in probe.sources.items():
            if dialler == name and not _skips_address_check(cluster.node(acceptor)):
                for address in _rejected_addresses(source, names, probe, acceptor):
                    acceptors_by_address.setdefault(address, []).append(acceptor)
        for address, acceptors in acceptors_by_address.items():
            certain = all(probe.sources[name, acceptor].certain for acceptor in acceptors)
            certified = ", ".join(sorted(san for san in names if not san.startswith("urn:")))
            text = (
                f"{', '.join(acceptors)} {'sees' if len(acceptors) == 1 else 'see'} {name} as {address}"
                f"{'' if certain else ' (uncertain)'}, which is not in its peer certificate ({certified}), so etcd "
                "would reject its connections. The cause is NAT or another interface"
            )
            fix = by_hand(f"set `nodes.{name}.names: [{address}]`").or_else("fix the route or `address`")
            yield CheckResult(name, CHECK, Grade.FAIL if certain else Grade.WARN, text, fix)


def _rejected_addresses(source: Source, names: Iterable[str], probe: Probe, acceptor: str) -> list[str]:
    """List the source addresses that the acceptor's etcd would reject for a certificate with these names."""
    resolved = probe.resolved.get(acceptor, frozenset())
    return sorted(
        str(address) for address in source.addresses if not is_admitted(address, tuple(names), resolved)
    )


def _skips_address_check(node: NodeSpec) -> bool:
    return any(node.settings.get(flag) == "true" for flag in SKIP_SAN)


# -- not probed ------------------------------------------------------------------------------


def _untested_findings(
    cluster: ClusterSpec, facts: Mapping[str, Facts], probe: Probe
) -> Iterator[CheckResult]:
    ports = {"client": cluster.ports.client, "peer": cluster.ports.peer}
    for (node, kind), why in probe.unprobed.items():
        text = f"port {ports[kind]} cannot be tested: {why}"
        yield CheckResult(node, CHECK, Grade.WARN, text)
    for node, why in probe.table_errors.items():
        text = f"the source addresses of connections from and to this host cannot be checked: {why}"
        yield CheckResult(node, CHECK, Grade.WARN, text)
    for absent in cluster.nodes:
        if absent.name not in facts:
            text = "cannot be tested: the host could not be inspected"
            yield CheckResult(absent.name, CHECK, Grade.WARN, text)
    yield from _warnings(
        probe,
        "waiting",
        "etcd has the port open but does not respond yet (it waits for a quorum, or it hangs)",
    )
    yield from _warnings(probe, "tcp", "connected, but TLS cannot be tested: sshd forbids forwarding")
    for trial in probe.trials:
        if trial.outcome == "unknown":
            yield CheckResult(
                trial.conn.source, CHECK, Grade.WARN, f"{trial.conn} cannot be tested: {trial.reason}"
            )


def _warnings(probe: Probe, outcome: str, text: str) -> Iterator[CheckResult]:
    """Give one warning for each source node, naming all its connections with this outcome."""
    trials_by_source = grouped((each.conn.source, each) for each in probe.trials if each.outcome == outcome)
    for source, trials in trials_by_source.items():
        targets = ", ".join(f"{trial.conn.target}:{trial.conn.port}" for trial in trials)
        yield CheckResult(source, CHECK, Grade.WARN, f"to {targets}: {text}")
