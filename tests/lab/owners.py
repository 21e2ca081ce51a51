"""Label a test's lab with its process, so that a later run can remove the labs of a killed one."""

import os
from pathlib import Path
from typing import Any

from etcdctl_remote.features.lab.engine import connect_if_running
from etcdctl_remote.features.lab.hosts import LABEL, STATE
from etcdctl_remote.features.lab.machine import Say, quiet
from etcdctl_remote.features.lab.nodes import down


def me() -> str:
    """Return this process's ID and start time, from which another process can tell whether it still runs."""
    return f"{os.getpid()}:{_start_time(os.getpid())}"


def sweep(say: Say = quiet) -> None:
    """Remove the labs of test runs that have ended without doing so themselves."""
    client = connect_if_running()
    if client is None:
        return
    resources = [
        *client.containers.list(all=True, ignore_removed=True, filters={"label": f"{LABEL}.owner"}),
        *client.networks.list(filters={"label": f"{LABEL}.owner"}),
    ]
    for name, folder, owner in sorted({_owner(resource) for resource in resources}):
        pid, _, started = owner.partition(":")
        if owner and _start_time(int(pid)) != started:
            down(name, say, state=Path(folder).parent)
            say(f"lab {name} of a run that has ended is gone")


def _owner(resource: Any) -> tuple[str, str, str]:
    labels = resource.attrs.get("Labels") or resource.attrs["Config"]["Labels"]
    return labels[LABEL], labels[STATE], labels[f"{LABEL}.owner"]


def _start_time(pid: int) -> str:
    """Return a process's start time in clock ticks since boot; empty if there is no such process."""
    try:
        stat = Path(f"/proc/{pid}/stat").read_text(encoding="utf-8", errors="replace")
    except OSError:
        return ""
    after_name = stat.rpartition(")")[2].split()  # begins with field 3 of proc(5)
    return after_name[19]  # field 22, starttime
