"""Say why an operator's folder is too outdated to end a restore or recovery (auth, clients), and how to update it."""

from __future__ import annotations

from ...desired.inventory.abilities import has_store
from ...engine.rollout import lost_certificates
from ...engine.session.histories import FETCH
from ...engine.session.session import Session
from ...engine.session.task_policy import REBUILT, TaskPolicy
from . import inventory_check, store_check


def advise_catching_up(session: Session) -> str:
    """Say what this folder needs before `start` can set auth and serve the clients; empty if it needs nothing."""
    cluster = session.cluster
    if not (has_store(cluster) and (cluster.clients or cluster.auth is not None)):  # nothing to set up
        return ""
    if session.access.outdated_parts:
        return f"certs/{cluster.name} is an old copy: {store_check.advise(session)}"
    if session.certs.readable() is None:
        return f"this folder has no certificates: {lost_certificates.advise_restore(cluster)}"
    last_steps = TaskPolicy("start", writes_units=False, clients=REBUILT)  # what those last steps apply
    if reverts := inventory_check.reverted_by_task(last_steps, inventory_check.unseen_changes(session)):
        return f"{reverts[0]}: {FETCH}"
    return ""
