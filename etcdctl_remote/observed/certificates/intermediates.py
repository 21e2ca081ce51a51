"""CAs between the root and the leaves: a row for each at every place where it lies or is shown. Pure.

No bundle holds them. Leaves carry them, and a leaf that is shown without them is trusted by nobody.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace

from ...pki import chain
from ...pki.inspect import Leaf
from ...pki.profiles import Kind
from .fitness import DEPLOY, bundle, port
from .on_node import NodeCertificates
from .verdicts import CLIENT_INTERMEDIATE, DISK, LAPTOP, PEER_INTERMEDIATE, WIRE, Fault, Row, Survey, Verdict

_ANEW = "rotate-certs --force"


def intermediates(survey: Survey) -> Iterator[Row]:
    """List them, with what is missing as a fault: those of the laptop, then node by node."""
    for kinds in ((Kind.SERVER, Kind.CLIENT), (Kind.PEER,)):
        yield from (_row(survey, "-", kinds[0], LAPTOP, leaf) for leaf in _on_laptop(survey, kinds))
    for node in survey.cluster.nodes:
        if seen := survey.nodes.get(node.name):
            # Server and client certificate carry the same one: it is one row.
            yield from dict.fromkeys(_on_node(survey, seen))


def _row(survey: Survey, node: str, kind: Kind, place: str, leaf: Leaf) -> Row:
    outside = survey.held.authorities.signer(kind).outside if survey.held else survey.cluster.pki.external
    role = PEER_INTERMEDIATE if kind is Kind.PEER else CLIENT_INTERMEDIATE
    return Row(node, role, place, leaf, anew=_ANEW if outside else "")


def _on_laptop(survey: Survey, kinds: Sequence[Kind]) -> Iterable[Leaf]:
    """What stands above the signing CA's key, and behind the leaves that are held."""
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
                fault = Fault(Verdict.MISSING, lack, DEPLOY)
                yield replace(_row(survey, seen.node, kind, place, leaf), faults=(fault,))


def _chains(survey: Survey, seen: NodeCertificates) -> Iterator[tuple[Kind, str, bytes | None, str]]:
    """List a node's chains: the kind of leaf, the place, the PEM, and what to say if an intermediate is missing."""
    for kind in Kind:
        lack = f"{kind.stem}.crt lacks it: who is shown that certificate cannot verify it"
        yield kind, DISK, seen.pem(f"{kind.stem}.crt"), lack
    for kind in (Kind.SERVER, Kind.PEER):
        served = seen.served(kind)
        if served.certificate and served.carried is not None:
            lack = f"etcd does not show it on {port(survey, kind)}: nobody can verify what it shows"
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
    """What the laptop's copy of this very leaf carries; nothing where it has another one."""
    held = survey.held.credentials.get((node, kind)) if survey.held else None
    own, read = bundle(held.certificate_pem if held else None), bundle(pem)
    same = own and read and own[0].fingerprint == read[0].fingerprint
    return _carried(held.certificate_pem) if held and same else ()
