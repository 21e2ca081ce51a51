"""Prove that a backup is ours: sign its manifest, and record it in the journal."""

from __future__ import annotations

from dataclasses import replace

from ...backups.manifest import Manifest
from ...backups.provenance import signed
from ...desired.inventory.abilities import has_store
from ...errors import Problem
from ...pki.backup_key import FILE
from ...plan.events import BackedUp
from ..session.session import Session


def sign_and_record(session: Session, found: Manifest) -> Manifest:
    """Sign the manifest, and record its checksum in the journal before the backup is stored.

    A backup that cannot be signed is still stored, with a warning. Then only this computer's journal proves its origin.
    """
    try:
        store = session.certs.store()
        key = store.root / FILE
        new = not key.exists()
        found = signed(found, store.signer(needs_certificates=has_store(session.cluster)))
        if new and not has_store(session.cluster):
            session.ui.tell(
                f"created {key}, which signs backups. Keep a copy, and give it to colleagues who take backups"
            )
        elif new:
            session.ui.tell(
                f"created {key}, which signs backups from now on. Run `certs.backup`, and give the file to colleagues "
                f"that have a copy of {store.root}"
            )
    except Problem as problem:
        fix = f": {problem.hint}" if problem.hint else ""
        session.ui.tell(
            f"{found.name} is not signed, so other computers cannot verify its origin: {problem.message}{fix}"
        )
        found = replace(found, pki_sha256="", signature="")
    session.announce(BackedUp(found.name, found.stored_sha256, found.sum))
    return found
