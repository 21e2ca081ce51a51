"""Waiting for the very event that a test means, however slow the machine is."""

from __future__ import annotations

import time
from collections.abc import Callable
from pathlib import Path

PATIENCE = 120.0
"""Seconds after which an event does not come any more. It measures nothing: a test that is well never sees it."""


def until(
    true: Callable[[], object],
    missing: Callable[[], object] | str = "it did not come true",
    pause: float = 0.01,
) -> None:
    """Wait until something is true; `missing` is what to say, or gives it, where it never is."""
    end = time.monotonic() + PATIENCE
    while not true():
        assert time.monotonic() < end, missing() if callable(missing) else missing
        time.sleep(pause)


def blocked(pid: int) -> bool:
    """Whether a process's main thread waits in the kernel for something, and no more work is ahead of it."""
    return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0] == "S"
