"""Make long-running commands, and check whether they still run on this machine."""

import os
from pathlib import Path


def still_running(text: str) -> bool:
    """Whether any process on this machine has this text in its arguments."""
    for path in Path("/proc").glob("[0-9]*/cmdline"):
        try:
            if text.encode() in path.read_bytes():
                return True
        except OSError:
            continue
    return False


def long_sleep(number: int) -> str:
    """Return a command that sleeps for ten minutes, with an argument that is unique to `number` and this process."""
    return f"sleep 600.{number:02}{os.getpid()}s"


def is_sleeping(command: str) -> bool:
    """Whether this command is running on this machine."""
    return still_running(command.replace(" ", "\0"))  # /proc separates arguments with NUL
