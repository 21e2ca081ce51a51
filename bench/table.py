"""What the samples mean: medians, ratios and targets, near and over the slow line; as text and as JSON.

The targets are for two cores that the program shares with its nodes. There a task takes at least half of its CPU time,
so overlapping its parts gains little. A ratio to plain ssh, or a count of processes, is a little above what the task
needs today, so a repeated miss is a regression. `docs/performance.md` says where the time goes.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass
from statistics import median
from typing import Any

from .every_task import LOGIN
from .kubernetes import MEMBERS, PLANS, restore_label
from .last_release import LAST_RELEASE, TASKS, THIS_VERSION
from .sizes import KEYS
from .timing import Sample

Samples = Mapping[str, Sequence[Sample]]
UNITS = {
    "s": ("seconds", 1.0),
    "MiB": ("peak", 2**20),
    "MiB of our own": ("own_peak", 2**20),
    "failed writes": ("failed_writes", 1),
    "MB up": ("up", 1e6),
    "MB down": ("down", 1e6),
    "s of silence": ("silence", 1.0),
    "started": ("started", 1),
}


@dataclass(frozen=True)
class Target:
    """The most that a task may take: in a unit, or as a multiple of another task's time."""

    task: str
    most: float
    of: str
    compared: str = "seconds"
    """The field of the samples that is compared with the other task's."""

    def value(self, samples: Samples) -> float:
        """Of memory and of silence, the worst run counts."""
        if self.of not in UNITS:
            return median_of(samples[self.task], self.compared) / median_of(samples[self.of], self.compared)
        key, unit = UNITS[self.of]
        return (
            float(
                (max if key in ("peak", "silence") else median)(
                    [getattr(run, key) for run in samples[self.task]]
                )
            )
            / unit
        )


BACKUP_RATIOS = {"100MB": 3.5, "310MB": 2.9, "1GiB": 2.5}
RESTORE_RATIOS = {"100MB": 4.6, "310MB": 3.4, "1GiB": 3.1}
"""Multiples of the plain way. They fall with the size, because loading and observing take the same time at each."""


def _size_targets(size: str) -> Iterator[Target]:
    yield Target(f"backup, {size}", BACKUP_RATIOS[size], f"ssh backup, {size}")
    yield Target(f"backup, {size}", 1.1, f"ssh backup, {size}", compared="down")
    yield Target(f"restore, {size}", RESTORE_RATIOS[size], f"ssh restore, {size}")
    for task in ("backup", "restore"):
        yield Target(f"{task}, {size}", 150, "MiB of our own")
    yield Target(f"compare, {size}", 0, "failed writes")


def _kubernetes_targets() -> Iterator[Target]:
    for task in ("restart -n", "restore -n"):
        yield Target(f"{task}, {PLANS}", 1, "MB down")
        yield Target(f"{task}, {PLANS}", 5, "s of silence")
    for members in MEMBERS:
        yield Target(
            f"restore, {restore_label('1GiB', members)}",
            RESTORE_RATIOS["1GiB"],
            f"ssh restore, {restore_label('1GiB', members)}",
        )
        for size in KEYS:
            yield Target(f"backup, {restore_label(size, members)}", 5, "s of silence")
            yield Target(f"restore, {restore_label(size, members)}", 5, "s of silence")


TARGETS = {
    "sizes": (
        *(target for size in KEYS for target in _size_targets(size)),
        Target("backup, 1GiB", 10.7, "backup, 100MB"),
        Target("restore, 1GiB", 10.7, "restore, 100MB"),
        *_kubernetes_targets(),
    ),
    "near": (
        *(Target(f"{task}, {THIS_VERSION}", 1.1, f"{task}, {LAST_RELEASE}") for task in TASKS),
        Target("health", 150, "started"),
        Target("status", 400, "started"),
        Target("maintain, nothing due", 2, "status"),
        Target("status, peer ports closed", 15, "s"),
        Target("restart", 1900, "started"),
        Target("deploy", 2000, "started"),
        Target("deploy", 2.4, "ssh deploy"),
        Target("health", 2.5, "ssh true"),
        Target("deploy, nothing to do", 4, "ssh true"),
        Target("restart", 1.5, "ssh restarts"),
        Target("members' turns, 1 s each less", 1.5, "ssh restarts"),
        Target("stop to ready, upgrade", 2, "s"),
        Target("snapshot streamed", 1.4, "ssh cat"),
        Target("backup again", 1.05, "backup again, no gzip"),
        Target("restore again", 1.05, "restore again, no gzip"),
        Target("--help", 0.3, "s"),
        Target("backup, not drilled", 150, "MiB"),
        Target("deploy", 120, "MiB"),
        Target("deploy, padded archive", 120, "MiB"),
    ),
    "far": (
        Target("health", 2, "ssh true"),
        Target("status", 2.3, "ssh true"),
        Target("maintain, nothing due", 2, "status"),
        Target("deploy, nothing to do", 2.6, "ssh true"),
        Target("rotate-certs", 5.8, "ssh true"),
        Target("restart", 14, "ssh true"),
        Target("deploy, hosts download", 12, "s"),
        Target("deploy, hosts download", 1, "MB up"),
        Target("backup of random", 1.05, "backup of random, no gzip"),
        Target("restore of random", 1.05, "restore of random, no gzip"),
        Target("backup of text", 15, "MB down"),
        Target("backup of text", 150, "MiB"),
        Target("restore of text", 30, "s"),
        Target("restore of text", 0.6, "ssh copies of text"),
        Target("restore of text", 150, "MiB"),
    ),
}


def median_of(runs: Sequence[Sample], key: str) -> float:
    return float(median(getattr(run, key) for run in runs))


def evaluate(samples: Mapping[str, Samples]) -> Iterator[tuple[str, Target, float]]:
    """Yield each target that was measured: where, and its value."""
    for where, targets in TARGETS.items():
        for target in targets:
            if target.task in samples[where] and (target.of in UNITS or target.of in samples[where]):
                yield where, target, target.value(samples[where])


def text(samples: Mapping[str, Samples]) -> str:
    """Lay out the medians, and below them the targets."""
    lines = [*_task_rows(samples["near"], samples["far"]), *_size_rows(samples["sizes"])]
    lines += _tour_rows({name: tour for name, tour in samples.items() if name not in TARGETS})
    for where, target, value in evaluate(samples):
        unit = target.of if target.of in UNITS else f"× {target.of} ({target.compared})"
        missed = "   MISSED" if value > target.most else ""
        lines.append(f"{where:6}{target.task:32}{value:7.2f} {unit}, target {target.most:g}{missed}")
    return "\n".join(lines)


def _task_rows(near: Samples, far: Samples) -> Iterator[str]:
    if not (near or far):
        return
    yield f"{'':30}  near s  CPU here  on nodes  started |   far s   MB up  MB down  round trips"
    for name in {**near, **far}:
        left = _near_columns(near[name]) if name in near else ""
        right = _far_columns(far[name]) if name in far else ""
        yield f"{name:30}{left:37} |{right}"
    yield ""


def _size_rows(samples: Samples) -> Iterator[str]:
    if not samples:
        return
    yield f"{'':36}       s  CPU here  on nodes  started   MB up  MB down  own MiB"
    for name, runs in samples.items():
        up, down, peak = (median_of(runs, key) for key in ("up", "down", "own_peak"))
        row = f"{name:36}{_near_columns(runs)}{up / 1e6:8.0f}{down / 1e6:9.1f}{peak / 2**20:9.0f}"
        if writes := sum(run.writes for run in runs):
            failed = sum(run.failed_writes for run in runs)
            gap = max(run.longest_gap for run in runs)
            row += f"  {failed} of {writes} writes failed, longest gap {gap:.1f} s"
        yield row
    yield ""


def _tour_rows(tours: Mapping[str, Samples]) -> Iterator[str]:
    """Show each task's seconds and its multiple of a login, with the worst first."""
    if not tours:
        return
    yield f"{'':36}" + "".join(f"{column:>24}" for column in tours)
    first = next(iter(tours.values()))
    for name in sorted(first, key=lambda name: -median_of(first[name], "seconds")):
        yield f"{name:36}" + "".join(_tour_cell(tour[name], tour[LOGIN]) for tour in tours.values())
    yield ""


def _tour_cell(runs: Sequence[Sample], logins: Sequence[Sample]) -> str:
    seconds = median_of(runs, "seconds")
    ending = f"exit {runs[0].exit}" if runs[0].exit else ""
    return f"{ending:>8}{seconds:7.1f} s{seconds / median_of(logins, 'seconds'):5.0f} ×"


def _near_columns(runs: Sequence[Sample]) -> str:
    seconds, cpu, nodes, started = (median_of(runs, key) for key in ("seconds", "cpu", "nodes", "started"))
    return f"{seconds:8.2f}{cpu:10.2f}{nodes:10.2f}{started:9.0f}"


def _far_columns(runs: Sequence[Sample]) -> str:
    seconds, up, down, trips = (median_of(runs, key) for key in ("seconds", "up", "down", "round_trips"))
    return f"{seconds:8.2f}{up / 1e6:8.2f}{down / 1e6:9.2f}{trips:13.0f}"


def document(samples: Mapping[str, Samples]) -> dict[str, Any]:
    """Everything for scripts, every sample included."""
    return {
        "targets": [
            {"where": where, **asdict(target), "value": value} for where, target, value in evaluate(samples)
        ],
        "samples": {
            where: {name: [asdict(run) for run in runs] for name, runs in by_name.items()}
            for where, by_name in samples.items()
        },
    }
