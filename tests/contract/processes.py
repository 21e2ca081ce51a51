"""Look at the processes of this machine, and make long-running commands."""

import os


def _read(pid: int, name: str) -> bytes:
    """Read a file of a process; empty once it is gone. Tests read these for all processes, and `Path` is slow."""
    try:
        with open(f"/proc/{pid}/{name}", "rb", buffering=0) as file:  # noqa: PTH123
            return file.read()
    except OSError:
        return b""


def command_line(pid: int) -> bytes:
    return _read(pid, "cmdline")


def children(*parents: int) -> list[int]:
    """The children of these processes, each of which must have a single thread."""
    return [int(child) for pid in parents for child in _read(pid, f"task/{pid}/children").split()]


def still_running(text: str) -> bool:
    """Whether any process on this machine has this text in its arguments."""
    pids = (int(entry.name) for entry in os.scandir("/proc") if entry.name.isdigit())
    return any(text.encode() in command_line(pid) for pid in pids)


def long_sleep(number: int) -> str:
    """Return a command that sleeps for ten minutes, with an argument that is unique to `number` and this process."""
    return f"sleep 600.{number:02}{os.getpid()}s"


def is_sleeping(command: str) -> bool:
    """Whether this command is running on this machine."""
    return still_running(command.replace(" ", "\0"))  # /proc separates arguments with NUL
