"""Take the snapshot of a backup: save it, give it a *drill* (a test restore), and compare the members.

The snapshot comes first and alone, because the cluster may be failing. During the drill, when Python and the members are
idle, the members compute their hashes, and the snapshot is encrypted.
"""

from __future__ import annotations

import hashlib
import time
from collections.abc import Sequence
from concurrent.futures import Future, wait
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime, timedelta
from pathlib import Path
from statistics import median

from ...desired.inventory.abilities import has_programs
from ...desired.inventory.model import Version
from ...engine.session.progress import StageReporter
from ...engine.session.session import Session
from ...errors import Problem
from ...local.background import start_in_background
from ...observed.state import ClusterState
from ...values.finding import Finding
from ...values.quantities import age
from ..compare.compare import compare_for_backup, compare_hashes
from ..compare.comparison import Comparison
from .damaged_members import SalvageRequest
from .drill import DrillSite, compare_with_source
from .publish import SnapshotFile
from .source import DownloadedSnapshot, agreement, better_source, choose_member, save_from_member
from .stored.local_files import explain_errors
from .stored.manifest import CLOCK_TOLERANCE, Drill, Manifest, name_of
from .trial_member import Unrestorable
from .without_quorum import save_from_remains

Hashing = Sequence[Future[Comparison]]
"""The comparison by hashes, if one is running."""


@dataclass(frozen=True)
class BackupRequest:
    """The flags of `backup`."""

    drill: bool = True
    node: str = ""
    pki: bytes = b""
    """The encrypted certificate store to keep with the backup."""
    accept: bool = False
    """Whether the backup counts although the cluster's revision has fallen, and is the `latest` with fewer keys."""
    partial: bool = False


@dataclass(frozen=True)
class TakenSnapshot:
    file: SnapshotFile
    manifest: Manifest
    problems: tuple[Finding, ...] = ()
    """What its drill has found."""


def take_snapshot(
    reporter: StageReporter, state: ClusterState, request: BackupRequest, folder: Path
) -> TakenSnapshot:
    """Take it into a private folder: from the majority of the members, or without a quorum from the best one."""
    taker = _Taker(reporter, state, request, folder, _date(reporter.session, state))
    return taker.from_majority() if state.may_have_quorum else taker.from_remains()


@dataclass(frozen=True)
class _Taker:
    reporter: StageReporter
    state: ClusterState
    request: BackupRequest
    folder: Path
    taken_at: datetime
    began: float = field(default_factory=time.monotonic)

    @property
    def path(self) -> Path:
        return self.folder / name_of(self.reporter.session.cluster.name, self.taken_at)

    def from_majority(self) -> TakenSnapshot:
        """If the chosen member turns out not to be in the majority, begin again with one that is."""
        session = self.reporter.session
        downloaded = self._save(choose_member(self.state, self.request.node))
        hashing = start_in_background(compare_hashes, session, self.state)
        taken = self._test(downloaded, [hashing])
        with self.reporter.stage("compare the members"):
            comparison = compare_for_backup(session, self.state, hashing.result(), downloaded.node, self.path)
        if source := better_source(self.state, comparison, downloaded.node):
            taken.file.discard()
            self.reporter.total += 1 + self.request.drill
            taken = self._test(self._save(source))
        manifest = replace(taken.manifest, agreement=agreement(comparison, taken.manifest.node))
        return replace(taken, manifest=manifest)

    def from_remains(self) -> TakenSnapshot:
        session = self.reporter.session
        with self.reporter.stage("save a member's data without a quorum"):
            salvage_request = SalvageRequest("backup", self.request.node, self.request.partial)
            examined = session.observer.examine(self.state)
            with_log = has_programs(session.cluster)
            downloaded = save_from_remains(session, examined, self.path, salvage_request, with_log=with_log)
        return self._test(downloaded)

    def _save(self, node: str) -> DownloadedSnapshot:
        return save_from_member(self.reporter, self.state, node, self.path)

    def _test(self, downloaded: DownloadedSnapshot, hashing: Hashing = ()) -> TakenSnapshot:
        session = self.reporter.session
        file = SnapshotFile(session, self.path)
        seconds = round(time.monotonic() - self.began, 3)
        manifest = replace(manifest_of(session, downloaded, self.taken_at), seconds=seconds)
        if not self.request.drill:
            return TakenSnapshot(file, manifest)
        with file.encrypting():
            return TakenSnapshot(file, *_drill(self.reporter, self.state, manifest, self.path, hashing))


def _drill(
    reporter: StageReporter, state: ClusterState, manifest: Manifest, path: Path, hashing: Hashing
) -> tuple[Manifest, tuple[Finding, ...]]:
    """Test-restore a snapshot, and say what is wrong. Even a bad snapshot is stored, because it may be the last one."""
    site = DrillSite(reporter.session, state, Version.parse_leading(manifest.version))
    try:
        with reporter.stage("test restore and compare", site.place, manifest.size) as sent:
            file_check = start_in_background(_require_unchanged, path, manifest.sha256)
            restored = site.restore(path, sent)
            wait(hashing)  # only one member may hash at a time
            drill = compare_with_source(site, state.hosts[manifest.node], restored, path, sent)
            file_check.result()
    except Unrestorable as problem:
        finished = datetime.now(UTC).replace(microsecond=0)
        failed = Drill(finished, site.place, ok=False, seconds=0.0, said=problem.message)
        message = f"the snapshot is stored, but is not a usable backup: {problem.message}"
        return manifest.after(failed), (Finding("backup-damaged", message),)
    except Problem as problem:
        message = f"the snapshot is stored, but has had no test restore: {problem}"
        return manifest, (Finding("backup-untested", message),)
    manifest = replace(manifest, content=restored.content).after(drill)
    if drill.ok:
        return manifest, ()
    message = f"the snapshot is stored, but does not match the data of {manifest.node}: {drill.said}"
    return manifest, (Finding("backup-differs", message),)


def _require_unchanged(snapshot: Path, sha256: str) -> None:
    """Check that the file holds what arrived. This replaces etcdutl's own check, which would delay the drill."""
    with explain_errors(f"{snapshot} cannot be read"), snapshot.open("rb") as file:
        if hashlib.file_digest(file, "sha256").hexdigest() != sha256:
            raise Unrestorable(f"{snapshot.name} has changed on this computer's disk since its download")


def manifest_of(session: Session, downloaded: DownloadedSnapshot, taken_at: datetime) -> Manifest:
    last_change = session.records.last
    return Manifest(
        name=name_of(session.cluster.name, taken_at),
        cluster=session.cluster.name,
        cluster_id=downloaded.cluster_id,
        node=downloaded.node,
        member_id=downloaded.member_id,
        version=str(downloaded.version),
        taken_at=taken_at.replace(microsecond=0),
        size=downloaded.sums.size,
        sha256=downloaded.sums.sha256,
        stored_size=downloaded.sums.size,
        stored_sha256=downloaded.sums.sha256,
        agreement=downloaded.agreement,
        last_change=last_change.encode() if last_change else "",
    )


def _date(session: Session, state: ClusterState) -> datetime:
    """Return the time by the earlier of two clocks: this computer's, and that of the hosts."""
    offset = local_clock_offset(state, datetime.now(UTC))
    if offset:
        session.ui.tell(_clock_warning(offset))
    return datetime.now(UTC) - max(offset, timedelta(0))


def local_clock_offset(state: ClusterState, local_time: datetime) -> timedelta:
    """Return how far the local clock is ahead of the hosts' (negative: behind).

    Zero if the difference is so small that the observation itself may have caused it.
    """
    clocks = [host.clock for host in state.hosts.values() if host.clock]
    offset = timedelta(seconds=local_time.timestamp() - median(clocks)) if clocks else timedelta(0)
    return offset if abs(offset) > CLOCK_TOLERANCE else timedelta(0)


def _clock_warning(offset: timedelta) -> str:
    """Say that the clocks differ, and which date the backup gets: never one that may be in the future."""
    amount = age(timedelta(minutes=round(abs(offset) / timedelta(minutes=1))))
    is_ahead = offset > timedelta(0)
    direction = "ahead of" if is_ahead else "behind"
    dating_clock = "the hosts" if is_ahead else "this computer"
    return (
        f"warning: the clock of this computer is {amount} {direction} the clocks of the hosts. Run `date` on both to "
        f"see which is wrong. The backup is dated by the time on {dating_clock}"
    )
