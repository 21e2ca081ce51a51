"""The runs of a journal, as tests look at them."""

from __future__ import annotations

from collections.abc import Sequence

from etcdctl_remote.console.history import Run, newest_first


def runs(lines: Sequence[str]) -> list[Run]:
    """Read all runs with their entries, oldest first."""
    return list(newest_first(reversed(lines)))[::-1]
