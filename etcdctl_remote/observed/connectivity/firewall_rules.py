"""Blame a firewall for the connections that do not reach a listener, and say how to open it. Pure."""

from collections.abc import Iterator, Sequence
from dataclasses import replace

from ...values.finding import Finding
from ...values.fix import Fix
from ...values.groups import grouped
from ...values.quantities import join_words
from .attempt import Reach
from .firewall import HostRules, Rules, advise_without_rule, opening_fixes
from .path_rules import Hop
from .setup import Port


def firewall_causes(blocked: Sequence[Hop], side: Port) -> Iterator[Finding]:
    """Yield a cause for each host whose rules may block these connections. If no rule does, blame the target."""
    hops = grouped((node, hop) for hop in blocked for node in _opening_fixes([hop]) or [hop.target.node])
    fixes = _opening_fixes(blocked)
    for node, node_hops in sorted(hops.items()):
        if not (fix := fixes.get(node)):
            sources = [_source_end(hop).address for hop in node_hops]
            first = node_hops[0]
            fix = advise_without_rule(node, _target_end(first).rules.services, sources, first.url.port)
        code = "no-peer-link" if side is Port.PEER else "client-port-closed"
        finding = Finding(code, _describe(node_hops), fix, topic=f"firewall {side}", traits=side.trait)
        yield replace(finding.on(node), victims=_victims(node_hops, side))


def _opening_fixes(hops: Sequence[Hop]) -> dict[str, Fix]:
    return opening_fixes((_source_end(hop), _target_end(hop), hop.url.port) for hop in hops)


def _source_end(hop: Hop) -> HostRules:
    route = hop.attempt.route
    address = (route and route.source) or min(hop.source.host.addresses, key=str, default="")
    return HostRules(hop.source.node, str(address), hop.evidence.rules.get(hop.source.node, Rules()))


def _target_end(hop: Hop) -> HostRules:
    address = hop.attempt.address or ""
    return HostRules(hop.target.node, str(address), hop.evidence.rules.get(hop.target.node, Rules()))


def _describe(hops: Sequence[Hop]) -> str:
    sources = grouped(((hop.url.port, hop.target.node), hop.source.node) for hop in hops)
    ways = (
        f"port {port} of {target} cannot be reached from {join_words(nodes)}"
        for (port, target), nodes in sources.items()
    )
    drops = any(hop.attempt.reply.outcome is Reach.TIMEOUT for hop in hops)
    effect = "drops the packets" if drops else "rejects the connection"
    return f"{'; '.join(ways)}, although etcd listens there, so a firewall {effect}"


def _victims(hops: Sequence[Hop], side: Port) -> frozenset[str]:
    """Name the nodes that look unhealthy. A closed client port has that effect only if their own host is blocked too."""
    if side is Port.CLIENT:
        return frozenset(hop.target.node for hop in hops if hop.source is hop.target)
    return frozenset(member.node for hop in hops for member in (hop.source, hop.target))
