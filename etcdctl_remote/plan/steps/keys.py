"""The step that writes keys. It disturbs no member, and deletes nothing."""

import enum
import time
from collections.abc import Callable, Sequence
from contextlib import closing
from dataclasses import dataclass, field, replace

from ...errors import Failed, error_text
from ...etcd.api.gateway import ERRORS, MemberApi
from ...observed.data.keys import KeyValue, to_base64
from ...remote.host import Host
from ...values import untrusted
from ...values.quantities import pluralize
from ..step import Progress, adding_up
from ..traits import ShowsList

KEYS = 64  # our limit for one transaction; etcd's default is 128
BYTES = 1 << 19  # likewise; etcd's default is 1.5 MiB
MOD_REVISION = 2
"""etcd's number for comparing the revision of a key's last write. That revision is 0 if the key does not exist."""
_TOO_MUCH = ("too many operations", "request is too large", "larger than max")
"""etcd's answers to a request beyond its limits."""

Batch = tuple[KeyValue, ...]
"""Keys for one transaction. A batch is split if it is too large, or if one of its keys has changed."""


class SkipReason(enum.Enum):
    CHANGED = enum.auto()
    TOO_LARGE = enum.auto()


@dataclass(frozen=True)
class WriteResults:
    """What became of each key, for the task's verification. The steps fill it as they run."""

    revisions: dict[bytes, int] = field(default_factory=dict)
    """The revision at which each key was written."""
    skipped: dict[bytes, SkipReason] = field(default_factory=dict)


@dataclass(frozen=True)
class WriteKeys(ShowsList):
    """Write each key, unless it has changed: its last write in the cluster must still be at revision `KeyValue.modified`."""

    host: str
    verb: str  # the first word of the step's title
    batches: tuple[Batch, ...] = field(repr=False)
    connect: Callable[[], MemberApi] = field(repr=False, compare=False)
    diff: str = ""
    pause: float = 0.0
    """Seconds to wait first."""
    results: WriteResults = field(default_factory=WriteResults, repr=False, compare=False)

    disturbs = None  # writes as a client does

    @property
    def keys(self) -> tuple[KeyValue, ...]:
        return tuple(pair for batch in self.batches for pair in batch)

    def writing(self, batches: tuple[Batch, ...]) -> WriteKeys:
        """Return a copy of this step for these keys, with their names as its `diff`."""
        names = sorted(pair.key for batch in batches for pair in batch)
        return replace(self, batches=batches, diff="\n".join(f"+{untrusted.key(name)}" for name in names))

    def __str__(self) -> str:
        return f"{self.verb} {pluralize(len(self.keys), 'key')}"

    def run(self, host: Host, progress: Progress) -> None:
        time.sleep(self.pause)
        sent = adding_up(progress, _size(self.keys))
        try:
            with closing(self.connect()) as etcd:
                for batch in self.batches:
                    self._write(etcd, batch, sent)
        except ERRORS as error:
            hint = "see `health`, then run the task again: it writes what is left"
            raise Failed(f"{self.host}: {self}: {error_text(self.host, error)}", hint, rerun=True) from error

    def _write(self, etcd: MemberApi, keys: Sequence[KeyValue], sent: Callable[[int], None]) -> None:
        """Write keys in one transaction. If they are too many, or one has changed, write each half in the same way."""
        result = _transact(etcd, keys) if fits(keys) else SkipReason.TOO_LARGE
        if isinstance(result, int):  # written, at this revision
            self.results.revisions.update((pair.key, result) for pair in keys)
            sent(_size(keys))
        elif len(keys) == 1:
            self.results.skipped[keys[0].key] = result
            sent(_size(keys))
        else:
            self._write(etcd, keys[: len(keys) // 2], sent)
            self._write(etcd, keys[len(keys) // 2 :], sent)


def fits(keys: Sequence[KeyValue]) -> bool:
    """Whether keys are within our limits for one transaction. A single key is always tried."""
    return len(keys) == 1 or (len(keys) <= KEYS and _size(keys) <= BYTES)


def write_unchanged(etcd: MemberApi, keys: Sequence[KeyValue]) -> bool:
    """Write keys in one transaction. False if one has changed since `modified`, or the request is too large."""
    return isinstance(_transact(etcd, keys), int)


def _transact(etcd: MemberApi, keys: Sequence[KeyValue]) -> int | SkipReason:
    """Return the revision at which the keys were written, or why they were not."""
    unchanged = [
        {"target": MOD_REVISION, "key": to_base64(pair.key), "mod_revision": pair.modified} for pair in keys
    ]
    puts = [{"request_put": {"key": to_base64(pair.key), "value": to_base64(pair.value)}} for pair in keys]
    try:
        answer = etcd.ask("/v3/kv/txn", {"compare": unchanged, "success": puts})
    except ConnectionError as error:
        if any(words in str(error) for words in _TOO_MUCH):
            return SkipReason.TOO_LARGE
        raise
    return int(answer.get("header", {}).get("revision", 0)) if answer.get("succeeded") else SkipReason.CHANGED


def _size(keys: Sequence[KeyValue]) -> int:
    return sum(2 * len(pair.key) + len(pair.value) for pair in keys)  # a key is in the comparison and the put
