"""Damage real data directories of each etcd version, and compare the salvaged data with their recorded history.

A *past* is a member's recorded history: `data` is its directory after a kill, `earlier` a copy from halfway, and `states`
has the keys at each revision. Transactions often write /counter. The last writes, /last/0 to /last/7, are only in the log.
There are four kinds: "new", "auth" (auth is on), "restored" (the member was restored from a snapshot, so its log
lacks the start) and "purged" (its oldest log file is deleted).

A database file describes its last two commits, each with a root page. A page has 4096 bytes.
"""

import functools
import json
import shutil
import subprocess
from collections import Counter
from random import Random

import pytest

from etcdctl_remote import scripts
from etcdctl_remote.desired.inventory.model import ReleaseSpec, Version
from etcdctl_remote.desired.layout import Layout
from etcdctl_remote.etcd.files.wal_records import read_records
from etcdctl_remote.features.backups.salvage import replay
from etcdctl_remote.features.backups.salvage.files import unpack_member_files
from etcdctl_remote.features.backups.salvage.findings import examine
from etcdctl_remote.features.backups.salvage.method import Outcome
from etcdctl_remote.features.backups.salvage.salvage import NothingTrue
from etcdctl_remote.features.lab import releases
from etcdctl_remote.observed.diagnosis.log_patterns import Topic
from etcdctl_remote.observed.diagnosis.log_reader import find_failure
from etcdctl_remote.remote.host import Command
from tests.contract import pasts
from tests.contract.pasts import DATABASE, assert_everything, assert_true_state, overwrite, salvage_data
from tests.contract.plain_member import running_etcd, wait_for_leader
from tests.reporting import NOT_APPLICABLE, SUMMARY_LINE
from tests.shells import runs
from tests.simulation import host_copies
from tests.simulation.fake_hosts import LocalHost
from tests.unit.observed.failed_starts import entry
from tests.unit.program import run

pytestmark = [pytest.mark.contract, pytest.mark.slow]

CURRENT = "3.6.18"
VERSIONS = ("3.4.23", "3.5.37", CURRENT, "3.7.5")
# By version and damage: why that case is skipped.
SKIP_REASONS = {
    (
        "3.4.23",
        "zeroed_root",
    ): "an empty transaction leaves both states with one root page, so this is a refusal",
    ("3.7.5", "empty_snap_files"): "this version starts without them",
}


@pytest.fixture(scope="module")
def past_of(programs, tmp_path_factory):
    """Return a function that records a member's history, once for each of `pasts.KINDS` and each version."""
    return functools.cache(
        lambda kind, version: pasts.record_history(programs(version), tmp_path_factory.mktemp(kind), kind)
    )


@pytest.fixture(
    params=[
        pytest.param(version, marks=() if version == CURRENT else pytest.mark.long) for version in VERSIONS
    ]
)
def damage_member(request, past_of, tmp_path):
    """Return a function that damages a copy of a history's data, and asserts that etcd does not start on it."""

    def damage_and_start_twice(kind, damage):
        if reason := SKIP_REASONS.get((request.param, damage.__name__)):
            pytest.skip(f"{NOT_APPLICABLE}: {reason}")
        past = past_of(kind, request.param)
        data = pasts.copy(past.data, tmp_path / "data")
        damage(past, data)
        for _ in range(2):
            with running_etcd(past.programs, data) as (process, client):
                assert not wait_for_leader(process, client)
        log = (tmp_path / "log").read_text()
        failure = find_failure("n1", map(entry, log.splitlines()))
        assert failure.kind is Topic.DATA, log[-3000:]  # so `status` advises a salvage
        return past, data

    return damage_and_start_twice


def offset_in_log(data, content):
    """Return an offset inside the first record of the last log file that has this content: 30 bytes past the content."""
    record = next(record for record in read_records(pasts.last_log(data)) if content in record.data)
    return record.offset + record.data.index(content) + 30


# The kinds of damage. Each changes `data`, which is a copy of the past's data directory.
def old_database(past, data):
    shutil.copy(past.earlier / DATABASE, data / DATABASE)


def empty_database(past, data):
    (data / DATABASE).write_bytes(b"")


def zeroed_root(past, data):
    overwrite(data / DATABASE, pasts.newest_state(data).root * 4096, bytes(4096))


def zeroed_shared_leaf(past, data):
    """Zero each page that has the oldest value. Both commits of the database need such a page."""
    stored = past.states[past.revision].values()  # each is (value, last revision, lease)
    oldest_value, _, _ = min(stored, key=lambda fields: fields[1])
    while (offset := (data / DATABASE).read_bytes().find(oldest_value[:30])) > 0:
        overwrite(data / DATABASE, offset // 4096 * 4096, bytes(4096))


def changed_applied_entry(past, data):
    overwrite(pasts.last_log(data), offset_in_log(data, b"/counter"), b"changed!")


def changed_unapplied_entry(past, data):
    overwrite(pasts.last_log(data), offset_in_log(data, b"/last/5"), b"changed!")


def empty_snap_files(past, data):
    for path in data.glob("member/snap/*.snap"):
        path.write_bytes(b"")


@pytest.mark.parametrize(
    ("kind", "damage"),
    [
        ("restored", old_database),
        ("auth", empty_database),
        ("restored", zeroed_root),
        ("auth", zeroed_shared_leaf),
        ("auth", changed_applied_entry),
        pytest.param("purged", old_database, marks=pytest.mark.long),
        pytest.param("purged", empty_snap_files, marks=pytest.mark.long),
    ],
)
def test_everything_comes_back(damage_member, tmp_path, kind, damage):
    past, data = damage_member(kind, damage)
    assert_everything(past, salvage_data(past, data, tmp_path / "work"))


def test_damaged_unapplied_entry_gives_the_state_before_it_and_names_the_later_keys(damage_member, tmp_path):
    past, data = damage_member("auth", changed_unapplied_entry)
    result = salvage_data(past, data, tmp_path / "work")
    # The writes of /last/5, /last/6 and /last/7 are lost.
    assert (result.outcome, result.proof.content.revision) == (Outcome.EARLIER_STATE, past.revision - 3)
    assert_true_state(past, result)
    assert result.loss.endswith("/last/6 /last/7")


def test_the_log_of_a_restored_cluster_needs_a_backup_from_after_the_restore(damage_member, tmp_path):
    past, data = damage_member("restored", empty_database)
    before_restore = past.folder / "before-restore" / DATABASE
    assert salvage_data(past, data, tmp_path / "none", backups=[before_restore]) is None
    assert_everything(
        past, salvage_data(past, data, tmp_path / "work", backups=[before_restore, past.earlier / DATABASE])
    )


def test_database_from_before_a_restore_is_refused_even_in_the_data_directory(past_of, tmp_path):
    past = past_of("restored", CURRENT)
    data = pasts.copy(past.data, tmp_path / "data")
    shutil.copy(past.folder / "before-restore" / DATABASE, data / DATABASE)
    assert salvage_data(past, data, tmp_path / "none") is None


def test_new_log_beside_an_old_database_is_not_taken_for_the_whole_history(past_of, tmp_path):
    past = past_of("auth", CURRENT)
    data = tmp_path / "data"
    with running_etcd(past.programs, data) as (process, client):
        assert wait_for_leader(process, client)
    shutil.copy(past.data / DATABASE, data / DATABASE)
    zeroed_shared_leaf(past, data)
    assert salvage_data(past, data, tmp_path / "none") is None


def test_undamaged_pages_are_salvaged_only_with_partial(damage_member, tmp_path):
    past, data = damage_member("restored", zeroed_shared_leaf)
    assert salvage_data(past, data, tmp_path / "none") is None
    result = salvage_data(past, data, tmp_path / "work", partial=True)
    assert "missing, old, or back from deletion" in result.loss
    lost = past.states[past.revision].items() - pasts.keys_in(result.path).items()
    assert 1 <= len(lost) <= 8  # only the keys of the zeroed pages


@pytest.mark.parametrize(
    ("key", "outcome"),
    [
        (b"/counter", Outcome.EVERYTHING),  # the database has the damaged write too
        (b"/last/1", Outcome.EARLIER_STATE),  # only the log had it
    ],
)
def test_a_log_that_etcd_has_cut_is_read_from_its_original(past_of, tmp_path, key, outcome):
    past = past_of("auth", CURRENT)
    data = pasts.copy(past.data, tmp_path / "data")
    log = pasts.last_log(data)

    # Damage a record. Then do as etcd does: keep the original as `.broken`, and cut the log before that record.
    record = [record for record in read_records(log) if key in record.data][-1]
    overwrite(log, record.offset + 30, b"changed!")
    pasts.copy(log, log.with_suffix(".wal.broken"))
    with log.open("r+b") as file:
        file.truncate(record.offset)

    result = salvage_data(past, data, tmp_path / "work")
    assert_true_state(past, result)
    assert result.outcome is outcome
    # `later_keys` were written after the salvaged state, so there are some only if writes are lost.
    assert (b"/last/7" in result.later_keys) is (outcome is Outcome.EARLIER_STATE)


@pytest.mark.timeout(3600)
@pytest.mark.parametrize(
    ("version", "kinds", "cases"),
    [
        pytest.param(CURRENT, ("auth", "restored"), 4, id="few"),
        *(pytest.param(version, pasts.KINDS, 75, marks=pytest.mark.long, id=version) for version in VERSIONS),
    ],
)
def test_random_damage_gives_a_recorded_state_or_a_refusal(
    past_of, tmp_path, record_property, version, kinds, cases
):
    results = Counter()
    for seed in range(cases):
        past = past_of(kinds[seed % len(kinds)], version)
        data = pasts.copy(past.data, tmp_path / "data")
        print(f"seed {seed}:", *pasts.damage_at_random(past, data, Random(f"{version} {seed}")))  # noqa: S311
        result = salvage_data(past, data, data / "work")
        if result:
            assert_true_state(past, result)
        if result and result.outcome is Outcome.EVERYTHING:
            assert_everything(past, result)
        results[str(result.outcome) if result else "refused"] += 1
        shutil.rmtree(data)
    record_property(SUMMARY_LINE, f"salvage with etcd {version}: {dict(results)}")
    assert results[Outcome.EVERYTHING] > results["refused"]


def files_in(folder):
    return {path: (path.stat().st_size, path.stat().st_mtime_ns) for path in folder.rglob("*")}


@pytest.mark.parametrize("packed", [False, True])
def test_the_task_needs_no_inventory_and_writes_a_snapshot_for_etcdutl(past_of, tmp_path, packed):
    past = past_of("auth", CURRENT)
    data = pasts.copy(past.data, tmp_path / "data")
    zeroed_root(past, data)
    before = files_in(data)
    subprocess.run(["tar", "-czSf", "data.tgz", "data"], cwd=tmp_path, check=True)

    words = ("--from", "data.tgz" if packed else "data", "--out", "saved.db", "--etcd", str(past.programs))
    done = run("salvage", *words, "-o", "json", folder=tmp_path)

    assert done.returncode == 0, done.stderr
    assert json.loads(done.stdout).items() >= {"outcome": "everything", "revision": past.revision}.items()
    assert f"database is damaged (page {pasts.newest_state(data).root} " in done.stderr
    assert files_in(data) == before
    subprocess.run([past.programs / "etcdutl", "snapshot", "restore", "saved.db"], cwd=tmp_path, check=True)


@runs("backups/salvage/send_files", "backups/salvage/send_files.owner", "backups/salvage/replay")
def test_a_host_sends_its_files_and_replays_the_log(past_of, tmp_path):
    past = past_of("auth", CURRENT)
    host = LocalHost("n1", rename=lambda word: word.replace(Layout.OWN, str(tmp_path / "own")))
    sent = host.run(Command(scripts.load("backups/salvage/send_files"), (str(past.data), ""), "send"))
    (tmp_path / "n1.tar").write_bytes(sent.stdout)
    findings = examine(
        unpack_member_files(tmp_path / "n1.tar", tmp_path, pasts.no_progress, folders=[""]), pasts.no_progress
    )
    # The *base* is the database on which the log is replayed, from its last applied entry on.
    replay.write_base(findings.method().base, tmp_path)
    replay.write_log(findings.log.requests(after=findings.method().base.applied.index), tmp_path)
    replay.replay_on_host(host, str(past.programs), tmp_path)
    assert pasts.keys_in(tmp_path / replay.RESULT) == past.states[past.revision]
    assert list((tmp_path / "own").iterdir()) == []


def fetch_moved(root, name):
    """Fetch the backup `n1:NAME`: a data directory below `root` that a task has moved aside. Its log is replayed."""
    release = ReleaseSpec(archive=releases.pattern())
    return host_copies.fetch(root, name, version=Version.parse(CURRENT), release=release)


@pytest.mark.parametrize(
    ("member", "log"),
    [
        # Where a task has left etcd's folder `member`, and the log if that was on a disk of its own.
        ("etcd.20270101T000000/member", "log.20270101T000000"),
        ("etcd/moved-aside.20270101T000000/member", ""),
        ("etcd/moved-aside.first-start", ""),
    ],
)
def test_a_moved_folder_gives_the_writes_that_only_its_log_has(past_of, tmp_path, member, log):
    past = past_of("auth", CURRENT)
    moved = pasts.copy(past.data / "member", tmp_path / "member")
    if log:
        (tmp_path / log).mkdir()
        (moved / "wal").rename(tmp_path / log / "wal")
    (tmp_path / member).parent.mkdir(parents=True)
    moved.rename(tmp_path / member)

    name = member.removesuffix("/member").rpartition("/")[2]  # such as etcd.20270101T000000
    backup = fetch_moved(tmp_path, name)
    newest_keys = past.states[past.revision]
    assert pasts.keys_in(backup.path) == newest_keys
    assert pasts.keys_in(tmp_path / member / "snap/db") != newest_keys
    assert (backup.doubt, list(backup.members)) == ("it is not signed", ["n1"])
    assert "No acknowledged write is lost" not in " ".join(backup.notes)


def test_checksum_of_a_moved_folder_is_stable_and_differs_from_another_folders(past_of, tmp_path):
    past = past_of("auth", CURRENT)
    pasts.copy(past.data, tmp_path / "etcd.20270202T000000")
    pasts.copy(past.earlier, tmp_path / "etcd.20270101T000000")
    first, again, other = (
        fetch_moved(tmp_path, f"etcd.2027{day}T000000") for day in ("0202", "0202", "0101")
    )
    assert first.checksum == again.checksum != other.checksum


def test_moved_folder_without_a_consistent_state_is_refused(past_of, tmp_path):
    past = past_of("restored", CURRENT)
    empty_database(past, pasts.copy(past.data, tmp_path / "etcd.20270101T000000"))
    with pytest.raises(NothingTrue):
        fetch_moved(tmp_path, "etcd.20270101T000000")


@pytest.mark.parametrize("snapshot_count", [2, 1000], ids=["in a snap file", "in the log"])
@pytest.mark.parametrize("version", [pytest.param("3.4.23", marks=pytest.mark.long), "3.5.37"])
def test_a_result_is_not_lossless_once_the_files_have_a_v2_key(programs, tmp_path, version, snapshot_count):
    past = pasts.Past(programs(version), tmp_path, Random(0))  # noqa: S311
    flags = ("--enable-v2=true", f"--snapshot-count={snapshot_count}")
    with past.running(*flags):
        past.write(5)
    assert salvage_data(past, past.data, tmp_path / "before").loss == "No acknowledged write is lost"

    with past.running(*flags):
        past.connection.request("PUT", "/v2/keys/service/pg/leader?value=pg1")
        assert json.load(past.connection.getresponse())["action"] == "set"
        past.write(10)
    result = salvage_data(past, past.data, tmp_path / "after")
    assert (result.outcome, result.is_lossless) == (Outcome.EVERYTHING, False)
    assert "holds none of the keys of the v2 API" in result.loss
    assert "write is lost" not in result.loss
