"""Snapshots of a given size. Restoring one is much faster than filling a cluster, so they are kept between runs."""

from __future__ import annotations

import http.client
import json
import os
import subprocess
import tempfile
from contextlib import closing
from pathlib import Path

from etcdctl_remote.lab import releases
from tests.cluster.database_load import text
from tests.contract.plain_member import running_etcd, wait_for_leader

VALUE = 1850
"""Random bytes in each value. Two keys fill a page of the database."""
BATCH = 500
"""Keys in one transaction."""


def snapshot_with(keys: int, programs: Path) -> Path:
    """Return a snapshot with this many keys. An etcd from `programs` builds it, unless it is in the cache."""
    path = releases.cache().with_name("bench-snapshots") / f"{keys}-keys.db"
    if path.exists():
        return path
    path.parent.mkdir(parents=True, exist_ok=True)
    flags = ("--unsafe-no-fsync", f"--max-txn-ops={BATCH}")
    with (
        tempfile.TemporaryDirectory() as folder,
        running_etcd(programs, Path(folder, "data"), *flags) as (process, address),
    ):
        wait_for_leader(process, address)
        _fill(address, keys)
        save = [str(programs / "etcdctl"), f"--endpoints={address}", "snapshot", "save", str(path)]
        subprocess.run(save, check=True, capture_output=True)
    return path


def _fill(address: str, keys: int) -> None:
    with closing(http.client.HTTPConnection(address, timeout=60)) as connection:
        for first in range(0, keys, BATCH):
            puts = [_put(number) for number in range(first, first + BATCH)]
            connection.request("POST", "/v3/kv/txn", json.dumps({"success": puts}))
            answer = json.load(connection.getresponse())
            if not answer.get("succeeded"):
                raise RuntimeError(f"etcd refused a write: {answer}")


def _put(number: int) -> dict[str, object]:
    key = b"/bench/pods/some-namespace/some-deployment-%010d" % number
    return {"requestPut": {"key": text(key), "value": text(os.urandom(VALUE))}}
