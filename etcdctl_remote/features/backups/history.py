"""Choose whose data a backup saves if several clusters answer, and say why it then does not count. Pure."""

from __future__ import annotations

from dataclasses import dataclass, replace

from ...desired.inventory.abilities import has_store
from ...desired.inventory.model import ClusterSpec
from ...engine.session.histories import CODE, find_doubt
from ...engine.session.records import Records
from ...observed.diagnosis.other_clusters import own_cluster_ids
from ...observed.state import ClusterState
from ...values.codes import Coded
from .stored.agreement import Agreement, Confirmation
from .stored.manifest import Manifest


@dataclass(frozen=True)
class ChosenHistory:
    """The observation without the members of other clusters, so that none is saved, compared or counted as a quorum."""

    state: ClusterState
    objection: str = ""
    """Why the backup does not count."""
    fix: str = ""

    def judge(self, manifest: Manifest) -> Manifest:
        """Record the objection as a dispute, which every release keeps from being the `latest`."""
        if not self.objection:
            return manifest
        members = manifest.agreement.members if manifest.agreement else (manifest.node,)
        return replace(manifest, agreement=Agreement(Confirmation.DISPUTED, members, why=self.objection))

    @property
    def problem(self) -> Coded:
        message = "does not count as a backup, and is restored only by its name"
        return Coded(CODE, f"the snapshot {message}; {self.objection}: {self.fix}")


def choose_history(cluster: ClusterSpec, records: Records, state: ClusterState, node: str) -> ChosenHistory:
    """Choose the inventory's cluster. Among several histories, choose that of `node`, or else the likeliest."""
    if doubt := find_doubt(cluster, records, state):
        expelled = doubt.expulsion.nodes if doubt.expulsion else ()
        ids = state.cluster_ids

        def rank(id: int) -> tuple[bool, bool, bool, int]:
            names = set(ids[id])
            return node in names, not names.isdisjoint(state.serving), names.isdisjoint(expelled), len(names)

        chosen = _only(state, max(ids, key=rank, default=None))
        return ChosenHistory(chosen, doubt.finding.problem, str(doubt.finding.fix))
    if not has_store(cluster):
        return ChosenHistory(state)
    if own_ids := own_cluster_ids(state, len(cluster.nodes)):
        return ChosenHistory(_only(state, min(own_ids)))  # there is one, or there would be a doubt
    if strangers := [name for name, host in state.serving.items() if host.marker and host.cluster_id]:
        objection = f"only {', '.join(strangers)} answers, and for another cluster than it was a member of"
        return ChosenHistory(state, objection, "see `status`")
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
