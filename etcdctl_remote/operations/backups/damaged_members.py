"""Salvage the data of members that cannot start, for `recover` and `backup`. Their files are only read."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import AbstractContextManager
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

from ... import scripts
from ...backups import packed
from ...backups.local_files import explain_errors
from ...backups.manifest import Manifest
from ...backups.open import open_backup_stores
from ...backups.programs import unpack_local_programs
from ...backups.spool import refuse_full
from ...desired.etcd import versions
from ...desired.inventory.abilities import has_programs
from ...desired.inventory.model import Version
from ...desired.layout import Layout
from ...engine.session.cache import cache_dir
from ...engine.session.progress import LAPTOP, StageReporter
from ...engine.session.session import Session
from ...errors import Failed, Problem, Refused, unchanged
from ...observed.diagnosis.data_loss import with_remains
from ...observed.state import ClusterState, quorum
from ...remote.exchange import ErrorTail
from ...remote.host import Command
from ...salvage.files import MemberFiles, unpack_member_files
from ...salvage.findings import Examination, Sent, add_backup, examine
from ...salvage.method import Outcome
from ...salvage.replay import replay_on_host
from ...salvage.salvage import PARTIAL, Salvaged, TemporaryEtcd, describe, nothing_true, salvage
from ...values.untrusted import line
from .baselines import newest_backups
from .drill import DrillSite
from .fetch import Fetcher
from .surviving_logs import version_on


@dataclass(frozen=True)
class SalvageRequest:
    command: str
    """The task with its required flags, for advice."""
    node: str = ""
    partial: bool = False
    dry_run: bool = False


@dataclass(frozen=True)
class SalvagedMember:
    node: str
    cluster_id: int
    member_id: int
    version: Version
    """The version of etcd that has replayed the member's log."""
    result: Salvaged


def salvage_best_member(
    session: Session, state: ClusterState, folder: Path, request: SalvageRequest
) -> SalvagedMember:
    """Examine a copy of each member's files, and make a snapshot of the member whose salvaged data is the newest."""
    backups = newest_backups(session.cluster, open_backup_stores(session.cluster, session.ui.password))
    backup = next((manifest for manifest in reversed(backups) if not manifest.objection), None)
    with explain_errors(f"{folder}: the copy cannot be made"):
        names = [name for name in with_remains(state) if request.node in ("", name)]
        findings_by_node = {name: _examine(session, state, folder / name, backup) for name in names}
        node = _choose_node(findings_by_node, request, backup)
        findings = findings_by_node[node]
        version = replay_version(session, state, node, findings.minor)
        etcd = choose_temporary_etcd(DrillSite(session, state, version), node, dry_run=request.dry_run)
        result = salvage(
            findings, findings.method(partial=request.partial), etcd, folder, partial(_stage, session)
        )
    complete_members = sum(
        examination.method().outcome is Outcome.EVERYTHING for examination in findings_by_node.values()
    )
    node_count = len(session.cluster.nodes)
    cluster_size = max(node_count, state.size(node_count), len(findings.method().base.applied.members))
    result = replace(result, had_all_writes=complete_members >= quorum(cluster_size))
    if backup and backup.content and backup.content.revision > result.proof.content.revision:
        session.ui.warn(
            f"the backup {backup.name} has a higher revision, {backup.content.revision}: see `backup.list`"
        )
        if result.outcome is Outcome.EVERYTHING and backup.cluster_id == findings.log.cluster_id:
            result = replace(
                result, outcome=Outcome.EARLIER_STATE
            )  # the files are sound, but older than the backup
    return SalvagedMember(node, findings.log.cluster_id, findings.log.member_id, version, result)


def _stage(session: Session, title: str, size: int, where: str = LAPTOP) -> AbstractContextManager[Sent]:
    return StageReporter(session, 1).stage(title, where, size)


def _examine(session: Session, state: ClusterState, folder: Path, backup: Manifest | None) -> Examination:
    """Download a node's files into `folder`, which has the node's name, and report what is sound."""
    node = folder.name
    config = state.installed[node]
    files = download_files(session, node, folder, (config.data, config.wal))
    with _stage(session, f"check the files of {node}", files.size) as sent:
        findings = examine(files, sent)
    if backup and backup.cluster_id == findings.log.cluster_id and findings.has_unused_entries:
        try:
            with _stage(session, f"fetch and check {backup.name}", 2 * backup.size) as sent:
                stores = open_backup_stores(session.cluster, session.ui.password)
                fetched = Fetcher(session.cluster, stores, folder, sent).take(backup.name)
                add_backup(findings, fetched.path, sent)
        except Problem as problem:
            session.ui.warn(f"{backup.name} could bring back more data, but cannot be used: {problem.what}")
    for sentence in describe(findings):
        session.ui.tell(f"{node}: {sentence}.")
    return findings


def download_files(session: Session, node: str, folder: Path, places: tuple[str, str]) -> MemberFiles:
    """Copy a member's files into a new folder. `places` are the directories of its data, and of its log or nothing."""
    folder.mkdir()
    data, _ = places
    about = "download a copy of the database and the log"
    command = Command(scripts.load("salvage/send_files"), places, about, writes=False)
    archive = folder / f"{node}.tar"
    errors = ErrorTail()
    with _stage(session, about, 0, node) as sent, archive.open("wb") as file:

        def take(piece: bytes) -> None:
            refuse_full(folder, packed.SPARE)
            sent(file.write(piece))

        if session.fleet.hosts[node].stream(command, None, take, errors.take):
            raise Failed(
                f"{node}: its files cannot be copied: {line(errors)}; nothing was changed",
                f"if permission is denied, run `sudo chown -R --reference={data} {data}/member` on {node}. "
                "If a file has changed, stop etcd there. Then run the task again",
                rerun=True,
            )
    files = (
        unpack_member_files(archive, folder, lambda size: None, folders=[""])
        if archive.stat().st_size
        else MemberFiles({})
    )
    archive.unlink()
    return files


def _choose_node(
    findings_by_node: Mapping[str, Examination], request: SalvageRequest, backup: Manifest | None
) -> str:
    """Choose the node with the newest state that the cluster really had, or else the one with the largest files."""
    if len({findings.log.cluster_id for findings in findings_by_node.values()} - {0}) > 1:
        choices = " or ".join(f"`{request.command} --node {node}`" for node in findings_by_node)
        cluster_ids = {
            node: f"has a log of cluster {findings.log.cluster_id:x}"
            for node, findings in findings_by_node.items()
        }
        raise unchanged(
            Refused("the hosts have data of different clusters", f"choose one: {choices}", cluster_ids)
        )
    has_true_state = any(
        findings.method().outcome is not Outcome.NOTHING for findings in findings_by_node.values()
    )
    if not (has_true_state or (findings_by_node and request.partial)):
        advice = f"`{request.command} --partial` saves what can be read, but {PARTIAL}"
        if backup:
            advice = f"run `restore --from latest`. Or {advice}"
        raise nothing_true(f"keep the members' files. {advice}")
    return max(
        findings_by_node, key=lambda node: (findings_by_node[node].rank, findings_by_node[node].files.size)
    )


def replay_version(session: Session, state: ClusterState, node: str, minor: int) -> Version:
    """Prefer the inventory's version, unless another minor version has written the data."""
    preferred = (session.cluster.version, version_on(session.cluster, state.hosts[node]))
    candidates = (*preferred, *map(versions.newest, versions.lines()))
    return next((version for version in candidates if version.minor == minor), session.cluster.version)


def choose_temporary_etcd(site: DrillSite, node: str, *, dry_run: bool) -> TemporaryEtcd:
    """Run etcd on this computer if possible, and otherwise on the member's host."""
    session = site.session
    host_can_replay = str(site.version) in site.state.hosts[node].releases and not dry_run
    download = None if host_can_replay else session.ui.tell
    if programs := unpack_local_programs(session.cluster.release, site.version, cache_dir(), download):
        return TemporaryEtcd.here(programs)
    if not host_can_replay:
        advice = "run the task on a computer with Linux"
        if dry_run and has_programs(session.cluster):
            advice = f"run the task without --dry-run: it replays the log on {node}, and asks before it replaces data"
        raise unchanged(Refused(f"this computer cannot run etcd {site.version} to replay the log", advice))
    return TemporaryEtcd(
        replay=partial(replay_on_host, session.fleet.hosts[node], Layout.release(site.version)),
        prove=lambda snapshot: site.restore(snapshot, lambda size: None),
    )
