"""What `status` says about the age of certificates. `pki/reasons.py` decides what is due, as for `rotate-certs`."""

from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import replace
from datetime import UTC, datetime

from ...desired.inventory.model import ClusterSpec, TlsSpec
from ...engine.session.session import Session
from ...errors import Problem
from ...observed.certificates.on_node import NodeCertificates
from ...observed.certificates.pem_files import parse_bundle
from ...pki.clients.issued import for_listing, read_register
from ...pki.generation import Generation
from ...pki.inspect import Leaf
from ...pki.profiles import Kind
from ...pki.reading import root_of
from ...pki.reasons import is_due, needs_attention
from ...values.finding import Finding, consequences
from ...values.fix import run

Leaves = Mapping[Kind, Leaf]


def _used_leaves(on_node: NodeCertificates, tls: TlsSpec) -> Leaves:
    """Return the certificates on a node's disk. Those of a port without TLS are unused."""
    kinds = (kind for kind in Kind if (tls.peers if kind is Kind.PEER else tls.clients) != "off")
    return {kind: leaf for kind in kinds for leaf in parse_bundle(on_node.pem(f"{kind.stem}.crt"))[:1]}


def days_left(on_node: NodeCertificates, tls: TlsSpec) -> int | None:
    """Return the days until the first certificate on the node's disk expires."""
    expiries = [leaf.not_after for leaf in _used_leaves(on_node, tls).values()]
    expiries += [file.leaf.not_after for file in on_node.attached_files if file.leaf and file.is_used]
    return (min(expiries) - datetime.now(UTC)).days if expiries else None


def advise_renewal(
    session: Session, on_disk: Mapping[str, NodeCertificates], now: datetime
) -> Iterator[Finding]:
    """Name the nodes and clients with a certificate that is due, or that ends with its CA soon."""
    generation = session.certs.readable()
    for node, on_node in on_disk.items():
        leaves = _used_leaves(on_node, session.observer.running(node).tls)
        if advice := _advise(node, leaves, generation, now):
            yield replace(advice, nodes=(node,), yields_to=consequences([node], "certificate-expired"))
    for client, leaf in _client_leaves(session.cluster, generation, now).items():
        if advice := _advise(f"client {client}", {Kind.CLIENT: leaf}, generation, now):
            yield advice


def _advise(owner: str, leaves: Leaves, generation: Generation | None, now: datetime) -> Finding | None:
    for kind, leaf in sorted(leaves.items(), key=lambda pair: pair[1].not_after):
        ca_end = generation.authorities.signer(kind).not_after if generation else None
        days = leaf.days_left(now)
        problem = f"{owner}: a certificate {f'expires in {days} days' if days >= 0 else 'has expired'}"
        if is_due(leaf, ca_end, now):
            return Finding("certificate-expiring", problem, run("rotate-certs").remark("to renew it"))
        if needs_attention(leaf, now):
            return Finding("certificate-expiring", f"{problem}, with its CA", run("rotate-certs", ca=True))
    return None


def _client_leaves(cluster: ClusterSpec, generation: Generation | None, now: datetime) -> dict[str, Leaf]:
    """Return the store's certificates of the inventory's clients. `certs` reports a register that cannot be read."""
    names = {client.name for client in cluster.clients}
    if generation and names:
        revoked = generation.revocations.serials
        with suppress(Problem):
            return {
                entry.name: entry.leaf
                for entry in for_listing(read_register(root_of(cluster)), revoked, now)
                if entry.from_inventory and entry.name in names and entry.leaf.serial not in revoked
            }
    return {}
