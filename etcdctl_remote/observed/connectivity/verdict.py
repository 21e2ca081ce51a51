"""Apply the rules in the order in which a connection is made. Report each cause, but not its consequences. Pure.

1. The member starts with its settings and its files: `tls_files`, `start_rules`.
2. It listens where it is advertised, and has room for connections: `path_rules`.
3. Each peer reaches it, with its own names, routes and environment: `path_rules`, `firewall_rules`.
4. TLS succeeds in both directions: `tls_rules`.
5. The members are one cluster, and enough for a quorum: `identity_rules`, `member_list_rules`. `status` then tests a write.
6. A client on another host can connect to each advertised URL: the same rules as for a peer.
"""

from collections.abc import Collection, Iterable, Iterator
from dataclasses import replace

from ...values.basis import Basis
from ...values.finding import Finding, Trait
from . import identity_rules, path_rules, start_rules, tls_files, tls_rules
from .evidence import ConnectionEvidence, MemberFacts
from .firewall_rules import firewall_causes
from .member_list_rules import absent_voters_cause, former_url_causes, unjoined_cause
from .path_rules import Hop
from .setup import Port


def find_causes(evidence: ConnectionEvidence, explained: Collection[str] = ()) -> list[Finding]:
    """List the causes, those between the members first. The `explained` nodes have a known cause, and are left out."""
    members = [member for member in evidence.members.values() if member.node not in explained]
    own = [cause for member in members for cause in _own_causes(evidence, member)]
    own += (cause for cause in identity_rules.other_clusters(evidence) if cause.node not in explained)
    certificates = list(tls_rules.certificate_causes(evidence))
    if former_urls := former_url_causes(evidence):  # the failed connections are only its consequences
        return [*own, *former_urls, *certificates]
    settled = {*explained, *_nodes(own, Port.PEER)}  # nodes whose trouble is explained by now
    causes = own + _port_causes(evidence, Port.PEER, settled, certificates)
    settled |= {cause.node for cause in causes}
    causes += _port_causes(evidence, Port.CLIENT, settled, certificates)
    victims = {node for cause in causes for node in cause.victims}
    unexplained = [member for member in members if member.node not in victims]
    causes += filter(None, (absent_voters_cause(evidence, member) for member in unexplained))
    causes += filter(None, (start_rules.stalled_cause(evidence, member) for member in unexplained))
    return sorted(_distinct(causes), key=lambda cause: cause.has(Trait.CLIENT_PORT))


def _own_causes(evidence: ConnectionEvidence, member: MemberFacts) -> list[Finding]:
    """Find what is wrong on a member's own host. A file that cannot be loaded explains its exit."""
    files = list(tls_files.unloadable_files(member))
    start = None if _nodes(files, Port.PEER) else start_rules.start_cause(evidence, member)
    causes = [*files, *filter(None, (path_rules.file_limit_fault(member), start))]
    return causes or list(filter(None, [unjoined_cause(evidence, member)]))


def _nodes(causes: Iterable[Finding], side: Port) -> set[str]:
    return {cause.node for cause in causes if cause.has(side.trait)}


def _port_causes(
    evidence: ConnectionEvidence, side: Port, settled: Collection[str], certificates: list[Finding]
) -> list[Finding]:
    """Judge the connections to one port. The `settled` nodes have a known cause already, and are left out.

    A wrong certificate is reported instead of the handshakes that it makes fail, unless the node's URL is wrong.
    """
    causes = []
    blocked = []
    certificates = [cause for cause in certificates if cause.has(side.trait)]
    with_wrong_certificate = _nodes(certificates, side)
    confirmed: set[str] = set()  # the nodes at which a failed handshake confirms a wrong certificate
    for hop in _hops(evidence, side, settled):
        ends = {hop.source.node, hop.target.node} if side is Port.PEER else {hop.target.node}
        cause = path_rules.proxy_fault(hop) if hop.attempt.works else path_rules.first_fault(hop)
        is_consequence = (
            cause is not None and cause.has(Trait.CERTIFICATES) and bool(ends & with_wrong_certificate)
        )
        if is_consequence:
            confirmed |= ends
        from_own_host = hop.source is hop.target and len(evidence.members) > 1
        if cause and not (is_consequence or from_own_host):  # only failures from other hosts count
            causes.append(cause)
        elif not cause and path_rules.is_blocked(hop):
            blocked.append(hop)
    with_wrong_url = {cause.node for cause in causes if cause.topic in (side.advertise, side.listen)}
    remaining = [
        _with_peers(evidence, replace(cause, basis=Basis.SEEN) if cause.node in confirmed else cause)
        for cause in certificates
        if cause.node not in {*settled, *with_wrong_url}
    ]
    return [*causes, *firewall_causes(blocked, side), *remaining]


def _with_peers(evidence: ConnectionEvidence, cause: Finding) -> Finding:
    """Without a quorum, count all running members as victims of a wrong peer certificate or CA."""
    has_quorum = any(member.observed.health.serves_reads for member in evidence.members.values())
    if cause.has(Trait.CLIENT_PORT) or has_quorum:
        return cause
    return replace(cause, victims=frozenset(name for name, member in evidence.members.items() if member.runs))


def _hops(evidence: ConnectionEvidence, side: Port, settled: Collection[str]) -> Iterator[Hop]:
    """List the connections to judge. A client URL works if one other host can connect: a firewall may admit only some."""
    attempts = [attempt for attempt in evidence.attempts if attempt.path.side is side]
    from_others = [attempt for attempt in attempts if attempt.path.source != attempt.path.target] or attempts
    reached = {(attempt.path.target, attempt.path.url) for attempt in from_others if attempt.works}
    linked = {(attempt.path.source, attempt.path.target) for attempt in attempts if attempt.works}
    for attempt in sorted(attempts, key=lambda attempt: attempt not in from_others):  # other hosts first
        path = attempt.path
        if path.target in settled:
            continue
        if side is Port.CLIENT and (path.target, path.url) in reached:
            continue
        if side is Port.PEER and path.source in settled:
            continue
        if side is Port.PEER and not attempt.works and (path.source, path.target) in linked:
            continue  # etcd goes on to the member's next URL
        yield Hop(evidence, attempt)


def _distinct(causes: Iterable[Finding]) -> list[Finding]:
    """Keep one cause for each node and topic, with the victims of all: the first proven one, or else the first."""
    first: dict[tuple[str, str], Finding] = {}
    for cause in causes:
        earlier = first.setdefault((cause.node, cause.topic), cause)
        better = cause if cause.basis.is_decisive and not earlier.basis.is_decisive else earlier
        first[cause.node, cause.topic] = replace(better, victims=earlier.victims | cause.victims)
    return list(first.values())
