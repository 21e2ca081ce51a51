"""Encrypt the certificate store, to keep it beside a backup."""

from dataclasses import replace

from ...desired.inventory.abilities import has_store
from ...desired.inventory.model import ClusterSpec
from ...engine.session.session import Session
from ...errors import Problem, Refused, UsageError
from ...local.disk import hold_lock
from ...pki.archive import StoreArchive, pack, tree
from ...pki.history import AUTHORITIES
from ...pki.keyring import encrypt
from ...pki.store import Store
from ...values.finding import Finding
from ...values.fix import see


def seal_pki(cluster: ClusterSpec) -> bytes:
    """Encrypt the cluster's certificates and keys for the recipients of its backups."""
    if not has_store(cluster):
        raise UsageError(
            f"the keys of {cluster.name} stay with the tool that manages it; nothing was saved",
            "leave out --with-pki",
        )
    if not cluster.backup.encrypt:
        raise UsageError(
            "--with-pki stores the CA keys only in encrypted form, but `backup.encrypt` has no recipients",
            "add age recipients or SSH public keys to `backup.encrypt`",
        )
    store = Store.beside(cluster)
    if store.load() is None:
        raise Refused(
            f"there are no certificates of {cluster.name} on this computer",
            f"they are expected in {store.root}",
        )
    with hold_lock(store.root / ".lock"):
        archive = StoreArchive(cluster.name, tree(store.root))
    return encrypt(pack(archive), cluster.backup.encrypt)


def seal_if_wanted(session: Session) -> tuple[bytes, list[Finding]]:
    """Follow `backup.with_pki`. A folder without a certificate store must still save the data."""
    if not session.cluster.backup.with_pki:
        return b"", []
    # Pruning would keep an outdated copy in place of one with the new keys.
    if AUTHORITIES in session.access.outdated_parts:
        lack = Finding(
            "store-outdated", "the backup lacks the certificate store: another folder has replaced the CAs"
        )
        return b"", [replace(lack, fix=see("status").which("says how to catch up"))]
    try:
        return seal_pki(session.cluster), []
    except Problem as problem:
        lack = Finding("store-missing", f"the backup lacks the certificate store: {problem.message}")
        return b"", [replace(lack, fix=see("status").which("says how to get the store"))]
