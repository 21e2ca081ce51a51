"""Salvage the data of members that cannot start, for `recover` and `backup`. Their files are only read."""

from collections.abc import Mapping
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

from ...desired.etcd import versions
from ...desired.inventory.abilities import has_programs
from ...desired.inventory.model import Version
from ...desired.layout import Layout
from ...engine.session.cache import cache_dir
from ...engine.session.progress import single_stage
from ...engine.session.session import Session
from ...errors import Refused
from ...etcd.files.wal_entries import MemberLog
from ...observed.data.v2_store import is_v2_on
from ...observed.state import ClusterState, quorum
from .drill import DrillSite
from .member_download import DOWNLOAD, download_member_files
from .programs import unpack_local_programs
from .salvage.findings import Examination, examine
from .salvage.method import Outcome
from .salvage.replay import replay_on_host
from .salvage.salvage import Salvaged, TemporaryEtcd, describe, salvage
from .stored.local_files import explain_errors
from .surviving_logs import version_on


@dataclass(frozen=True)
class SalvageRequest:
    command: str
    """The task with its required flags, for advice."""
    node: str = ""
    partial: bool = False
    dry_run: bool = False


@dataclass(frozen=True)
class OtherCopies:
    """What a survey of all copies has found."""

    examined: Mapping[str, Examination]
    proven_revision: int
    """The highest revision that any copy of the member's history surely has."""


@dataclass(frozen=True)
class SalvagedMember:
    node: str
    cluster_id: int
    member_id: int
    version: Version
    """The version of etcd that has replayed the member's log."""
    result: Salvaged


def salvage_member(
    session: Session, state: ClusterState, folder: Path, request: SalvageRequest, evidence: OtherCopies
) -> SalvagedMember:
    """Make a snapshot of the files of `request.node`, and say what it lacks."""
    node = request.node
    with explain_errors(f"{folder}: the copy cannot be made"):
        config = state.installed[node]
        findings = evidence.examined.get(node) or examine_files(
            session, node, (config.data, config.wal), folder / node
        )
        for sentence in describe(findings):
            session.ui.tell(f"{node}: {sentence}.")
        version = replay_version(session, state, node, findings.minor)
        etcd = choose_temporary_etcd(DrillSite(session, state, version), node, dry_run=request.dry_run)
        salvaged = salvage(
            findings, findings.method(partial=request.partial), etcd, folder, partial(single_stage, session)
        )
    had_all_writes = has_every_write(findings, {**evidence.examined, node: findings})
    salvaged = replace(salvaged, had_all_writes=had_all_writes)
    if salvaged.outcome is Outcome.EVERYTHING and evidence.proven_revision > salvaged.proof.content.revision:
        salvaged = replace(salvaged, outcome=Outcome.EARLIER_STATE)  # the files are sound, but old
    if is_v2_on(session.cluster, state.hosts.values()):  # damaged files may no longer show such keys
        salvaged = replace(salvaged, lacks_v2_keys=True)
    return SalvagedMember(node, findings.log.cluster_id, findings.log.member_id, version, salvaged)


def has_every_write(chosen: Examination, examined: Mapping[str, Examination]) -> bool:
    """Whether no acknowledged write can be missing: a majority has complete logs, each a prefix of the chosen log.

    The members are those that the data lists: an inventory may have lost nodes.
    """
    members = chosen.members()
    witnesses = {
        findings.log.member_id
        for findings in examined.values()
        if findings.log.cluster_id == chosen.log.cluster_id
        and _shares_past(findings.log, chosen.log)
        and findings.method().outcome is Outcome.EVERYTHING
        and findings.rank <= chosen.rank
    }
    return len(witnesses & members) >= quorum(len(members))


def _shares_past(log: MemberLog, chosen: MemberLog) -> bool:
    """Whether both logs have the same entry where both are committed. IDs cannot tell: they survive a loss of data."""
    index = min(log.committed, chosen.committed)
    entry = log.entry_at(index)
    return log.had_leader and (log is chosen or (bool(entry) and entry == chosen.entry_at(index)))


def examine_files(session: Session, node: str, places: tuple[str, str], folder: Path) -> Examination:
    """Download a member's files into a new folder, and find what is sound."""
    folder.mkdir()
    with single_stage(session, DOWNLOAD, where=node) as sent:
        files = download_member_files(session.fleet.hosts[node], places, folder, sent)
    with single_stage(session, f"check the files of {node}", files.size) as sent:
        return examine(files, sent)


def replay_version(session: Session, state: ClusterState, node: str, minor: int) -> Version:
    """Choose a version of etcd 3.`minor`, which wrote the data: the inventory's, the host's, or else the newest known."""
    preferred = (session.cluster.version, version_on(session.cluster, state.hosts[node]))
    candidates = (*preferred, *map(versions.newest, versions.minor_versions()))
    return next((version for version in candidates if version.minor == minor), session.cluster.version)


def choose_temporary_etcd(site: DrillSite, node: str, *, dry_run: bool) -> TemporaryEtcd:
    """Run etcd on this computer if possible, and otherwise on the member's host."""
    session = site.session
    host_can_replay = str(site.version) in site.state.hosts[node].releases and not dry_run
    download = None if host_can_replay else session.ui.tell  # None: use the cache, and download nothing
    if programs := unpack_local_programs(session.cluster.release, site.version, cache_dir(), download):
        return TemporaryEtcd.here(programs)
    if not host_can_replay:
        advice = "run the task on a computer that this release has a build for, such as Linux on amd64"
        if dry_run and has_programs(session.cluster):
            advice = f"run the task without --dry-run: it replays the log on {node}, and asks before it replaces data"
        raise Refused.unchanged(f"this computer cannot run etcd {site.version} to replay the log", advice)
    return TemporaryEtcd(
        replay=partial(replay_on_host, session.fleet.hosts[node], Layout.release(site.version)),
        prove=lambda snapshot: site.restore(snapshot, lambda size: None),
    )
