"""Prove that a backup is ours: sign its manifest, and record it in the journal."""

from dataclasses import replace

from ...desired.inventory.abilities import has_store
from ...engine.session.session import Session
from ...errors import Problem
from ...local import presence
from ...pki.backup_key import FILE
from ...plan.events import BackedUp
from .stored.manifest import Manifest
from .stored.provenance import sign_manifest


def sign_and_record(session: Session, manifest: Manifest) -> Manifest:
    """Sign the manifest, and record its checksum in the journal before the backup is stored.

    A backup that cannot be signed is still stored, with a warning. Then only this computer's journal proves its origin.
    """
    try:
        store = session.certs.store()
        key_file = store.root / FILE
        key_is_new = not presence.exists(key_file)
        signer = store.ensure_backup_signer(needs_certificates=has_store(session.cluster))
        manifest = sign_manifest(manifest, signer)
        if key_is_new and not has_store(session.cluster):  # attached: it has no certificates to back up
            session.ui.tell(
                f"created {key_file}, which signs backups. Keep a copy, and give it to colleagues who take backups"
            )
        elif key_is_new:
            session.ui.tell(
                f"created {key_file}, which signs backups from now on. Run `certs.backup`, and give the file to colleagues "
                f"that have a copy of {store.root}"
            )
    except Problem as problem:
        fix = f": {problem.hint}" if problem.hint else ""
        session.ui.tell(
            f"{manifest.name} is not signed, so other computers cannot verify its origin: {problem.message}{fix}"
        )
        manifest = replace(manifest, pki_sha256="", signature="")
    session.record_event(BackedUp(manifest.name, manifest.stored_sha256, manifest.sum))
    return manifest
