"""The roots of an external CA, read from the files that the inventory names."""

from pathlib import Path

from ..desired.inventory.model import ExternalSpec
from ..errors import UsageError
from . import chain, formats
from .authority import Authority, plain_name
from .inspect import is_ca


def read(spec: ExternalSpec) -> tuple[Authority, Authority | None]:
    """Read the roots for clients and servers, and those for peers; UsageError names each unusable file."""
    roots: dict[Path, Authority] = {}
    errors: dict[str, str] = {}
    for path in filter(None, (spec.trust, spec.peer_trust)):
        try:
            roots[path] = _read_roots(path)
        except ValueError as error:
            errors[str(path)] = str(error)
    if errors:
        raise UsageError.unchanged(
            "the root certificates in `pki.external` cannot be read",
            "each file must contain one or more root certificates",
            errors,
        )
    peer = roots[spec.peer_trust] if spec.peer_trust else None
    return roots[spec.trust], peer


def _read_roots(path: Path) -> Authority:
    """Keep the roots of a file. Their intermediates are ignored; any other certificate raises ValueError."""
    certificates = formats.read(path)
    roots = [ca for ca in certificates if chain.is_root(ca) and is_ca(ca)]
    not_roots = [ca for ca in certificates if ca not in roots]
    intermediates = [ca for ca in not_roots if is_ca(ca) and chain.leads_to(ca, not_roots, roots)]
    if unrelated := [plain_name(ca.subject) for ca in not_roots if ca not in intermediates]:
        raise ValueError(
            f"{', '.join(map(repr, unrelated))} is not a root (a self-signed CA); "
            "intermediate CAs belong with the signed certificates"
        )
    return Authority(chain.pem(roots), key=None, is_external=True)
