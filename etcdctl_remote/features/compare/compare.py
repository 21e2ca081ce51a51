"""Compare the members' data: by their hashes, and by their databases where the hashes leave a question open."""

from collections.abc import Collection
from dataclasses import replace
from pathlib import Path

from ...engine.rollout.membership import member_label, nodes_by_id
from ...engine.session.cache import work_folder
from ...engine.session.session import Session
from ...observed.diagnosis.remedies import wording_of
from ...observed.state import ClusterState, Data, HostState
from .comparison import Comparison
from .databases import Databases
from .hashes import group_by_hashes
from .revisions import observed_gap


def compare(session: Session, state: ClusterState) -> Comparison:
    """Compare every member that has data, running or not, and find the first keys that differ."""
    comparison = compare_hashes(session, state)
    stopped = _stopped_voters(state)
    serving_without_hash = comparison.serving.intersection(comparison.skipped)
    if comparison.has_mismatch or stopped or serving_without_hash:
        with work_folder() as folder:
            comparison = Databases(session, state, folder, saved={}).complete(comparison, stopped)
    if comparison.minority and (gap := observed_gap(session.fleet, state)):
        is_ahead = gap.higher.keys().isdisjoint(comparison.majority)  # only a minority has higher revisions
        return replace(comparison, ahead=tuple(gap.higher) if is_ahead else ())
    return comparison


def compare_serving(session: Session, state: ClusterState) -> Comparison:
    """Compare only the members that serve, and download no database if their hashes are enough."""
    comparison = compare_hashes(session, state)
    if comparison.serving.isdisjoint(comparison.skipped):
        return comparison
    with work_folder() as folder:
        return Databases(session, state, folder, saved={}).complete(comparison, stopped=())


def compare_for_backup(session: Session, state: ClusterState, node: str, snapshot: Path) -> Comparison:
    """Compare the members that serve, given the `snapshot` of `node`.

    Some members are not asked for a hash, which would delay their writes. They are *optional*: their databases are read
    only until a majority agrees.
    """
    comparison = compare_hashes(session, state)
    optional = comparison.spared_from_hash - {node}
    not_compared = comparison.serving.difference(comparison.compared)
    hashes_suffice = comparison.majority and not_compared <= optional
    if not_compared and not hashes_suffice:
        with work_folder() as folder:
            databases = Databases(session, state, folder, saved={node: snapshot}, optional=optional)
            comparison = databases.complete(comparison, stopped=())
    if comparison.majority:
        for name in sorted(optional.intersection(comparison.skipped)):
            session.ui.tell(
                f"note: a majority agrees without {name}, which was not compared: {comparison.skipped[name]}. "
                "`compare` checks every member"
            )
    return comparison


def compare_files(session: Session, state: ClusterState, names: Collection[str]) -> Comparison:
    """Compare the database files in the data directories of these nodes, whatever etcd runs there."""
    comparison = Comparison(session.cluster.name, state.voter_count(len(session.cluster.nodes)))
    if len(names) < 2:
        return comparison
    as_if_stopped = ClusterState({name: HostState(name, installed=state.installed[name]) for name in names})
    with work_folder() as folder:
        return Databases(session, as_if_stopped, folder, saved={}).complete(comparison, sorted(names))


def compare_hashes(session: Session, state: ClusterState) -> Comparison:
    """Compare the members that serve by their hashes alone. A dry run can do no more: a snapshot needs a directory."""
    cluster = session.cluster
    serving = frozenset(name for name in _voters(state) if name in state.serving and name in state.endpoints)
    nodes = nodes_by_id(cluster, state)
    members = [
        nodes[member.id].name if member.id in nodes else member_label(state, member)
        for member in state.members
    ]
    expected = members or [node.name for node in cluster.nodes]
    not_serving = (name for name in expected if name not in serving)
    skipped = {
        name: state.unreachable.get(name) or _why_not_asked(state.hosts.get(name)) for name in not_serving
    }
    comparison = Comparison(
        cluster.name,
        state.voter_count(len(cluster.nodes)),
        state.leader,
        skipped=skipped,
        serving=serving,
        wording=wording_of(cluster, state),
    )
    if len(serving) > 1:
        return group_by_hashes(session, state, comparison)
    return replace(comparison, groups=tuple((name,) for name in serving))


def _voters(state: ClusterState) -> list[str]:
    """Name the hosts that have a voter's data. Removed members are left out, and a copied member is named only once."""
    if not state.voters:
        return sorted(state.installed)
    # Of two hosts with the same member, the one that serves comes last, and so wins.
    hosts = sorted((state.hosts[name] for name in state.installed), key=lambda host: host.health.serves_reads)
    by_id = {host.member_id or host.data_member_id: host.node for host in hosts}
    return sorted(by_id[voter.id] for voter in state.voters if voter.id in by_id)


def _stopped_voters(state: ClusterState) -> list[str]:
    return [
        name for name in _voters(state) if name not in state.serving and state.hosts[name].data is Data.MEMBER
    ]


def _why_not_asked(host: HostState | None) -> str:
    if host is None:
        return "it is not in the inventory"
    if host.health.learning:
        return "it is a learner, and etcd gives no hash or snapshot of a learner"
    return "etcd's auth denies access to it" if host.denied else "it does not serve reads"
