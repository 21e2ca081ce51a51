"""Measure `backup` and `restore` of large databases beside plain ssh, and what clients see during a comparison."""

import os
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, replace
from pathlib import Path

from etcdctl_remote.desired.layout import Layout
from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import each
from tests.lab import faults, writer

from .rounds import Bench
from .snapshots import local_programs, snapshot_with
from .timing import Sample

KEYS = {"100MB": 48_000, "310MB": 150_000, "1GiB": 520_000}
"""The keys in a database of each size."""
WRITE_TIMEOUT = 5.0
"""Seconds after which a write has failed, as for etcdctl. It is not tried again."""
TRAFFIC = "cat /sys/class/net/eth0/statistics/rx_bytes /sys/class/net/eth0/statistics/tx_bytes"
SET_START_CHECK = f"""grep -q "InitialCorruptCheck=$1" {Layout.UNIT} &&
sed -i "s/InitialCorruptCheck=$1/InitialCorruptCheck=$2/" {Layout.UNIT} && systemctl daemon-reload"""
"""Changes that feature gate in the unit from $1 to $2."""


def measure_sizes(bench: Bench, sizes: Sequence[str]) -> None:
    """Measure each size on a new cluster. The last one is also compared while clients write."""
    for size in sizes:
        database = Database(bench, size)
        database.deploy()
        database.restore_by_ssh(snapshot_with, KEYS[size])
        bench.watch.run(bench.floor.backup())  # so that both ways find the files in memory
        database.measure("ssh backup", bench.floor.backup())
        database.measure("backup", bench.program.backup())
        database.measure("restore", bench.program.restore())
        if size == sizes[-1]:
            database.measure_under_writes("compare", bench.program.compare())


@dataclass(frozen=True)
class Database:
    """A cluster with many keys."""

    bench: Bench
    size: str
    """Ends the name of each sample."""

    def deploy(self) -> None:
        program = self.bench.program
        faults.reset(self.bench.watch.lab)
        program.forget()
        self.bench.watch.run(program.deploy())

    def restore_by_ssh(self, snapshot: Callable[[int, Path], Path], keys: int) -> None:
        """Measure the plain restore, which also gives the cluster its data."""
        floor = self.bench.floor
        programs = local_programs(floor.cluster)
        with self._without_start_check():
            self.measure("ssh restore", floor.restore(snapshot(keys, programs)))

    @contextmanager
    def _without_start_check(self) -> Iterator[None]:
        """Turn off a check that only our unit has: members that start together would wait 14 s for each other's hashes."""
        nodes = self.bench.watch.lab.nodes
        each(nodes, lambda node: execute(node, SET_START_CHECK, "true", "false"))
        yield
        each(nodes, lambda node: execute(node, SET_START_CHECK, "false", "true"))
        self.bench.watch.run(self.bench.floor.restart())

    def measure(self, task: str, argv: Sequence[str]) -> None:
        self._record(task, self._run(argv))

    def measure_under_writes(self, task: str, argv: Sequence[str]) -> None:
        """Measure while two clients write to each member in turn."""
        watch = self.bench.watch
        folder = watch.folder / task
        writer.equip(watch.lab, folder)
        with writer.writing(watch.lab, folder, wait=WRITE_TIMEOUT, pause=0.05) as clients:
            sample = self._run(argv)
            time.sleep(1)
        failed = sum(len(client.failed) for client in clients.values())
        acknowledged = sum(len(client.acked) for client in clients.values())
        gap = max(client.longest_gap for client in clients.values())
        self._record(
            task, replace(sample, writes=acknowledged + failed, failed_writes=failed, longest_gap=gap)
        )

    def _run(self, argv: Sequence[str]) -> Sample:
        os.sync()  # nobody pays for the writes of the measurement before
        received_before, sent_before = self._traffic()
        sample = self.bench.watch.run(argv)
        received, sent = self._traffic()
        return replace(sample, up=received - received_before, down=sent - sent_before)

    def _traffic(self) -> tuple[int, int]:
        """Return the bytes that all nodes have received and sent, including the few between members."""
        counters = each(self.bench.watch.lab.nodes, lambda node: execute(node, TRAFFIC).split())
        return sum(int(received) for received, _ in counters), sum(int(sent) for _, sent in counters)

    def _record(self, task: str, sample: Sample) -> None:
        name = f"{task}, {self.size}"
        self.bench.samples.add(name, sample)
        self.bench.say(f"{name}: {sample.seconds:.2f} s")
