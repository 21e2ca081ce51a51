"""Measure one run of a program: wall time, CPU here and on the nodes, peak memory."""

import json
import os
import pty
import subprocess
import sys
import time
from collections.abc import Callable, Collection, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from itertools import pairwise
from pathlib import Path
from statistics import median
from typing import BinaryIO

from etcdctl_remote.errors import Failed
from etcdctl_remote.features.lab.model import Lab, LabNode, each
from tests.cluster.slow_line import Line
from tests.cluster.terminal import take_terminal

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
    silence: float = 0.0
    """The longest time without output, if the program ran at a terminal."""
    exit: int = 0


@dataclass(frozen=True)
class Stopwatch:
    """Measures runs against one lab; what they say goes to a file, shown when one fails."""

    lab: Lab
    folder: Path
    line: Line | None = None
    at_terminal: bool = False

    def run(self, argv: Sequence[str], exits: Collection[int] = (0,)) -> Sample:
        """Run a program to its end. Unless it has one of these exit codes, fail with the end of its output."""
        result_file = self.folder / "result.json"
        output_file = self.folder / "said.txt"
        before = self._nodes_cpu()
        if self.line:
            self.line.clear()
        launch = [sys.executable, "-IS", str(LAUNCH), str(result_file), *argv]
        silence = 0.0
        with output_file.open("wb") as output:
            if self.at_terminal:
                silence = _longest_silence(launch, output)
            else:
                subprocess.run(launch, stdin=subprocess.DEVNULL, stdout=output, stderr=output, check=True)
        figures = json.loads(result_file.read_text("ascii"))
        if figures["exit"] not in exits:
            tail = "\n".join(output_file.read_text("utf-8", "replace").splitlines()[-20:])
            raise Failed(f"{' '.join(argv)[:200]}: exit {figures['exit']}\n{tail}")
        sample = Sample(
            figures["seconds"],
            figures["cpu"],
            self._nodes_cpu() - before,
            figures["peak"],
            started=figures["started"],
            own_peak=figures["own_peak"],
            silence=silence,
            exit=figures["exit"],
        )
        if self.line is None:
            return sample
        up = self.line.up.counted.total()
        down = self.line.down.counted.total()
        return replace(sample, up=up, down=down, round_trips=self.line.chain.round_trips)

    def _nodes_cpu(self) -> float:
        """CPU seconds all nodes have used since they were made."""
        return sum(each(self.lab.nodes, _cpu_seconds))


def _longest_silence(argv: Sequence[str], output: BinaryIO) -> float:
    """Run a program at a terminal, and copy what it shows. Return the most seconds in which it showed nothing."""
    master, slave = pty.openpty()
    moments = [time.monotonic()]
    process = subprocess.Popen(
        argv,
        stdin=slave,
        stdout=slave,
        stderr=slave,
        env={**os.environ, "TERM": "xterm", "COLUMNS": "100"},
        start_new_session=True,
        preexec_fn=take_terminal,
    )
    os.close(slave)
    with (
        process,
        os.fdopen(master, "rb", buffering=0) as terminal,
        suppress(OSError),
    ):  # Linux's end of a terminal
        while piece := terminal.read(65536):
            moments.append(time.monotonic())
            output.write(piece)
    moments.append(time.monotonic())
    if process.returncode:
        raise subprocess.CalledProcessError(process.returncode, argv)
    return max(later - earlier for earlier, later in pairwise(moments))


def _cpu_seconds(node: LabNode) -> float:
    """Read the CPU seconds of a container's cgroup, of either generation; 0 if it is not found."""
    id = node.handle().id or ""
    for place in (f"cpuacct/docker/{id}", f"docker/{id}", f"system.slice/docker-{id}.scope"):
        folder = Path("/sys/fs/cgroup") / place
        if (folder / "cpuacct.usage").is_file():
            return int((folder / "cpuacct.usage").read_text("ascii")) / 1e9
        if (folder / "cpu.stat").is_file():
            return int((folder / "cpu.stat").read_text("ascii").split()[1]) / 1e6
    return 0.0
