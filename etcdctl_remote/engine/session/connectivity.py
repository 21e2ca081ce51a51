"""Test the connections of a cluster's members from end to end. The rules are in `observed/connectivity/`. Only reads."""

from collections.abc import Collection
from dataclasses import replace

from ...observed.connectivity.gather import gather
from ...observed.connectivity.setup import Port, Subject
from ...observed.connectivity.verdict import find_causes
from ...observed.connectivity.wording import Connectivity
from ...observed.diagnosis.remedies import wording_of
from ...observed.state import ClusterState
from .session import Session


def follow_connections(
    session: Session,
    state: ClusterState,
    explained: Collection[str] = (),
    sides: Collection[Port] = tuple(Port),
    *,
    revision_fell: bool = False,  # whether the cluster's revision is lower than it once was
) -> Connectivity:
    """Test the client and peer ports (`sides`). `explained` are the nodes whose trouble has a known cause."""
    observer = session.observer
    untested = {name: state.why_unseen(name) for name in state.unreachable}
    subjects = []
    for name, observed in sorted(state.hosts.items()):
        if setup := observer.member_setup(name, observed):
            # With a stored certificate and no quorum, `Observer.examine` has already asked for its member list.
            was_asked = setup.peer_credential_in_store is not None and not state.has_quorum
            subjects.append(Subject(session.fleet.hosts[name], setup, observed, was_asked))
        else:
            untested[name] = "no etcd with known settings runs there"
    evidence = gather(session.fleet, subjects, observer.outsiders(), sides)
    evidence = replace(evidence, untested=untested | dict(evidence.untested), revision_fell=revision_fell)
    causes = (
        cause for cause in find_causes(evidence, explained) if any(cause.has(side.trait) for side in sides)
    )
    return Connectivity(evidence, tuple(causes), wording_of(session.cluster, state))
