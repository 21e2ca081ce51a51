"""Intermediate CAs: one row for each, at every place where it is stored or served. Pure.

No bundle contains them. Leaves must include them, or the leaf cannot be verified.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace

from ...pki import chain
from ...pki.inspect import Leaf
from ...pki.profiles import Kind
from .fitness import DEPLOY, bundle, port
from .on_node import NodeCertificates
from .verdicts import CLIENT_INTERMEDIATE, DISK, LAPTOP, PEER_INTERMEDIATE, WIRE, Flaw, Row, Survey, Validity

_RENEW = "rotate-certs --force"


def intermediates(survey: Survey) -> Iterator[Row]:
    """List the store's intermediates, then each node's; a missing one is a fault."""
    for kinds in ((Kind.SERVER, Kind.CLIENT), (Kind.PEER,)):
        yield from (_row(survey, "-", kinds[0], LAPTOP, leaf) for leaf in _on_laptop(survey, kinds))
    for node in survey.cluster.nodes:
        if seen := survey.nodes.get(node.name):
            # The server and the client certificate share an intermediate: show it once.
            yield from dict.fromkeys(_on_node(survey, seen))


def _row(survey: Survey, node: str, kind: Kind, place: str, leaf: Leaf) -> Row:
    outside = survey.held.authorities.signer(kind).outside if survey.held else survey.cluster.pki.external
    role = PEER_INTERMEDIATE if kind is Kind.PEER else CLIENT_INTERMEDIATE
    return Row(node, role, place, leaf, renew_by=_RENEW if outside else "")


def _on_laptop(survey: Survey, kinds: Sequence[Kind]) -> Iterable[Leaf]:
    """Return the store's intermediates: those of the signing CA, and those of its leaves."""
    if survey.held is None:
        return ()
    found = [*bundle(survey.held.authorities.signer(kinds[0]).intermediates)]
    for (_, kind), credential in survey.held.credentials.items():
        found += _carried(credential.certificate_pem) if kind in kinds else ()
    return dict.fromkeys(found)


def _on_node(survey: Survey, seen: NodeCertificates) -> Iterator[Row]:
    """Compare each chain that a node has or shows with the laptop's copy of the same leaf."""
    for kind, place, pem, lack in _chains(survey, seen):
        there = _carried(pem)
        yield from (_row(survey, seen.node, kind, place, leaf) for leaf in there)
        for leaf in _wanted(survey, seen.node, kind, pem):
            if leaf not in there:
                fault = Flaw(Validity.MISSING, lack, DEPLOY)
                yield replace(_row(survey, seen.node, kind, place, leaf), faults=(fault,))


def _chains(survey: Survey, seen: NodeCertificates) -> Iterator[tuple[Kind, str, bytes | None, str]]:
    """List a node's chains: the kind of leaf, the place, the PEM, and what to say if an intermediate is missing."""
    for kind in Kind:
        lack = f"{kind.stem}.crt lacks this CA, so that certificate cannot be verified"
        yield kind, DISK, seen.pem(f"{kind.stem}.crt"), lack
    for kind in (Kind.SERVER, Kind.PEER):
        served = seen.served(kind)
        if served.certificate and served.carried is not None:
            lack = f"etcd does not send this CA on port {port(survey, kind)}, so its certificate cannot be verified"
            yield kind, f"{WIRE}:{port(survey, kind)}", served.certificate + served.carried, lack


def _carried(pem: bytes | None) -> tuple[Leaf, ...]:
    """Which intermediates lead upwards from the first certificate of a file."""
    read = bundle(pem)
    if not read:
        return ()
    first, *rest = read
    path = chain.upwards(first.certificate, [one.certificate for one in rest])[1:]
    return tuple(one for one in rest if one.certificate in path and not chain.is_root(one.certificate))


def _wanted(survey: Survey, node: str, kind: Kind, pem: bytes | None) -> tuple[Leaf, ...]:
    """Return the intermediates of the store's copy of this leaf; none if the store has another leaf."""
    held = survey.held.credentials.get((node, kind)) if survey.held else None
    own = bundle(held.certificate_pem if held else None)
    read = bundle(pem)
    same = own and read and own[0].fingerprint == read[0].fingerprint
    return _carried(held.certificate_pem) if held and same else ()
