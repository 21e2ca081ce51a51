"""A task that ends another task's rebuild (a restore, a recovery or an undo) takes over the work that is left."""

from __future__ import annotations

from dataclasses import replace

from ...engine.rollout.restore_state import RestoreNote
from ...engine.session.session import Session
from ...engine.session.task_policy import REBUILT, ClientUpdate, StoreUse, TaskPolicy
from ..team import inventory_check


def with_ending(session: Session, policy: TaskPolicy, note: RestoreNote | None) -> TaskPolicy:
    """Add to the policy what is left of an unfinished rebuild, if this folder's store and inventory are current.

    An outdated folder would revert a colleague's changes. `start` then only starts the members, and says so.
    """
    # A task with `sets_auth` does that work anyway.
    if note is None or note.done or not policy.ends_rebuild or policy.sets_auth:
        return policy
    if session.access.outdated_parts or session.certs.readable() is None:
        return policy
    keeps_users = note.task == "readdress" and not note.is_undo
    taken_over = replace(
        policy,
        clients=ClientUpdate() if keeps_users else REBUILT,
        keeps_schedule=True,
        store=StoreUse.INSTALLS,
    )
    reverts = inventory_check.reverted_by_task(taken_over, inventory_check.unseen_changes(session))
    return policy if reverts and not policy.clients else taken_over
