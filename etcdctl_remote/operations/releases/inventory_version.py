"""The inventory after an upgrade or a downgrade: its version, and its settings as that release spells them."""

from __future__ import annotations

from collections.abc import Iterable
from pathlib import Path

from ...desired.etcd.translate import Written
from ...desired.inventory.editing import irreplaceable
from ...desired.inventory.model import Version
from ...desired.inventory.respelling import rehearse, respell
from ...errors import Failed, Problem, UsageError
from ...plan.events import Reached
from ..session import Session


def unspelled(spelling: Written, version: Version) -> list[str]:
    """Name the lines of the inventory that a release spells otherwise."""
    return [
        f"line {spelling.line(path)}: `{path[-1]}` becomes `{new}`"
        for path, new in spelling.renamed(version).items()
    ]


def refuse_unwritable(path: Path, stops: Iterable[Version]) -> None:
    """Refuse an inventory that could not be changed once the cluster runs another release."""
    if why := irreplaceable(path):
        raise UsageError(
            f"{why}, and the inventory has to change with the cluster",
            "make it yours to change, then run the task again",
        )
    try:
        rehearse(path, stops)
    except Failed as problem:
        raise UsageError(
            f"{problem.message}; nothing was changed on any host",
            "the inventory has to change with the cluster: write that line plainly (one word on the line of its key, "
            "no `>`, `|`, alias or `<<`), then run the task again",
        ) from problem


def note(session: Session, spelling: Written, version: Version) -> None:
    """Have the inventory want what the cluster runs; Failed, with what to write, where that cannot be done.

    The journal tells it, too: no run has to go on from before, nobody is put back to what was before.
    """
    session.announce(Reached(str(version)))
    path = session.cluster.source
    try:
        changed = respell(path, version)
    except Problem as problem:
        lines = unspelled(spelling, version)
        raise Failed(
            f"the cluster runs etcd {version}, but {path} could not be changed: {problem.message}",
            "; ".join([f'write `version: "{version}"`', *lines]),
        ) from problem
    if changed:
        session.ways.tell(f"{path} now says {version}")
