"""A real etcd recovers all of a survivor's log from a copy, including entries that are not marked as committed.

The *survivor* is the one member whose data is left after a lost quorum. Its log is etcd's write-ahead log: raft entries,
and between them state records that say up to which index the entries are committed. A `Tail` describes a log's end:
`index` is its last entry, and `state.commit` the last committed one. `SnapshotFromData` replays the log up to `index`.
"""

import base64
import http.client
import json
import re
import shutil
import signal
import subprocess
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import pytest

from etcdctl_remote.etcd.files.wal import Reading, Tail
from etcdctl_remote.features.backups.steps.recover import SnapshotFromData, Unreadable
from etcdctl_remote.features.backups.trial_member import drill_locally
from tests.contract.plain_member import SEGMENT, running_etcd, wait_for_leader
from tests.lab.archives import FOR_TESTS
from tests.lab.fixture_types import NEWEST, Release
from tests.ports import free_port
from tests.shells import runs
from tests.simulation.fake_hosts import LocalHost
from tests.unit.memory_folders import in_memory
from tests.unit.observed.wal_records import ENTRY, METADATA, SNAPSHOT, Log, records
from tests.waiting import PATIENCE, until

pytestmark = [pytest.mark.contract, pytest.mark.slow]

NO_COMMITS = ("--backend-batch-interval=1h", "--backend-batch-limit=100000")
"""Keeps etcd from committing to its database, so that after a crash the writes are only in the log."""
WRITES = 200
"""How many keys the fixture `survivor` writes."""
SECTOR = 512
FRAME = 8
"""Bytes before each record of a log."""


def write(client: str, number: int) -> int:
    """Write one key, and return its number once the write is acknowledged."""
    text = base64.b64encode(f"fresh/{number} ".encode() * 100).decode()
    with closing(http.client.HTTPConnection(client, timeout=PATIENCE)) as connection:
        # The value is `fresh/7 ` a hundred times, so `writes_in` finds it in any file. The key is its first 12 bytes.
        connection.request("POST", "/v3/kv/put", json.dumps({"key": text[:16], "value": text}))
        assert connection.getresponse().status == 200
    return number


def writes_in(text: bytes) -> set[int]:
    """Return the numbers of the writes that occur in these bytes."""
    return set(map(int, re.findall(rb"fresh/(\d+) ", text)))


def tail_of(log: bytes) -> Tail:
    """Read where a log ends."""
    reading = Reading()
    reading.take(log)
    return reading.tail


def longest_entry_run(log: bytes) -> tuple[int, int]:
    """Return the start and end offsets of the longest run of entries. No record within the run marks them as committed."""
    longest = (0, 0, 0)  # length, start, end
    run_start = 0
    for kind, _, end in records(log):
        if kind != ENTRY:
            run_start = end
        longest = max(longest, (end - run_start, run_start, end))
    _, start, end = longest
    return start, end


@dataclass
class Survivor:
    """A member's data, and the programs of its release."""

    programs: Path
    data: Path
    log_disk: Path | None = None
    """The directory of the log, if it is separate from the data."""

    @property
    def segment(self) -> Path:
        return (self.log_disk or self.data / "member") / "wal" / Path(SEGMENT).name

    @property
    def log(self) -> bytes:
        return self.segment.read_bytes()

    def replace_log(self, log: bytes) -> None:
        """Replace the log with these bytes, followed by zeros."""
        self.segment.write_bytes(log + bytes(1 << 20))

    @property
    def tail(self) -> Tail:
        return tail_of(self.log)

    def recover(self, tail: Tail) -> set[int]:
        """Run the step, and return the writes in its snapshot. The member's data must not change."""
        into = self.data.parent / "recovered.db"
        before = self.log
        host: Any = LocalHost("n1")
        places = (str(self.data), str(self.log_disk or ""), str(self.programs))
        step = SnapshotFromData("n1", *places, Path(SEGMENT).name, tail, into)
        try:
            step.run(host, lambda done, total: None)
        finally:
            assert [path.name for path in self.data.iterdir()] == ["member"]
            assert self.log == before
        return writes_in(into.read_bytes())


@pytest.fixture(params=FOR_TESTS)
def survivor(request: pytest.FixtureRequest, programs: Release, tmp_path: Path) -> Iterator[Survivor]:
    """A member of each release, killed under load."""
    release = programs(str(request.param))
    with in_memory(tmp_path) as place:
        data = place / "data"
        data.mkdir(mode=0o700)
        with running_etcd(release, data, *NO_COMMITS) as (process, client), ThreadPoolExecutor(16) as pool:
            assert wait_for_leader(process, client)
            assert set(pool.map(lambda number: write(client, number), range(WRITES))) == set(range(WRITES))
            process.kill()
        yield Survivor(release, data)


def test_recovery_includes_log_entries_not_marked_committed(survivor: Survivor) -> None:
    """The log is cut before the record that marks the entries as committed. etcd alone would drop those writes."""
    _, end = longest_entry_run(survivor.log)
    survivor.replace_log(survivor.log[:end])
    tail = survivor.tail
    all_writes = writes_in(survivor.log)
    assert tail.index > tail.state.commit
    assert survivor.recover(tail) == all_writes
    # A replay of only the committed entries lacks some writes.
    assert survivor.recover(replace(tail, index=tail.state.commit)) < all_writes


@pytest.mark.parametrize("version", FOR_TESTS)
def test_recovery_from_a_learner_has_all_writes(version: str, programs: Release, tmp_path: Path) -> None:
    release = programs(version)
    with in_memory(tmp_path) as place:
        first_peer, second_peer = (f"http://127.0.0.1:{free_port()}" for _ in range(2))
        members = f"--initial-cluster=n1={first_peer}"
        data = place / "data"
        for folder in (place / "n1", data):
            folder.mkdir(mode=0o700)
        with running_etcd(release, place / "n1", *peer_flags(first_peer), members) as (process, client):
            assert wait_for_leader(process, client)
            until(lambda: has_cluster_version(client))
            words = ("member", "add", "n2", "--learner", f"--peer-urls={second_peer}")
            subprocess.run(
                [release / "etcdctl", f"--endpoints={client}", *words], check=True, capture_output=True
            )
            joining = ("--name=n2", f"{members},n2={second_peer}", "--initial-cluster-state=existing")
            with running_etcd(release, data, *peer_flags(second_peer), *joining) as (learner, _):
                writes = {write(client, number) for number in range(50)}

                def learner_has_writes() -> bool:
                    assert learner.poll() is None
                    log = b"".join(path.read_bytes() for path in data.glob("member/wal/*.wal"))
                    return writes <= writes_in(log)

                until(learner_has_writes)
                learner.kill()

        survivor = Survivor(release, data)
        founder = replace(survivor, data=place / "n1")
        assert survivor.tail.cluster == founder.tail.cluster != 0, (
            "the cluster ID in both logs shows that they belong together"
        )
        assert survivor.recover(survivor.tail) == writes


def has_cluster_version(client: str) -> bool:
    """A new cluster can be healthy for seconds before it has a cluster version. A member that joins in that time exits."""
    with closing(http.client.HTTPConnection(client, timeout=PATIENCE)) as connection:
        connection.request("GET", "/version")
        return json.load(connection.getresponse())["etcdcluster"] != "not_decided"


def peer_flags(peer: str) -> tuple[str, str]:
    """Return the flags that make a member listen on this peer URL and advertise it."""
    return f"--listen-peer-urls={peer}", f"--initial-advertise-peer-urls={peer}"


def test_recovery_keeps_all_entries_before_a_hole_in_the_log(survivor: Survivor) -> None:
    begins, end = longest_entry_run(survivor.log)
    hole = (begins + end) // 2 // SECTOR * SECTOR  # the start of a sector in the middle of the run
    survivor.replace_log(survivor.log[:hole] + bytes(SECTOR) + survivor.log[hole + SECTOR : end])
    tail = survivor.tail
    # The readable log ends at the hole.
    all_writes = writes_in(survivor.log[: tail.end])
    assert tail.index > tail.state.commit
    assert survivor.recover(tail) == all_writes


def test_recovery_works_from_a_log_with_a_snapshot_and_no_entries(survivor: Survivor) -> None:
    """Such a log belongs to a member that was added or far behind, if nothing has been written since."""
    all_writes = survivor.recover(survivor.tail)
    shutil.rmtree(survivor.data)
    tool = next(path for name in ("etcdutl", "etcdctl") if (path := survivor.programs / name).exists())
    words = ("snapshot", "restore", survivor.data.with_name("recovered.db"), "--data-dir", survivor.data)
    subprocess.run([tool, *words], check=True, capture_output=True)

    # Rewrite the restored member's log without its entries: the metadata, the empty snapshot record that begins every log,
    # the last snapshot record, and a state that commits that snapshot's index.
    record_by_kind = {kind: data for kind, data, _ in records(survivor.log)}
    log = Log(metadata=record_by_kind[METADATA]).add(SNAPSHOT, b"").add(SNAPSHOT, record_by_kind[SNAPSHOT])
    index = tail_of(log.text).index
    survivor.replace_log(log.state(term=1, vote=0, commit=index).text)

    tail = survivor.tail
    assert (tail.index, tail.has_entries) == (index, False)
    assert index > 0
    assert survivor.recover(tail) == all_writes


only_newest_release = pytest.mark.parametrize("survivor", [NEWEST], indirect=True)


@only_newest_release
@runs("backups/restore/revive", "backups/restore/revive.owner")
def test_recovery_reads_a_wal_on_a_separate_disk(survivor: Survivor) -> None:
    survivor.log_disk = survivor.data.with_name("disk")
    survivor.log_disk.mkdir()
    (survivor.data / "member/wal").rename(survivor.log_disk / "wal")
    assert survivor.recover(survivor.tail) == set(range(WRITES))


@only_newest_release
def test_damaged_database_is_reported_with_the_etcd_error(survivor: Survivor) -> None:
    database = survivor.data / "member/snap/db"
    whole = database.read_bytes()
    for damaged, why in ((b"torn" * 4096, "invalid database"), (whole[:8192], "fault")):
        database.write_bytes(damaged)
        with pytest.raises(Unreadable, match=f"its data is damaged, and etcd cannot start with it: .*{why}"):
            survivor.recover(survivor.tail)


def test_damaged_log_is_reported_with_the_etcd_error(survivor: Survivor) -> None:
    tail = survivor.tail
    whole = survivor.log
    value_offset = whole.index(b"fresh/", tail.end // 2)
    record_offset = max(end for _, _, end in records(whole) if end < value_offset) + FRAME
    # Flip a bit in a value in the middle of the log, or in the first byte of that value's record.
    for at, why in ((value_offset, "crc mismatch"), (record_offset, "proto:")):
        survivor.replace_log(whole[:at] + bytes([whole[at] ^ 1]) + whole[at + 1 :])
        with pytest.raises(Unreadable, match=why):
            survivor.recover(tail)


@only_newest_release
def test_database_above_the_default_quota_is_recovered_without_an_alarm(survivor: Survivor) -> None:
    """Replaying the log must raise no alarm, because the alarm would be restored too, and block all writes."""
    # This etcd has a tiny default quota, which the step's own flag must override.
    wrappers = survivor.data.with_name("programs")
    wrappers.mkdir()
    for name in ("etcdctl", "etcdutl"):
        (wrappers / name).symlink_to(survivor.programs / name)
    (wrappers / "etcd").write_text(
        f'#!/bin/sh\nexec {survivor.programs}/etcd --quota-backend-bytes=20000 "$@"\n'
    )
    (wrappers / "etcd").chmod(0o755)

    replace(survivor, programs=wrappers).recover(survivor.tail)
    recovered = survivor.data.with_name("recovered.db")
    assert drill_locally(survivor.programs, recovered, survivor.data.parent).alarms == ()


@only_newest_release
def test_recovery_kills_the_process_left_by_a_killed_run(survivor: Survivor) -> None:
    # The step's own working folder, with the ID of a process that still runs in it.
    old_folder = survivor.data / "etcdctl-remote.restored.new"
    old_folder.mkdir()
    with subprocess.Popen(["sleep", "60"], cwd=old_folder) as process:
        try:
            (old_folder / "pid").write_text(f"{process.pid}\n")
            assert survivor.recover(survivor.tail) == set(range(WRITES))
            assert process.poll() == -signal.SIGKILL
        finally:
            process.terminate()
