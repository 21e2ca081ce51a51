"""The roots of a CA whose key is elsewhere, as the inventory names their files."""

from __future__ import annotations

from pathlib import Path

from ..desired.inventory.model import ExternalSpec
from ..errors import UsageError
from . import chain, formats
from .authority import Authority, plain_name
from .inspect import is_ca


def read(spec: ExternalSpec) -> tuple[Authority, Authority | None]:
    """Read the roots for clients and servers, and those for peers; UsageError says all that is wrong."""
    found: dict[Path, Authority] = {}
    wrong: dict[str, str] = {}
    for path in filter(None, (spec.trust, spec.peer_trust)):
        try:
            found[path] = _roots(path)
        except ValueError as error:
            wrong[str(path)] = str(error)
    if wrong:
        raise UsageError(
            "whom to trust cannot be read (`pki.external`); nothing was changed",
            "each file holds the root certificate, or several",
            wrong,
        )
    return found[spec.trust], found[spec.peer_trust] if spec.peer_trust else None


def _roots(path: Path) -> Authority:
    found = formats.read(path)
    roots = [one for one in found if chain.is_root(one) and is_ca(one)]
    below = [one for one in found if one not in roots]
    others = [
        plain_name(one.subject) for one in below if not (is_ca(one) and chain.leads_to(one, below, roots))
    ]
    if others:
        raise ValueError(
            f"{', '.join(map(repr, others))} is no root: it must be a CA that signed itself; intermediates "
            "come with what is signed"
        )
    return Authority(chain.pem(roots), None, outside=True)
