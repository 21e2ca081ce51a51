"""Choose whose data a backup saves if several clusters answer, and say why it then does not count. Pure."""

from dataclasses import dataclass, replace

from ...desired.inventory.abilities import has_store
from ...desired.inventory.model import ClusterSpec
from ...engine.session.histories import CODE, find_doubt
from ...engine.session.records import Records
from ...observed.diagnosis.other_clusters import own_cluster_ids
from ...observed.state import ClusterState
from ...values.finding import Finding
from ...values.fix import see
from .stored.agreement import Agreement, Confirmation
from .stored.manifest import Manifest


@dataclass(frozen=True)
class ChosenHistory:
    """The observation without the members of other clusters, so that none is saved, compared or counted as a quorum."""

    state: ClusterState
    doubt: Finding | None = None
    """Why the backup does not count."""

    def judge(self, manifest: Manifest) -> Manifest:
        """Record the doubt as a dispute, which keeps the backup from being the `latest`."""
        if self.doubt is None:
            return manifest
        members = manifest.agreement.members if manifest.agreement else (manifest.node,)
        return replace(manifest, agreement=Agreement(Confirmation.DISPUTED, members, why=self.doubt.problem))


def choose_history(cluster: ClusterSpec, records: Records, state: ClusterState, node: str) -> ChosenHistory:
    """Choose the inventory's cluster. Among several histories, choose that of `node`, or else the likeliest."""
    if doubt := find_doubt(cluster, records, state):
        ids = state.cluster_ids

        def rank(id: int) -> tuple[bool, bool, bool, int]:
            names = set(ids[id])
            return (
                node in names,
                not names.isdisjoint(state.serving),
                names.isdisjoint(doubt.nodes),
                len(names),
            )

        return ChosenHistory(_only(state, max(ids, key=rank, default=None)), doubt)
    if not has_store(cluster):
        return ChosenHistory(state)
    if own_ids := own_cluster_ids(state, len(cluster.nodes)):
        return ChosenHistory(_only(state, min(own_ids)))  # there is one, or there would be a doubt
    if strangers := [name for name, host in state.serving.items() if host.marker and host.cluster_id]:
        objection = f"only {', '.join(strangers)} answers, and for another cluster than it was a member of"
        return ChosenHistory(state, Finding(CODE, objection, see("status")))
    return ChosenHistory(state)


def _only(state: ClusterState, cluster_id: int | None) -> ClusterState:
    others = {
        name: f"it is a member of another cluster, {id:x}"
        for id, names in state.cluster_ids.items()
        if id != cluster_id
        for name in names
    }
    hosts = {name: host for name, host in state.hosts.items() if name not in others}
    return replace(state, hosts=hosts, unreachable={**state.unreachable, **others})
