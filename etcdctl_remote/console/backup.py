"""`backup`: what was saved, what it holds, and where it lies."""

from __future__ import annotations

import json

from ..backups.manifest import Manifest
from ..operations.backups.drill import describe
from ..operations.backups.save import Saved
from ..operations.backups.verify import Verification, Verified
from ..quantities import seconds, size
from .tables import Cell, Table


def saved(found: Saved) -> str:
    """Say it in a few lines, the proof first."""
    one = found.manifest
    drill = one.drills[-1] if one.drills else None
    if drill is None:
        proof = "not drilled: nobody knows whether it can be restored"
    elif drill.ok:
        where = "here" if drill.where == "laptop" else f"on {drill.where}"
        proof = f"restored once {where} in {seconds(drill.seconds)}"
        proof += "" if drill.said else f", and it holds what {one.node} does"
    else:
        proof = f"NOT GOOD: {drill.said}"
    lines = [f"{one.name}: {size(one.size)} from {one.node}; {proof}"]
    if one.content:
        lines.append(describe(one.content))
    if drill and drill.ok and drill.said:
        lines.append(drill.said)
    places = [f"stored in {place}" for place in found.stored] or ["stored nowhere: there is no new backup"]
    new = [
        f"{place} is a new folder: if a disk or a share should be mounted there, it is not"
        for place in found.made
    ]
    return "\n".join([*lines, *places, *new])


def saved_document(found: Saved) -> dict[str, object]:
    """Return the manifest, and where it lies."""
    return {
        **manifest_document(found.manifest),
        "stored": list(found.stored),
        "new_folders": list(found.made),
        "problems": list(found.problems),
    }


def verified(found: Verification) -> Table:
    """Show one row a backup and store."""
    rows = []
    for each in found.backups:
        one, drill = each.manifest, each.manifest.drills[-1] if each.manifest.drills else None
        took = seconds(drill.seconds) if drill and not each.problem else "-"
        rows.append((one.name, each.store, size(one.size), took, _result(each)))
    return Table(("BACKUP", "IN", "SIZE", "TOOK", "RESULT"), tuple(rows))


def _result(found: Verified) -> Cell:
    if found.problem:
        return Cell(found.problem, "red")
    if found.doubt:
        return Cell("restored; nothing proves who made it", "yellow")
    return Cell("restored", "green")


def verified_document(found: Verification) -> dict[str, object]:
    """Return the manifests as they are now, and what was wrong."""
    return {
        "backups": [
            {
                **manifest_document(each.manifest),
                "store": each.store,
                "problem": each.problem or None,
                "doubt": each.doubt or None,
            }
            for each in found.backups
        ],
        "silent": list(found.silent),
    }


def manifest_document(manifest: Manifest) -> dict[str, object]:
    """Return a manifest as it is stored."""
    document: dict[str, object] = json.loads(manifest.encode())
    return {**document, "drilled": manifest.drilled}
