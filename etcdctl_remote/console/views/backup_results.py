"""`backup`: what was saved, what it contains, and where it is stored."""

from __future__ import annotations

import json

from ...backups.agreement import Agreement, Confirmation
from ...backups.manifest import Manifest
from ...operations.backups.drill import describe
from ...operations.backups.publish import Saved
from ...operations.backups.verify import Verification, Verified
from ...values.codes import code_of
from ...values.quantities import seconds, size
from ..terminal.tables import Cell, Table


def saved(found: Saved) -> str:
    """Describe the backup in a few lines, with the result of its drill first."""
    one = found.manifest
    drill = one.drills[-1] if one.drills else None
    if drill is None:
        proof = "not drilled: no test restore has shown that it can be restored"
    elif drill.ok:
        where = "this computer" if drill.where == "laptop" else drill.where
        proof = f"test restore passed on {where} in {seconds(drill.seconds)}"
    else:
        proof = f"TEST RESTORE FAILED: {drill.said}"
    lines = [f"{one.name}: {size(one.size)} from {one.node}; {proof}"]
    if one.content:
        lines.append(describe(one.content))
    if one.agreement:
        lines.append(_agreed(one.agreement))
    if one.fell_from:
        lines.append(f"{one.objection}, and does not count")
    if drill and drill.ok and drill.said:
        lines.append(drill.said)
    if one.pki:
        lines.append(f"the certificate store is included, as {one.pki}")
    places = [f"stored in {place}" for place in found.stored] or ["not stored: there is no new backup"]
    new = [
        f"created the folder {place}; if you expected a disk or share there, it is not mounted"
        for place in found.made
    ]
    return "\n".join([*lines, *places, *new])


def _agreed(found: Agreement) -> str:
    if found.verdict is Confirmation.CONFIRMED:
        return f"the data matches {', '.join(found.members)}"
    if found.objection:  # a warning has given the reason
        return f"it is {found.verdict}, and does not count"
    return f"it was not compared with a majority of the members ({found.why})"


def saved_document(found: Saved) -> dict[str, object]:
    """Return the manifest, and where the backup is stored."""
    return {
        **manifest_document(found.manifest),
        "stored": list(found.stored),
        "new_folders": list(found.made),
        "problems": list(found.problems),
        "problem_codes": [problem.code for problem in found.problems],
        "warnings": list(found.warnings),
        "warning_codes": [warning.code for warning in found.warnings],
    }


def verified(found: Verification) -> Table:
    """Show one row for each backup in each backup location."""
    rows = []
    for each in found.backups:
        one = each.manifest
        drill = each.manifest.drills[-1] if each.manifest.drills else None
        took = seconds(drill.seconds) if drill and not each.problem else "-"
        rows.append((one.name, each.store, size(one.size), took, _result(each)))
    return Table(("BACKUP", "LOCATION", "SIZE", "TOOK", "RESULT"), tuple(rows))


def _result(found: Verified) -> Cell:
    if found.problem:
        return Cell(found.problem, "red")
    if found.manifest.objection:
        return Cell(f"restored, but {found.manifest.objection}", "yellow")
    if found.doubt:
        return Cell("restored; its origin is not verified", "yellow")
    return Cell("restored", "green")


def verified_document(found: Verification) -> dict[str, object]:
    """Return the manifests as they are now, and what was wrong."""
    return {
        "backups": [
            {
                **manifest_document(each.manifest),
                "store": each.store,
                "problem": each.problem or None,
                "problem_code": code_of(each.problem),
                "doubt": each.doubt or None,
            }
            for each in found.backups
        ],
        "silent": list(found.silent),
    }


def manifest_document(manifest: Manifest) -> dict[str, object]:
    """Return a manifest as it is stored, without the hosts' record."""
    document: dict[str, object] = json.loads(manifest.encode())
    document.pop("last_change", None)
    return {**document, "drilled": manifest.drilled}
