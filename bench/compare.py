"""Measure `compare` and `backup` on 1 GiB while clients write: `python -m bench.compare [BYTES_OF_A_VALUE …]`.

The baseline is etcd's own hash of one member, which shows how long that delays the member's writes.
"""

from __future__ import annotations

import itertools
import os
import sys
import tempfile
import time
from collections.abc import Callable
from contextlib import closing
from functools import partial
from pathlib import Path

from etcdctl_remote.lab import nodes as labs
from etcdctl_remote.lab import releases
from etcdctl_remote.lab.hosts import execute
from tests.cluster import drive
from tests.cluster.database_load import PIECE, GatewayClient, text, trusted
from tests.lab import owners, writer

from .program import CHECKOUT
from .timing import Stopwatch

LAB, SIZE = "bench-compare", 1 << 30
VALUES = (1900,)
TIMEOUT = 5.0
"""Seconds after which a write has failed, as for etcdctl. It is not tried again."""


def fill(ask: GatewayClient, value: int) -> int:
    """Write keys until the database has its size; return how many."""
    numbers, content = itertools.count(), text(os.urandom(value))
    while int(ask("/v3/maintenance/status", {})["dbSize"]) < SIZE:
        keys = (text(b"/fill/%010d" % number) for number in itertools.islice(numbers, PIECE // value))
        ask("/v3/kv/txn", {"success": [{"requestPut": {"key": key, "value": content}} for key in keys]})
    return next(numbers)


def under_writes(watch: Stopwatch, what: str, run: Callable[[], str]) -> None:
    """Print what two clients see meanwhile. They write to each member in turn."""
    with writer.writing(watch.lab, watch.folder / "clients", wait=TIMEOUT, pause=0.05) as seen:
        result = run()
        time.sleep(1)
    done, failed = (sum(len(getattr(each, kind)) for each in seen.values()) for kind in ("acked", "failed"))
    gap = max(each.longest_gap for each in seen.values())
    print(
        f"  {what}: {result}; {failed} of {done + failed} writes failed, longest gap {gap:.1f} s", flush=True
    )


def one_hash(watch: Stopwatch) -> str:
    """Let a member hash its database."""
    began = time.monotonic()
    execute(watch.lab.nodes[0], "etcdctl.sh --command-timeout=600s endpoint hashkv")
    return f"{time.monotonic() - began:.1f} s"


def task(watch: Stopwatch, *words: str) -> str:
    """Run a task. The memory is that of its largest process, which in a drill is etcd."""
    sample = watch.run([*CHECKOUT, *words, "-i", str(watch.lab.inventory)])
    return f"{sample.seconds:.1f} s, {sample.peak / 2**20:.0f} MiB"


def measure(watch: Stopwatch, value: int) -> None:
    """Deploy and fill a cluster, and run each task once."""
    lab = watch.lab
    drive.edit(lab, settings="{max-txn-ops: 100000, snapshot-count: 100, snapshot-catchup-entries: 100}")
    task(watch, "deploy", "-y")
    with closing(GatewayClient(lab.nodes[0], trusted(lab.nodes[0], watch.folder))) as ask:
        print(f"1 GiB in {fill(ask, value):,} keys", flush=True)
    writer.equip(lab, watch.folder / "clients")
    under_writes(watch, "hash of one member", partial(one_hash, watch))
    for words in ("compare", "backup --no-drill", "backup"):
        under_writes(watch, words, partial(task, watch, *words.split()))


if __name__ == "__main__":
    for size in map(int, sys.argv[1:] or VALUES):
        with tempfile.TemporaryDirectory() as place:
            try:
                nodes = labs.up(LAB, labs.Shape(owner=owners.me()), Path(place), releases.FOR_TESTS[0])
                measure(Stopwatch(nodes, Path(place)), size)
            finally:
                labs.down(LAB, state=Path(place))
