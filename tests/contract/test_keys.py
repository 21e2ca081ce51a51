"""Our reader of snapshots agrees with etcd, and keys are written back exactly, on every release."""

import json
import random
import struct
from contextlib import closing, suppress
from dataclasses import replace
from functools import partial

import pytest

from etcdctl_remote.errors import Damaged
from etcdctl_remote.etcd.files.revisions import Revisions
from etcdctl_remote.features.auth import admin
from etcdctl_remote.features.recovery.deletions import find_deletions
from etcdctl_remote.features.recovery.key_source import keys_in_backup
from etcdctl_remote.features.status.usage import usage
from etcdctl_remote.observed.data import keys
from etcdctl_remote.observed.data.keys import KeyValue, Selection, to_base64
from etcdctl_remote.observed.data.quota import MAX_WRITE_BYTES
from etcdctl_remote.plan.steps.keys import SkipReason, WriteKeys
from tests.contract.tls_member import LoopbackHost, running_member
from tests.lab.archives import FOR_TESTS
from tests.waiting import until

pytestmark = pytest.mark.contract

ALL = Selection((b"/", b"\xff"))  # the prefixes of all keys in these tests
PAGE = 4096


def write(connect, pairs):
    """Write each pair that was read from etcd only if its key is unchanged, and each new pair only if its key is absent."""
    step = WriteKeys("n1", "create", (tuple(pairs),), connect)
    step.run(LoopbackHost(), lambda done, total: None)
    return step.results


def read(connect, revision=0):
    with closing(connect()) as etcd:
        return {pair.key: pair for pair in keys.read(etcd, ALL, revision)}


def values(pairs):
    return {pair.key: pair.value for pair in pairs}


def save_snapshot(etcd, path):
    etcd.etcdctl("snapshot", "save", str(path))
    return path


def status_of(etcd):
    return json.loads(etcd.etcdctl("endpoint", "status", "-w", "json"))[0]["Status"]


def has_released_pages(etcd):
    """Write a new key. etcd counts freed pages only some commits later, when their last reader has ended."""
    etcd.etcdctl("put", f"/later/{status_of(etcd)['header']['revision']}", "x")
    return status_of(etcd)["dbSizeInUse"] < MAX_WRITE_BYTES


@pytest.mark.parametrize("version", FOR_TESTS)
def test_keys_are_written_exactly_and_read_from_a_snapshot_as_etcd_has_them(programs, tmp_path, version):
    rng = random.Random(1)  # noqa: S311 (test data)
    # 300 keys such as /app/1/004, in three folders and of growing size. Then a binary key, and one near the size limit.
    originals = [KeyValue(b"/app/%d/%03d" % (n % 3, n), rng.randbytes(n * 9)) for n in range(300)]
    originals += [
        KeyValue(b"\xff\xff\0\n", bytes(range(256))),
        KeyValue(b"/large", rng.randbytes(MAX_WRITE_BYTES - 100)),
    ]
    with running_member(programs(version), tmp_path, version) as etcd:
        connect = partial(admin.connect_as_node, etcd.session([]), "n1", keys.LARGEST_ANSWER)
        # Create the keys.
        results = write(connect, [*originals, KeyValue(b"/too-large", bytes(MAX_WRITE_BYTES))])
        before = read(connect)
        assert values(before.values()) == values(originals)
        assert results.revisions == {key: pair.created for key, pair in before.items()}
        assert results.skipped == {b"/too-large": SkipReason.TOO_LARGE}

        # A key that has changed since it was read is not overwritten.
        etcd.etcdctl("put", "/app/1/001", "newer")
        etcd.etcdctl("del", "/app/1/004")
        write(connect, [replace(pair, value=b"again") for pair in list(before.values())[:150]])
        # This pair has no revision, so it expects its key to be absent, and is skipped.
        write(connect, [KeyValue(b"/app/2/299", b"was missing at the plan")])
        after = read(connect)
        assert (after[b"/app/1/001"].value, b"/app/1/004" in after) == (b"newer", False)
        # 150, less the key that was changed and the one that was deleted.
        assert sum(pair.value == b"again" for pair in after.values()) == 148
        # The key was never created again: only etcdctl's put has modified it.
        assert after[b"/app/1/001"].created == before[b"/app/1/001"].modified < after[b"/app/1/001"].modified
        assert after[b"/app/2/299"] == before[b"/app/2/299"]
        # A read at the old revision still gives the old keys.
        assert read(connect, max(pair.modified for pair in before.values())) == before

        # A snapshot has the same keys as the member, and shows which have a lease.
        with closing(connect()) as member:
            member.ask("/v3/lease/grant", {"ID": 7, "TTL": 600})
            member.ask("/v3/kv/put", {"key": to_base64(b"/lock"), "lease": 7})
        path = save_snapshot(etcd, tmp_path / "first.db")
        backup_keys = list(keys_in_backup(path, lambda key: key in ALL))
        assert values(backup_keys) == values(read(connect).values())
        assert [pair.key for pair in backup_keys if pair.leased] == [b"/lock"]
        # `history` is the bytes of old values, here mostly those that "again" has replaced.
        assert usage(path).history > 150_000

        # After a compaction, the measured sizes agree with etcd's own.
        etcd.etcdctl("del", "/large")
        etcd.etcdctl("put", "/last", "x")
        revision = usage(save_snapshot(etcd, tmp_path / "second.db")).revision
        etcd.etcdctl("compact", "--physical", str(revision))
        until(lambda: has_released_pages(etcd), "etcd still counts the deleted value", pause=0.2)
        measured = usage(save_snapshot(etcd, tmp_path / "third.db"))
        status = status_of(etcd)
        assert (measured.history, measured.tree.keys) == (0, len(read(connect)))
        assert measured.size == status["dbSize"] + 32  # a snapshot ends with a checksum of 32 bytes
        # `live` is the bytes of the current keys, and `other` is etcd's own data, such as leases and users.
        assert measured.live + measured.other == pytest.approx(
            status["dbSizeInUse"], abs=0.02 * measured.size
        )
        assert measured.other < 0.02 * measured.size
        assert measured.free > MAX_WRITE_BYTES  # the pages of /large


@pytest.mark.parametrize("version", FOR_TESTS)
def test_deletions_are_found_in_a_snapshot_and_the_revision_before_each_has_its_keys(
    programs, tmp_path, version
):
    with running_member(programs(version), tmp_path, version) as etcd:
        connect = partial(admin.connect_as_node, etcd.session([]), "n1", keys.LARGEST_ANSWER)
        write(connect, [KeyValue(key, b"1") for key in (b"/old", b"/a/1", b"/a/2", b"/a/3", b"/b", b"/c")])
        etcd.etcdctl("del", "/old")
        etcd.etcdctl("put", "/b", "2")
        start = status_of(etcd)["header"]["revision"]
        etcd.etcdctl("compact", "--physical", str(start))
        etcd.etcdctl("del", "--prefix", "/a/")
        etcd.etcdctl("del", "/b")
        with closing(connect()) as member:  # a lock comes and goes
            member.ask("/v3/lease/grant", {"ID": 7, "TTL": 600})
            member.ask("/v3/kv/put", {"key": to_base64(b"/lock"), "lease": 7})
            member.ask("/v3/lease/revoke", {"ID": 7})
        etcd.etcdctl("del", "/c")

        revisions = Revisions(save_snapshot(etcd, tmp_path / "history.db"))
        everything = Selection((b"/",))
        at_once, series = find_deletions(revisions, [everything], lambda earlier, later: False)[everything]
        assert (revisions.compacted, at_once.before, at_once.size, series.size) == (start, start, 3, 2)
        assert sorted(read(connect, at_once.before)) == [b"/a/1", b"/a/2", b"/a/3", b"/b", b"/c"]
        assert values(read(connect, series.before).values()) == {b"/b": b"2", b"/c": b"1"}


@pytest.mark.long
def test_a_damaged_file_is_refused_or_read_but_raises_nothing_else(programs, tmp_path):
    with running_member(programs(FOR_TESTS[0]), tmp_path, FOR_TESTS[0]) as etcd:
        connect = partial(admin.connect_as_node, etcd.session([]), "n1", keys.LARGEST_ANSWER)
        write(connect, [KeyValue(b"/%d" % n, bytes(n * n % 5000)) for n in range(60)])
        sound = save_snapshot(etcd, tmp_path / "sound.db").read_bytes()
    rng = random.Random(1)  # noqa: S311
    path = tmp_path / "damaged.db"
    refused = 0
    for _ in range(1500):
        data = bytearray(sound[: rng.randrange(len(sound))] if rng.random() < 0.05 else sound)
        for _ in range(rng.choice((1, 3, 20))):
            # Near the start of a page, where its header and its first entries are.
            at = rng.randrange(len(sound) // PAGE) * PAGE + rng.randrange(0, 96, 2)
            number = rng.choice((0, 1, 2, 0xFFFF, 0xFFFFFFFF, rng.randrange(64), rng.getrandbits(32)))
            with suppress(struct.error):
                struct.pack_into("<I", data, at, number)
        path.write_bytes(data)
        try:
            # The reader never returns more bytes than the file has.
            assert sum(len(pair.content()[0]) for pair in Revisions(path)) <= len(data)
        except Damaged:
            refused += 1
    assert 500 < refused < 1500  # of 1500 files, many are refused and some are read
