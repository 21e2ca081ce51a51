"""`backup`: what was saved, what it contains, and where it is stored."""

import json

from ....console.terminal.tables import Cell, Table
from ....values.codes import code_of
from ....values.quantities import seconds, size
from ..drill import describe
from ..publish import SavedBackup
from ..stored.agreement import Agreement, Confirmation
from ..stored.manifest import Manifest
from ..verify import Verification, VerifyResult


def saved_text(backup: SavedBackup) -> str:
    """Describe the backup in a few lines, with the result of its drill (test restore) first."""
    manifest = backup.manifest
    drill = manifest.drills[-1] if manifest.drills else None
    if drill is None:
        proof = "not drilled: no test restore has shown that it can be restored"
    elif drill.ok:
        where = "this computer" if drill.where == "laptop" else drill.where
        proof = f"test restore passed on {where} in {seconds(drill.seconds)}"
    else:
        proof = f"TEST RESTORE FAILED: {drill.said}"
    lines = [f"{manifest.name}: {size(manifest.size)} from {manifest.node}; {proof}"]
    if manifest.content:
        lines.append(describe(manifest.content))
    if manifest.agreement:
        lines.append(_describe_agreement(manifest.agreement))
    if manifest.fell_from:  # the cluster had lost its history
        lines.append(f"{manifest.objection}, and does not count")
    if drill and drill.ok and drill.said:  # the drill passed, but could not compare everything
        lines.append(drill.said)
    if manifest.pki:
        lines.append(f"the certificate store is included, as {manifest.pki}")
    places = [f"stored in {place}" for place in backup.stored_in] or ["not stored: there is no new backup"]
    new_folders = [
        f"created the folder {place}; if you expected a disk or share there, it is not mounted"
        for place in backup.created_folders
    ]
    return "\n".join([*lines, *places, *new_folders])


def _describe_agreement(agreement: Agreement) -> str:
    if agreement.verdict is Confirmation.CONFIRMED:
        return f"the data matches {', '.join(agreement.members)}"
    if agreement.objection:  # the task has already printed the reason as a warning
        return f"it is {agreement.verdict}, and does not count"
    return f"it was not compared with a majority of the members ({agreement.why})"


def saved_document(backup: SavedBackup) -> dict[str, object]:
    return {
        **manifest_document(backup.manifest),
        "stored": list(backup.stored_in),
        "new_folders": list(backup.created_folders),
        "problems": [problem.sentence for problem in backup.problems],
        "problem_codes": [problem.code for problem in backup.problems],
        "warnings": [warning.sentence for warning in backup.warnings],
        "warning_codes": [warning.code for warning in backup.warnings],
    }


def verified_table(verification: Verification) -> Table:
    """Show one row for each backup in each backup location."""
    rows = []
    for backup in verification.backups:
        manifest = backup.manifest
        drill = manifest.drills[-1] if manifest.drills else None
        took = seconds(drill.seconds) if drill and not backup.problem else "-"
        rows.append((manifest.name, backup.store, size(manifest.size), took, _result_cell(backup)))
    return Table(("BACKUP", "LOCATION", "SIZE", "TOOK", "RESULT"), tuple(rows))


def _result_cell(backup: VerifyResult) -> Cell:
    if backup.problem:
        return Cell(backup.problem, "red")
    if backup.manifest.objection:
        return Cell(f"restored, but {backup.manifest.objection}", "yellow")
    if backup.doubt:
        return Cell("restored; its origin is not verified", "yellow")
    return Cell("restored", "green")


def verified_document(verification: Verification) -> dict[str, object]:
    """Return the manifests as they are now, and what was wrong."""
    return {
        "backups": [
            {
                **manifest_document(backup.manifest),
                "store": backup.store,
                "problem": backup.problem or None,
                "problem_code": code_of(backup.problem),
                "doubt": backup.doubt or None,
            }
            for backup in verification.backups
        ],
        "silent": list(verification.store_errors),  # the locations that could not be read
        "skipped": list(verification.skipped),
    }


def manifest_document(manifest: Manifest) -> dict[str, object]:
    """Return a manifest as it is stored, without its copy of the hosts' record of the last change."""
    document: dict[str, object] = json.loads(manifest.encode())
    document.pop("last_change", None)
    return {**document, "drilled": manifest.drilled}
