"""What `status` says is missing to survive a disaster: a recent backup, and a copy of the CA keys.

These are only warnings, because the cluster itself is well: they change no state, and stay out of `advice`.
"""

from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime

from ...desired.inventory.backup_locations import is_address
from ...desired.inventory.model import ClusterSpec
from ...errors import UsageError
from ...pki.authority import BACKDATE
from ...pki.generation import Generation
from ...plan.journal_entries import entries, journal_path, read_lines
from ...values.finding import Finding
from ...values.fix import run, see, steps, when
from ...values.quantities import age
from ..backups.known import KnownBackup, newest_first
from ..backups.stored.losses import advise_lost_keys

_WITH_STORE_FILE = ("certs.backup", "certs.restore")
"""The tasks that write or read a copy of the certificate store."""


@dataclass(frozen=True)
class Protection:
    at: datetime
    backups: tuple[KnownBackup, ...] = ()
    """The newest first."""
    warnings: tuple[Finding, ...] = ()


def judge_protection(
    cluster: ClusterSpec, generation: Generation | None, backups: Sequence[KnownBackup], now: datetime
) -> Protection:
    backups = newest_first(backups)
    warnings = list(_advise_backup(cluster, backups[0] if backups else None, now))
    stored = next((backup for backup in backups if not backup.host), None)
    if stored and stored.lost_keys:
        warnings.append(advise_lost_keys(stored.lost_keys))
    if generation and not _has_copy_of_keys(cluster, generation, backups):
        fix = run("certs.backup").also("keep its file elsewhere")
        warnings.append(
            Finding("ca-keys-not-copied", "no copy of the CA keys is known outside this folder", fix)
        )
    return Protection(now, backups, tuple(warnings))


def _advise_backup(cluster: ClusterSpec, newest: KnownBackup | None, now: datetime) -> Iterator[Finding]:
    max_age = cluster.backup.max_age
    if newest and now - newest.taken_at <= max_age:
        return
    fix = run("maintain").also("let cron run it every hour")
    if any(map(is_address, cluster.backup.to)):
        fix = steps(fix, when("if another computer does that", see("backup.list").which("shows its backups")))
    yield Finding("backup-late", f"no backup of the last {age(max_age)} is known", fix)


def _has_copy_of_keys(cluster: ClusterSpec, generation: Generation, backups: Sequence[KnownBackup]) -> bool:
    """Whether the store was copied since its newest CA was made. An external CA has no key here to lose."""
    own_cas = [ca for ca in generation.authorities.by_port.values() if ca.key is not None]
    if cluster.pki.shared or not own_cas:
        return True
    made_at = max(ca.parsed.not_valid_before_utc for ca in own_cas) + BACKDATE
    in_backups = (backup.taken_at for backup in backups if backup.copies_store)
    return any(copied_at >= made_at for copied_at in (*in_backups, *_store_file_times(cluster)))


def _store_file_times(cluster: ClusterSpec) -> Iterator[datetime]:
    runs = set()
    with suppress(UsageError):  # tasks that write report a journal that cannot be read
        lines = read_lines(journal_path(cluster.source))
        for entry in entries(line for line in lines if '"certs.' in line or '"exit": 0' in line):
            if entry["event"] == "start" and entry.get("task") in _WITH_STORE_FILE:
                runs.add(entry["run"])
            elif entry["event"] == "end" and entry["run"] in runs and entry.get("at"):
                yield datetime.fromisoformat(entry["at"])
