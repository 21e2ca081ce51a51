"""Choose the member that a snapshot comes from, and check that the others hold the same data."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from ...desired.inventory.model import Version
from ...desired.layout import Layout
from ...engine.session.progress import StageReporter
from ...errors import Refused
from ...etcd.api.responses import DENIAL
from ...local.spool import refuse_full
from ...observed.health import LAG
from ...observed.host.unit_state import Client
from ...observed.member import auth
from ...observed.state import ClusterState
from ...plan.quorum_view import quorum_view
from ...plan.steps import snapshot
from ..compare.compare import compare_for_backup
from ..compare.comparison import Comparison
from .stored.agreement import Agreement, Confirmation


@dataclass(frozen=True)
class DownloadedSnapshot:
    node: str
    cluster_id: int
    member_id: int
    version: Version
    sums: snapshot.Sums
    agreement: Agreement | None = None


def save_from_majority(
    reporter: StageReporter, state: ClusterState, path: Path, node: str = ""
) -> DownloadedSnapshot:
    """Save a snapshot, then compare the members. If its member is not in their majority, save from one that is.

    The snapshot comes first, because the cluster may be failing. The comparison does not run beside the drill, which would
    delay a second snapshot, take the disk space of the downloads, and on a host push the database out of memory.
    """
    downloaded = save_from_member(reporter, state, choose_member(state, node), path)
    with reporter.stage("compare the members"):
        comparison = compare_for_backup(reporter.session, state, downloaded.node, path)
    if comparison.majority and downloaded.node not in comparison.majority:
        path.unlink()
        reporter.total += 1  # one more stage, for the second snapshot
        followers = (name for name in comparison.majority if name != state.leader)
        source = next(followers, comparison.majority[0])
        downloaded = save_from_member(reporter, state, source, path)
    return replace(downloaded, agreement=agreement(comparison, downloaded.node))


def agreement(comparison: Comparison, node: str) -> Agreement:
    """Say whether the other members confirm the data of `node`, dispute it, or were not compared with it."""
    agreeing = next((tuple(sorted(group)) for group in comparison.groups if node in group), (node,))
    differing = tuple(
        name for name in comparison.compared if comparison.has_mismatch and name not in agreeing
    )
    if node in comparison.majority and len(agreeing) > 1:
        return Agreement(Confirmation.CONFIRMED, agreeing, differing)
    if comparison.has_mismatch:
        return Agreement(Confirmation.DISPUTED, agreeing, differing, comparison.summary)
    why = comparison.why_skipped or f"{node} is the only member"
    return Agreement(Confirmation.NOT_COMPARED, agreeing, why=why)


def choose_member(state: ClusterState, node: str = "") -> str:
    """Choose the member to save from: `node`, or else the most up-to-date healthy voter, a follower if possible."""
    sound = {
        member.name
        for member in quorum_view(state).members
        if member.voter and member.live and member.lag <= LAG and not member.corrupt
    }
    lag_by_candidate = {
        name: state.entries_apart(name)
        for name, host in state.serving.items()
        if host.installed and host.endpoint and (name in sound or name == node)
    }
    if node in lag_by_candidate:
        return node
    denied = [name for name in state.denied if not node or name == node]
    if denied and (node or not lag_by_candidate):  # auth denies the named node, or no other is left
        config = state.hosts[denied[0]].installed
        etcdctl = config.etcdctl if config else Layout().etcdctl
        raise _auth_refusal(denied, {name: auth.denial(name, state.hosts[name]) for name in denied}, etcdctl)
    if node or not lag_by_candidate:
        who_cannot = f"{node} is unhealthy and cannot" if node else "no member can"
        message = f"{who_cannot} provide a snapshot; nothing was saved"
        raise Refused(message, "`status` shows why, and what to do")
    return max(lag_by_candidate, key=lambda name: (name != state.leader, -lag_by_candidate[name], name))


def _auth_refusal(nodes: Sequence[str], denials: Mapping[str, str], etcdctl: str) -> Refused:
    """Say whose certificate needs the role root. On a host that we do not manage, `etcdctl` is empty: advise a password."""
    return Refused(
        "etcd auth is enabled, and only users with the role root may take a snapshot; nothing was saved",
        auth.advise_users(nodes, etcdctl) if etcdctl else auth.GIVE_PASSWORD,
        denials if etcdctl else {},
    )


def save_from_member(
    reporter: StageReporter, state: ClusterState, node: str, path: Path, client: Client | None = None
) -> DownloadedSnapshot:
    """Save the snapshot of a member that serves. It is reached as usual, or else by `client`."""
    session = reporter.session
    config = state.installed[node]
    status = state.endpoints[node]
    refuse_full(path.parent, status.db_size)
    with reporter.stage("save a snapshot", node, status.db_size) as sent:
        try:
            sums = snapshot.fetch(
                session.fleet.hosts[node], client or config.client, path, sent, status.db_size
            )
        except snapshot.Incomplete as error:
            if not (denial := DENIAL.search(error.why)):
                raise
            # The advice names all nodes, because the next backup may use another one.
            nodes = dict.fromkeys((node, *(spec.name for spec in session.cluster.nodes)))
            denials = {node: f"{auth.user(node)} does not have that role ({denial[1]})"}
            raise _auth_refusal(tuple(nodes), denials, config.etcdctl) from error
    version = Version.parse_leading(status.version) if status.version else session.cluster.version
    return DownloadedSnapshot(node, status.cluster_id, status.member_id, version, sums)
