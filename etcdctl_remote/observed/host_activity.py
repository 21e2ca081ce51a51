"""What goes on around etcd on a host: how long it is up, whether it goes down, who installs packages.

A host that came up a moment ago may go down again; one with a shutdown pending will; and a package
manager at work restarts services when it likes. Pure, but for the shell that looks.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime

from .. import untrusted

TICKS = 100
"""A second in /proc/PID/stat (USER_HZ): so on every machine etcd is built for."""


_ENDINGS = re.compile(r"\b((?:soft-)?reboot|halt|poweroff|kexec|shutdown)\.target\b")


@dataclass(frozen=True)
class HostActivity:
    """What `HostState` has of it; see there."""

    booted: float | None = None
    halting: str = ""
    packaging: str = ""
    up: float | None = None
    systemd: int = 0


def read_activity(lines: Iterable[str]) -> HostActivity:
    """Read what the shell saw; what cannot be read is unknown."""
    said: dict[str, list[str]] = {}
    for line in lines:
        key, _, value = line.partition("=")
        said.setdefault(key, []).append(value)
    halting, packaging = untrusted.line(_halting(said)), untrusted.line("; ".join(_holders(said)))
    release = re.match(r"[0-9]{1,4}", _first(said, "Version"))
    up = _seconds(_first(said, "uptime"))
    return HostActivity(_booted(said), halting, packaging, up, int(release[0]) if release else 0)


def since(lines: Iterable[str], start: str) -> float | None:
    """Return the seconds since `start`, which systemd tells in microseconds of the machine's clock; None if untold."""
    up = next((line.partition("=")[2] for line in lines if line.startswith("uptime=")), "")
    now, began = _seconds(up), _seconds(start, 1_000_000)
    return now - began if now is not None and began and began <= now else None


def _booted(said: Mapping[str, Sequence[str]]) -> float | None:
    """Return seconds since the last start of anything below which etcd runs: kernel, PID 1, userspace.

    PID 1's start is the container's, userspace's a soft reboot's. A container may show an uptime
    of its own beside the machine's clock: then PID 1 seems to start in the future.
    """
    up = _seconds(_first(said, "uptime"))
    fields = _first(said, "stat").split()
    began = _seconds(fields[19], TICKS) if len(fields) > 19 else None
    userspace = _seconds(_first(said, "UserspaceTimestampMonotonic"), 1_000_000)
    starts = [start for start in (began, userspace) if start is not None]
    if up is None or not starts:
        return None
    return min([up, *(up - start for start in starts if start <= up)])


def _first(said: Mapping[str, Sequence[str]], key: str) -> str:
    return next(iter(said.get(key, ())), "")


def _seconds(text: str, units: int = 1) -> float | None:
    return float(text) / units if re.fullmatch(r"\d{1,18}(\.\d{1,9})?", text, re.ASCII) else None


def _halting(said: Mapping[str, Sequence[str]]) -> str:
    """Say by what the host is about to go down, or that it is at it."""
    jobs = (_ENDINGS.search(job) for job in said.get("job", ()))
    found = [f"a job for {job[0]} is queued" for job in jobs if job]
    if _first(said, "SystemState") == "stopping":
        found.append("systemd is shutting down")
    found += _scheduled(said.get("scheduled", ()))
    return "; ".join(found or [f"logins are shut by {text.strip()}" for text in said.get("nologin", ())])


def _scheduled(lines: Sequence[str]) -> list[str]:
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


def _holders(said: Mapping[str, Sequence[str]]) -> list[str]:
    """Name each process that has a package manager's lock, once."""
    found: dict[str, list[str]] = {}
    for line in said.get("lock", ()):
        path, process, name = (*line.split("|", 2), "", "")[:3]
        found.setdefault(_process(process, name), []).append(path)
    for line in said.get("pid", ()):
        path, process, name = (*line.split("|", 2), "", "")[:3]
        if re.match(r"dnf|yum|microdnf", name):
            found.setdefault(_process(process, name), []).append(path)
    return [f"{who} holds {' and '.join(dict.fromkeys(paths))}" for who, paths in found.items()]


def _process(number: str, name: str) -> str:
    return f"{name or 'a process'} (process {number})" if number.isdigit() else "a process without a number"
