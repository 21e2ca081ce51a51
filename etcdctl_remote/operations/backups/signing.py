"""Prove that a backup is ours: sign its manifest, and record it in the journal."""

from __future__ import annotations

from dataclasses import replace

from ...backups.manifest import Manifest
from ...backups.provenance import signed
from ...errors import Problem
from ...pki.backup_key import FILE
from ...plan.events import BackedUp
from ..session import Session


def sign_and_record(session: Session, found: Manifest) -> Manifest:
    """Sign what is known of a backup, and note its sum before it is stored.

    One that cannot be signed is stored all the same: the journal speaks for it, on this computer only, and that is told.
    """
    try:
        store = session.store()
        key = store.root / FILE
        new = not key.exists()
        found = signed(found, store.signer())
        if new:
            session.ui.tell(
                f"{key} was made, and signs backups from now on: wherever else you have a copy of {store.root}, put it "
                "there, too"
            )
    except Problem as problem:
        way = f": {problem.hint}" if problem.hint else ""
        session.ui.tell(
            f"{found.name} is not signed, and others cannot tell who made it: {problem.message}{way}"
        )
        found = replace(found, pki_sha256="", signature="")
    session.announce(BackedUp(found.name, found.stored_sha256, found.sum))
    return found
