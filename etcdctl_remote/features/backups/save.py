"""Take a backup: save a snapshot, test-restore it, and put it with its manifest into every store of the inventory.

Dangers, and what is done about them:

- The snapshot may not restore. Before it is stored, it is restored into a temporary member and compared with the member
  it came from.
- A member may hold wrong data. The members are compared, and the snapshot comes from their majority.
- Without a quorum, no member is sure to have every write. The best one is saved, but that backup does not *count*: it is
  stored, but is never taken as the `latest`.
- The cluster may have lost its data, and still serve. If its revision has *fallen* below a *baseline* (a revision that
  an earlier task saw), or a member is known to have newer data, the backup does not count.
- Members that a recovery has left out may serve the old data. Beside another history, a backup does not count.
- A member that is behind gives an old snapshot. A linearizable read through that member comes first.
- A partial file could get the final name. Stores take a file completely or not at all, and the manifest comes last.
- CA keys could leak from a store. They are stored encrypted, or not at all.
- Others may write to a store. The manifest is signed, and `restore` checks the signature.

The snapshot is encrypted during its *drill* (the test restore), when Python is idle, and not during its download. Each
location gets a file of its own, so one bad sector cannot damage two copies.
"""

import hashlib
import time
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from pathlib import Path

from ...desired.inventory.abilities import has_programs, has_store
from ...desired.inventory.model import ClusterSpec, Version
from ...desired.layout import CANARY_KEYS
from ...engine.rollout.stability import observe_stable
from ...engine.session.cache import work_folder
from ...engine.session.progress import StageReporter
from ...engine.session.session import Session
from ...errors import Damaged, Failed, Problem, UsageError
from ...etcd.files.revisions import Revisions
from ...local import presence
from ...local.background import start_in_background
from ...observed.state import ClusterState
from ...pki.keyring import decrypt, encrypt, read_identities
from ...plan.events import BackupStored, LocationChanged
from ...plan.journal_entries import Baseline
from ...values.finding import Finding
from ...values.fix import NO_FIX, run, see
from ...values.secret import Secret
from .baselines import baseline_of, newest_backups, read_baselines, revision_fall
from .damaged_members import SalvageRequest
from .dating import await_free_name, time_of_backup
from .drill import DrillSite, drill_and_compare
from .fall_report import fall_finding
from .history import choose_history
from .known import is_elsewhere
from .locations import store as backups
from .locations.open import open_backup_stores
from .marking import is_replaced
from .newer_advice import describe_newer
from .newer_data import accept_serving_data, detect_newer_members, follow_acceptance
from .newer_records import NewerMembers, newer_records, undecided_nodes
from .not_included import mention_kubernetes, v2_keys
from .publish import SavedBackup, SnapshotFile, publish
from .source import DownloadedSnapshot, choose_member, save_from_majority, save_from_member
from .stored.agreement import Agreement, Confirmation
from .stored.local_files import explain_errors
from .stored.losses import advise_lost_keys, describe_fewer_keys
from .stored.manifest import Drill, KeyCount, Manifest, name_of
from .stored.marks import BackupMark, store_mark
from .trial_member import Unrestorable
from .with_pki import seal_if_wanted
from .without_quorum import save_from_remains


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


def backup(
    session: Session, stores: Sequence[backups.BackupStore], folder: Path, request: BackupRequest
) -> SavedBackup:
    """Save, test-restore, compare and store. `folder` is a private folder that holds the snapshot meanwhile."""
    cluster = session.cluster
    # Read these first: a backup that another run takes after our observation has a higher revision, and looks like a fall.
    earlier_backups = newest_backups(cluster, stores)
    baselines = read_baselines(cluster, earlier_backups)
    await_free_name(earlier_backups)
    history = choose_history(cluster, session.records, observe_stable(session), request.node)
    state = history.state
    optional_stages = (state.has_quorum, request.drill)  # the comparison, and the test restore
    reporter = StageReporter(session, 2 + sum(optional_stages))  # 2: save the snapshot, and store it
    manifest = history.judge(_take_snapshot(reporter, state, request, folder))
    path = folder / manifest.name
    problems: tuple[Finding, ...] = ()
    snapshot = SnapshotFile(session, path)
    if request.drill:
        with snapshot.encrypting():
            manifest, problems = _drill(reporter, state, manifest, path)
    if not (manifest.content or manifest.failed):  # no drill has run, so none has counted the keys
        manifest = replace(manifest, counted=_count_keys(session, path))
    newer = _find_newer(session, state, baselines) if state.has_quorum else {}
    if not request.accept:
        fell_from, losses = _find_loss(session, state, baselines, newer)
        manifest = replace(manifest, fell_from=fell_from)
        problems = (*losses, *problems)
    pki, pki_problems = (request.pki, []) if request.pki else seal_if_wanted(session)
    saved = publish(reporter, stores, manifest, snapshot, pki)
    if saved.stored_in and (baseline := baseline_of(cluster, saved.manifest)):
        session.record_event(baseline)
        if request.accept:
            accept_serving_data(session, newer, manifest.agreement)
    if request.accept and not (manifest.objection or manifest.failed):
        problems = (*problems, *_mark_accepted(stores, saved))
        session.ui.tell("the cluster's present data is accepted")
    if not has_store(cluster):  # an attached cluster
        mention_kubernetes(session, state)
    lost_keys = "" if request.accept else _describe_lost_keys(stores, earlier_backups, saved.manifest)
    _record_stored(session, saved, lost_keys)
    fewer_keys = [advise_lost_keys(lost_keys)] if lost_keys else []
    return replace(
        saved,
        problems=(*_disagreement(manifest, history.doubt), *problems, *pki_problems, *saved.problems),
        warnings=(*fewer_keys, *v2_keys(cluster, state)),
    )


def _describe_lost_keys(
    stores: Sequence[backups.BackupStore], earlier: Sequence[Manifest], manifest: Manifest
) -> str:
    """Say that a backup lacks most keys of the one before, unless a restore or an undo has replaced those on purpose."""
    description = describe_fewer_keys(earlier[-1], manifest) if earlier else ""
    return "" if description and is_replaced(stores, earlier[-1].name) else description


def _record_stored(session: Session, saved: SavedBackup, lost_keys: str) -> None:
    """Journal where the backup is, for `maintain`. Journal a sound one for `status` too, which reads no remote location."""
    manifest = saved.manifest
    for url in saved.stored_in:
        session.record_event(LocationChanged(url, added=[manifest.name], gone=[]))
    if saved.stored_in and not (manifest.failed or manifest.objection):
        is_copy = bool(manifest.pki) and any(is_elsewhere(session.cluster, url) for url in saved.stored_in)
        session.record_event(
            BackupStored(manifest.taken_at.isoformat(), manifest.drilled, lost_keys, is_copy)
        )


def _mark_accepted(stores: Sequence[backups.BackupStore], saved: SavedBackup) -> list[Finding]:
    """Mark the backup wherever it was stored, and return what went wrong."""
    problems = []
    for store in stores:
        try:
            if store.url in saved.stored_in:
                store_mark(store, saved.manifest.name, BackupMark.ACCEPTED)
        except Problem as problem:
            problems.append(
                Finding("backup-not-stored", f"--accept could not be recorded in {store.url}: {problem}")
            )
    return problems


def _find_newer(session: Session, state: ClusterState, baselines: Sequence[Baseline]) -> NewerMembers:
    """Look for members with newer data. A member that is down must not keep the snapshot from being stored."""
    follow_acceptance(session, state, baselines)
    try:
        return detect_newer_members(session, state)
    except Problem as problem:
        session.ui.warn(f"a member that is down may have newer data, but cannot be read: {problem.what}")
        return newer_records(session.cluster, state)


def _find_loss(
    session: Session, state: ClusterState, baselines: Sequence[Baseline], newer: NewerMembers
) -> tuple[int, list[Finding]]:
    """Return the revision from which the cluster has fallen, or 0, and why the backup then does not count."""
    fell_from = 0
    problems = []
    if ahead := undecided_nodes(newer):
        fell_from = max(1, *(newer[name].revision for name in ahead))  # 0 would mean no fall
        effect = ("So this backup of the serving data does not count",)
        choose = see("status").which("shows how to choose a side")
        problems.append(replace(describe_newer(state, ahead), details=effect, fix=choose))
    if fall := revision_fall(baselines, state):
        if fall.sighting:  # journal the fall now: the backup may still fail, or prove no revision
            session.record_event(fall.sighting)
        fell_from = fall.from_revision
        problems.append(fall_finding(fall, session.cluster.name, see("status") if ahead else NO_FIX))
    return fell_from, problems


def back_up_stopped_member(session: Session, state: ClusterState, node: str, taken_at: datetime) -> None:
    """Store a side's data, log included, as a backup that does not count. The host needs our etcd to apply the log."""
    cluster = session.cluster
    reporter = StageReporter(session, total=2)
    with work_folder() as folder:
        path = folder / name_of(cluster.name, taken_at)
        with reporter.stage("save the data of another side", node):
            request = SalvageRequest("backup", node)
            downloaded = save_from_remains(session, state, path, request, with_log=True)
        manifest = replace(_manifest(session, downloaded, taken_at), counted=_count_keys(session, path))
        manifest = replace(manifest, agreement=manifest.shown_agreement)
        stores = open_backup_stores(cluster, session.ui.password)
        saved = publish(reporter, stores, manifest, SnapshotFile(session, path))
    if not saved.stored_in:
        raise Failed("; ".join(map(str, saved.problems)))
    for problem in saved.problems:
        session.ui.warn(problem.sentence)


def _count_keys(session: Session, snapshot: Path) -> KeyCount | None:
    """Count the keys in a snapshot file, for a backup without a drill. A damaged file gives a warning and None."""
    revisions = Revisions(snapshot)
    try:
        keys = revisions.count_keys(but_prefix=CANARY_KEYS.encode())
    except Damaged as problem:
        session.ui.warn(f"the keys of this backup cannot be counted: {problem.what}")
        return None
    return KeyCount(revisions.current, keys)


def save_fresh_snapshot(session: Session, folder: Path, node: str = "") -> tuple[str, Path]:
    """Save a snapshot into a private folder, only to be read. Return its node too."""
    state = observe_stable(session)
    source = choose_member(state, node)
    path = folder / "snapshot.db"
    save_from_member(StageReporter(session, total=1), state, source, path)
    return source, path


def _drill(
    reporter: StageReporter, state: ClusterState, manifest: Manifest, path: Path
) -> tuple[Manifest, tuple[Finding, ...]]:
    """Test-restore a snapshot, and say what is wrong. Even a bad snapshot is stored, because it may be the last one."""
    site = DrillSite(reporter.session, state, Version.parse_leading(manifest.version))
    try:
        with reporter.stage("test restore and compare", site.place, manifest.size) as sent:
            file_check = start_in_background(_require_unchanged, path, manifest.sha256)
            restored, drill = drill_and_compare(site, state.hosts[manifest.node], path, sent)
            file_check.result()
    except Unrestorable as problem:
        finished = datetime.now(UTC).replace(microsecond=0)
        failed = Drill(finished, site.place, ok=False, seconds=0.0, said=problem.message)
        message = f"the snapshot is stored, but is not a usable backup: {problem.message}"
        return manifest.after(failed), (Finding("backup-damaged", message),)
    except Problem as problem:
        message = f"the snapshot is stored, but has had no test restore: {problem}"
        return manifest, (Finding("backup-untested", message),)
    manifest = manifest.with_content(restored.content, restored.canary_keys).after(drill)
    if drill.ok:
        return manifest, ()
    message = f"the snapshot is stored, but does not match the data of {manifest.node}: {drill.said}"
    return manifest, (Finding("backup-differs", message),)


def _require_unchanged(snapshot: Path, sha256: str) -> None:
    """Check that the file holds what arrived. This replaces etcdutl's own check, which would delay the drill."""
    with explain_errors(f"{snapshot} cannot be read"), snapshot.open("rb") as file:
        if hashlib.file_digest(file, "sha256").hexdigest() != sha256:
            raise Unrestorable(f"{snapshot.name} has changed on this computer's disk since its download")


def refuse_locked_out(cluster: ClusterSpec) -> None:
    """Refuse if `backup.identity` could not decrypt the backup. An identity that this user cannot see is trusted.

    An identity that cannot be used at all, for example because it has a passphrase, is refused for that reason.
    """
    identity = cluster.backup.identity
    if not cluster.backup.encrypt or identity is None or not presence.surely(presence.exists, identity):
        return
    read_identities(identity)
    probe = encrypt(Secret(b"probe"), cluster.backup.encrypt)
    try:
        decrypt(probe, "probe", identity)
    except UsageError as problem:
        raise UsageError(
            f"{identity} (`backup.identity`) cannot decrypt backups encrypted for `backup.encrypt`, so you could not "
            "restore them with it; nothing was saved",
            "set it to the identity of one of those recipients, or remove `backup.identity` if you keep the identity "
            "elsewhere",
        ) from problem


def _take_snapshot(
    reporter: StageReporter, state: ClusterState, request: BackupRequest, folder: Path
) -> Manifest:
    session = reporter.session
    taken_at = time_of_backup(session, state)
    path = folder / name_of(session.cluster.name, taken_at)
    began = time.monotonic()
    if state.may_have_quorum:
        downloaded = save_from_majority(reporter, state, path, request.node)
    else:
        with reporter.stage("save a member's data without a quorum"):
            salvage_request = SalvageRequest("backup", request.node, request.partial)
            examined = session.observer.examine(state)
            with_log = has_programs(session.cluster)
            downloaded = save_from_remains(session, examined, path, salvage_request, with_log=with_log)
    return replace(_manifest(session, downloaded, taken_at), seconds=round(time.monotonic() - began, 3))


def _manifest(session: Session, downloaded: DownloadedSnapshot, taken_at: datetime) -> Manifest:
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


def _disagreement(manifest: Manifest, other_history: Finding | None) -> Iterator[Finding]:
    """Say why the backup does not count, or which member differs from it."""
    repair = run("compare").which("shows the keys that differ, and the command that repairs them")
    objection = manifest.agreement.objection if manifest.agreement else ""
    not_counted = f"the snapshot does not count as a backup, and is restored only by its name; {objection}"
    match manifest.agreement:
        case _ if other_history:
            yield replace(other_history, problem=not_counted)
        case Agreement(Confirmation.UNCONFIRMED):
            yield Finding(
                "backup-unconfirmed", not_counted, see("status").which("shows what brings the quorum back")
            )
        case Agreement(Confirmation.DISPUTED):
            yield Finding("data-differs", not_counted, repair)
        case Agreement(others=differing) if differing:
            names = ", ".join(differing)
            message = f"the data of {names} differs from that of the majority, which this backup holds"
            yield Finding("data-differs", message, repair)
