"""Wait for an event instead of a fixed time, so that tests also pass on a slow machine."""

import time
from collections.abc import Callable
from pathlib import Path

PATIENCE = 120.0
"""Seconds until a wait fails. This is no limit on speed: a passing test never reaches it."""


def until(
    condition: Callable[[], object],
    missing: Callable[[], object] | str = "it did not come true",
    pause: float = 0.01,
) -> None:
    """Wait until a condition is true. `missing` is the failure message, or a function that returns it."""
    end = time.monotonic() + PATIENCE
    while not condition():
        assert time.monotonic() < end, missing() if callable(missing) else missing
        time.sleep(pause)


def is_blocked(pid: int) -> bool:
    """Whether a process's main thread is sleeping in the kernel."""
    stat = Path(f"/proc/{pid}/stat").read_text()  # PID (NAME) STATE …
    state = stat.rpartition(")")[2].split()[0]
    return state == "S"
