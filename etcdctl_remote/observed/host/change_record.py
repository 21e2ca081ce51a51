"""The record that every change leaves on the hosts: who made it, and with which store and inventory. It has no secret.

The same file has the `WorkLog`, which is no part of the `Record`: hosts do not vote on it, and no backup has it.
"""

import json
from collections.abc import Mapping
from dataclasses import asdict, dataclass, field, replace
from datetime import datetime
from functools import cache
from typing import Annotated, Any, Literal, cast

from pydantic import AfterValidator, Field, TypeAdapter

from ... import scripts
from ...desired.inventory.model import ClusterSpec
from ...desired.inventory.summary import RECIPIENT, short_hash
from ...desired.layout import Layout
from ...pki.history import Stamp
from ...remote.host import Command, Host
from ...values import untrusted
from ...values.ending import Ending

Text = Annotated[str, AfterValidator(lambda text: untrusted.clean(text, 20_000).replace("`", "'"))]
Word = Annotated[str, Field(pattern=r"^[A-Za-z0-9_][A-Za-z0-9._:-]{0,199}$")]
Number = Annotated[int, Field(ge=0, le=untrusted.MAX_INT64)]
MAX_WORK_NUMBER = 10**9
MAX_UNFINISHED = 50
MAX_EARLIER = 16  # earlier values of one key; an older one counts as new


@dataclass(frozen=True)
class Author:
    """One run of a task."""

    run: Word
    """Its id in the journal of the folder that it was started from."""
    who: Text
    task: Text
    at: Annotated[str, Field(pattern=r"^[0-9-]{10}T[0-9:]{8}Z$")]

    def __str__(self) -> str:
        return f"{self.who[:100]} with {self.task[:40]} on {self.at[:10]} at {self.at[11:16]} UTC"


@dataclass(frozen=True)
class Entry:
    """A value, and the run that set it. `by` is None if that run left no record."""

    value: Text
    by: Author | None


@dataclass(frozen=True)
class InventoryEntry(Entry):
    """The applied value of an inventory key, with those that it has replaced. An empty value means no such key."""

    earlier: tuple[Word, ...] | None = None
    """Their hashes, oldest first. None if a release before 0.8.0 has set the value."""
    number: Annotated[int, Field(ge=0)] = 0
    """Orders the runs that have set values, because the operators' clocks differ."""

    def may_have_had(self, value: str) -> bool:
        return self.earlier is None or short_hash(value) in self.earlier

    @property
    def came_back(self) -> bool:
        """Whether the key was removed once, and set again."""
        return bool(self.value) and short_hash("") in (self.earlier or ())[1:]

    def replaced_by(self, value: str, by: Author, number: int) -> InventoryEntry:
        known = (short_hash(""),) if self.earlier is None else self.earlier
        last = short_hash(self.value)
        earlier = (*(other for other in known if other != last), last)
        return InventoryEntry(value, by, earlier[-MAX_EARLIER:], number)


@dataclass(frozen=True)
class StoreState:
    """A numbered state of the certificate store. `parts` has a digest of each part, such as its CAs (`pki/history.py`)."""

    number: Number
    parts: Mapping[Word, Entry]
    directories: Mapping[Word, Word]
    """By node, the directory that has its certificates of this state."""

    @property
    def digests(self) -> dict[str, str]:
        return {name: entry.value for name, entry in self.parts.items()}

    @property
    def stamp(self) -> Stamp:
        return Stamp.of(self.number, self.digests)


@dataclass(frozen=True)
class SharedCopy:
    """An encrypted copy of the certificate store, at the location that the team shares (`pki.shared.at`)."""

    name: Word
    sha256: Word
    number: Number
    """The number of the store's state that the file holds."""
    content: Word
    """The hash of the store's files."""
    recipients: tuple[Word, ...]
    """Who can decrypt the file, each given by the name of their entry in `Record.inventory`."""


@dataclass(frozen=True)
class Work:
    """A change that has begun."""

    number: Number
    by: Author
    ending: Ending

    def __post_init__(self) -> None:
        datetime.fromisoformat(self.by.at)  # a ValueError, like the next one, makes the log count as damaged
        if not self.ending.is_valid:
            raise ValueError("no task records this command")


@dataclass(frozen=True)
class WorkLog:
    """What one host knows of the changes up to the `latest` number: all have ended, except the `unfinished` ones."""

    latest: Annotated[int, Field(ge=0, le=MAX_WORK_NUMBER)] = 0
    unfinished: Annotated[tuple[Work, ...], Field(max_length=MAX_UNFINISHED)] = ()

    def has_end_of(self, work: Work) -> bool:
        return work.number <= self.latest and all(work.number != other.number for other in self.unfinished)


@dataclass(frozen=True)
class LockHolder:
    """The run that holds a host's lock."""

    who: Text
    task: Text
    since: Text = ""


@dataclass(frozen=True)
class Record:
    cluster: Word
    by: Author
    token: Text = ""
    """The hash of the cluster token."""
    store: StoreState | None = None
    """None if it is unknown. The host is then judged by its certificates."""
    inventory: Mapping[Text, InventoryEntry] = field(default_factory=dict)
    """The inventory's settings, as `desired/inventory/summary.py` lists them. A removed one stays, with an empty value."""
    shared: SharedCopy | None = None
    format: Literal[1] = 1
    exposed: tuple[Word, ...] = ()
    """Hashes of the CAs that the store had when a reader of the shared copy was last removed. That person has them."""

    @property
    def recipients(self) -> set[str]:
        """The keys in `inventory` of those who may read the shared store."""
        return {key for key, entry in self.inventory.items() if key.startswith(RECIPIENT) and entry.value}

    @property
    def unshared(self) -> bool:
        """Whether the shared location lacks this state of the store."""
        return not (self.shared and self.store and self.shared.number == self.store.number)

    def encode(self, work: WorkLog | None = None) -> str:
        """Return the record as one line of JSON, in ASCII."""
        return json.dumps(asdict(self) | ({"work": asdict(work)} if work else {}), sort_keys=True)


@dataclass(frozen=True)
class _WithWork:
    work: WorkLog


@cache
def _adapter(kind: type) -> TypeAdapter[Any]:
    return TypeAdapter(kind)


def _parse[T](kind: type[T], text: str) -> T | None:
    try:
        parsed: T = _adapter(cast(type, kind)).validate_json(text)
    except ValueError:
        return None
    return parsed


def decode(text: str, cluster: str) -> Record | None:
    """Read a record; None if it is damaged, or another cluster's."""
    record = _parse(Record, text)
    return record if record and record.cluster == cluster else None


def _decode_work(text: str) -> WorkLog:
    """Read a host's log. It is empty if it is damaged, or if a release before 0.8.0 has written the record."""
    found = _parse(_WithWork, text)
    return found.work if found else WorkLog()


@dataclass(frozen=True)
class HostRecord:
    """What earlier runs have left on one host."""

    directory: str = ""
    """The name of the certificates in use, which is a hash of their files; empty if etcd is not installed."""
    record: Record | None = None
    restore_note: str = ""
    work: WorkLog = WorkLog()
    holder: LockHolder | None = None


def read(cluster: ClusterSpec, host: Host, seconds: float) -> HostRecord:
    """Read one host's record.

    The record's `store` is dropped if the host has got other certificates since the record was written. A release
    before 0.4.0 installs certificates without leaving a record.
    """
    paths = cluster.paths.certificates, cluster.paths.restore_note, Layout.LAST_CHANGE, Layout.LOCK
    about = "read the record of the last change"
    command = Command(scripts.load("record/read"), paths, about=about, writes=False, timeout=seconds)
    answer = scripts.sections(host.run(command).text)
    directory = "".join(answer.get("certificates", ()))
    directory_then, *text = answer.get("record") or [""]  # the certificates in use when it was written
    record = decode("".join(text), cluster.name)
    has_changed = directory not in ("", directory_then)
    if record and record.store and has_changed and directory != record.store.directories.get(host.name):
        record = replace(record, store=None)
    holder = "".join(answer.get("lock", ()))
    return HostRecord(
        directory,
        record,
        " ".join(answer.get("note", ())),
        work=_decode_work("".join(text)),
        holder=_parse(LockHolder, holder) if holder else None,
    )
