"""CAs between the root and the leaves: a row for each at every place where it lies or is shown. Pure.

No bundle holds them. Leaves carry them, and a leaf without them is trusted by nobody, and has a `wrong issuer`.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from ...pki import chain
from ...pki.inspect import Leaf
from ...pki.profiles import Kind
from .fitness import bundle, port
from .on_node import NodeCertificates
from .verdicts import CLIENT_INTERMEDIATE, DISK, LAPTOP, PEER_INTERMEDIATE, WIRE, Row, Survey

_ANEW = "rotate-certs --force"


def intermediates(survey: Survey) -> Iterator[Row]:
    """List them: those of the laptop, then node by node."""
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
    """List what stands behind the leaves in a node's files, then behind those that its ports show."""
    for kind in Kind:
        yield from (
            _row(survey, seen.node, kind, DISK, leaf) for leaf in _carried(seen.pem(f"{kind.stem}.crt"))
        )
    for kind in (Kind.SERVER, Kind.PEER):
        served, place = seen.served(kind), f"{WIRE}:{port(survey, kind)}"
        shown = _carried(served.certificate + served.carried)
        yield from (_row(survey, seen.node, kind, place, leaf) for leaf in shown)


def _carried(pem: bytes | None) -> tuple[Leaf, ...]:
    """Which intermediates lead upwards from the first certificate of a file."""
    read = bundle(pem)
    if not read:
        return ()
    first, *rest = read
    path = chain.upwards(first.certificate, [one.certificate for one in rest])[1:]
    return tuple(one for one in rest if one.certificate in path and not chain.is_root(one.certificate))
