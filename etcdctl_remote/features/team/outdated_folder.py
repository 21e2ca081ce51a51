"""Say why an operator's folder is too outdated to end a restore or recovery (auth, clients), and how to update it."""

from ...desired.inventory.abilities import has_store
from ...engine.rollout import lost_certificates
from ...engine.session.histories import FETCH
from ...engine.session.session import Session
from ...engine.session.task_policy import REBUILT, TaskPolicy
from ...values.fix import NO_FIX, Fix, when
from . import inventory_check, store_check


def advise_catching_up(session: Session) -> Fix:
    """Say what this folder needs before `start` can set auth and serve the clients; empty if it needs nothing."""
    cluster = session.cluster
    if not (has_store(cluster) and (cluster.clients or cluster.auth is not None)):  # nothing to set up
        return NO_FIX
    if session.access.outdated_parts:
        return when(f"because certs/{cluster.name} is an old copy", store_check.advise(session))
    if session.certs.readable() is None:
        return when("because this folder has no certificates", lost_certificates.advise_restore(cluster))
    last_steps = TaskPolicy("start", writes_units=False, clients=REBUILT)  # what those last steps apply
    if reverts := inventory_check.reverted_by_task(last_steps, inventory_check.unseen_changes(session)):
        return when(f"because {reverts[0]}", FETCH)
    return NO_FIX
