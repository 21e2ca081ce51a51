"""The roots of a CA whose key is elsewhere, as the inventory names their files."""

from __future__ import annotations

import shlex
from pathlib import Path

from ..desired.inventory.encoding import whole
from ..desired.inventory.model import ExternalSpec
from ..errors import UsageError
from . import answers, chain
from .authority import Authority, plain_name
from .inspect import is_ca


def read(spec: ExternalSpec) -> tuple[Authority, Authority | None]:
    """Read whom clients and servers trust, and whom peers; UsageError says all that is wrong."""
    found: list[Authority | None] = []
    wrong: dict[str, str] = {}
    for path in (spec.trust, spec.peer_trust):
        try:
            found.append(_roots(path) if path else None)
        except ValueError as error:
            wrong[str(path)] = str(error)
    client, peer = (*found, None, None)[:2]
    if wrong or client is None:
        raise UsageError(
            "whom to trust cannot be read (`pki.external`); nothing was changed",
            "each file holds the root certificate, or several",
            wrong,
        )
    return client, peer


def _roots(path: Path) -> Authority:
    try:
        found = answers.certificates(whole(path), shlex.quote(str(path)))
    except OSError as error:
        raise ValueError(f"{error.strerror}") from error
    roots = [one for one in found if chain.is_root(one) and is_ca(one)]
    below = [one for one in found if one not in roots]
    others = [
        plain_name(one.subject)
        for one in below
        if not (is_ca(one) and chain.towards(one, below, roots)[-1] in roots)
    ]
    if others:
        raise ValueError(
            f"{', '.join(map(repr, others))} is no root: it must be a CA that signed itself; intermediates "
            "come with what is signed"
        )
    return Authority(chain.pem(roots), None, outside=True)
