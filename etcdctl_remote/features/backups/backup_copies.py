"""List and fetch the backups that a recovery may use: in the inventory's locations, and from the hosts' own timers."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from itertools import islice
from pathlib import Path

from ...desired.host import schedule
from ...desired.inventory.model import ClusterSpec
from ...engine.session.progress import single_stage
from ...engine.session.session import Session
from ...errors import Problem
from ...observed.data.copies import AFTER_LOSS, ENDED, CopyKind, DataCopy
from .copies import find_latest
from .fetch import FetchedBackup, Fetcher, usable_stores
from .locations.open import open_backup_store, open_backup_stores
from .locations.store import Sent
from .locations.timer_folder import TimerFolder, read_timer_folder
from .salvage.findings import Examination, add_backup
from .stored import listing
from .stored.listing import read_backwards
from .stored.manifest import SUFFIX, Manifest, NoManifest
from .stored.marks import BackupMark
from .stored.provenance import read_provenance
from .timer_backups import TimerBackups, read_timer_backups

RECENT_BACKUPS = 10
"""How many backups of each location are looked at, the newest first."""
MAX_BASES_TRIED = 3
"""How many backups are tried as the base for a log, if the newest cannot be fetched."""


@dataclass(frozen=True)
class BackupSurvey:
    copies: Sequence[DataCopy]
    unread: Mapping[str, str]
    """The locations that gave no list and the backups with a damaged manifest, and why."""
    empty: Sequence[str] = ()
    """The locations that have no file at all."""
    unread_hosts: Mapping[str, str] = field(default_factory=dict)
    """The hosts that may have a timer's backups but gave no list, and why."""


def survey_backups(session: Session, recent: int = RECENT_BACKUPS) -> BackupSurvey:
    stored = _stored_backups(session, recent)
    timers = read_timer_backups(session)
    for name, why in timers.unread.items():
        if name not in timers.down:  # the login has named those
            session.ui.tell(f"{name} may have newer backups, but they cannot be listed: {why}")
    copies = [*stored.copies, *_timer_copies(timers, recent)]
    return replace(stored, copies=copies, unread_hosts=timers.may_have_more)


def list_backups(session: Session) -> list[DataCopy]:
    return list(survey_backups(session).copies)


def name_of_latest(cluster: ClusterSpec) -> str:
    """Name the backup that `restore --from latest` takes; empty if that refuses, as after an undo."""
    stores = list(usable_stores(cluster))
    try:
        copies = find_latest(stores, cluster.name, datetime.now(UTC), read_provenance(cluster))
    except Problem:
        return ""
    return copies.best_first[0].name


def add_backup_for_log_gap(
    session: Session, findings: Examination, backups: Sequence[DataCopy], folder: Path
) -> None:
    """If a member has no sound database on which to replay its log, add the newest backup to `findings` as that base."""
    if not findings.has_unused_entries:
        return
    # An unconfirmed backup may come from a temporary etcd, whose log has other entries.
    confirmed = (copy for copy in backups if copy.usable and not copy.unconfirmed)
    of_this_cluster = (copy for copy in confirmed if copy.cluster_id == findings.log.cluster_id)
    # A backup from after a loss of data belongs to another log.
    bases = [copy for copy in of_this_cluster if copy.history_label != AFTER_LOSS]
    for copy in sorted(bases, key=lambda copy: copy.revision or 0, reverse=True)[:MAX_BASES_TRIED]:
        try:
            with single_stage(session, f"fetch and check {copy.name}") as sent:
                add_backup(findings, fetch_copy(session, copy, folder, sent).path, sent)
        except Problem as problem:
            session.ui.warn(f"{copy.name} could bring back more data, but cannot be used: {problem.what}")
        else:
            return


def fetch_copy(session: Session, copy: DataCopy, folder: Path, sent: Sent) -> FetchedBackup:
    """Fetch and check one of the listed backups."""
    cluster = session.cluster
    if copy.kind is CopyKind.BACKUP:
        stores = open_backup_stores(cluster, session.ui.password)
        return Fetcher(cluster, stores, folder, sent).take(copy.name)
    node, _, name = copy.name.partition(":")  # a timer's backup is named NODE:NAME
    timer = read_timer_folder(session.fleet.hosts[node], schedule.folder(cluster))
    fetcher = Fetcher(cluster, [store_of_one_backup(session, timer, node, name)], folder, sent)
    return replace(fetcher.take(name), name=copy.name)


def store_of_one_backup(session: Session, timer: TimerFolder, node: str, name: str) -> TimerFolder:
    """Narrow the listing of a timer's folder to the backup `name`, and to its manifest if that can be read."""
    manifest = name + SUFFIX
    files = {file: size for file, size in timer.files.items() if file in (name, manifest)}
    if manifest in files:
        try:
            listing.read(timer, manifest)
        except NoManifest as problem:  # the snapshot has a checksum of its own, and may be the last copy
            session.ui.warn(f"{node}: {problem.message}")
            del files[manifest]
    return replace(timer, files=files)


def _stored_backups(session: Session, recent: int) -> BackupSurvey:
    """Read the recent backups of all locations, the newest first. If two have a backup, the first location wins."""
    cluster = session.cluster
    provenance = read_provenance(cluster)
    backups: dict[str, Manifest] = {}
    files: set[str] = set()
    damaged: set[str] = set()
    unread = {}
    empty = []
    for place in cluster.backup.to:
        try:
            store = open_backup_store(place, cluster.source, session.ui.password)
            for manifest in islice(read_backwards(store, cluster.name, provenance, damaged.add), recent):
                backups.setdefault(manifest.name, manifest)
            sizes = store.sizes()
            files.update(sizes)
            if not sizes:
                empty.append(store.url)
        except Problem as problem:
            unread["a location"] = problem.what
            session.ui.tell(f"a location may have newer backups, but cannot be read: {problem.what}")
    unread |= dict.fromkeys(sorted(damaged - backups.keys()), "its manifest cannot be read")
    not_in_future = (manifest for manifest in backups.values() if not manifest.ahead(datetime.now(UTC)))
    newest_first = sorted(not_in_future, key=lambda manifest: manifest.taken_at, reverse=True)
    copies = _with_marks([copy_of_backup(manifest) for manifest in newest_first], files)
    return BackupSurvey(list(copies), unread, empty)


def _with_marks(copies: Sequence[DataCopy], files: Collection[str]) -> Iterator[DataCopy]:
    """Apply the marks among `files`. A backup that a restore has passed over competes only if no other one is left."""
    passed_over = {copy.name for copy in copies if BackupMark.PASSED_OVER.file_of(copy.name) in files}
    has_other = any(copy.usable and copy.name not in passed_over for copy in copies)
    for copy in copies:
        if copy.name in passed_over:
            label = ENDED if has_other else copy.history_label
            yield replace(copy, history_label=label, condition=f"{copy.condition}, passed over by a restore")
        else:
            yield replace(copy, is_undone=BackupMark.UNDONE.file_of(copy.name) in files)


def copy_of_backup(manifest: Manifest) -> DataCopy:
    """Describe a backup for the ranking. `fell_from` is set if it was taken after the cluster had lost its history."""
    count = manifest.key_count
    condition = "drilled" if manifest.drilled else "not drilled"  # a drill is a test restore
    unconfirmed = _lacks_only_quorum(manifest)
    if unconfirmed:
        condition = "drilled, taken without a quorum"
    elif manifest.failed or manifest.objection:
        condition = "its drill failed" if manifest.failed else "does not count"
    return DataCopy(
        manifest.name,
        CopyKind.BACKUP,
        condition,
        manifest.cluster_id,
        history_label=AFTER_LOSS if manifest.fell_from else "",
        revision=count.revision if count else None,
        proven_revision=count.revision if count else 0,
        keys=count.keys if count else None,
        written=manifest.taken_at,
        usable=unconfirmed or not (manifest.failed or manifest.objection),
        unconfirmed=unconfirmed,
        held_by=manifest.agreement.members if manifest.agreement else (),
    )


def copy_of_timer(node: str, manifest: Manifest) -> DataCopy:
    copy = copy_of_backup(manifest)
    condition = "taken by the timer" if copy.usable else copy.condition
    return replace(copy, name=f"{node}:{manifest.name}", kind=CopyKind.TIMER, condition=condition)


def _lacks_only_quorum(manifest: Manifest) -> bool:
    """Whether a backup passed its drill, and is doubted only because it was taken without a quorum."""
    agreement = manifest.agreement
    return manifest.drilled and not manifest.is_side and bool(agreement and agreement.lacks_only_quorum)


def _timer_copies(timers: TimerBackups, recent: int) -> list[DataCopy]:
    """List the recent backups that the hosts have taken on their own."""
    return [
        copy_of_timer(name, manifest)
        for name, report in timers.on_nodes.items()
        for manifest in report.backups[-recent:]
        if manifest.cluster == timers.cluster
    ]
