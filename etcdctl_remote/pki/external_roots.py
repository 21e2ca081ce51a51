"""The roots of an external CA, read from the files that the inventory names."""

from __future__ import annotations

from pathlib import Path

from ..desired.inventory.model import ExternalSpec
from ..errors import UsageError
from . import chain, formats
from .authority import Authority, plain_name
from .inspect import is_ca


def read(spec: ExternalSpec) -> tuple[Authority, Authority | None]:
    """Read the roots for clients and servers, and those for peers; UsageError says all that is wrong."""
    roots: dict[Path, Authority] = {}
    errors: dict[str, str] = {}
    for path in filter(None, (spec.trust, spec.peer_trust)):
        try:
            roots[path] = _read_roots(path)
        except ValueError as error:
            errors[str(path)] = str(error)
    if errors:
        raise UsageError(
            "the root certificates in `pki.external` cannot be read; nothing was changed",
            "each file must contain one or more root certificates",
            errors,
        )
    peer = roots[spec.peer_trust] if spec.peer_trust else None
    return roots[spec.trust], peer


def _read_roots(path: Path) -> Authority:
    certificates = formats.read(path)
    roots = [one for one in certificates if chain.is_root(one) and is_ca(one)]
    below = [one for one in certificates if one not in roots]
    unrelated = [
        plain_name(one.subject) for one in below if not (is_ca(one) and chain.leads_to(one, below, roots))
    ]
    if unrelated:
        raise ValueError(
            f"{', '.join(map(repr, unrelated))} is not a root (a self-signed CA); "
            "intermediate CAs belong with the signed certificates"
        )
    return Authority(chain.pem(roots), None, outside=True)
