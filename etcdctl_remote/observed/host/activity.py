"""What else happens on a host: its uptime, a pending shutdown, a running package manager. Pure.

A host that has just booted may go down again, and one with a pending shutdown will. A package manager may restart
services at any time.
"""

import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from datetime import UTC, datetime

from ...values import untrusted
from ...values.groups import grouped
from ..state import HostState

TICKS = 100
"""Ticks a second in /proc/PID/stat (USER_HZ). The same on every machine that etcd is built for."""
_MICROSECONDS = 1_000_000
_SHUTDOWN_TARGET = re.compile(r"\b((?:soft-)?reboot|halt|poweroff|kexec|shutdown)\.target\b")


def with_activity(host: HostState, lines: Iterable[str]) -> HostState:
    """Add the `KEY=value` lines that `scripts/lib/host_activity.sh` prints. What cannot be read is unknown."""
    facts = grouped(map(untrusted.name_and_value, lines))
    release = re.match(r"[0-9]{1,4}", _first(facts, "Version"))  # systemd's major version
    return replace(
        host,
        booted=_boot_age(facts),
        halting=untrusted.line(_describe_shutdown(facts)),
        packaging=untrusted.line("; ".join(_holders(facts))),
        up=_seconds(_first(facts, "uptime")),
        systemd=int(release[0]) if release else 0,
        selinux="selinux" in facts,
    )


def since(lines: Iterable[str], start: str) -> float | None:
    """Return the seconds since `start`, which is in microseconds since the machine's boot; None if unknown."""
    up = next((line.partition("=")[2] for line in lines if line.startswith("uptime=")), "")
    uptime = _seconds(up)
    began = _seconds(start, per_second=_MICROSECONDS)
    return uptime - began if uptime is not None and began and began <= uptime else None


def _boot_age(facts: Mapping[str, Sequence[str]]) -> float | None:
    """Return the seconds since the latest start of the kernel, PID 1 or userspace.

    A container's start shows in PID 1, and a soft reboot in userspace. A container may report its own uptime, yet count
    start times from the machine's boot. A start then seems later than the uptime, and is ignored.
    """
    up = _seconds(_first(facts, "uptime"))
    fields = _first(facts, "stat").split()  # /proc/1/stat after the name; index 19 is the start time
    pid_1 = _seconds(fields[19], per_second=TICKS) if len(fields) > 19 else None
    userspace = _seconds(_first(facts, "UserspaceTimestampMonotonic"), per_second=_MICROSECONDS)
    starts = [start for start in (pid_1, userspace) if start is not None]
    if up is None or not starts:
        return None
    return min([up, *(up - start for start in starts if start <= up)])


def _first(facts: Mapping[str, Sequence[str]], key: str) -> str:
    return next(iter(facts.get(key, ())), "")


def _seconds(text: str, per_second: int = 1) -> float | None:
    return float(text) / per_second if re.fullmatch(r"\d{1,18}(\.\d{1,9})?", text, re.ASCII) else None


def _describe_shutdown(facts: Mapping[str, Sequence[str]]) -> str:
    """Describe a pending or running shutdown of the host."""
    jobs = (_SHUTDOWN_TARGET.search(job) for job in facts.get("job", ()))
    signs = [f"a job for {job[0]} is queued" for job in jobs if job]
    if _first(facts, "SystemState") == "stopping":
        signs.append("systemd is shutting down")
    signs += _scheduled_shutdown(facts.get("scheduled", ()))
    return "; ".join(signs or [f"logins are blocked by {text.strip()}" for text in facts.get("nologin", ())])


def _scheduled_shutdown(lines: Sequence[str]) -> list[str]:
    """Read logind's file: `USEC=` when, `MODE=` what."""
    if not lines:
        return []
    fields = dict(line.split("=", 1) for line in lines if "=" in line)
    mode = fields.get("MODE") or "shutdown"
    usec = fields.get("USEC", "")
    if not re.fullmatch(r"\d{1,17}", usec, re.ASCII):
        return [f"{mode} is scheduled"]
    at = datetime.fromtimestamp(int(usec) / 1e6, UTC).isoformat(timespec="seconds")
    return [f"{mode} is scheduled for {at}"]


def _holders(facts: Mapping[str, Sequence[str]]) -> list[str]:
    """Name each process that has a package manager's lock, once."""
    locks: dict[str, list[str]] = {}
    for kind in ("lock", "pid"):  # a lock of dpkg or rpm; a PID file, whose PID may be another's by now
        for line in facts.get(kind, ()):
            path, process, name = (*line.split("|", 2), "", "")[:3]  # PATH|PID|NAME
            if kind == "lock" or re.match(r"dnf|yum|microdnf", name):
                locks.setdefault(_process(process, name), []).append(path)
    return [f"{holder} holds {' and '.join(dict.fromkeys(paths))}" for holder, paths in locks.items()]


def _process(number: str, name: str) -> str:
    return f"{name or 'a process'} (process {number})" if number.isdigit() else "an unknown process"
