"""List the backups of one cluster in a store, with their manifests.

The manifest of the backup NAME is `NAME.json`. It is never changed: after another drill (test restore), `NAME.2.json` is
stored, and the highest number counts. So it does no harm if a store refuses to overwrite, or if a run dies. A manifest is
*proven* if our key has signed it or our journal lists it (`Provenance`). It is preferred to all others, whatever its number.
"""

import re
import tempfile
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path

from ....errors import Damaged, Failed, Problem, Refused, Unreachable
from ....remote.fleet import Fleet
from ..locations.store import BackupStore, at_most
from .manifest import MAX_MANIFEST_BYTES, STAMP, SUFFIX, Manifest, NoManifest, name_of
from .provenance import Provenance

MANIFESTS_TRIED = 10
"""How many manifests of one backup are read to find a proven one. A store can hold any number of forged ones."""
MANIFEST = r"(?:\.[0-9]{1,9})?\.json"
"""What a manifest adds to the name of its backup."""


@dataclass(frozen=True)
class Listing:
    manifests: tuple[Manifest, ...] = ()
    """The manifests of the backups that exist, newest first."""
    manifest_files: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    """The manifest files of each backup, in the order of their numbers."""
    unknown: Mapping[str, str] = field(default_factory=dict)
    """Files that are named like backups, and why they do not count."""
    doubts: Mapping[str, str] = field(default_factory=dict)
    """The backups whose origin is not proven, and why."""
    files: Collection[str] = ()
    """The names of all files in the store."""


def read_listing(store: BackupStore, cluster: str, provenance: Provenance | None = None) -> Listing:
    """List a store's backups of a cluster; Failed or Unreachable if it does not respond."""
    provenance = provenance or Provenance()
    sizes = store.sizes()
    files = _manifests_by_backup(sizes, cluster)
    backups = {name: name for name in files}
    threads = Fleet({})  # without hosts it is only a thread pool; `spread` returns each result or error
    answers = threads.spread(backups, lambda name: read_best_manifest(store, name, files[name], provenance))
    _refuse_unresponsive(answers.values())
    manifests = []
    unknown = {}
    for backup, answer in answers.items():
        if not isinstance(answer, Manifest):
            unknown[backup] = answer.message if isinstance(answer, Problem) else "it has no manifest"
        elif mismatch := _mismatch(answer, backup, cluster):
            unknown[backup] = mismatch
        else:
            manifests.append(answer)
    manifests.sort(key=lambda manifest: (manifest.taken_at, manifest.name), reverse=True)
    doubts = {manifest.name: why for manifest in manifests if (why := provenance.doubt(manifest))}
    return Listing(tuple(manifests), files, unknown, doubts, sizes.keys())


def read_backwards(
    store: BackupStore,
    cluster: str,
    provenance: Provenance,
    on_damaged: Callable[[str], None] = lambda backup: None,
) -> Iterator[Manifest]:
    """Read a cluster's manifests one at a time, the newest first. Leave out those that are invalid or may be forged."""
    for backup, files in sorted(_manifests_by_backup(store.sizes(), cluster).items(), reverse=True):
        try:
            manifest = read_best_manifest(store, backup, files, provenance)
        except NoManifest:
            on_damaged(backup)
            continue
        if manifest is None or _mismatch(manifest, backup, cluster):
            continue
        may_be_forged = provenance.has_key and provenance.doubt(manifest)  # no key, no check
        if not may_be_forged:
            yield manifest


def _mismatch(manifest: Manifest, backup: str, cluster: str) -> str:
    """Say why a manifest does not belong to this backup. A wrong date could get it pruned, or make it the latest."""
    if manifest.name != backup:
        return f"its manifest belongs to {manifest.name}"
    if manifest.cluster != cluster:
        return f"its manifest belongs to a backup of {manifest.cluster}"
    if name_of(cluster, manifest.taken_at) != backup.removesuffix(".age"):
        return f"its manifest says that it was taken at {manifest.taken_at:{STAMP}}"
    return ""


def _refuse_unresponsive(answers: Collection[Manifest | Exception | None]) -> None:
    """Raise a bug, a lost connection, or an error that hit every backup: otherwise the backups would look damaged."""
    errors = [
        answer for answer in answers if isinstance(answer, Exception) and not isinstance(answer, NoManifest)
    ]
    for error in errors:
        is_bug = not isinstance(error, Problem)
        if is_bug or isinstance(error, Unreachable):
            raise error
    if errors and len(errors) == len(answers):
        raise errors[0]


def read_best_manifest(
    store: BackupStore, backup: str, names: Sequence[str], provenance: Provenance
) -> Manifest | None:
    """Read a backup's last proven manifest. If none is proven, return the last, or raise its error; None if it has none."""
    rejected: list[Manifest | Problem] = []
    for name in _names_to_try(backup, names, provenance):
        try:
            manifest = read(store, name)
        except (Failed, Refused) as problem:
            rejected.append(problem)
            continue
        if manifest.name == backup and not provenance.doubt(manifest):
            return manifest
        rejected.append(manifest)
    highest_numbered = rejected[0] if rejected else None
    if isinstance(highest_numbered, Problem):
        raise highest_numbered
    return highest_numbered


def _names_to_try(backup: str, names: Sequence[str], provenance: Provenance) -> Sequence[str]:
    """Choose among `names`, which are in ascending order, the manifests to read. The highest number comes first."""
    if not (provenance.has_key or provenance.journal_checksums):  # nothing can be proven
        return names[-1:]
    newest = names[-MANIFESTS_TRIED:]
    # Always try `NAME.json`: in a store that forbids deletion it survives, however many forged manifests are added.
    original = [name for name in names if name == f"{backup}{SUFFIX}" and name not in newest]
    return *reversed(newest), *original


def store_manifest(store: BackupStore, manifest: Manifest) -> None:
    """Store a new manifest next to its backup. Then delete the older ones, if the store allows it."""
    older_files = manifest_files(store.sizes(), manifest.name)
    number = _number(older_files[-1]) + 1 if older_files else 1
    numbering = f".{number}" if number > 1 else ""
    name = f"{manifest.name}{numbering}{SUFFIX}"
    if not manifest_files([name], manifest.name):  # the number has too many digits to be found again
        raise Refused(
            f"{store.url}: {older_files[-1]} already has the highest possible manifest number",
            "find out where that file came from",
        )
    with tempfile.TemporaryDirectory() as folder:
        file = Path(folder) / name
        file.write_bytes(manifest.encode())
        store.put(name, file, lambda count: None)
    for old in older_files:
        with suppress(Refused):
            store.remove(old)


def backup_pattern(cluster: str) -> re.Pattern[str]:
    return re.compile(rf"{re.escape(cluster)}-[0-9]{{8}}T[0-9]{{6}}Z\.db(?:\.age)?")


def _manifests_by_backup(sizes: Mapping[str, int], cluster: str) -> dict[str, tuple[str, ...]]:
    """Find the backups of a cluster by their names, and the manifests of each in their order."""
    pattern = re.compile(f"({backup_pattern(cluster).pattern})({MANIFEST})?")
    manifests: dict[str, list[str]] = {}
    for name in sizes:
        if match := pattern.fullmatch(name):
            backup, manifest_suffix = match.groups()
            manifests.setdefault(backup, [])
            if manifest_suffix:
                manifests[backup].append(name)
    return {
        backup: tuple(sorted(names, key=_number)) for backup, names in manifests.items() if backup in sizes
    }


def _number(name: str) -> int:
    """Return 2 for `NAME.2.json`, and 1 for `NAME.json`."""
    last = name.removesuffix(SUFFIX).rpartition(".")[2]
    return int(last) if last.isdecimal() else 1


def manifest_files(names: Collection[str], backup: str) -> tuple[str, ...]:
    """Find the manifests of one backup, whatever it is called, in the order of their numbers."""
    pattern = re.compile(f"{re.escape(backup)}{MANIFEST}")
    return tuple(sorted(filter(pattern.fullmatch, names), key=_number))


def read(store: BackupStore, name: str) -> Manifest:
    """Fetch a manifest, up to the size limit; `NoManifest` if the file is not a manifest."""
    with tempfile.TemporaryDirectory() as folder:
        file = Path(folder) / name
        try:
            store.get(name, file, at_most(MAX_MANIFEST_BYTES, name, lambda count: None))
        except Damaged as error:
            raise NoManifest(f"{name} is not a backup manifest: it is too large") from error
        return Manifest.decode(file.read_bytes(), name)
