"""Mutate real files at random, and read them as a salvage does. FUZZ_SECONDS=600 runs each reader for ten minutes.

The files are the database and the raft log of a real member. A reader may report damage, but must not crash, loop, or use
much memory. Each case is made from its seed alone, and a failure names the seed.
"""

import os
import signal
import time
import tracemalloc
from contextlib import contextmanager, suppress
from itertools import count
from random import Random

import pytest

from etcdctl_remote.errors import Damaged
from etcdctl_remote.etcd.files import wal
from etcdctl_remote.etcd.files.revisions import Revisions
from etcdctl_remote.etcd.files.wal_records import read_records
from etcdctl_remote.features.backups.salvage.files import MemberFiles
from etcdctl_remote.features.backups.salvage.findings import examine
from etcdctl_remote.features.backups.salvage.loose_pages import collect_pages
from etcdctl_remote.features.backups.salvage.salvage import describe
from tests.contract import pasts
from tests.reporting import SUMMARY_LINE

pytestmark = [pytest.mark.contract, pytest.mark.slow, pytest.mark.timeout(3600)]

SECONDS = float(os.environ.get("FUZZ_SECONDS", "0"))
LEAST_CASES = 100
LOG = "0000000000000000-0000000000000000.wal"


@pytest.fixture(scope="module")
def data(programs, tmp_path_factory):
    """Return the data directory of a member that was killed after 20 random writes, with auth on."""
    past = pasts.Past(programs("3.6.18"), tmp_path_factory.mktemp("fuzz"), Random(1))  # noqa: S311
    with past.running():
        past.enable_auth()
        past.write(20)
    return past.data


def mutate_bytes(content, random, starts=(0,)):
    """Return a mutated copy. Most changes fall just behind one of the `starts`, where the sizes and offsets are."""
    content = bytearray(content)
    for _ in range(random.choice((1, 1, 2, 5, 30))):
        anywhere = random.randrange(len(content) + 1)
        in_header = random.choice(starts) + random.randrange(16)
        near_header = random.choice(starts) + random.randrange(100)
        offset = random.choice((anywhere, in_header, near_header))
        size = random.choice((1, 1, 1, 2, 4, 8, 512, 4096))
        small_number = random.randrange(40).to_bytes(size, "little")
        fills = (
            bytes(size),
            b"\xff" * size,
            random.randbytes(size),
            small_number,
            content[anywhere : anywhere + size],
        )
        content[offset : offset + size] = random.choice(fills)
    if random.random() < 0.05:  # also truncate it
        return bytes(content[: random.randrange(len(content) + 1)])
    return bytes(content)


def database_mutator(data):
    """Return a function that makes a mutated copy of the database's used pages, which have 4096 bytes each."""
    state = pasts.newest_state(data)  # what the newer meta page says
    content = (data / pasts.DATABASE).read_bytes()[: state.pages * 4096]

    def mutate(random):
        changed = mutate_bytes(content, random, range(0, len(content), 4096))
        if random.random() < 0.1:  # a wrong meta page with a right checksum
            wrong = {random.choice(("root", "pages")): random.getrandbits(random.choice((3, 5, 64)))}
            # The two meta pages are the first 8192 bytes.
            changed = state._replace(**wrong).meta_pages() + changed[8192:]
        return changed

    return mutate


def log_mutator(data):
    records = list(read_records(pasts.last_log(data)))

    def mutate(random):
        """Mutate either the raw file, or its records. Records get new checksums, so that the reader accepts the change."""
        in_records = random.random() < 0.5
        content = b""
        checksum = 0
        for record in records:
            source = record
            if in_records and random.random() < 0.03:  # another record takes its place
                source = random.choice(records)
            body = source.data
            if in_records and random.random() < 0.1:
                body = mutate_bytes(body, random)
            frame, checksum = wal.encode_record(source.kind, body, checksum)
            content += frame
        content += bytes(1000)  # etcd's log ends with unused zeros
        if in_records:
            return content
        return mutate_bytes(content, random, [record.offset for record in records])

    return mutate


def read_database(path):
    collect_pages(path, path.with_name("partial"), pasts.no_progress)
    with suppress(Damaged):
        Revisions(path).count_keys(but_prefix=b"/other/")


def read_log(path):
    reading = wal.Reading()
    reading.take(path.read_bytes())
    return reading.tail.commit_records, wal.read_ids(path.read_bytes())


@contextmanager
def limit_time_and_memory(seed):
    """Allow 20 s of processor time and 32 MiB, for a file of less than 200 KiB."""
    handler = signal.signal(signal.SIGPROF, lambda *_: pytest.fail(f"seed {seed} does not end"))
    signal.setitimer(signal.ITIMER_PROF, 20)
    tracemalloc.start()
    try:
        yield
        _, peak_bytes = tracemalloc.get_traced_memory()
        assert peak_bytes < 32 << 20
    except Exception as error:
        error.add_note(f"seed {seed}")
        raise
    finally:
        tracemalloc.stop()
        signal.setitimer(signal.ITIMER_PROF, 0)
        signal.signal(signal.SIGPROF, handler)


@pytest.mark.parametrize(
    ("name", "mutator", "read"),
    [
        pytest.param("db", database_mutator, read_database, id="database"),
        pytest.param(LOG, log_mutator, read_log, id="log"),
    ],
)
def test_no_traceback_no_endless_loop_and_bounded_memory(
    data, tmp_path, record_property, name, mutator, read
):
    mutate = mutator(data)
    path = tmp_path / name
    outcomes = set()
    deadline = time.monotonic() + SECONDS
    for seed in count():
        if seed >= LEAST_CASES and time.monotonic() > deadline:
            break
        path.write_bytes(mutate(Random(seed)))  # noqa: S311
        with limit_time_and_memory(seed):
            findings = examine(MemberFiles({name: path}), pasts.no_progress)
            # Reading each result of the examination must not raise either.
            outcomes.add((*describe(findings), findings.minor, findings.rank, len(findings.later_keys())))
            read(path)
    record_property(SUMMARY_LINE, f"fuzzed {name}: {seed} files, {len(outcomes)} different findings")
    assert len(outcomes) > 10  # the mutations lead to many different findings
