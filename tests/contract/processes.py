"""Look at the processes of this machine, and make long-running commands."""

import os


def all_pids() -> list[int]:
    return [int(entry.name) for entry in os.scandir("/proc") if entry.name.isdigit()]


def _read(pid: int, name: str) -> bytes:
    """Read a file of a process; empty once it is gone. Tests read these for all processes, and `Path` is slow."""
    try:
        with open(f"/proc/{pid}/{name}", "rb", buffering=0) as file:  # noqa: PTH123
            return file.read()
    except OSError:
        return b""


def command_line(pid: int) -> bytes:
    return _read(pid, "cmdline")


def parent(pid: int) -> int:
    """The parent of a process; 0 once it is gone."""
    fields = _read(pid, "stat").rpartition(b")")[2].split()  # the file begins with `PID (NAME) STATE PARENT`
    return int(fields[1]) if fields else 0


def still_running(text: str) -> bool:
    """Whether any process on this machine has this text in its arguments."""
    return any(text.encode() in command_line(pid) for pid in all_pids())


def long_sleep(number: int) -> str:
    """Return a command that sleeps for ten minutes, with an argument that is unique to `number` and this process."""
    return f"sleep 600.{number:02}{os.getpid()}s"


def is_sleeping(command: str) -> bool:
    """Whether this command is running on this machine."""
    return still_running(command.replace(" ", "\0"))  # /proc separates arguments with NUL
