"""A task that ends another task's rebuild (a restore, a recovery or an undo) also updates clients and schedule."""

from dataclasses import replace

from ...engine.rollout.restore_state import RestoreNote
from ...engine.session.session import Session
from ...engine.session.task_policy import REBUILT, ClientUpdate, StoreUse, TaskPolicy
from ...features.team import inventory_check


def with_rebuild_parts(session: Session, policy: TaskPolicy, note: RestoreNote | None) -> TaskPolicy:
    """Add the clients' files and users, and the backup schedule, to the policy if `note` shows an unfinished rebuild.

    With an outdated store that would revert a colleague's changes. `start` then only starts the members, and says so.
    """
    if policy.undoes and note and note.done and note.next_run_began:
        # This undo only removes prepared data. If it failed for a client, a script's retry would undo the run before.
        return replace(policy, clients=None, keeps_schedule=False)
    # A task with `sets_auth`, such as `deploy`, updates all that anyway.
    if note is None or note.done or not policy.ends_rebuild or policy.sets_auth:
        return policy
    if session.access.outdated_parts or session.certs.readable() is None:
        return policy
    keeps_users = note.task == "readdress" and not note.is_undo  # it has put no older data in place
    taken_over = replace(
        policy,
        clients=ClientUpdate() if keeps_users else REBUILT,
        keeps_schedule=True,
        store=StoreUse.INSTALLS,
    )
    reverts = inventory_check.reverted_by_task(taken_over, inventory_check.unseen_changes(session))
    # An outdated inventory would revert changes too. That stops only a task that would not touch the clients otherwise.
    return policy if reverts and not policy.clients else taken_over
