"""Measure one run of a program: wall time, CPU here and on the nodes, peak memory."""

from __future__ import annotations

import json
import subprocess
import sys
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from statistics import median

from etcdctl_remote.errors import Failed
from etcdctl_remote.lab.model import Lab, LabNode, each
from tests.cluster.slow_line import Line

LAUNCH = Path(__file__).with_name("launch.py")
ROUNDS = 3
"""A published figure is the median of this many measurements."""


def medians(measure: Callable[[], Sequence[float]]) -> list[float]:
    """Measure `ROUNDS` times, and return the median of each figure."""
    rounds = [measure() for _ in range(ROUNDS)]
    return [median(figure) for figure in zip(*rounds, strict=True)]


@dataclass(frozen=True)
class Sample:
    """One run. Seconds and bytes."""

    seconds: float
    cpu: float
    """User and system time on this computer, of the program and all it started."""
    nodes: float
    """CPU time of all nodes together, whatever ran on them."""
    peak: int
    """Largest resident memory of one process."""
    up: int = 0
    down: int = 0
    round_trips: int = 0
    """These three are counted on the slow line; the bytes also for large databases."""
    started: int = 0
    """Processes and threads that were started on this computer and on all nodes."""
    own_peak: int = 0
    """Largest resident memory of the program itself, without the temporary etcd of a drill."""
    writes: int = 0
    failed_writes: int = 0
    longest_gap: float = 0.0
    """These three are what clients saw, if some were writing."""


@dataclass(frozen=True)
class Stopwatch:
    """Measures runs against one lab; what they say goes to a file, shown when one fails."""

    lab: Lab
    folder: Path
    line: Line | None = None

    def run(self, argv: Sequence[str]) -> Sample:
        """Run a program to its end. Unless it exits with 0, fail with the end of its output."""
        result = self.folder / "result.json"
        said = self.folder / "said.txt"
        before = self._burnt()
        if self.line:
            self.line.clear()
        with said.open("wb") as output:
            subprocess.run(
                [sys.executable, "-IS", str(LAUNCH), str(result), *argv],
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
                check=True,
            )
        found = json.loads(result.read_text("ascii"))
        if found["exit"]:
            tail = "\n".join(said.read_text("utf-8", "replace").splitlines()[-20:])
            raise Failed(f"{' '.join(argv)[:200]}: exit {found['exit']}\n{tail}")
        sample = Sample(
            found["seconds"],
            found["cpu"],
            self._burnt() - before,
            found["peak"],
            started=found["started"],
            own_peak=found["own_peak"],
        )
        if self.line is None:
            return sample
        up = self.line.up.counted.total()
        down = self.line.down.counted.total()
        return replace(sample, up=up, down=down, round_trips=self.line.chain.round_trips)

    def _burnt(self) -> float:
        """CPU seconds all nodes have used since they were made."""
        return sum(each(self.lab.nodes, _burnt))


def _burnt(node: LabNode) -> float:
    """Read the CPU seconds of a container's cgroup, of either generation; 0 if it is not found."""
    id = node.handle().id or ""
    for place in (f"cpuacct/docker/{id}", f"docker/{id}", f"system.slice/docker-{id}.scope"):
        folder = Path("/sys/fs/cgroup") / place
        if (folder / "cpuacct.usage").is_file():
            return int((folder / "cpuacct.usage").read_text("ascii")) / 1e9
        if (folder / "cpu.stat").is_file():
            return int((folder / "cpu.stat").read_text("ascii").split()[1]) / 1e6
    return 0.0
