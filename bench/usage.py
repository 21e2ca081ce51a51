"""Measure `usage` on a database of a million revisions, all of different keys: `python -m bench.usage`."""

import http.client
import json
import os
import statistics
import subprocess
import sys
import tarfile
import tempfile
from contextlib import closing
from pathlib import Path

from tests.cluster.database_load import to_base64
from tests.contract.plain_member import running_etcd, wait_for_leader
from tests.lab import archives

from .program import CHECKOUT
from .timing import LAUNCH

REVISIONS = 1_000_000
BATCH = 1000
ROUNDS = 5
FLAGS = (f"--max-txn-ops={BATCH}", f"--quota-backend-bytes={4 << 30}", "--unsafe-no-fsync")


def save_snapshot(folder: Path) -> Path:
    """Fill an etcd on loopback. Each key has a prefix of its own, which is the worst case for the tree."""
    with tarfile.open(archives.ensure(archives.FOR_TESTS[0])) as tar:
        tar.extractall(folder, filter="data")
    programs = next(folder.glob("etcd-v*"))
    path = folder / "snapshot.db"
    values = [to_base64(os.urandom(size)) for size in range(700, 900)]
    with running_etcd(programs, folder / "data", *FLAGS) as (process, address):
        wait_for_leader(process, address)
        with closing(http.client.HTTPConnection(address, timeout=60)) as etcd:
            for first in range(0, REVISIONS, BATCH):
                keys = {
                    n: b"/jobs/%s/state" % os.urandom(16).hex().encode() for n in range(first, first + BATCH)
                }
                puts = [
                    {"requestPut": {"key": to_base64(key), "value": values[n % 200]}}
                    for n, key in keys.items()
                ]
                etcd.request("POST", "/v3/kv/txn", json.dumps({"success": puts}))
                etcd.getresponse().read()
        save: list[str | Path] = [programs / "etcdctl", "--endpoints", address, "snapshot", "save", path]
        subprocess.run(save, check=True, capture_output=True)
    return path


def measure(folder: Path, path: Path) -> str:
    """The time includes copying the file and verifying its checksum. No host is contacted."""
    subprocess.run(
        [*CHECKOUT, "init", "--cluster", "bench", "--node", "n1=127.0.0.1"], cwd=folder, check=True
    )
    words: list[str | Path] = [
        sys.executable,
        "-IS",
        LAUNCH,
        "result.json",
        *CHECKOUT,
        "usage",
        "--from",
        path,
        "-o",
        "json",
    ]
    runs = []
    for _ in range(ROUNDS):
        report = json.loads(subprocess.run(words, cwd=folder, check=True, capture_output=True).stdout)
        runs.append(json.loads((folder / "result.json").read_text()))
    seconds = statistics.median(run["seconds"] for run in runs)
    peak = max(run["peak"] for run in runs)
    database = f"{report['size'] / 2**30:.2f} GiB, {report['tree']['revisions']:,} revisions"
    return f"usage of {database}: {seconds:.1f} s, {peak / 2**20:.0f} MiB"


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as place:
        print(measure(Path(place), save_snapshot(Path(place))))
