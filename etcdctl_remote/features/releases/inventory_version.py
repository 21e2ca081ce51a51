"""Keep the inventory's `version` at the release that all members run. From 3.6 on, the file also loses `enable-v2`."""

from collections.abc import Sequence
from pathlib import Path

from ...desired.inventory import editing, reader
from ...desired.inventory.model import Version
from ...engine.session.session import Session
from ...errors import Failed, Problem, UsageError, mark_unchanged
from ...plan.events import Reached
from .release_change import ReleaseChange

ENABLE_V2 = "enable-v2"


def refuse_unfit_settings(path: Path, stops: Sequence[Version]) -> None:
    """Refuse an inventory that is invalid for a version on the way (`stops`)."""
    if mistakes := reader.mistakes_at(path, stops, without=ENABLE_V2):
        via = " → ".join(map(str, stops))
        raise mark_unchanged(
            UsageError(f"the inventory does not fit etcd {via}", "fix those lines"), *mistakes
        )


def refuse_unwritable_version(path: Path, stops: Sequence[Version]) -> None:
    try:
        for version in stops:
            editing.set_version(path, version, without=_obsolete_setting(version), trial=True)  # only a test
    except Failed as problem:
        raise UsageError.unchanged(
            problem.message,
            "this task must update `version` in the inventory: make the file writable, write that "
            "line as a plain value (no `>`, `|`, alias or `<<`), then run the task again",
        ) from problem


def record_version(session: Session, change: ReleaseChange, version: Version) -> None:
    """Write the release that all members run into the inventory and the journal."""
    session.record_event(Reached(str(version)))
    if not change.edits_inventory:
        return
    path = session.cluster.source
    try:
        changed = editing.set_version(path, version, without=_obsolete_setting(version))
    except Problem as problem:
        raise Failed(
            f"the cluster runs etcd {version}, but {path} could not be updated: {problem.message}",
            f'set `version: "{version}"` in the inventory by hand',
        ) from problem
    if changed:
        session.ui.tell(f"{path} now says {version}")


def record_v2_off(session: Session) -> None:
    """Remove `enable-v2` from the inventory, so that no task turns the v2 API on again if the upgrade is interrupted."""
    path = session.cluster.source
    if editing.set_version(path, reader.load(path).version, without=ENABLE_V2):  # keeps the present version
        session.ui.tell(f"{path} no longer has `{ENABLE_V2}`")


def _obsolete_setting(version: Version) -> str:
    return ENABLE_V2 if version.minor >= 6 else ""
