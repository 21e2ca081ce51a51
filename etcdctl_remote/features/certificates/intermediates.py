"""Intermediate CAs: one row for each, at every place where it is stored or served. Pure.

No CA bundle contains an intermediate. So a certificate's file must carry its intermediates, or it cannot be verified.
The class `Leaf` holds the facts of any one certificate, here also of a CA. `survey.generation` is the certificate store.
"""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace

from ...observed.certificates.leaf_checks import DEPLOY, port
from ...observed.certificates.on_node import NodeCertificates
from ...observed.certificates.pem_files import parse_bundle
from ...observed.certificates.report_model import (
    CLIENT_INTERMEDIATE,
    DISK,
    LAPTOP,
    PEER_INTERMEDIATE,
    WIRE,
    Row,
    Survey,
    Validity,
)
from ...pki import chain
from ...pki.inspect import Leaf
from ...pki.profiles import Kind
from ...values.finding import Finding
from ...values.fix import NO_FIX, run

_RENEW = run("rotate-certs", force=True)  # for an external CA, once its owner has a new intermediate


def intermediates(survey: Survey) -> Iterator[Row]:
    """List the store's intermediates, then each node's; a missing one is a fault."""
    for kinds in ((Kind.SERVER, Kind.CLIENT), (Kind.PEER,)):  # the kinds that share a CA
        yield from (_row(survey, "-", kinds[0], LAPTOP, ca) for ca in _on_laptop(survey, kinds))  # no node
    for node in survey.cluster.nodes:
        if on_node := survey.nodes.get(node.name):
            # The server and the client certificate share an intermediate: show it once.
            yield from dict.fromkeys(_on_node(survey, on_node))


def _row(survey: Survey, node: str, kind: Kind, place: str, leaf: Leaf) -> Row:
    store = survey.generation
    is_external = store.authorities.signer(kind).is_external if store else survey.cluster.pki.external
    role = PEER_INTERMEDIATE if kind is Kind.PEER else CLIENT_INTERMEDIATE
    return Row(node, role, place, leaf, renew_by=_RENEW if is_external else NO_FIX)


def _on_laptop(survey: Survey, kinds: Sequence[Kind]) -> Iterable[Leaf]:
    """Return the store's intermediates: those of the signing CA, and those of its leaves."""
    if survey.generation is None:
        return ()
    cas = [*parse_bundle(survey.generation.authorities.signer(kinds[0]).intermediates)]
    for (_, kind), credential in survey.generation.credentials.items():
        if kind in kinds:
            cas += _intermediates_in(credential.certificate_pem)
    return dict.fromkeys(cas)


def _on_node(survey: Survey, on_node: NodeCertificates) -> Iterator[Row]:
    """Compare each chain that a node stores or serves with the store's chain for the same leaf."""
    for kind, place, pem, if_missing in _chains(survey, on_node):
        carried = _intermediates_in(pem)
        yield from (_row(survey, on_node.node, kind, place, ca) for ca in carried)
        for ca in _stored_intermediates(survey, on_node.node, kind, pem):
            if ca not in carried:
                fault = Finding(Validity.MISSING, if_missing, DEPLOY)
                yield replace(_row(survey, on_node.node, kind, place, ca), faults=(fault,))


def _chains(survey: Survey, on_node: NodeCertificates) -> Iterator[tuple[Kind, str, bytes | None, str]]:
    """List a node's chains: the kind of leaf, the place, the PEM, and what to say if an intermediate is missing."""
    for kind in Kind:
        if_missing = f"{kind.stem}.crt lacks this CA, so that certificate cannot be verified"
        yield kind, DISK, on_node.pem(f"{kind.stem}.crt"), if_missing
    for kind in (Kind.SERVER, Kind.PEER):
        served = on_node.served(kind)
        if served.certificate and served.sent_chain is not None:
            if_missing = f"etcd does not send this CA on port {port(survey, kind)}, so its certificate cannot be verified"
            yield kind, f"{WIRE}:{port(survey, kind)}", served.certificate + served.sent_chain, if_missing


def _intermediates_in(pem: bytes | None) -> tuple[Leaf, ...]:
    """Return the intermediates in a file that belong to the chain of its first certificate."""
    certificates = parse_bundle(pem)
    if not certificates:
        return ()
    first, *rest = certificates
    path = chain.upwards(first.certificate, [ca.certificate for ca in rest])[1:]  # without `first`
    return tuple(ca for ca in rest if ca.certificate in path and not chain.is_root(ca.certificate))


def _stored_intermediates(survey: Survey, node: str, kind: Kind, pem: bytes | None) -> tuple[Leaf, ...]:
    """Return the intermediates of the store's copy of this leaf; none if the store has another leaf."""
    credential = survey.generation.credentials.get((node, kind)) if survey.generation else None
    stored = parse_bundle(credential.certificate_pem if credential else None)
    certificates = parse_bundle(pem)
    is_same_leaf = stored and certificates and stored[0].fingerprint == certificates[0].fingerprint
    return _intermediates_in(credential.certificate_pem) if credential and is_same_leaf else ()
