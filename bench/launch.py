"""Run one program and say how long it took and what it used; needs nothing but the standard library.

A process of its own, started bare: the kernel counts the memory of whoever calls exec towards
the peak of what it becomes, and the bench itself is bigger than some things it measures.

`python -IS launch.py RESULT PROGRAM ARGUMENT…` writes JSON to the file RESULT.
"""

import json
import os
import signal
import sys
import time


def count_processes() -> int:
    """Count the processes and threads that this machine has started since its boot, those of lab nodes included."""
    with open("/proc/stat", encoding="ascii") as file:  # noqa: PTH123 (pathlib would cost memory)
        return next(int(line.split()[1]) for line in file if line.startswith("processes "))


def watch_memory(pid: int) -> int:
    """Wait until a process ends, and return its peak memory. The figure of `wait4` includes its children."""
    peak = 0
    while not signal.sigtimedwait([signal.SIGCHLD], 0.05):
        with open(f"/proc/{pid}/status", encoding="ascii") as file:  # noqa: PTH123 (pathlib would cost memory)
            peak = next((int(line.split()[1]) * 1024 for line in file if line.startswith("VmHWM:")), peak)
    return peak


def main(result: str, argv: list[str]) -> None:
    """Run `argv` to its end; its output stays where ours goes."""
    before = count_processes()
    began = time.monotonic()
    # A user's Python compiles a module once, whatever this shell says.
    env = {name: value for name, value in os.environ.items() if name != "PYTHONDONTWRITEBYTECODE"}
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGCHLD])  # so that it stays pending for `watch_memory`
    pid = os.posix_spawnp(argv[0], argv, env, setsigmask=())
    own_peak = watch_memory(pid)
    _, status, usage = os.wait4(pid, 0)
    figures = {
        "seconds": time.monotonic() - began,
        "cpu": usage.ru_utime + usage.ru_stime,
        "peak": usage.ru_maxrss * 1024,
        "own_peak": own_peak,
        "started": count_processes() - before,
        "exit": os.waitstatus_to_exitcode(status),
    }
    with open(result, "w", encoding="ascii") as file:  # noqa: PTH123 (pathlib would cost memory)
        json.dump(figures, file)


main(sys.argv[1], sys.argv[2:])
