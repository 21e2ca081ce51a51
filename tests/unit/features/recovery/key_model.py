"""What an operator can expect of a restore without a name. The model knows the whole past, and nothing of the program."""

from dataclasses import dataclass, field

Keys = dict[str, str]
LONG = 100
"""After more writes than this, a deletion is long past."""
MANY = 20
"""Of fewer keys, leases may explain the loss of most."""


@dataclass(frozen=True)
class Backup:
    name: str
    keys: Keys
    is_signed: bool
    changes: int
    """How many changes the site had seen when it was taken."""
    earlier: tuple[Backup, ...]
    """The backups from which its data descends, the oldest first."""


@dataclass(frozen=True)
class Loss:
    """The deletion of one key."""

    value: str
    at: int
    """How many changes the site had seen before."""
    event: int
    """The number of the command or the loop that deleted it."""
    backups: tuple[Backup, ...]
    """The backups from before."""


@dataclass
class Model:
    keys: Keys = field(default_factory=dict)
    changes: int = 0
    compacted_at: int = 0
    backups: tuple[Backup, ...] = ()
    """Those from which the present data descends, the oldest first."""
    chosen: int = 0
    """The index of the one that was restored. The operator has accepted the losses before it."""
    all_backups: list[Backup] = field(default_factory=list)
    losses: dict[str, Loss] = field(default_factory=dict)
    """The missing keys. A restore of everything settles the earlier ones: the operator has chosen that data."""
    deletions: int = 0
    is_plain: bool = True
    """Whether nothing has come into the middle of a deletion."""
    is_mounted: bool = True
    """Whether the one location, which has the signed backups, is there."""
    undone_at: int = 0
    """The time of the last undo. The manual asks for a new backup then."""
    emptied: dict[str, tuple[int, int]] = field(default_factory=dict)
    """For each prefix whose last deletion took all of its keys: when that began, and how many they were."""
    before_restore: tuple[Keys, tuple[Backup, ...], int] | None = None

    def put(self, key: str, value: str) -> None:
        self.keys[key] = value
        self.losses.pop(key, None)
        self.changes += 1

    def delete(self, keys: list[str]) -> None:
        for key in keys:
            self.losses[key] = Loss(self.keys.pop(key), self.changes, self.deletions, self.backups)
        self.changes += 1

    def compact(self) -> None:
        self.compacted_at = self.changes

    def back_up(self, name: str, *, is_signed: bool) -> None:
        backup = Backup(name, dict(self.keys), is_signed, self.changes, self.backups)
        self.backups += (backup,)
        self.all_backups.append(backup)

    def restore(self, backup: Backup) -> None:
        self.before_restore = self.keys, self.backups, self.chosen
        self._replace_data(backup.keys, (*backup.earlier, backup), chosen=len(backup.earlier))

    def undo(self) -> None:
        self._replace_data(*self.before_restore)
        self.before_restore = None
        self.undone_at = self.changes

    def _replace_data(self, keys: Keys, backups: tuple[Backup, ...], chosen: int) -> None:
        self.keys = dict(keys)
        self.backups = backups
        self.chosen = chosen
        self.losses = {}
        self.changes += 1
        self.compact()

    def recoverable(self, prefixes: list[str], *, only_sure: bool = False) -> Keys:
        """Return the missing keys that the history or a backup still has, each with the last value that is left."""
        keys = {}
        for key, loss in self.losses.items():
            usable = (backup for backup in loss.backups if self._is_sure(backup) or not only_sure)
            values = [backup.keys[key] for backup in usable if key in backup.keys]
            if loss.at >= self.compacted_at:
                values.append(loss.value)
            if values and key.startswith(tuple(prefixes)):
                keys[key] = values[-1]
        return keys

    def _is_sure(self, backup: Backup) -> bool:
        return self.is_mounted and backup.is_signed and backup.changes >= self.undone_at

    def may_stay_deleted(self, key: str, prefix: str) -> bool:
        """The manual's exception: long after a small deletion, one of ten times its size took all keys."""
        if prefix not in self.emptied:
            return False
        began, size = self.emptied[prefix]
        loss = self.losses[key]
        same = sum(
            other.event == loss.event for name, other in self.losses.items() if name.startswith(prefix)
        )
        return began - loss.at > LONG and 10 * same <= size

    def has_one_plain_deletion(self, prefixes: list[str]) -> bool:
        """Whether there was only one deletion, signed backups are enough to undo it, and it explains all that is missing."""
        expected = self.recoverable(prefixes)
        is_simple = (
            self.deletions == 1 and self.is_plain and expected == self.recoverable(prefixes, only_sure=True)
        )
        # An empty location looks like one that is not mounted, and that may hide a compacted deletion.
        if self.compacted_at and not (self.is_mounted and any(each.is_signed for each in self.all_backups)):
            return False
        others = (prefix for prefix in prefixes if not any(key.startswith(prefix) for key in expected))
        return bool(expected) and is_simple and all(map(self._is_intact, others))

    def _is_intact(self, prefix: str) -> bool:
        """Whether a prefix has keys, and among them all that any backup has."""
        saved = {key for backup in self.all_backups for key in backup.keys if key.startswith(prefix)}
        return saved <= self.keys.keys() and any(key.startswith(prefix) for key in self.keys)

    def latest(self) -> Keys:
        """Return the keys of the last backup. Cron also saves a mistake, so skip one that has lost all or most keys."""
        keys: Keys = {}
        for backup in self.backups[self.chosen :]:
            has_lost_most = len(keys) >= MANY and 2 * len(backup.keys) < len(keys)
            if backup.keys and not has_lost_most:
                keys = backup.keys
        return keys

    def has_plain_latest(self) -> bool:
        """Whether a signed backup has the last data that was saved, and the one deletion came after it."""
        if not (self.backups and self.deletions == 1 and self.is_plain and self.losses):
            return False
        last = self.all_backups[-1]
        is_signed = any(self._is_sure(backup) and backup.changes == last.changes for backup in self.backups)
        return is_signed and all(last in loss.backups for loss in self.losses.values())
