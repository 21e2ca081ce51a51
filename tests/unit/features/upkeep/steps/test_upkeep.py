"""The steps that maintain a database, on this machine, with a fake etcdctl that gives etcd's real answers.

A *copy* is a file db.tmp.* that an interrupted defragmentation has left. For `Defragment`, `size` is the database's bytes,
`used` those that must be copied, and `stall` the expected seconds without an answer.
"""

import os
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import pytest

from etcdctl_remote.errors import CommandFailed, Failed, Refused
from etcdctl_remote.features.upkeep import database_copies
from etcdctl_remote.features.upkeep.steps.upkeep import (
    LOG,
    Compact,
    Defragment,
    DisarmAlarms,
    ProveWrites,
    RaiseCorruptAlarm,
    RemoveCopies,
)
from tests.shells import runs
from tests.simulation.fake_hosts import LocalHost

pytestmark = runs()

MakeEtcdctl = Callable[[str], tuple[str, ...]]


@pytest.fixture
def etcdctl(tmp_path: Path) -> MakeEtcdctl:
    """Return a function that creates a fake etcdctl, which logs its arguments and runs the given commands."""

    def make(commands: str) -> tuple[str, ...]:
        path = tmp_path / "etcdctl"
        path.write_text(f'#!/bin/sh\necho "$@" >>{tmp_path}/calls\n{commands}\n')
        path.chmod(0o755)
        return (str(path), "--endpoints=x")

    return make


def calls(folder: Path) -> list[str]:
    return [line.removeprefix("--endpoints=x ") for line in (folder / "calls").read_text().splitlines()]


LOCAL_HOST: Any = LocalHost("n1")


def run(step: Any) -> None:
    step.run(LOCAL_HOST, lambda done, total: None)


@runs("upkeep/data/defrag_room", "upkeep/data/defrag_room.owner", "etcdctl/change")
def test_defrag_denied_by_auth_names_the_missing_root_role(etcdctl: MakeEtcdctl, tmp_path: Path) -> None:
    denial = "rpc error: code = PermissionDenied desc = etcdserver: permission denied"
    json_log_line = f"""echo '{{"level":"warn","error":"{denial}"}}' >&2"""
    program = etcdctl(f"{json_log_line}; echo 'Failed to defragment etcd member[x] ({denial})' >&2; exit 1")
    with pytest.raises(CommandFailed, match="permission denied") as caught:
        run(Defragment("n1", program, str(make_data_dir(tmp_path)), size=100, used=100, stall=1.0))
    assert "level" not in caught.value.message
    assert "grant-role etcdctl-n1 root" in caught.value.hint


def make_data_dir(folder: Path) -> Path:
    """A data directory with a database."""
    snap = folder / "data/member/snap"
    snap.mkdir(parents=True)
    (snap / "db").write_bytes(b"x")
    return folder / "data"


def make_copy(data_dir: Path, name: str, size: int, age: float = 60) -> Path:
    """Write a copy of `size` bytes that was last changed `age` seconds ago."""
    path = data_dir / f"member/snap/db.tmp.{name}"
    path.write_bytes(b"x" * size)
    os.utime(path, (time.time() - age,) * 2)
    return path


@runs("upkeep/data/remove_copies", "upkeep/data/remove_copies.owner")
def test_only_old_and_unopened_database_copies_are_removed(tmp_path: Path) -> None:
    data_dir = make_data_dir(tmp_path)
    old = make_copy(data_dir, "1", size=300)
    older = make_copy(data_dir, "22", size=40)
    fresh = make_copy(data_dir, "333", size=5000, age=-3600)  # dated in the future, so it stays fresh
    held_open = make_copy(data_dir, "4444", size=5000)
    with held_open.open("rb"):
        copies = database_copies.find_copies(LOCAL_HOST, str(data_dir))
        assert copies.leftover_bytes == 340  # the bytes of `old` and `older`
        assert copies.free > 0
        run(RemoveCopies("n1", str(data_dir), left=340))
    assert not old.exists()
    assert not older.exists()
    assert fresh.exists()
    assert held_open.exists()
    assert (data_dir / "member/snap/db").exists()


def test_clean_directory_has_no_leftover_copies(tmp_path: Path) -> None:
    data_dir = make_data_dir(tmp_path)
    assert database_copies.find_copies(LOCAL_HOST, str(data_dir)).leftover_bytes == 0
    run(RemoveCopies("n1", str(data_dir), left=0))


def test_a_defragmentation_looks_for_room_first(tmp_path: Path, etcdctl: MakeEtcdctl) -> None:
    data_dir = str(make_data_dir(tmp_path))
    free = database_copies.find_copies(LOCAL_HOST, data_dir).free
    with pytest.raises(Refused, match="the member was not defragmented"):
        run(Defragment("n1", etcdctl("exit 0"), data_dir, size=2 * free, used=2 * free, stall=1.0))
    assert not (tmp_path / "calls").exists()  # etcdctl never ran
    run(Defragment("n1", etcdctl("exit 0"), data_dir, size=100, used=100, stall=1.0))
    assert calls(tmp_path) == ["--command-timeout=3600s defrag"]


@runs("upkeep/data/sync_database", "upkeep/data/sync_database.owner")
def test_a_directory_that_cannot_be_synced_fails_the_defragmentation(
    tmp_path: Path, etcdctl: MakeEtcdctl
) -> None:
    """The sync comes after etcd's rename, and only if the step asks for it."""
    data_dir = make_data_dir(tmp_path)
    run(Defragment("n1", etcdctl("exit 0"), str(data_dir), size=100, used=100, stall=1.0, sync=True))

    # This etcdctl moves the directory away, so only a step that syncs it can fail.
    moving_etcdctl = etcdctl(f"mv {data_dir}/member/snap {data_dir}/away")
    run(Defragment("n1", moving_etcdctl, str(data_dir), size=100, used=100, stall=1.0))

    (data_dir / "away").rename(data_dir / "member/snap")
    with pytest.raises(CommandFailed, match=r"(?s)sync the directory.*member/snap"):
        run(Defragment("n1", moving_etcdctl, str(data_dir), size=100, used=100, stall=1.0, sync=True))


def test_defrag_needs_room_for_the_copy_and_one_wal_segment() -> None:
    # Only the used bytes are copied, and the room of leftover copies counts as free. LOG is the size of a WAL segment.
    step = Defragment("n1", (), "/data", size=900, used=500, stall=1.0)
    step.refuse_full(database_copies.DatabaseCopies(free=LOG + 100, leftover_bytes=400))
    with pytest.raises(Refused):
        step.refuse_full(database_copies.DatabaseCopies(free=LOG + 99, leftover_bytes=400))


ALREADY_COMPACTED = "echo 'Error: etcdserver: mvcc: required revision has been compacted' >&2; exit 1"


@pytest.mark.parametrize("commands", ["exit 0", ALREADY_COMPACTED])
@runs("etcdctl/compact")
def test_a_compaction_waits_for_this_member(tmp_path: Path, etcdctl: MakeEtcdctl, commands: str) -> None:
    run(Compact("n1", etcdctl(commands), revision=42))
    assert calls(tmp_path) == ["--command-timeout=3600s compaction --physical 42"]


def test_etcdctl_error_is_reported_without_its_json_log(etcdctl: MakeEtcdctl) -> None:
    commands = (
        """echo '{"level":"warn","error":"x"}' >&2; echo 'Error: etcdserver: corrupt cluster' >&2; exit 1"""
    )
    with pytest.raises(CommandFailed, match=r"exit 1: etcdserver: corrupt cluster") as caught:
        run(Compact("n1", etcdctl(commands), revision=42))
    assert "level" not in str(caught.value)


@pytest.mark.parametrize(
    # `agreed`: the members were seen to hold the same data. Only then may a CORRUPT alarm be disarmed.
    ("raised", "agreed", "disarmed"),
    [
        ("memberID:7 alarm:NOSPACE ", False, True),
        ("memberID:7 alarm:NOSPACE ", True, True),
        ("alarm:CORRUPT ", True, True),
        ("", False, False),
    ],
)
def test_alarms_are_disarmed(
    tmp_path: Path, etcdctl: MakeEtcdctl, raised: str, agreed: bool, disarmed: bool
) -> None:
    # The fake answers `alarm list` with the raised alarms. Its arguments are: the endpoint, `alarm`, and the verb.
    run(DisarmAlarms("n1", etcdctl(f'[ "$3" = disarm ] || printf "%s" "{raised}"'), agreed))
    assert calls(tmp_path) == ["alarm list", *(["alarm disarm"] if disarmed else [])]


@runs("etcdctl/disarm")
def test_disarm_is_refused_if_a_corrupt_alarm_was_raised_meanwhile(
    tmp_path: Path, etcdctl: MakeEtcdctl
) -> None:
    program = etcdctl("printf 'memberID:7 alarm:NOSPACE\nmemberID:8  alarm:CORRUPT \n'")
    with pytest.raises(Refused, match="CORRUPT was raised in the meantime; no alarm was disarmed"):
        run(DisarmAlarms("n1", program))
    assert calls(tmp_path) == ["alarm list"]


@runs("etcdctl/try_write")
def test_write_check_uses_a_transaction_that_never_writes(tmp_path: Path, etcdctl: MakeEtcdctl) -> None:
    run(ProveWrites("n1", etcdctl(f"cat >{tmp_path}/txn")))
    # No revision is below 0, so the `put` never runs. A full database refuses the transaction all the same.
    assert (tmp_path / "txn").read_text() == 'mod("etcdctl-remote") < "0"\n\nput etcdctl-remote x\n\n\n'

    failing = etcdctl("cat >/dev/null; echo 'Error: etcdserver: mvcc: database space exceeded' >&2; exit 1")
    with pytest.raises(CommandFailed, match="database space exceeded"):
        run(ProveWrites("n1", failing))


@dataclass
class Member:
    """A fake member that records its requests, and may refuse them."""

    refuses: str = ""
    asked: list[tuple[str, Any]] = field(default_factory=list)
    closed: bool = False

    def ask(self, path: str, body: Any) -> dict[str, Any]:
        self.asked.append((path, body))
        if self.refuses:
            raise PermissionError(self.refuses)
        return {}

    def close(self) -> None:
        self.closed = True


def test_corrupt_alarm_is_raised_for_a_member_by_its_id() -> None:
    member: Any = Member()
    run(RaiseCorruptAlarm("n1", target="n3", member_id=7, connect=lambda: member))
    body = {"action": 1, "memberID": "7", "alarm": 2}  # in etcd's API: ACTIVATE and CORRUPT
    assert member.asked == [("/v3/maintenance/alarm", body)]
    assert member.closed is True

    refusing: Any = Member(refuses="the JSON gateway is off there")
    with pytest.raises(Failed, match="the JSON gateway is off there") as caught:
        run(RaiseCorruptAlarm("n1", target="n3", member_id=7, connect=lambda: refusing))
    assert "run `sudo systemctl disable --now etcd` on n3" in caught.value.hint
