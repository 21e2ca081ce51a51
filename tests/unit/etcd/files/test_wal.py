"""Find the end of a member's log, however its last write ended.

`log.text` has only the records, and `log.file` also the zeros that etcd reserves after them.

`Log` writes a log file for the tests: each of its methods appends a record to it. The `Tail` is what the reader finds:
the last entry's term and index, the last raft state, and the offset (`end`) and checksum after the last valid record.
"""

import os
import struct
import subprocess
from copy import copy
from dataclasses import replace
from pathlib import Path

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from etcdctl_remote import scripts
from etcdctl_remote.etcd.files import wal
from etcdctl_remote.etcd.files.wal import MAX_FILE_BYTES, HardState, Reading, Tail, crc32c
from tests.shells import runs, sh
from tests.unit.observed.bolt import PAGE, database
from tests.unit.observed.wal_records import MEMBER, Log, message
from tests.waiting import PATIENCE


def tail(file: bytes, piece: int = 1 << 20) -> Tail:
    """Feed a file to the reader in pieces of this size, and return its tail."""
    reading = Reading()
    for at in range(0, len(file), piece):
        if not reading.ended:
            reading.take(file[at : at + piece])
    return reading.tail


def log_with_entries(entries: int = 5) -> Log:
    """Return a log in which only the first entry is marked as committed."""
    log = Log().entry(term=2, index=1).state(term=2, vote=7, commit=1)
    for index in range(2, entries + 1):
        # Each entry has another length.
        log.entry(term=2, index=index, data=(b"written %d" % index) * index)
    return log


def test_crc32c_matches_the_standard_check_value() -> None:
    assert crc32c(b"123456789") == 0xE3069283
    assert crc32c(b"6789", crc32c(b"12345")) == 0xE3069283


def test_tail_includes_uncommitted_entries() -> None:
    log = log_with_entries()
    assert tail(log.file) == Tail(
        term=2,
        index=5,
        state=HardState(term=2, vote=7, commit=1),
        end=len(log.text),
        crc=log.crc,
        member=MEMBER,
        cluster=1 << 63,  # the cluster ID that `Log` writes
    )
    assert tail(log.text) == tail(log.file), "the reserved zeros make no difference"


def test_tail_names_the_removed_members_but_no_value_that_looks_like_a_removal() -> None:
    removal_of_7 = message(0, wal.REMOVAL, 7)
    log = log_with_entries().promotion(term=2, index=6)
    log.add(wal.ENTRY, message(wal.MEMBER_CHANGE, 2, 7, removal_of_7))
    log.entry(term=2, index=8, data=message(wal.MEMBER_CHANGE, 2, 8, message(0, wal.REMOVAL, 9)))
    assert tail(log.file).removed == {7}


def test_appended_commit_records_are_read_back_as_valid_records() -> None:
    """`commit_records` is what a recovery appends: an entry that promotes the member, and a state that commits all."""
    log = log_with_entries()
    log_tail = tail(log.file)
    # The bytes 0xFF stand for old content behind the new records.
    changed = log.text + log_tail.commit_records + b"\xff" * 64
    log.promotion(term=2, index=6).state(term=2, vote=7, commit=6)  # append the expected records to `log`
    assert changed.startswith(log.text)
    assert tail(changed) == replace(
        log_tail, index=6, state=HardState(term=2, vote=7, commit=6), end=len(log.text), crc=log.crc
    )


@settings(max_examples=40, deadline=None)
@given(st.integers(1, 400), st.integers(1, 8))
def test_tail_is_the_same_for_any_chunk_size(piece: int, entries: int) -> None:
    log = log_with_entries(entries)
    assert tail(log.file, piece) == tail(log.file)


def test_overwriting_entry_discards_later_entries() -> None:
    assert tail(log_with_entries(9).entry(term=3, index=4).file).index == 4


def test_snapshot_record_beyond_the_entries_sets_the_last_index() -> None:
    log_tail = tail(log_with_entries().snapshot(index=34, term=3).state(term=3, vote=0, commit=34).file)
    assert (log_tail.term, log_tail.index, log_tail.state.commit) == (3, 34, 34)
    # A snapshot at an index within the entries does not move the end.
    earlier_snapshot = tail(
        log_with_entries(9).state(term=2, vote=7, commit=9).snapshot(index=6, term=2).file
    )
    assert (earlier_snapshot.term, earlier_snapshot.index) == (2, 9)


def test_empty_new_segment_takes_the_last_index_from_the_previous_one() -> None:
    before = log_with_entries()
    # The next file of the log. It continues the checksum, and has a state but no entry.
    last = Log(before.crc).state(term=2, vote=7, commit=4)
    log_tail = tail(last.file)
    assert (log_tail.index, log_tail.has_entries) == (0, False)

    joined = log_tail.after(tail(before.file))
    assert (joined.term, joined.index) == (2, 5)
    assert (joined.end, joined.crc, joined.state) == (
        len(last.text),
        last.crc,
        HardState(term=2, vote=7, commit=4),
    )

    with_snapshot = tail(last.snapshot(index=3, term=2).file)
    assert with_snapshot.after(tail(before.file)).index == 5, (
        "a snapshot at an earlier index does not move the end"
    )


@pytest.mark.parametrize("kind", ["entry", "state"])
def test_partly_written_last_record_is_ignored(kind: str) -> None:
    whole = log_with_entries()
    longer = copy(whole)
    if kind == "entry":
        longer.entry(term=2, index=6, data=b"written 6" * 9)
    else:
        longer.state(term=2, vote=7, commit=5)
    for cut in range(len(whole.text), len(longer.text) - 8):  # the last bytes may be padding
        assert tail(longer.text[:cut] + bytes(4096)) == tail(whole.file), f"cut at {cut}"


def test_records_after_a_torn_sector_are_ignored() -> None:
    """After a power cut, one sector is empty and later ones are not. Records that etcd would not read do not count."""
    log = log_with_entries(3)
    whole = copy(log)
    log.entry(term=2, index=4, data=b"w" * 2000).entry(term=2, index=5).entry(term=2, index=6)
    sector = len(whole.text) // 512 * 512 + 1024  # a sector inside entry 4
    torn = log.text[:sector] + bytes(512) + log.text[sector + 512 :]
    assert tail(torn + bytes(4096)) == tail(whole.file)
    assert tail(log.file).index == 6


def test_value_of_zeros_is_not_taken_for_a_torn_write() -> None:
    log = log_with_entries(3).entry(term=2, index=4, data=bytes(5000)).entry(term=2, index=5)
    assert tail(log.file).index == 5


def test_reading_stops_at_the_size_limit(monkeypatch: pytest.MonkeyPatch) -> None:
    whole = log_with_entries()
    # The next record claims a length that would end beyond the limit.
    assert tail(whole.text + struct.pack("<q", MAX_FILE_BYTES) + b"x" * 99) == tail(whole.file)

    # A valid record beyond the limit is not read either.
    monkeypatch.setattr(wal, "MAX_FILE_BYTES", len(whole.text))
    reading = Reading()
    reading.take(copy(whole).entry(term=2, index=6).text)
    assert reading.ended
    assert reading.tail == tail(whole.file)


def test_empty_or_preallocated_file_has_no_entries() -> None:
    assert (
        tail(b"")
        == tail(bytes(64))
        == Tail(term=0, index=0, state=HardState(), end=0, crc=0, member=0, has_entries=False)
    )


def send_log(data: Path, back: int) -> list[bytes]:
    """Run the script that sends a log file from a host. `back` is 0 for the newest file, 1 for the one before.

    Return the three parts of its output: `MTIME DATABASE_SIZE`, the file's name, and the file's content.
    """
    words = sh(scripts.load("backups/restore/send_log"), data, "", back)
    return subprocess.run(words, capture_output=True, check=True, timeout=PATIENCE).stdout.split(b"\n", 2)


# `runs` repeats a test for each shell, and checks that it has run the named scripts.
@runs("backups/restore/send_log", "backups/restore/send_log.owner")
def test_database_size_is_the_used_size_not_the_file_size(tmp_path: Path) -> None:
    """etcd preallocates the file. The file's size is reported only if the file is no valid database."""
    for folder in ("wal", "snap"):
        (tmp_path / "member" / folder).mkdir(parents=True)
    (tmp_path / "member/wal/0.wal").touch()
    # A valid database that uses four pages of its 16 MiB, a file that is no database, and an empty file.
    for content, size in ((database(size=16 << 20), 4 * PAGE), (b"torn" * 4096, 4 * 4096), (b"", 0)):
        (tmp_path / "member/snap/db").write_bytes(content)
        words = sh(scripts.load("backups/restore/send_log"), tmp_path, "", 0)
        process = subprocess.run(words, capture_output=True, check=True)
        assert process.stdout.split()[1] == b"%d" % size
        assert not process.stderr


def test_newest_wal_file_is_sent_with_its_name(tmp_path: Path) -> None:
    log = tmp_path / "member/wal"
    log.mkdir(parents=True)
    # Only the first two are names of log files.
    for name in ("0.wal", "1.wal", "0.tmp", "1.wal.broken", "zzz.wal"):
        (log / name).write_text(f"{name}\n")
    assert [send_log(tmp_path, back)[1:] for back in (0, 1)] == [
        [b"1.wal", b"1.wal\n"],
        [b"0.wal", b"0.wal\n"],
    ]
    assert send_log(tmp_path, back=2) == [b""]

    (tmp_path / "none").mkdir()
    with pytest.raises(subprocess.CalledProcessError):
        send_log(tmp_path / "none", back=0)


@pytest.mark.parametrize("pipe", ["wal/0.wal", "snap/db"])
@runs()
def test_named_pipe_in_place_of_a_file_does_not_block(tmp_path: Path, pipe: str) -> None:
    for folder in ("wal", "snap"):
        (tmp_path / "member" / folder).mkdir(parents=True)
    os.mkfifo(tmp_path / "member" / pipe)
    if pipe == "snap/db":
        (tmp_path / "member/wal/0.wal").write_text("log")
        assert send_log(tmp_path, back=0)[0].split()[1:] == [b"0"]  # the database's size
        assert send_log(tmp_path, back=0)[1:] == [b"0.wal", b"log"]
    else:
        with pytest.raises(subprocess.CalledProcessError):
            send_log(tmp_path, back=0)
