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

# The machine's uptime is the container's neighbour's too, so PID 1's own start comes along. systemd
# says `stopping` once a job for shutdown.target is queued, but not while it is still starting.
# dpkg and rpm lock by fcntl; flock on the same file keeps them from nothing. A lock's number of the
# inode may be another file's elsewhere, so its process must have this very file open; "->" waits.
AROUND = r"""
around() {
  read -r up _ </proc/uptime && printf 'uptime=%s\n' "$up"
  read -r stat </proc/1/stat && printf 'stat=%s\n' "${stat##*) }"
  manager=$(systemctl show -p SystemState -p UserspaceTimestampMonotonic -p Version)
  printf '%s\n' "$manager"
  case $manager in *SystemState=starting*|*SystemState=initializing*)
    systemctl list-jobs --plain --no-legend 2>/dev/null | sed 's/^/job=/' ;;
  esac
  f=/run/systemd/shutdown/scheduled
  [ -e "$f" ] && sed 's/^/scheduled=/' "$f"
  f=/run/nologin
  [ -e "$f" ] && printf 'nologin=%s: %s\n' "$f" "$(head -c 200 -- "$f" | tr '\n' ' ')"
  set --
  for f in /var/lib/dpkg/lock-frontend /var/lib/dpkg/lock /var/lib/rpm/.rpm.lock \
    /usr/lib/sysimage/rpm/.rpm.lock; do [ -e "$f" ] && set -- "$@" "$f"; done
  [ $# = 0 ] || locked "$@"
  for f in /run/dnf.pid /run/yum.pid; do
    read -r p 2>/dev/null <"$f" && read -r name 2>/dev/null <"/proc/$p/comm" && printf 'pid=%s|%s|%s\n' "$f" "$p" "$name"
  done
}
locked() {
  inodes=
  for i in $(stat -L -c %i -- "$@"); do inodes=$inodes${inodes:+'|'}$i; done
  [ -n "$inodes" ] || return 0
  grep -E "^[0-9]+: (POSIX|OFDLCK) .* WRITE .*:($inodes) " /proc/locks |
    while read -r _ kind _ _ p at _; do
      for f do
        [ "$(stat -L -c %i -- "$f")" = "${at##*:}" ] || continue
        for d in /proc/"$p"/fd/*; do
          [ "$kind" = OFDLCK ] || [ "$d" -ef "$f" ] || continue
          name=; read -r name 2>/dev/null <"/proc/$p/comm"
          printf 'lock=%s|%s|%s\n' "$f" "$p" "$name"; break
        done
      done
    done
}
"""
"""A shell function that says all this, for `around` to read."""

_ENDINGS = re.compile(r"\b((?:soft-)?reboot|halt|poweroff|kexec|shutdown)\.target\b")


@dataclass(frozen=True)
class Around:
    """What `HostState` has of it; see there."""

    booted: float | None = None
    halting: str = ""
    packaging: str = ""
    up: float | None = None
    systemd: int = 0


def around(lines: Iterable[str]) -> Around:
    """Read what the shell saw; what cannot be read is unknown."""
    said: dict[str, list[str]] = {}
    for line in lines:
        key, _, value = line.partition("=")
        said.setdefault(key, []).append(value)
    halting, packaging = untrusted.line(_halting(said)), untrusted.line("; ".join(_holders(said)))
    release = re.match(r"[0-9]{1,4}", _first(said, "Version"))
    up = _seconds(_first(said, "uptime"))
    return Around(_booted(said), halting, packaging, up, int(release[0]) if release else 0)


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
