"""Observe a cluster that has to have a quorum: for tasks that change its members or maintain its data."""

from __future__ import annotations

from ...desired.inventory.abilities import has_store
from ...observed.state import ClusterState
from ...pki.generation import Generation
from ..session.ownership import refuse_other_store
from ..session.session import Session
from .lost_certificates import require_certificates
from .membership import refuse_no_quorum
from .stability import observe_stable
from .uninstall import installed_paths


def observe_members(session: Session, held: Generation | None = None) -> ClusterState:
    """Observe members, links and installed files, once no election or start is under way.

    Raises Refused if the hosts do not belong to the `held` certificates (by default the store's), or have no quorum.
    """
    cluster = session.cluster
    dials = tuple(session.fleet.hosts)
    if has_store(cluster):
        held = held or require_certificates(session)
    state = session.observer.examine(observe_stable(session, installed_paths(cluster), dials))
    if held:
        refuse_other_store(cluster, held, state)
    refuse_no_quorum(cluster, state)
    return state
