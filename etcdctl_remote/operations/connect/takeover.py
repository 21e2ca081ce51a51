"""A task that ends another task's rebuild takes over its duties."""

from __future__ import annotations

from dataclasses import replace

from ...engine.rollout.restore_state import RestoreNote
from ...engine.session.duties import REBUILT, Duties, Job, StoreUse
from ...engine.session.session import Session
from ..team import inventory_check


def with_ending(session: Session, duties: Duties, note: RestoreNote | None) -> Duties:
    """Add the duties of an unfinished rebuild, if this folder is current.

    An outdated folder would revert a colleague's changes. `start` then only starts the members, and says so.
    """
    if note is None or note.done or not duties.ends_rebuild or duties.sets_auth:
        return duties
    if session.access.behind or session.certs.readable() is None:
        return duties
    keeps_users = note.task == "readdress" and not note.is_undo
    taken_over = replace(
        duties, clients=Job() if keeps_users else REBUILT, keeps_schedule=True, store=StoreUse.INSTALLS
    )
    reverts = inventory_check.reverted_by_task(taken_over, inventory_check.unseen_changes(session))
    return duties if reverts and not duties.clients else taken_over
