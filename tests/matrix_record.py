"""Record when each piece of the matrix has last passed, and run the stalest pieces within a time limit.

A piece is a module's tests in one group of the Makefile, or a row of the fault matrix. `make matrix` loads this plugin.
"""

import os
import subprocess
import time
from collections import Counter, defaultdict
from dataclasses import dataclass
from pathlib import Path

import pytest

RECORD = "tests/matrix_record.tsv"
NEVER = "never"
FAILED = "failed"
SKIPPED = "skipped"
NOT_APPLICABLE = "does not apply"
"""Begins the reason of a skip that no installation could prevent. After any other skip, the piece has not passed."""
GUESSED_MINUTES = 3.0
"""The assumed duration of a piece that has not passed yet."""
SERIAL_GROUPS = ("alone", "gate")
"""A piece of these groups has the machine to itself. The others share it."""
OUT_OF_TIME = "no time is left; the next `make matrix` begins here"
_PROPERTY = "piece"


@dataclass(frozen=True)
class Result:
    commit: str = NEVER
    minutes: float = GUESSED_MINUTES


def read_record(path):
    """Return the result of each piece, by its group and its name."""
    lines = path.read_text("utf-8").splitlines() if path.exists() else []
    rows = (line.split("\t") for line in lines)
    return {(group, name): Result(commit, float(minutes)) for group, name, commit, minutes in rows}


def write_record(path, record):
    rows = (
        f"{group}\t{name}\t{result.commit}\t{result.minutes:.1f}\n"
        for (group, name), result in sorted(record.items())
    )
    path.write_text("".join(rows), "utf-8")


def stalest_first(record, history):
    """Order the pieces: failed ones, those that never passed, then by the age of their commit. `history` is newest first."""
    unknown_age = len(history)  # of a commit that is not in the history
    ages = {commit: age for age, commit in enumerate(history)}
    ages |= {FAILED: unknown_age + 2, NEVER: unknown_age + 1, SKIPPED: unknown_age + 1}
    return sorted(record, key=lambda piece: (-ages.get(record[piece].commit, unknown_age), piece))


def pieces_within(minutes, pieces, record, workers):
    """Take pieces in their order until the time is used up. The first always fits, or a long one would never run."""
    chosen = []
    for piece in pieces:
        group, _ = piece
        minutes -= record[piece].minutes / (1 if group in SERIAL_GROUPS else workers)
        if chosen and minutes < 0:
            break
        chosen.append(piece)
    return chosen


def pytest_addoption(parser):
    parser.addoption("--group", help="the group of the matrix that this run is")
    parser.addoption("--until", type=float, help="the Unix time after which no piece of the matrix begins")
    parser.addoption("--began", type=float, help="the Unix time at which this group began")


def pytest_configure(config):
    config.pluginmanager.register(Scheduler(config))
    if not hasattr(config, "workerinput"):
        config.pluginmanager.register(Recorder(config))
        config.pluginmanager.register(EarlyFailures(config))


def _git(config, *words):
    done = subprocess.run(["git", *words], cwd=config.rootpath, capture_output=True, text=True, check=True)
    return done.stdout.splitlines()


def _history(config):
    return [commit[:8] for commit in _git(config, "rev-list", "HEAD")]


class Scheduler:
    """Chooses and orders the tests. Every worker must get the same list, so the choice never reads the clock."""

    def __init__(self, config):
        self.config = config
        self.until = config.getoption("until")
        self.begun = set()

    def _piece_of(self, item):
        name = item.nodeid.partition("::")[0]
        cell = getattr(item, "callspec", None) and item.callspec.params.get("cell")
        return self.config.getoption("group"), f"{name} {cell[0]}" if cell else name

    @pytest.hookimpl(trylast=True)
    def pytest_collection_modifyitems(self, items):
        sizes = Counter(map(self._piece_of, items))
        for item in items:
            piece = self._piece_of(item)
            item.user_properties.append((_PROPERTY, [*piece, sizes[piece]]))
        if self.until:
            places = {piece: place for place, piece in enumerate(self._choose(sizes))}
            self.config.hook.pytest_deselected(
                items=[item for item in items if self._piece_of(item) not in places]
            )
            items[:] = [item for item in items if self._piece_of(item) in places]
            items.sort(key=lambda item: places[self._piece_of(item)])

    def _choose(self, collected):
        """Choose the pieces that fit the time. Those of later groups count too, so that these groups get their share."""
        group = self.config.getoption("group")
        history = _history(self.config)
        parts = os.environ.get("MATRIX_PARTS", "").split()
        recorded = read_record(self.config.rootpath / RECORD)
        others = {
            (its_group, name): result
            for (its_group, name), result in recorded.items()
            if its_group != group and _part_of(its_group, name) in parts
        }
        record = others | {piece: recorded.get(piece, Result()) for piece in collected}
        due = [piece for piece in stalest_first(record, history) if record[piece].commit != history[0]]
        minutes = (self.until - self.config.getoption("began")) / 60
        return pieces_within(minutes, due, record, int(os.environ.get("WORKERS", "1")))

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_setup(self, item):
        piece = self._piece_of(item)
        if self.until and piece not in self.begun and time.time() > self.until:
            pytest.skip(OUT_OF_TIME)
        self.begun.add(piece)


def _part_of(group, name):
    """Return the `PART` of `make matrix` that a piece belongs to: `plans`, or its folder in tests/matrix/."""
    return group if group == "plans" else Path(name).parts[2]


class Recorder:
    """Writes a piece into the record as soon as its last test has ended, so an interrupted run loses little."""

    def __init__(self, config):
        self.path = config.rootpath / RECORD
        self.reports = defaultdict(list)
        changed = _git(config, "status", "--porcelain", "--", ".", f":!{RECORD}", ":!docs", ":!*.sha256")
        is_whole = not (changed or config.getoption("keyword") or os.environ.get("CASES"))
        self.commit = _history(config)[0] if is_whole else ""

    def pytest_runtest_logreport(self, report):
        if not report.user_properties:  # its worker has crashed, so the piece keeps its former result
            return
        group, name, size = dict(report.user_properties)[_PROPERTY]
        reports = self.reports[group, name]
        reports.append(report)
        if self.commit and sum(phase.when == "teardown" for phase in reports) == size:
            self._record((group, name), reports)

    def _record(self, piece, reports):
        record = read_record(self.path)
        has_run = any(phase.passed and phase.when == "call" for phase in reports)
        skips = [str(phase.longrepr) for phase in reports if phase.skipped]
        former_minutes = record.get(piece, Result()).minutes
        if any(phase.failed for phase in reports):
            record[piece] = Result(FAILED, former_minutes)
        elif any(OUT_OF_TIME in reason for reason in skips):
            return
        elif any(NOT_APPLICABLE not in reason for reason in skips):
            record[piece] = Result(SKIPPED, former_minutes)
        elif has_run:
            record[piece] = Result(self.commit, sum(phase.duration for phase in reports) / 60)
        write_record(self.path, record)

    def pytest_terminal_summary(self, terminalreporter):
        if not self.commit:
            terminalreporter.line(
                f"{RECORD} is not updated: the checkout has changes, or tests were left out"
            )


class EarlyFailures:
    """Shows why a test has failed at once. pytest would show it only at the end of the run, which may be hours away."""

    def __init__(self, config):
        self.config = config

    @pytest.hookimpl(trylast=True)
    def pytest_runtest_logreport(self, report):
        if report.failed:
            terminal = self.config.pluginmanager.get_plugin("terminalreporter")
            terminal.write_sep("_", report.nodeid)
            terminal.write_line(report.longreprtext)
