"""Tell whether this computer could issue a certificate now, without decrypting a key or asking a CA."""

from __future__ import annotations

import os

from ...desired.inventory.model import ClusterSpec
from ...pki.authority import Authority
from ...pki.generation import Generation
from ...pki.keyring import Sealed
from ...pki.store import Store


def why_cannot_sign(store: Store, generation: Generation, cluster: ClusterSpec) -> str:
    """Return the first obstacle; empty if there is none."""
    if not os.access(store.root, os.W_OK):
        return f"{store.root} is read-only"
    obstacles = (_obstacle(store, ca, cluster) for ca in generation.authorities.by_port.values())
    return next(filter(None, obstacles), "")


def _obstacle(store: Store, ca: Authority, cluster: ClusterSpec) -> str:
    if ca.key_lost:
        return "the CA's key is not on this computer"
    if ca.is_external and not (cluster.pki.external and cluster.pki.external.command):
        return "a person must have the external CA sign the requests"
    return store.keys.why_cannot_open(ca.key.content) if isinstance(ca.key, Sealed) else ""
