"""Find the backup that the operator named, fetch, decrypt and unpack it, and check it against its manifest.

The file is always copied, because others may change a location after the checksum was computed.
"""

import hashlib
import shlex
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from functools import cached_property
from itertools import islice
from pathlib import Path

from ...desired.inventory.backup_locations import is_address
from ...desired.inventory.model import ClusterSpec, Version
from ...engine.session.task_policy import BackupRecord
from ...errors import Damaged, Problem, Refused, UsageError, message_without_host
from ...etcd.files.stored_cluster import stored_cluster
from ...local import presence
from ...local.spool import refuse_full
from ...pki.archive import MAX_BYTES
from ...pki.copies import Certificates
from ...pki.keyring import decrypt
from ...plan.steps import snapshot
from ...values.untrusted import URL, line
from .copies import Copies, Copy, find_latest, find_named
from .known import is_elsewhere
from .latest_doubts import WHOLE_RESTORE, BackupUse, Guess
from .locations.folder import Folder
from .locations.open import Ask, open_backup_file, open_backup_store, open_backup_stores
from .locations.store import BackupStore, Check, Sent, at_most
from .stored.certificates import find_certificates
from .stored.manifest import Content, Manifest, pki_of
from .stored.packed import unpack
from .stored.provenance import read_provenance
from .stored.raw_database import append_checksum, is_database
from .stored.seal import SUFFIX as SEALED
from .stored.seal import unseal

LATEST = "latest"
MAX_MEMBERS = 50
"""How many of a snapshot's members are shown. A real cluster has at most seven."""


@dataclass(frozen=True)
class FetchedBackup:
    """A complete, unencrypted snapshot on this computer, and what is known about it."""

    path: Path
    name: str
    """The name under which the backup was found."""
    manifest: Manifest | None = None
    pki: Path | None = None
    """The encrypted certificates stored next to the backup, if they were asked for."""
    other_certificates: Certificates | None = None
    """Where the cluster's newest certificates are, if they were asked for and this backup has none."""
    members: Mapping[str, str] = field(default_factory=dict)
    """The members that the backup lists, with their peer URLs. Only read if there is no manifest."""
    notes: tuple[str, ...] = ()
    """Notes on skipped copies and on skipped backups that may be newer, and any objection to this backup."""
    doubt: str = ""
    """Why the origin of the backup and its certificates is not proven; empty if it is."""
    raw: bool = False
    """Whether the backup is a member's database file instead of a snapshot."""
    foreign: bool = False
    """Whether the operator accepts that the backup may be another cluster's."""
    minor: int = 0
    """The minor version of etcd that its members had agreed on; 0 if unknown."""
    replayed: str = ""
    """For a snapshot made from a member's files, a SHA-256 of its content: the file's bytes may differ in each run."""
    guess: Guess = field(default_factory=Guess)
    """What speaks against it as the `latest`; nothing if it was named."""

    @property
    def content(self) -> Content | None:
        return self.manifest.content if self.manifest else None

    @cached_property
    def checksum(self) -> str:
        """The start of the backup's SHA-256. A name would not identify the backup: many files are called snapshot.db."""
        digest = self.manifest.sha256 if self.manifest else self.replayed
        if digest:
            return digest[:12]
        with self.path.open("rb") as file:
            return hashlib.file_digest(file, "sha256").hexdigest()[:12]

    @property
    def record(self) -> BackupRecord | None:
        if self.manifest is None:
            return None
        return BackupRecord(self.name, self.manifest.last_change, proven=not self.doubt)

    @property
    def unproven(self) -> str:
        """The warning that its origin is not proven; empty if it is."""
        return f"the origin of {self.name} is not verified ({self.doubt})" if self.doubt else ""


def locate_backup(
    cluster: ClusterSpec, text: str, ask: Ask | None = None
) -> tuple[Sequence[BackupStore], str]:
    """Return the stores to search and the name to find. `text` is a file, an address, or a name in `backup.to`."""
    if is_address(text):
        store, name = open_backup_file(text, cluster.source, ask)
        return (store,), name
    path = Path(text).expanduser()
    if "/" in text and presence.is_dir(path):
        fix = "name a file in it"
        if any(presence.surely(presence.is_dir, path / name) for name in ("member/snap", "snap")):
            fix = (
                f"make a snapshot of its database and log with `salvage --from {shlex.quote(text)} --out saved.db`, "
                "and use that file"
            )
        raise UsageError.unchanged(
            f"{text} is a folder", f"{fix}; `latest` searches the locations in `backup.to`"
        )
    if "/" in text or presence.surely(presence.is_file, path):
        return (Folder(path.absolute().parent),), path.name
    return open_backup_stores(cluster, ask), text


@dataclass(frozen=True)
class Fetcher:
    """Fetches backups of a cluster from its stores into a private folder."""

    cluster: ClusterSpec
    stores: Sequence[BackupStore]
    folder: Path
    sent: Sent = lambda size: None
    foreign: bool = False
    """Whether a backup of another cluster is accepted."""
    use: BackupUse = WHOLE_RESTORE

    def take(self, name: str, *, with_pki: bool = False) -> FetchedBackup:
        """Fetch a backup by name, or the `latest` that passed its drill. Use the first intact copy; Refused if none is."""
        provenance = read_provenance(self.cluster)
        if name == LATEST:
            copies = find_latest(self.stores, self.cluster.name, datetime.now(UTC), provenance, self.use)
        else:
            copies = find_named(self.stores, name, provenance)
        failures: dict[str, Problem] = {}
        for copy in copies.best_first:
            self._refuse_other_cluster(copy.manifest)
            if not copy.problem:  # an encrypted copy needs room for the decrypted file too
                refuse_full(self.folder, copy.size * (2 if copy.name.endswith(SEALED) else 1))
            try:
                backup = self._fetch_copy(copy, with_pki=with_pki)
            except Problem as problem:
                failures[copy.store.url] = problem
                self._remove_fetched(copy)
            else:
                other_pki = None
                if with_pki and not backup.pki:
                    other_pki = find_certificates(self._all_stores(), self.cluster.name)
                skipped = _skipped_notes(copy.name, failures)
                notes = (*copies.notes, *skipped, *_objection_notes(copy.manifest))
                backup = replace(backup, other_certificates=other_pki, guess=self._guess(copies))
                return replace(backup, notes=notes, foreign=self.foreign)
        raise _no_usable_copy(copies.best_first[0].name, {**failures, **copies.silent})

    def _guess(self, copies: Copies) -> Guess:
        """Count an empty location as unread, because a bare mount point looks the same. A new folder's own is empty too."""
        why = "it has no backup at all, so its disk may not be mounted"
        empty = {url: why for url in copies.empty if is_elsewhere(self.cluster, url)}
        return replace(copies.guess, unread={**copies.guess.unread, **empty})

    def _fetch_copy(self, copy: Copy, *, with_pki: bool) -> FetchedBackup:
        """Fetch and check one copy; a Problem if it is bad. The certificates come first, because they are small."""
        if copy.problem:
            raise copy.problem
        manifest = copy.manifest
        pki = None
        if with_pki and manifest and manifest.cluster == self.cluster.name and manifest.pki:
            pki = self._fetch_certificates(copy.store, manifest)
        path = self.folder / copy.name.removesuffix(SEALED)
        raw = False
        if manifest:
            trailer_check = snapshot.TrailerCheck()
            self._download(copy, path, trailer_check.take)
            _refuse_mismatch(path, snapshot.require_complete(path, trailer_check), manifest)
        else:  # it may be compressed, or a member's bare database, which lacks a checksum
            self._download(copy, path)
            unpack(path, self.sent)
            raw = is_database(path)
            if raw:
                append_checksum(path)
            snapshot.read(path)
        minor = stored_cluster(path).minor
        backup = FetchedBackup(path, copy.name, manifest, pki, doubt=copy.doubt, raw=raw, minor=minor)
        return backup if manifest else replace(backup, members=read_members(path))

    def _download(self, copy: Copy, into: Path, check: Check | None = None) -> None:
        """Fetch a copy, and decrypt it if it is *sealed*, that is, encrypted. `check` gets the plain bytes."""
        limited = at_most(copy.size, copy.name, self.sent)
        if not copy.name.endswith(SEALED):
            copy.store.get(copy.name, into, limited, check)
            return
        sealed = self.folder / copy.name
        checksum = hashlib.sha256()
        copy.store.get(copy.name, sealed, limited, checksum.update)
        if copy.manifest:
            _refuse_changed(copy.name, checksum.hexdigest(), copy.manifest.stored_sha256)
        unseal(sealed, into, self.cluster.backup.identity, self.sent, check)
        sealed.unlink()

    def _fetch_certificates(self, store: BackupStore, manifest: Manifest) -> Path:
        """Fetch the certificates. They stay encrypted, but must be decryptable and match any signed checksum."""
        name = manifest.pki
        path = self.folder / manifest.pki
        store.get(name, path, at_most(MAX_BYTES, name, self.sent))
        if manifest.pki_sha256:
            _refuse_changed(name, hashlib.sha256(path.read_bytes()).hexdigest(), manifest.pki_sha256)
        if self.cluster.backup.identity:
            decrypt(path.read_bytes(), name, self.cluster.backup.identity)
        return path

    def _all_stores(self) -> Iterator[BackupStore]:
        yield from self.stores
        yield from usable_stores(self.cluster, without={store.url for store in self.stores})

    def _remove_fetched(self, copy: Copy) -> None:
        """Remove the fetched files of a copy: the next copy has the same names."""
        for name in (copy.name, copy.name.removesuffix(SEALED), pki_of(copy.name)):
            (self.folder / name).unlink(missing_ok=True)

    def _refuse_other_cluster(self, manifest: Manifest | None) -> None:
        if manifest and manifest.cluster != self.cluster.name and not self.foreign:
            raise Refused.unchanged(
                f"{manifest.name} is a backup of {manifest.cluster}, but this is the inventory of "
                f"{self.cluster.name}",
                f"use the inventory of {manifest.cluster}. Add `--foreign` if you mean to restore it into "
                f"{self.cluster.name}",
            )


def is_plain_file(text: str) -> bool:
    """Whether `--from` names an unencrypted file on this computer."""
    is_path = presence.surely(presence.is_file, Path(text).expanduser()) or ("/" in text and ":" not in text)
    return is_path and not text.endswith(SEALED)


def fetch_plain_file(text: str, folder: Path, sent: Sent) -> FetchedBackup:
    """Fetch an unencrypted local file without an inventory. Its origin is then not proven, so it may only be read."""
    placeholder = ClusterSpec("unknown", Version(0, 0, 0), (), folder / "inventory.yaml")
    stores, name = locate_backup(placeholder, text)
    return Fetcher(placeholder, stores, folder, sent, foreign=True).take(name)


def usable_stores(cluster: ClusterSpec, without: Collection[str] = ()) -> Iterator[BackupStore]:
    """Open the inventory's stores, except those that lack credentials or a library."""
    for text in cluster.backup.to:
        if text not in without:
            with suppress(UsageError):
                yield open_backup_store(text, cluster.source)


def read_members(path: Path) -> Mapping[str, str]:
    """Read the members that a snapshot lists. The file is untrusted, so keep only plausible ones."""
    members = {
        name: list(filter(URL.fullmatch, urls.split(","))) for name, urls in snapshot.members(path).items()
    }
    return {line(name, 64): ",".join(urls) for name, urls in islice(members.items(), MAX_MEMBERS) if urls}


def _skipped_notes(name: str, failures: Mapping[str, Problem]) -> Iterator[str]:
    for url, problem in failures.items():
        yield f"{url}: its copy of {name} was skipped: {_reason_without_store(url, problem)}"


def _objection_notes(manifest: Manifest | None) -> Iterator[str]:
    if manifest and manifest.objection:
        yield f"{manifest.name}: {manifest.objection}"


def _no_usable_copy(name: str, failures: Mapping[str, Problem]) -> Problem:
    """Combine the errors of all stores into one refusal. A single error, or a wrong identity, is returned as it is."""
    problems = list(failures.values())
    if len(problems) == 1 or all(isinstance(problem, UsageError) for problem in problems):
        return problems[0]
    hints = dict.fromkeys(problem.hint for problem in problems if problem.hint)
    reasons = {url: _reason_without_store(url, problem) for url, problem in failures.items()}
    return Refused.unchanged(f"no backup location has a usable copy of {name}", "; ".join(hints), reasons)


def _reason_without_store(url: str, problem: Problem) -> str:
    """Say what is wrong with a copy, without its store's name. The restore may continue with another copy."""
    return message_without_host(url, Problem(problem.what))


def _refuse_changed(name: str, sha256: str, stored_sha256: str) -> None:
    """Refuse an encrypted file that has changed since it was stored. A failed decryption would not show that cause."""
    if sha256 != stored_sha256:
        hint = "choose another backup from `backup.list`"
        raise Damaged.unchanged(f"{name} has changed since it was stored", hint)


def _refuse_mismatch(path: Path, sums: snapshot.Sums, manifest: Manifest) -> None:
    if (sums.size, sums.sha256) != (manifest.size, manifest.sha256):
        raise Damaged.unchanged(
            f"{path.name} does not match its manifest: its checksum is {sums.sha256} ({sums.size} bytes), "
            f"not {manifest.sha256} ({manifest.size} bytes)",
            "choose another backup from `backup.list`",
        )
