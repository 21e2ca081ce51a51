"""Look into backups for keys that the cluster has lost since. One download serves all prefixes and keys of a request."""

import shutil
import sys
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from functools import cached_property
from pathlib import Path

from ...engine.session.progress import single_stage
from ...errors import Problem
from ...observed.data.copies import CopyKind, DataCopy, rank, written_at
from ...observed.data.keys import Keys, Selection
from ...observed.state import ClusterState
from ...values import untrusted
from ...values.quantities import pluralize
from ..backups.backup_copies import BackupSurvey, fetch_copy, survey_backups
from ..backups.fetch import FetchedBackup
from ..backups.known import is_elsewhere
from .deletions import Deletion, is_lasting
from .key_history import KeyHistory, read_history
from .key_source import FormerKeys, KeyReader, KeyRequest, TooManyKeys, Wanted, digests, parts_of, read_former
from .kubernetes.source_checks import active_namespaces, namespace_names
from .rivals import name_of_restored

Losses = Mapping[Wanted, Deletion]
"""For each prefix, key or namespace that a backup has, all that was deleted afterwards. That may be nothing."""


@dataclass(frozen=True)
class OpenBackup:
    backup: FetchedBackup
    former: FormerKeys
    history: KeyHistory


@dataclass
class KeyBackups:
    """The backups in which the keys of `request` may be. Only the last download stays in `folder`."""

    request: KeyRequest
    member: KeyReader
    state: ClusterState
    folder: Path
    searched: dict[str, Losses] = field(default_factory=dict)
    """The backups that were read, by name."""
    unreadable: set[str] = field(default_factory=set)
    namespaces: set[str] = field(default_factory=set)
    """The namespaces that were seen, also terminating ones."""
    _opened: dict[str, OpenBackup] = field(default_factory=dict)
    _last_download: tuple[FetchedBackup, FormerKeys] | None = None
    _present: dict[Selection, Keys] = field(default_factory=dict)

    @cached_property
    def _survey(self) -> BackupSurvey:
        return survey_backups(self.member.session, sys.maxsize)

    @property
    def unlisted(self) -> dict[str, str]:
        """The locations and hosts that may have further backups, and why that is unknown."""
        return {**self.unlisted_locations, **self._survey.unread_hosts}

    @property
    def unlisted_locations(self) -> dict[str, str]:
        """A bare mount point looks empty, so an empty location counts too."""
        elsewhere = (url for url in self._survey.empty if is_elsewhere(self.member.session.cluster, url))
        return {
            **self._survey.unread,
            **dict.fromkeys(elsewhere, "it is empty, so its disk may not be mounted"),
        }

    @property
    def unseen(self) -> list[str]:
        """The unreadable backups, but for those whose revision another backup has shown."""
        states = {copy.name: (copy.cluster_id, copy.proven_revision) for copy in self.all}
        seen = {states[name] for name in self.searched}
        return sorted(name for name in self.unreadable if states[name] not in seen)

    @cached_property
    def all(self) -> list[DataCopy]:
        """All backups, the newest first."""
        return sorted(self._survey.copies, key=written_at, reverse=True)

    @cached_property
    def own(self) -> list[DataCopy]:
        """The backups from which the cluster's data descends, the newest first. Among equal ones a timer's comes last."""
        cluster_id = self.state.endpoints[self.member.node].cluster_id
        trusted = [
            copy
            for copy in rank(self.all).copies
            if copy.usable and copy.proven_revision and not (copy.unconfirmed or copy.history_label)
        ]
        restored = name_of_restored(self.member.session, cluster_id)
        origin = next((copy for copy in trusted if copy.name == restored), None)
        own = (copy for copy in trusted if copy.cluster_id == cluster_id or _leads_to(copy, origin))
        return sorted(
            own,
            key=lambda copy: (copy.proven_revision, copy.kind is CopyKind.BACKUP, written_at(copy)),
            reverse=True,
        )

    @property
    def others(self) -> list[DataCopy]:
        """The backups of other histories, such as those that a restore has passed over. The newest first."""
        own = {copy.name for copy in self.own}
        return [copy for copy in self.all if copy.name not in own]

    def up_to(self, revision: int) -> list[DataCopy]:
        return [copy for copy in self.own if copy.proven_revision <= revision]

    def has_one_between(self, earlier: int, later: int) -> bool:
        """Whether time has passed. On a quiet cluster, two revisions in a row may be days apart."""
        return any(earlier <= copy.proven_revision < later for copy in self.own)

    def look_into(self, copies: Iterable[DataCopy], part: Wanted) -> Iterator[tuple[DataCopy, Deletion]]:
        """Read the usable backups one by one. Yield those that have any of these keys, with what was deleted since."""
        usable = [copy for copy in copies if copy.usable]
        if new := sum(map(self._is_new, usable)):
            self.member.session.ui.tell(
                f"looking into up to {pluralize(new, 'backup')}, newest first. Ctrl-C is safe"
            )
        for copy in usable:
            if self._is_new(copy):
                self._search(copy)
            if loss := self.searched.get(copy.name, {}).get(part):
                yield copy, loss

    def open(self, copy: DataCopy) -> OpenBackup:
        """Return all that a backup has of the keys. It stays in memory."""
        if copy.name not in self._opened:
            backup, former = self._download(copy)
            history = read_history(backup.path, self.request.wanted, self.has_one_between)
            self._opened[copy.name] = OpenBackup(backup, former, history)
        return self._opened[copy.name]

    def gives_more(self, copy: DataCopy, former: FormerKeys) -> bool:
        """Whether a restore from this backup may write a key or a value that one from `former` would not."""
        try:
            _, its_keys = self._download(copy)
        except Problem:
            return True
        kept = () if self.request.overwrite else self._read_present(its_keys.selection)
        to_write = (entry for key, entry in its_keys.entries.items() if key not in kept and is_lasting(entry))
        return any(entry != former.entries.get(entry.key) for entry in to_write)

    def _read_present(self, selection: Selection) -> Keys:
        if selection not in self._present:
            self._present[selection] = digests(self.member.read(selection))
        return self._present[selection]

    def _is_new(self, copy: DataCopy) -> bool:
        return copy.name not in self.searched and copy.name not in self.unreadable

    def _search(self, copy: DataCopy) -> None:
        try:
            _, former = self._download(copy)
        except TooManyKeys:
            raise
        except Problem as problem:
            self.member.session.ui.warn(f"{copy.name} may have the keys, but cannot be read: {problem.what}")
            self.unreadable.add(copy.name)
            return
        self.namespaces |= namespace_names(former)
        parts = (part for part in parts_of(self.request.wanted) if has_any(former, part))
        self.searched[copy.name] = {part: self._deleted_since(copy, former, part) for part in parts}

    def _download(self, copy: DataCopy) -> tuple[FetchedBackup, FormerKeys]:
        if self._last_download and self._last_download[0].name == copy.name:
            return self._last_download
        self._last_download = None
        session = self.member.session
        folder = self.folder / "backup"
        shutil.rmtree(folder, ignore_errors=True)
        folder.mkdir(mode=0o700)
        with single_stage(session, f"look into {copy.name}") as sent:
            backup = fetch_copy(session, copy, folder, sent)
            self._last_download = backup, read_former(replace(self.request, source=backup), self.member)
        return self._last_download

    def _deleted_since(self, copy: DataCopy, former: FormerKeys, part: Wanted) -> Deletion:
        """Keys that were created again count as deleted: a second run must not go on to older backups."""
        present = self._read_present(former.selection)
        lasting = {key for key, entry in former.entries.items() if key in part and is_lasting(entry)}
        kept = {key for key in lasting if key in present and present[key].created <= copy.proven_revision}
        return Deletion(
            first=copy.proven_revision + 1,
            last=sys.maxsize,
            size=len(lasting - kept),
            missing=lasting - present.keys(),
            took_all=not kept,
            backup=copy.name,
        )


def has_any(former: FormerKeys, part: Wanted) -> bool:
    """Whether a source has any of these keys, or has this namespace while it was not being deleted."""
    if isinstance(part, Selection):
        return any(key in part for key in former.entries)
    return untrusted.key(part.name) in active_namespaces(former)


def _leads_to(copy: DataCopy, later: DataCopy | None) -> bool:
    if later is None:
        return False
    return copy.cluster_id == later.cluster_id and copy.proven_revision <= later.proven_revision
