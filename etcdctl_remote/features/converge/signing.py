"""Tell whether this computer could issue a certificate now, without decrypting a key or asking a CA."""

import os

from ...desired.inventory.model import ClusterSpec
from ...pki.generation import Generation
from ...pki.keyring import Sealed
from ...pki.store import Store


def why_cannot_sign(store: Store, generation: Generation, cluster: ClusterSpec) -> str:
    """Return the first obstacle; empty if there is none."""
    cas = generation.authorities.by_port.values()
    if any(ca.key_lost for ca in cas):
        return "the CA's key is not on this computer"
    if any(ca.is_external for ca in cas) and not (cluster.pki.external and cluster.pki.external.command):
        return "a person must have the external CA sign the requests"
    return why_cannot_save(store) or why_locked(store, generation)


def why_cannot_save(store: Store) -> str:
    return "" if os.access(store.root, os.W_OK) else f"{store.root} is read-only"


def why_locked(store: Store, generation: Generation) -> str:
    """Say why an encrypted key could not be decrypted; empty if it could, or none is encrypted."""
    keys = (ca.key for ca in generation.authorities.by_port.values())
    obstacles = (store.keys.why_cannot_open(key.content) for key in keys if isinstance(key, Sealed))
    return next(filter(None, obstacles), "")
