"""Classify the content of a data directory, with the real script in a real shell.

A member has a database (`member/snap/db`) and a write-ahead log. The data is `MEMBER` once the log has more than its
head, or a later file. A database without a log, or a log with only its head, is `NO_LOG`: a first start may leave those.
"""

import os
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from etcdctl_remote import scripts
from etcdctl_remote.observed.data.directory import describe_contents, read_contents, read_moved_aside
from etcdctl_remote.observed.state import Data
from tests.shells import runs, sh
from tests.unit.observed.bolt import CHECKSUM, ENTRY, METADATA, PAGE, SNAPSHOT, VOTE, database, log

pytestmark = runs()

# The names of a log's first two files.
FIRST_WAL = "0000000000000000-0000000000000000.wal"
SECOND_WAL = "0000000000000001-0000000000000040.wal"
# The records with which every log begins. Its snapshot is empty.
HEAD_RECORDS = (CHECKSUM, METADATA, SNAPSHOT)
HEAD = log(*HEAD_RECORDS, size=64 << 10)


AS_ORDINARY_USER: dict[str, Any] = {} if os.geteuid() else {"user": "nobody"}
"""A user to whom file modes apply, because root can read everything."""


def classify(data: Path, wal: Path | None = None, **run_options: Any) -> tuple[Data, Data]:
    """Return what the data directory holds, and what a separate log directory holds."""
    words = sh(scripts.load("data/holds"), data, wal or "")
    process = subprocess.run(words, capture_output=True, text=True, check=True, **run_options)
    assert process.stderr == ""
    return read_contents(process.stdout.splitlines())


@pytest.fixture
def readable_folder() -> Iterator[Path]:
    """Yield a folder that every user can read, unlike pytest's `tmp_path`."""
    with tempfile.TemporaryDirectory() as name:
        Path(name).chmod(0o755)
        yield Path(name)


def create_files(folder: Path, files: dict[str, bytes | None]) -> Path:
    """Create these files. An entry without content becomes a directory."""
    folder.mkdir(exist_ok=True)
    for name, content in files.items():
        path = folder / name
        (path if content is None else path.parent).mkdir(parents=True, exist_ok=True)
        if content is not None:
            path.write_bytes(content)
    return folder


@pytest.mark.parametrize(
    ("files", "expected"),
    [
        pytest.param({".touch": b""}, Data.EMPTY, id="etcd's write test"),
        pytest.param({"member/.touch": b""}, Data.EMPTY, id="write test in member"),
        pytest.param({"member/snap/db": b""}, Data.EMPTY, id="empty database"),
        pytest.param({"member/snap/db": database()[:PAGE]}, Data.NO_LOG, id="one page of a database"),
        pytest.param({"member/snap/db": database()}, Data.NO_LOG, id="database only"),
        pytest.param(
            {"member/snap/db": database(), "member/wal.tmp/0.wal": HEAD},
            Data.NO_LOG,
            id="log not yet renamed",
        ),
        pytest.param(
            {"member/snap/db": database(), "member/wal": None}, Data.NO_LOG, id="empty log directory"
        ),
        pytest.param(
            {"member/snap/db": database(), "notes": b"mine"}, Data.NO_LOG, id="database and a foreign file"
        ),
        pytest.param({f"member/wal/{FIRST_WAL}": HEAD}, Data.NO_LOG, id="head only"),
        pytest.param({f"member/wal/{FIRST_WAL}": b""}, Data.NO_LOG, id="empty log file"),
        pytest.param(
            {"member/snap/db": database(), f"member/wal/{FIRST_WAL}": HEAD},
            Data.NO_LOG,
            id="database and head",
        ),
        pytest.param(
            {"member/snap/db": database(), f"member/wal/{FIRST_WAL}": log(*HEAD_RECORDS, VOTE)},
            Data.MEMBER,
            id="log with a vote",
        ),
        pytest.param(
            {"member/snap/db": database(), f"member/wal/{FIRST_WAL}": log(*HEAD_RECORDS, ENTRY)},
            Data.MEMBER,
            id="log with an entry",
        ),
        pytest.param(
            {"member/snap/db": database(), f"member/wal/{SECOND_WAL}": HEAD}, Data.MEMBER, id="later log file"
        ),
        pytest.param(
            {f"member/wal/{FIRST_WAL}": HEAD, f"member/wal/{SECOND_WAL}": HEAD},
            Data.MEMBER,
            id="two log files",
        ),
        pytest.param(
            {f"member/wal/{FIRST_WAL}": log(*HEAD_RECORDS, *[ENTRY] * 40)},
            Data.MEMBER,
            id="entries without a database",
        ),
        pytest.param({f"member/wal/{FIRST_WAL}": None}, Data.MEMBER, id="log file is a directory"),
        pytest.param(
            {f"member/wal/{FIRST_WAL}": HEAD, "notes": b"mine"}, Data.NO_LOG, id="head and a foreign file"
        ),
    ],
)
def test_first_start_leftovers_are_distinguished_from_member_data(
    tmp_path: Path, files: dict[str, bytes | None], expected: Data
) -> None:
    assert classify(create_files(tmp_path / "data", files)) == (expected, Data.ABSENT)


@pytest.mark.parametrize(
    ("data", "wal", "expected"),
    [
        pytest.param({"member/snap/db": database()}, {}, (Data.NO_LOG, Data.EMPTY), id="database only"),
        pytest.param(
            {"member/snap/db": database()},
            {f"wal/{FIRST_WAL}": HEAD},
            (Data.NO_LOG, Data.NO_LOG),
            id="database and head",
        ),
        pytest.param({}, {f"wal/{FIRST_WAL}": HEAD}, (Data.NO_LOG, Data.NO_LOG), id="head only"),
        pytest.param(
            {}, {f"wal/{FIRST_WAL}": log(*HEAD_RECORDS, ENTRY)}, (Data.EMPTY, Data.MEMBER), id="entry only"
        ),
        pytest.param(
            {"member/snap/db": database()},
            {f"wal/{FIRST_WAL}": log(*HEAD_RECORDS, ENTRY)},
            (Data.MEMBER, Data.MEMBER),
            id="database and entry",
        ),
        pytest.param(
            {"member/snap/db": database()},
            {"notes": b"mine"},
            (Data.NO_LOG, Data.OTHER),
            id="foreign file instead of a log",
        ),
    ],
)
def test_separate_wal_directory_is_classified_with_the_database(
    tmp_path: Path, data: dict[str, bytes | None], wal: dict[str, bytes | None], expected: tuple[Data, Data]
) -> None:
    assert classify(create_files(tmp_path / "data", data), create_files(tmp_path / "wal", wal)) == expected


@pytest.mark.parametrize(
    # `closed` is the directory that gets `mode`. With 0o444 its names can be listed, but its files cannot be reached.
    ("files", "closed", "mode"),
    [
        ({"member/snap/db": database()}, "member", 0o000),
        ({"member/snap/db": database()}, "member", 0o444),
        ({"member/snap/db": database()}, "member/snap", 0o000),
        ({"member/snap/db": database()}, "member/snap", 0o444),
        ({f"member/wal/{FIRST_WAL}": HEAD, "member/snap/db": database()}, "member/wal", 0o000),
        ({"member/wal": None}, "member/wal", 0o000),
        ({}, ".", 0o000),
    ],
)
def test_unreadable_data_directory_is_unknown(
    readable_folder: Path, files: dict[str, bytes | None], closed: str, mode: int
) -> None:
    data = create_files(readable_folder / "data", files)
    assert classify(data, **AS_ORDINARY_USER)[0] is not Data.UNKNOWN
    original_mode = (data / closed).stat().st_mode
    (data / closed).chmod(mode)
    assert classify(data, **AS_ORDINARY_USER) == (Data.UNKNOWN, Data.ABSENT)
    (data / closed).chmod(original_mode)


@runs("data/holds")
def test_a_log_elsewhere_that_cannot_be_read_leaves_both_unknown(readable_folder: Path) -> None:
    data = create_files(readable_folder / "data", {"member/snap/db": database()})
    wal = create_files(readable_folder / "log", {f"wal/{FIRST_WAL}": HEAD})
    assert classify(data, wal, **AS_ORDINARY_USER) == (Data.NO_LOG, Data.NO_LOG)
    (wal / "wal").chmod(0o000)
    assert classify(data, wal, **AS_ORDINARY_USER) == (Data.UNKNOWN, Data.UNKNOWN)
    (wal / "wal").chmod(0o755)


@pytest.mark.parametrize(
    ("folders", "expected"),
    [
        (
            ["etcd/moved-aside.1/member"],
            "holds no data in use (keep the moved-aside data in ROOT/etcd/moved-aside.1)",
        ),
        (
            ["etcd/moved-aside.x/snap"],
            "holds no data in use (keep the moved-aside data in ROOT/etcd/moved-aside.x)",
        ),
        (["etcd", "etcd.2027/member"], "holds no data in use (keep the moved-aside data in ROOT/etcd.2027)"),
        (["etcd.2027/wal"], "does not exist (keep the moved-aside data in ROOT/etcd.2027)"),
        (["etcd/moved-aside.1", "etcd2/moved-aside.1/member"], "is empty"),
        (["etcd/moved-aside.1\nlog 1/member"], "is empty"),
    ],
)
def test_moved_aside_data_is_named_and_its_directory_is_not_called_empty(tmp_path, folders, expected) -> None:
    data = create_files(tmp_path, dict.fromkeys(folders)) / "etcd"
    lines = subprocess.check_output(sh(scripts.load("data/holds"), data, ""), text=True).splitlines()
    contents, _ = read_contents(lines)
    description = describe_contents(str(data), contents, read_moved_aside(lines))
    assert description == f"{data} {expected}".replace("ROOT", str(tmp_path))


def test_only_a_few_folders_of_the_directory_itself_are_named() -> None:
    lines = ["aside /d.`x`", "aside /log.2027", *(f"aside /d.{year}" for year in range(2021, 2026))]
    assert describe_contents("/d", Data.ABSENT, read_moved_aside(lines)) == (
        "/d does not exist (keep the moved-aside data in /d.2023, /d.2024, /d.2025 and 2 more)"
    )


def test_an_answer_that_is_cut_off_proves_nothing() -> None:
    # The script prints `absent`, `empty` or `other`, then lines such as `unread ERROR`, `db SIZE` and `log ID`.
    assert read_contents([]) == (Data.UNKNOWN, Data.ABSENT)
    assert read_contents(["odd"]) == (Data.UNKNOWN, Data.ABSENT)
    # The size is cut off, so it may not be 0.
    assert read_contents(["empty", "db "]) == (Data.NO_LOG, Data.ABSENT)
    assert read_contents(["empty", "unread /d/member", "db 0"]) == (Data.UNKNOWN, Data.ABSENT)
    # The ID is cut off, but there is a log.
    assert read_contents(["empty", "log "]) == (Data.MEMBER, Data.ABSENT)
