"""Observe a cluster and require a quorum, for tasks that change its members or maintain its data."""

from ...desired.inventory.abilities import has_store
from ...observed.state import ClusterState
from ...pki.generation import Generation
from ..session.ownership import refuse_other_store
from ..session.session import Session
from .lost_certificates import require_certificates
from .membership import refuse_no_quorum
from .stability import observe_stable
from .uninstall import installed_paths


def observe_members(session: Session, generation: Generation | None = None) -> ClusterState:
    """Observe members, links and installed files, once no election or start is under way.

    Raises Refused if the hosts have no quorum, or do not belong to the certificates in `generation` (by default the
    store's).
    """
    cluster = session.cluster
    dials = tuple(session.fleet.hosts)  # the nodes whose ports are tested with new connections
    if has_store(cluster):  # an attached cluster has no certificate store
        generation = generation or require_certificates(session)
    state = session.observer.examine(observe_stable(session, installed_paths(cluster), dials))
    if generation:
        refuse_other_store(cluster, generation, state)
    refuse_no_quorum(cluster, state)
    return state
