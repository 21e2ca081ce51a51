"""Test the connections of a cluster's members from end to end. The rules are in `observed/connectivity/`. Only reads."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass, field, replace

from ...observed.connectivity import wording
from ...observed.connectivity.evidence import ConnectionEvidence
from ...observed.connectivity.gather import gather
from ...observed.connectivity.setup import Port, Subject
from ...observed.connectivity.verdict import find_causes
from ...observed.diagnosis.remedies import OURS, Wording, wording_of
from ...observed.state import ClusterState
from ...values.finding import Finding
from .session import Session


@dataclass(frozen=True)
class Connectivity:
    """What a test has seen, and the causes that it has found."""

    evidence: ConnectionEvidence = field(default_factory=lambda: ConnectionEvidence({}))
    causes: tuple[Finding, ...] = ()
    wording: Wording = OURS  # how advice is phrased for this kind of installation; not the module

    @property
    def summary(self) -> str:
        return wording.summary(self.evidence)

    def findings(self, causes: Iterable[Finding]) -> list[Finding]:
        """Describe each of these causes once, with all its nodes and its whole fix."""
        return list(wording.findings(self.evidence, causes, self.wording))

    def by_node(self, causes: Collection[Finding]) -> dict[str, str]:
        """Describe these causes, grouped by node."""
        nodes = sorted({cause.node for cause in causes})
        return {node: "; ".join(self._sentences(node, causes)) for node in nodes}

    def _sentences(self, node: str, causes: Collection[Finding]) -> Iterator[str]:
        for cause in causes:
            if cause.node == node:
                yield wording.merged(self.evidence, [cause], self.wording).sentence_beside(node)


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
