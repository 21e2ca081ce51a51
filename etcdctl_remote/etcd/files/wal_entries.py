"""Which entries of a member's log can be read, from all its files. Only their positions are kept in memory."""

import re
from array import array
from bisect import bisect_left
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from itertools import groupby
from pathlib import Path

from ..api.protobuf import by_number, bytes_at, number_at
from .requests import changes_data, writes_v2_key
from .wal import CRC, ENTRY, METADATA, SNAPSHOT, STATE
from .wal_records import DAMAGE, LogRecord, has_unused_end, read_data, read_records

_FIRST_TERM = 1
"""The term that a new or restored cluster begins with. The first election starts the next term."""
_HIGHEST = 1 << 62  # no real index or term is this high
# The fields of a raft entry. Its type is 0 unless it changes the members.
_ENTRY_TYPE = 1
_ENTRY_TERM = 2
_ENTRY_INDEX = 3
_ENTRY_DATA = 4
# The fields of a change of the members, and the kind that removes one.
_CHANGE_KIND = 2
_CHANGE_MEMBER = 3
_CHANGE_CONTEXT = 4
_REMOVAL = 1
_VERSION = re.compile(rb"\x053\.([0-9])\.0")
"""The cluster's version in the request that sets it: the length 5, then a text such as `3.6.0`."""


@dataclass(frozen=True)
class LogExtent:
    """What a log can add to a database."""

    stretches: tuple[range, ...] = ()
    """The indexes of its readable entries, as ranges without gaps."""
    highest_index: int = 0
    """The highest index that any record names."""
    ends_cleanly: bool = False
    """Whether nothing can have followed its last readable entry."""
    began_empty: bool = False
    """Whether the log proves that the cluster had no data before entry 1, and so was not restored."""

    def end_after(self, index: int) -> int:
        """Return the last entry that follows entry `index` without a gap."""
        return next((stretch[-1] for stretch in self.stretches if index + 1 in stretch), index)


class MemberLog:
    """A log as raft sees it: a later entry replaces all earlier ones from its index on."""

    def __init__(self, files: Sequence[Path], sent: Callable[[int], None] = lambda size: None) -> None:
        """Read the files, oldest first. `sent` reports progress: it gets the size of each file."""
        self.files = files
        self.cluster_id = 0
        self.member_id = 0
        self.minor = 0
        """The last minor version that an entry gives the cluster."""
        self.member_changes: dict[int, tuple[int, int]] = {}
        """The kind and the member of each change of the member list, by the index of its entry."""
        self.last_v2_write = 0
        """The last entry in which a client writes a key of the v2 API; 0 if there is none."""
        self.first_damaged: Path | None = None
        self._indexes = array("Q")  # this and the next three are columns, with a row for each readable entry
        self._terms = array("Q")
        self._file_numbers = array("I")
        self._offsets = array("I")
        self.committed = 0
        self._committed_before_gap: int | None = None
        """If records are missing after the last entry, the commit index from before that gap; otherwise None."""
        self._checksum = 0
        self._last_file_read: int | None = None
        self._may_be_restored = False
        for number, path in enumerate(files):
            for record in read_records(path):
                self._take(record, number)
            sent(path.stat().st_size)

    @property
    def extent(self) -> LogExtent:
        stretches: list[range] = []
        for index in self._indexes:
            if stretches and stretches[-1].stop == index:
                stretches[-1] = range(stretches[-1].start, index + 1)
            else:
                stretches.append(range(index, index + 1))
        last_was_open = self._last_file_read == len(self.files) - 1 and has_unused_end(self.files[-1])
        return LogExtent(
            tuple(stretches),
            highest_index=max([self.committed, *self._indexes[-1:]]),
            ends_cleanly=self._committed_before_gap is None and last_was_open,
            began_empty=self.term_at(1) == _FIRST_TERM and self.had_leader and not self._may_be_restored,
        )

    def term_at(self, index: int) -> int:
        """Return the term of an entry; 0 if the entry cannot be read."""
        place = bisect_left(self._indexes, index)
        return self._terms[place] if place < len(self._indexes) and self._indexes[place] == index else 0

    def entry_at(self, index: int) -> bytes:
        """Return an entry with its term and its request; empty if it cannot be read."""
        if not self.term_at(index):
            return b""
        place = bisect_left(self._indexes, index)
        with self.files[self._file_numbers[place]].open("rb") as file:
            return read_data(file, self._offsets[place])

    def requests(self, after: int, last: int = _HIGHEST) -> Iterator[bytes]:
        """List the requests of the readable entries in this span that may change data."""
        places = range(bisect_left(self._indexes, after + 1), bisect_left(self._indexes, last + 1))
        for number, in_file in groupby(places, self._file_numbers.__getitem__):
            with self.files[number].open("rb") as file:
                for place in in_file:
                    entry = by_number(read_data(file, self._offsets[place]))
                    if not number_at(entry, _ENTRY_TYPE) and changes_data(bytes_at(entry, _ENTRY_DATA)):
                        yield bytes_at(entry, _ENTRY_DATA)

    def members_after(self, index: int, members: frozenset[int]) -> frozenset[int]:
        """Apply the changes after entry `index` to the members of that time. A removal counts once it is committed."""
        for changed_at, (kind, member) in sorted(self.member_changes.items()):
            if changed_at > index and kind != _REMOVAL:
                members |= {member}
            elif index < changed_at <= self.committed:
                members -= {member}
        return members

    def member_descriptions(self, member: int) -> Iterator[bytes]:
        """List the JSON that each change of this member has, oldest first."""
        for index, (_, changed) in sorted(self.member_changes.items()):
            if changed == member:
                change = bytes_at(by_number(self.entry_at(index)), _ENTRY_DATA)
                yield bytes_at(by_number(change), _CHANGE_CONTEXT)

    @property
    def had_leader(self) -> bool:
        return bool(self._terms) and self._terms[-1] > _FIRST_TERM

    def _take(self, record: LogRecord, file_number: int) -> None:
        fields = by_number(record.data)
        if record.kind == DAMAGE:
            self.first_damaged = self.first_damaged or self.files[file_number]
            self._note_gap()
        elif record.kind == CRC and record.checksum != self._checksum and self._indexes:  # records are lost
            self._note_gap()
        elif record.kind == METADATA:
            self.member_id = number_at(fields, 1)
            self.cluster_id = number_at(fields, 2)
        elif record.kind == STATE:
            self.committed = number_at(fields, 3)  # the commit index of raft's HardState
        elif record.kind == SNAPSHOT:
            self._take_snapshot(index=number_at(fields, 1), term=number_at(fields, 2))
        elif record.kind == ENTRY:
            self._take_entry(fields, file_number, record.offset)
        self._checksum = record.checksum
        self._last_file_read = file_number

    def _note_gap(self) -> None:
        self._may_be_restored |= not self.had_leader  # the lost records may include a restore's snapshot
        if self._committed_before_gap is None:
            self._committed_before_gap = self.committed

    def _take_snapshot(self, index: int, term: int) -> None:
        self._may_be_restored |= term == _FIRST_TERM
        if index > self.committed and self.term_at(index) != term:
            # The snapshot came from the leader, in place of this log.
            self._drop_from(self.committed + 1)

    def _take_entry(self, entry: dict[int, int | bytes], file_number: int, offset: int) -> None:
        term = number_at(entry, _ENTRY_TERM)
        index = number_at(entry, _ENTRY_INDEX)
        if not (0 < index < _HIGHEST and term < _HIGHEST):
            self._note_gap()
            return
        if self._committed_before_gap is not None and term not in self._terms[-1:]:  # the term changed
            # In the missing records, a new leader may have replaced the entries that were not committed.
            self._drop_from(self._committed_before_gap + 1)
        self._committed_before_gap = None
        self._drop_from(index)
        self._indexes.append(index)
        self._terms.append(term)
        self._file_numbers.append(file_number)
        self._offsets.append(offset)
        request = bytes_at(entry, _ENTRY_DATA)
        if number_at(entry, _ENTRY_TYPE):
            change = by_number(request)
            self.member_changes[index] = number_at(change, _CHANGE_KIND), number_at(change, _CHANGE_MEMBER)
        elif writes_v2_key(request):
            self.last_v2_write = index
        elif (version := _VERSION.search(request, 0, 100)) and not changes_data(request):
            self.minor = int(version[1])

    def _drop_from(self, index: int) -> None:
        if self._indexes and self._indexes[-1] >= index:
            place = bisect_left(self._indexes, index)
            for column in (self._indexes, self._terms, self._file_numbers, self._offsets):
                del column[place:]
            self.member_changes = {at: change for at, change in self.member_changes.items() if at < index}
