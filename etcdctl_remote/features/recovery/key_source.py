"""Read the keys that a restore may write, from a backup or from the cluster's history, and those that a member has now."""

from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from contextlib import closing
from dataclasses import dataclass, field, replace
from hashlib import sha256
from pathlib import Path

from ...engine.session.session import Session
from ...errors import Failed, Refused, UsageError, error_text
from ...etcd.api.gateway import ERRORS, MemberApi
from ...etcd.files.revisions import Revisions
from ...observed.data import keys
from ...observed.data.keys import Keys, KeyValue, Selection
from ...plan.step import Note
from ...values import untrusted
from ...values.ending import Ending
from ...values.quantities import join_words, size
from ..auth import admin
from ..backups.fetch import FetchedBackup
from .kubernetes.live import LiveObjects
from .kubernetes.objects import Objects, read_objects
from .kubernetes.places import NAMESPACE_FOLDERS, ROOTS, NamespaceKeys, place_of

MAX_MEMORY_BYTES = 256 << 20
"""Bytes of memory for the keys of one run."""
OVERHEAD_PER_KEY = 300
"""Bytes that a key takes besides its name and value, in our memory and in etcd's file."""
ALL_NAMESPACES = Selection(NAMESPACE_FOLDERS)
_LONGER_PREFIXES = "choose longer prefixes with `--prefix`, and run the task for each"
_REVISION_ERRORS = {
    "required revision has been compacted": "was compacted; run again without `--revision`, to look for a backup",
    "required revision is a future revision": "has not been reached yet",
}

MAX_KEYS_SHOWN = 100

Wanted = Selection | NamespaceKeys


class TooManyKeys(Refused):
    """The keys do not fit into the memory of one run."""


@dataclass(frozen=True)
class KeyRequest:
    """Which keys, and from where: a backup, or a revision."""

    wanted: Wanted
    source: FetchedBackup | int
    """0 if the task is to choose it."""
    overwrite: bool = False
    further_sources: tuple[FetchedBackup | int, ...] = ()
    """If the task has chosen other sources for some of the keys."""
    may_be_foreign: bool = False
    """Whether another Kubernetes cluster may have written the source. This is known once the source is read."""
    resumes: bool = False
    """Whether the hosts record an unfinished restore of the same namespace."""
    reasons: tuple[str | Note, ...] = ()
    """The plan's notes on a source that the task has chosen."""

    @property
    def sources(self) -> tuple[FetchedBackup | int, ...]:
        return self.source, *self.further_sources

    @property
    def origin(self) -> str:
        return join_words(
            [f"revision {each}" if isinstance(each, int) else each.name for each in self.sources]
        )

    @property
    def overwrite_flags(self) -> str:
        """The flags, in backticks, with which the same command also puts back the keys that have another value."""
        if not self.reasons:
            return "`--overwrite`"
        if self.further_sources:
            return "`--overwrite`, and `--from` or `--revision`"
        if isinstance(self.source, int):
            return f"`--overwrite --revision {self.source}`"
        return f"`--overwrite --from {self.source.name}`"

    def command(self, source: str | int = 0) -> str:
        """Return the same command for this backup or revision, in backticks."""
        wanted = self.wanted
        if isinstance(wanted, Selection):
            selection = {"prefix": _as_typed(wanted.prefixes), "key": _as_typed(wanted.keys)}
        else:
            selection = {"namespace": _as_typed([wanted.name])}
        origin = {"revision" if isinstance(source, int) else "from": source}
        foreign = "from" in origin and isinstance(self.source, FetchedBackup) and self.source.foreign
        return f"`{Ending.of('restore', **origin, **selection, foreign=foreign, overwrite=self.overwrite)}`"


def parts_of(wanted: Wanted) -> list[Wanted]:
    """Divide the wanted keys as the command line does: into each prefix and each key."""
    if not isinstance(wanted, Selection):
        return [wanted]
    prefixes = (Selection(prefixes=(prefix,)) for prefix in wanted.prefixes)
    keys = (Selection(keys=(key,)) for key in wanted.keys)
    return list(dict.fromkeys((*prefixes, *keys)))


def joined(parts: Sequence[Wanted]) -> Wanted:
    """Put some parts of one request together again."""
    selections = [part for part in parts if isinstance(part, Selection)]
    prefixes = tuple(prefix for part in selections for prefix in part.prefixes)
    keys = tuple(key for part in selections for key in part.keys)
    return Selection(prefixes, keys) if selections else parts[0]


def describe_wanted(wanted: Wanted) -> str:
    return list_keys((*wanted.prefixes, *wanted.keys) if isinstance(wanted, Selection) else [wanted.name])


def list_keys(names: Collection[bytes]) -> str:
    hidden = len(names) - MAX_KEYS_SHOWN
    more = f" and {hidden} more, which a longer prefix shows" if hidden > 0 else ""
    return " ".join(map(untrusted.key, sorted(names)[:MAX_KEYS_SHOWN])) + more


def _as_typed(names: Iterable[bytes]) -> list[str]:
    return [untrusted.key(name, most=len(name)) for name in names]


@dataclass(frozen=True)
class FormerKeys:
    """The wanted keys as the backup or the revision has them."""

    entries: Keys
    selection: Selection
    """The keys and prefixes to ask a member for, to get its version of these entries."""
    objects: Objects = field(default_factory=dict)
    """Those entries that are Kubernetes' objects."""
    namespaces: Objects = field(default_factory=dict)
    """All namespaces of Kubernetes, if the source is a backup or a namespace is wanted."""


@dataclass(frozen=True)
class KeyReader:
    """Reads one member's keys, now or at a revision. Each call has a connection of its own."""

    session: Session
    node: str

    @property
    def objects(self) -> LiveObjects:
        return LiveObjects(self.read, self.names)

    def connect(self) -> MemberApi:
        return admin.connect_as_node(self.session, self.node, keys.LARGEST_ANSWER)

    def read(self, selection: Selection, revision: int = 0) -> Iterator[KeyValue]:  # revision 0: now
        return self._ask(lambda etcd: keys.read(etcd, selection, revision), revision)

    def names(self, selection: Selection, revision: int = 0) -> Iterator[bytes]:
        return self._ask(lambda etcd: keys.names(etcd, selection, revision), revision)

    def _ask[T](self, question: Callable[[MemberApi], Iterator[T]], revision: int) -> Iterator[T]:
        try:
            with closing(self.connect()) as etcd:
                yield from question(etcd)
        except ERRORS as error:
            for etcd_error, meaning in _REVISION_ERRORS.items():
                if etcd_error in str(error):
                    raise UsageError.unchanged(f"revision {revision} {meaning}") from error
            message = f"{self.node}: the keys cannot be read: {error_text(self.node, error)}"
            raise Failed(message, "see `health`") from error


def read_former(request: KeyRequest, member: KeyReader) -> FormerKeys:
    source = request.source
    if isinstance(source, int):
        former = _read_revision(member, source, request.wanted)
    else:
        former = _read_backup(source.path, request.wanted)
    objects = read_objects(former.entries.values())
    return replace(former, objects=_of_kubernetes(objects), namespaces=_of_kubernetes(former.namespaces))


def _of_kubernetes(objects: Objects) -> Objects:
    """Keep only Kubernetes' objects: other programs have keys below /registry/ too."""
    return {key: obj for key, obj in objects.items() if obj.kind or obj.encryption_key}


def _read_revision(member: KeyReader, revision: int, wanted: Wanted) -> FormerKeys:
    if isinstance(wanted, Selection):
        return FormerKeys(collect(member.read(wanted, revision)), wanted)
    selection = _ranges_of(key for key in member.names(Selection(ROOTS), revision) if key in wanted)
    namespaces = read_objects(member.read(ALL_NAMESPACES, revision))
    entries = collect(member.read(selection, revision), _advice_if_too_large(wanted))
    return FormerKeys(entries, selection, namespaces=namespaces)


def _read_backup(path: Path, wanted: Wanted) -> FormerKeys:
    in_backup = keys_in_backup(path, lambda key: key in wanted or key.startswith(NAMESPACE_FOLDERS))
    all_entries = collect(in_backup, _advice_if_too_large(wanted))
    entries = {key: entry for key, entry in all_entries.items() if key in wanted}
    selection = wanted if isinstance(wanted, Selection) else _ranges_of(entries)
    namespaces = read_objects(entry for key, entry in all_entries.items() if key in ALL_NAMESPACES)
    return FormerKeys(entries, selection, namespaces=namespaces)


def _ranges_of(namespace_keys: Iterable[bytes]) -> Selection:
    """Return the namespace's own key, and a prefix for each resource of which it has objects."""
    places = list(filter(None, map(place_of, namespace_keys)))
    folders = {place.folder for place in places if place.namespace}
    return Selection(tuple(sorted(folders)), tuple(place.key for place in places if not place.namespace))


def keys_in_backup(path: Path, is_wanted: Callable[[bytes], bool]) -> Iterator[KeyValue]:
    """Yield the wanted keys that exist in a backup, with their last values.

    The file is read twice: the first pass finds each key's last revision, so that no older value is kept in memory.
    """
    last_write_at: dict[bytes, int | None] = {}  # the position in the file; None if the key was deleted
    for position, entry in enumerate(Revisions(path)):
        if is_wanted(entry.key):
            last_write_at[entry.key] = None if entry.deleted else position
    for position, entry in enumerate(Revisions(path)):
        if last_write_at.get(entry.key) == position:
            yield KeyValue(entry.key, *entry.content())


def _advice_if_too_large(wanted: Wanted) -> str:
    if isinstance(wanted, Selection):
        return _LONGER_PREFIXES
    name = untrusted.key(wanted.name)
    return (
        f"restore the namespace in parts, owners first: `--key /registry/namespaces/{name}`, then a prefix for each "
        f"resource, such as `--prefix /registry/secrets/{name}/`"
    )


def collect(entries: Iterable[KeyValue], hint: str = _LONGER_PREFIXES) -> Keys:
    """Gather entries by key; Refused if they exceed `MAX_MEMORY_BYTES`."""
    by_key = {}
    total_bytes = 0
    for entry in entries:
        by_key[entry.key] = entry
        total_bytes += bytes_needed([entry])
        if total_bytes > MAX_MEMORY_BYTES:
            message = f"the selected keys take more than {size(MAX_MEMORY_BYTES)}"
            raise TooManyKeys(message, hint)
    return by_key


def digests(entries: Iterable[KeyValue]) -> Keys:
    """Gather entries by key, each with the SHA-256 of its value in place of the value."""
    return collect(replace(entry, value=sha256(entry.value).digest()) for entry in entries)


def has_same_value(present_digests: Keys, wanted: KeyValue) -> bool:
    present = present_digests.get(wanted.key)
    return present is not None and present.value == sha256(wanted.value).digest()


def bytes_needed(entries: Iterable[KeyValue]) -> int:
    return sum(len(entry.key) + len(entry.value) + OVERHEAD_PER_KEY for entry in entries)
