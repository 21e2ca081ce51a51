"""Notice that a cluster has lost its history: under one cluster ID, etcd's revision never falls.

A member that starts again without its data keeps its ID, and so may a restore by hand. Our own restores, and a deploy
after `destroy`, make a new ID. A *baseline* is a revision that a task has seen; the journal and the newest manifests have
them. A *sighting* is a baseline that records a fall, and belongs to no backup. An *accepted* backup is one without doubt
about its data, or one that the operator has vouched for.

A revision is compared with the last accepted backup, not with the highest ever seen. After a restore by hand, `backup
--accept` therefore only has to store a new backup, which every operator's tasks find.
"""

from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import UTC, datetime
from heapq import merge
from operator import itemgetter
from typing import TYPE_CHECKING

from ...desired.inventory.abilities import has_programs
from ...desired.inventory.backup_locations import is_address
from ...desired.inventory.model import ClusterSpec
from ...errors import Problem
from ...local.background import result_within, start_in_background
from ...observed.member.member_state import Endpoint
from ...plan.journal_entries import Baseline, entries_of
from ...values.untrusted import HEX
from .locations.folder import folder_of
from .locations.store import BackupStore
from .stored.agreement import Confirmation
from .stored.listing import backup_pattern, read_backwards
from .stored.manifest import Manifest
from .stored.provenance import read_provenance

if TYPE_CHECKING:
    from ...observed.state import ClusterState

FOLDER_SECONDS = 10.0
"""The time limit for reading the local folders. One may be on a share that hangs; the journal is then used alone."""


@dataclass(frozen=True)
class Fall:
    """A cluster's revision has fallen. It may have risen again since."""

    from_revision: int
    present: int
    backup: str
    """The last backup from before the fall; empty if none is known."""
    sighting: Baseline | None = field(default=None, compare=False)
    """The entry to add to the journal, so that new writes cannot hide this fall; None if the fall is recorded already."""


def find_fall(baselines: Sequence[Baseline], cluster_id: int, revision: int) -> Fall | None:
    """Return the fall if a revision is below what the cluster had reached. The baselines come oldest first.

    Once a fall is recorded, only an accepted backup ends it: new writes bring no lost key back.
    """
    reached = 0  # the revision that the cluster must not fall below
    fall_is_recorded = False
    backup = ""
    for baseline in _without_settled_sightings(baselines, cluster_id):
        if baseline.accepted:
            backup = baseline.name
        if baseline.cluster_id != cluster_id:
            continue
        if baseline.accepted or baseline.fell_from:
            reached = baseline.fell_from or baseline.revision
            fall_is_recorded = bool(baseline.fell_from)
        elif not fall_is_recorded and baseline.revision >= reached:
            reached = baseline.revision
            backup = baseline.name or backup
    if fall_is_recorded:
        return Fall(reached, revision, backup)
    sighting = Baseline(cluster_id, revision, fell_from=reached)
    return Fall(reached, revision, backup, sighting) if revision < reached else None


def _without_settled_sightings(baselines: Iterable[Baseline], cluster_id: int) -> Iterator[Baseline]:
    """Leave out outdated sightings, such as a fall from 900 that was noted after a backup at 50 had been accepted.

    The task that saw the fall did not know of that backup: it holds no lock, and reads no remote location.
    """
    since_accepted: set[int] = set()  # the revisions of the last accepted backup, and of later baselines
    for baseline in baselines:
        if baseline.cluster_id == cluster_id:
            if baseline.is_sighting and since_accepted and baseline.fell_from not in since_accepted:
                continue
            if baseline.accepted:
                since_accepted.clear()
            if baseline.accepted or since_accepted:
                since_accepted.add(baseline.revision)
        yield baseline


def revision_fall(baselines: Sequence[Baseline], state: ClusterState) -> Fall | None:
    """Look for a fall in the revision of the furthest serving member. Any other member may just be behind."""
    return revision_fall_in(baselines, (host.endpoint for host in state.serving.values() if host.endpoint))


def revision_fall_in(baselines: Sequence[Baseline], answers: Iterable[Endpoint]) -> Fall | None:
    """Look for a fall in the highest revision that the serving members report."""
    furthest = max(answers, key=lambda answer: answer.revision, default=None)
    return find_fall(baselines, furthest.cluster_id, furthest.revision) if furthest else None


def baseline_of(cluster: ClusterSpec, backup: Manifest) -> Baseline | None:
    """Return the revision that a backup proves; None if it proves none."""
    if backup.key_count is None or backup.failed:
        return None
    verdict = backup.agreement.verdict if backup.agreement else None
    # Without a quorum, our own members are saved with their whole log, whose end may never be committed.
    may_have_uncommitted = verdict is Confirmation.UNCONFIRMED and has_programs(cluster)
    if verdict is Confirmation.DISPUTED or may_have_uncommitted:
        return None
    return Baseline(
        backup.cluster_id or cluster.cluster_id or 0,  # a stopped member's ID is lost with its log
        backup.key_count.revision,
        backup.name,
        accepted=not backup.objection,
        fell_from=backup.fell_from,
    )


def newest_backups(cluster: ClusterSpec, stores: Iterable[BackupStore]) -> list[Manifest]:
    """Return each store's last accepted backup and all later ones, oldest first. Skip a store that fails."""
    provenance = read_provenance(cluster)
    backups = {}
    for store in stores:
        with suppress(Problem):
            for backup in read_backwards(store, cluster.name, provenance):
                baseline = baseline_of(cluster, backup)
                if baseline is None or backup.ahead(datetime.now(UTC)):
                    continue
                backups[backup.name] = backup
                if baseline.accepted:
                    break
    return sorted(backups.values(), key=lambda backup: backup.taken_at)


def read_baselines(cluster: ClusterSpec, backups: Sequence[Manifest]) -> list[Baseline]:
    """Return the journal's baselines in the journal's order. Backups that it lacks are merged in by their dates."""
    from_journal = list(_read_journal_baselines(cluster))
    names_in_journal = {baseline.name for _, baseline in from_journal}
    from_stores = [
        (backup.taken_at, baseline_of(cluster, backup))
        for backup in backups
        if backup.name not in names_in_journal
    ]
    return [baseline for _, baseline in merge(from_journal, from_stores, key=itemgetter(0)) if baseline]


def local_baselines(cluster: ClusterSpec) -> list[Baseline]:
    """Read the baselines from the journal and the local folders, without asking a remote location."""
    folders = (folder_of(place, cluster.source) for place in cluster.backup.to if not is_address(place))
    backups = result_within(FOLDER_SECONDS, start_in_background(newest_backups, cluster, folders))
    return read_baselines(cluster, backups or ())


def stored_fall_since(cluster: ClusterSpec, time: datetime) -> bool:
    """Whether the journal has a backup since `time` that records a fall. A later backup then counts only by `--accept`."""
    since = time.replace(microsecond=0)
    recent = (baseline for at, baseline in _read_journal_baselines(cluster) if at >= since)
    return any(baseline.fell_from and baseline.name for baseline in recent)


def _read_journal_baselines(cluster: ClusterSpec) -> Iterator[tuple[datetime, Baseline]]:
    backup_name = backup_pattern(cluster.name)
    for entry in entries_of(cluster.source, "baseline"):
        if HEX.fullmatch(entry["cluster_id"]):
            baseline = Baseline(
                int(entry["cluster_id"], 16),
                entry["revision"],
                entry["name"] if backup_name.fullmatch(entry["name"]) else "",
                accepted=entry["accepted"],
                fell_from=entry["fell_from"],
            )
            # Manifests have whole seconds.
            yield datetime.fromisoformat(entry["at"]).replace(microsecond=0), baseline
