"""Read the runs of a journal."""

from collections.abc import Sequence
from pathlib import Path

from etcdctl_remote.features.status.views.audit import Run, newest_first
from etcdctl_remote.plan.journal_entries import read_lines


def runs(lines: Sequence[str]) -> list[Run]:
    """Read all runs with their entries, oldest first."""
    return list(newest_first(reversed(lines)))[::-1]


def read(path: Path) -> list[str]:
    """Read all lines of a journal."""
    return list(read_lines(path))
