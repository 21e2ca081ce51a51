"""One whole run: everything is measured in turn, round after round.

Interleaved, because a machine's speed drifts by the minute: what is compared with what was
measured right before or after it.
"""

import time
from collections.abc import Callable
from contextlib import closing
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from pathlib import Path

from etcdctl_remote.desired.inventory import reader
from etcdctl_remote.desired.layout import Layout
from etcdctl_remote.engine.rollout.desired_state import DesiredState
from etcdctl_remote.errors import Failed
from etcdctl_remote.features.lab import access, releases
from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import each
from etcdctl_remote.observed.state import HostState
from etcdctl_remote.pki.store import Store
from etcdctl_remote.plan.quorum_view import JUST_BOOTED
from tests.cluster import drive
from tests.cluster.database_load import GatewayClient, fill, fill_with_text, tls_context
from tests.cluster.slow_line import slow_line
from tests.lab import archives, faults, writer
from tests.lab.downloads import lend, mirror_of

from .floor import Floor, pack
from .padded import pad_archive
from .program import CHECKOUT, Program
from .timing import Sample, Stopwatch

NEWER, OLDER = archives.FOR_TESTS[:2]
READY = 'date -d "$(systemctl show -P ActiveEnterTimestamp --timestamp=us+utc etcd)" +%s.%N'
"""When a node's etcd was ready the last time, in seconds since 1970."""
AWAY = """at() { systemctl show -P "Active$1TimestampMonotonic" etcd; }; echo $(($(at Enter) - $(at Exit)))"""
"""Microseconds from the order to stop until etcd was ready again, the last time."""
FILL = """for n in $(seq 75); do
  head -c 1000000 /dev/urandom | base64 -w0 | etcdctl.sh put "big/$n" >/dev/null || exit 1; done"""
LINK = 50.0
"""Megabytes a second that a node can send while the stream of a snapshot is measured: 400 Mbit/s."""
HOME_LINE = (0.1, 100e6, 20e6)
"""Seconds of a round trip, and bits a second down and up."""
TEXT = 41_000_000
"""Bytes of the database of text, and of that of random values."""
SPARED = 1.0
"""Seconds a node that an upgrade may take longer than a restart."""


@dataclass
class Samples:
    """What was measured so far, by name."""

    by_name: dict[str, list[Sample]] = field(default_factory=dict)

    def add(self, name: str, sample: Sample) -> None:
        self.by_name.setdefault(name, []).append(sample)


@dataclass(frozen=True)
class Bench:
    """What a run needs."""

    watch: Stopwatch
    program: Program
    floor: Floor
    say: Callable[[str], None]
    samples: Samples = field(default_factory=Samples)
    far: Samples = field(default_factory=Samples)
    """Those over the slow line."""

    def round(self) -> None:
        """Measure everything once."""
        self.daily()
        self._measure_write_gap()
        self._measure_upgrade()
        self._measure_streaming()

    def daily(self) -> None:
        """Measure the first deploy, the short tasks, and restarts on idle and on busy hosts."""
        self.first_deploy()
        self._measure_short_tasks()
        self._behind_closed_ports()
        self._measure_restarts()
        with faults.busy(self.watch.lab.nodes):
            self.measure("ssh true, busy hosts", self.floor.true())
            self.measure("restart, busy hosts", self.program.restart())

    def first_deploy(self) -> None:
        """Measure the floor of the first deploy, and then the first deploy."""
        self.reset_nodes()
        self.measure("ssh deploy", self.floor.deploy())
        self._deploy_from_scratch("deploy")

    def far_round(self) -> None:
        """Measure once over the slow line."""
        lab = self.watch.lab
        version = str(self.floor.cluster.version)
        with slow_line(lab, *HOME_LINE) as line, mirror_of(lab, version) as mirror:
            watch = replace(self.watch, line=line)
            floor = replace(self.floor, ports=line.ports)
            far = replace(self, watch=watch, floor=floor, samples=self.far)
            far._deploy_from_scratch("deploy")
            far._random()
            drive.edit(lab, release=f'{{archive: "{releases.pattern()}", url: "{mirror.url}", fetch: hosts}}')
            far._deploy_from_scratch("deploy, hosts download", "curl")
            far._measure_short_tasks()
            far._measure_restarts()
            far._text()

    def _deploy_from_scratch(self, name: str, program: str = "") -> None:
        self.reset_nodes()
        if program:
            each(self.watch.lab.nodes, lambda node: lend(node, program))
        self.program.forget()
        self.measure(name, self.program.deploy())

    def _measure_short_tasks(self) -> None:
        self.measure("ssh true", self.floor.true())
        self.measure("health", self.program.health())
        self.measure("status", self.program.status())
        self.measure("maintain, first backup", self.program.maintain())
        self.measure("maintain, nothing due", self.program.maintain())
        self.measure("deploy, nothing to do", self.program.deploy())
        self.measure("rotate-certs", self.program.rotate())
        self.measure("--help", self.program.help())

    def _behind_closed_ports(self) -> None:
        """Measure the slowest `status`: no member is ready, and every connection between them times out."""
        lab = self.watch.lab
        each(lab.nodes, lambda node: faults.close(node, 2380))
        each(
            lab.nodes,
            lambda node: execute(node, "systemctl kill -s KILL etcd; systemctl restart --no-block etcd"),
        )
        self.measure("status, peer ports closed", self.program.status())
        faults.rejoin(lab)
        each(lab.nodes, lambda node: execute(node, "timeout 60 systemctl start etcd"))

    def _measure_restarts(self) -> None:
        self.measure("ssh restarts", self.floor.restart())
        self.measure("restart", self.program.restart())

    def _text(self) -> None:
        """Save and restore a database of text. Over the slow line, also copy it to each node as it is."""
        with self.client() as client:
            fill_with_text(client, TEXT)
        self.measure("backup of text", self.program.backup())
        self.measure("restore of text", self.program.restore())
        if self.watch.line is None:  # not the first runs: a first restore takes longer than the next
            self._also_uncompressed("backup again", Program.backup)
            self._also_uncompressed("restore again", Program.restore)
        else:
            self.measure("ssh copies of text", self.floor.upload(self.program.newest_backup()))

    def _random(self) -> None:
        """Save and restore a database that does not shrink."""
        with self.client() as client:
            fill(client, TEXT // 1_000_000)
        self.watch.run(self.program.backup())  # the first one also makes the key that signs
        self._also_uncompressed("backup of random", Program.backup)
        self._also_uncompressed("restore of random", Program.restore)

    def _also_uncompressed(self, name: str, task: Callable[[Program], tuple[str, ...]]) -> None:
        """Measure what the choice costs where compression does not help, twice each, in the order A B B A."""
        if self.program.argv != CHECKOUT:
            return
        runs = [(name, "c.SMALL"), (f"{name}, no gzip", "1 << 60")]
        for row, size in (*runs, *reversed(runs)):
            self.measure(row, task(self.program.compressing_from(size)))

    def client(self) -> closing[GatewayClient]:
        node = self.watch.lab.nodes[0]
        return closing(GatewayClient(node, tls_context(node, self.watch.folder)))

    def _measure_upgrade(self) -> None:
        """Save and restore the members; upgrade them, if the program can."""
        self._text()
        if not self.program.knows("upgrade"):
            return
        lab = self.watch.lab
        path = self.watch.lab.state / "older.yaml"
        path.write_text(access.inventory(lab, OLDER), "utf-8")
        archives.ensure(OLDER, say=self.say)
        older = replace(self.program, inventory=path)
        self.reset_nodes()
        older.forget()
        self.watch.run(older.deploy())
        time.sleep(JUST_BOOTED)  # the gate waits that long for a host that came up just now
        sample = self.measure("upgrade", older.upgrade(NEWER))
        away = max(int(seconds) for seconds in each(lab.nodes, lambda node: execute(node, AWAY)))
        self.samples.add("stop to ready, upgrade", Sample(away / 1e6, 0.0, 0.0, 0))
        turns = max(map(float, each(lab.nodes, lambda node: execute(node, READY)))) - older.first_turn_time()
        self.samples.add(
            "members' turns, 1 s each less", replace(sample, seconds=turns - len(lab.nodes) * SPARED)
        )

    def _measure_streaming(self) -> None:
        """Save 100 MB that do not shrink much.

        What streams them is held against a plain copy of as many bytes, over a link that is the narrowest part: etcd
        takes 1.5 s of CPU to hand out 100 MB, and here all nodes and the laptop share two cores.
        """
        execute(self.watch.lab.nodes[0], FILL)
        with faults.limit_bandwidth(self.watch.lab.nodes, LINK):
            sample = self.measure("backup, not drilled", self.program.backup("--no-drill"))
            seconds, size = self.program.snapshot_transfer()
            self.samples.add("snapshot streamed", replace(sample, seconds=seconds))
            login = self.watch.run(self.floor.login())
            copied = self.watch.run(self.floor.cat(size))
            self.samples.add("ssh cat", replace(copied, seconds=copied.seconds - login.seconds))

    def _measure_write_gap(self) -> None:
        """Renew all leaves once more while applications write, for their longest wait alone."""
        folder = self.watch.folder / "clients"
        writer.equip(self.watch.lab, folder)
        with writer.writing(self.watch.lab, folder) as clients:
            self.watch.run(self.program.rotate())
        for mode, client in clients.items():
            if client.failed:
                raise Failed(f"rotate-certs: a write failed: {client.failed[0]}")
            self.samples.add(f"longest gap, {mode}", Sample(client.longest_gap, 0.0, 0.0, 0))

    def big_archive(self, folder: Path, size: int) -> None:
        """Deploy an archive of `size` bytes once, for its memory alone."""
        self.say(f"memory: an archive of {size >> 20} MiB")
        lab = self.watch.lab
        archive = pad_archive(self.floor.archive, folder, size)
        path = lab.state / "big.yaml"
        text = access.inventory(lab, str(self.floor.cluster.version))
        path.write_text(text.replace(releases.pattern(), str(archive)), "utf-8")
        self.reset_nodes()
        self.program.forget()
        self.measure("deploy, padded archive", replace(self.program, inventory=path).deploy())

    def reset_nodes(self) -> None:
        faults.reset(self.watch.lab)

    def measure(self, name: str, argv: tuple[str, ...]) -> Sample:
        sample = self.watch.run(argv)
        self.samples.add(name, sample)
        self.say(f"{name}{', far' if self.watch.line else ''}: {sample.seconds:.2f} s")
        return sample


def floor_of(watch: Stopwatch, archive: Path) -> Floor:
    """Make the floor's scripts, with certificates like the ones that a deploy issues."""
    cluster = reader.load(watch.lab.inventory)
    generation = Store(watch.folder / "certs").prepare(cluster, datetime.now(UTC))
    desired = DesiredState(cluster, generation, {})
    for node in cluster.nodes:
        spec = desired.spec(node, HostState(node.name), formed=False)
        pack(spec, watch.folder / f"{node.name}.tar.gz", archive, Layout.release(cluster.version))
    return Floor(watch.lab, cluster, archive, watch.folder)
