"""What the journal tells of somebody who is in neither list nor inventory: removed, or only off the list."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any

from ...errors import UsageError
from ...plan.entries import Entry
from ...plan.step import StageKind
from ..session import Session


@dataclass
class _Run:
    cleaning: set[tuple[str, str]] = field(default_factory=set)
    """Planned steps on the host of who is removed."""
    done: set[tuple[str, str]] = field(default_factory=set)
    idle: bool = True
    """Whether there was nothing left to do."""
    stepped: bool = False


@dataclass(frozen=True)
class Removal:
    """How far somebody's removal came."""

    run: str = ""
    """The run that finished it; empty if none is known to have."""
    off: str = ""
    """The last run that began to take it off the list; empty if there is none."""


def removal_of(past: Iterable[Entry], name: str) -> Removal:
    """Find the run that ended well, or that took away what the host had once it was off the list."""
    runs: dict[str, _Run] = {}
    found = Removal()
    for entry in past:
        key = str(entry.get("run"))
        if _begins(entry, name):
            runs[key] = _Run()
        elif run := runs.get(key):
            found = _further(found, key, run, entry, name)
    return found


def _begins(entry: Mapping[str, Any], name: str) -> bool:
    arguments = entry.get("arguments") or {}
    about = entry.get("event") == "start" and entry.get("task") == "remove-node"
    return about and arguments.get("name") == name and not arguments.get("dry_run")


def _further(found: Removal, key: str, run: _Run, entry: Mapping[str, Any], name: str) -> Removal:
    """Take one entry of such a run into account; who is taken off the list anew has to be cleaned anew."""
    match entry.get("event"):
        case "plan":
            run.cleaning |= _cleaning(entry, name)
            run.idle = run.idle and not entry.get("changes")
        case "step":
            run.stepped = True
            if entry.get("removes"):
                return Removal(off=key)
        case "done":
            run.done.add((str(entry.get("host")), str(entry.get("step"))))
            if found.off and run.cleaning and run.cleaning <= run.done:
                return Removal(key, found.off)
        case "end" if entry.get("exit") == 0 and (run.stepped or (run.idle and found.off)):
            return Removal(key, found.off)
    return found


def _cleaning(planned: Mapping[str, Any], name: str) -> set[tuple[str, str]]:
    """List the steps that stop its etcd and take away what its host had."""
    return {
        (str(step.get("host")), str(step.get("step")))
        for stage in planned.get("stages") or ()
        if stage["kind"] in (StageKind.STOP_REMOVED, StageKind.UNINSTALL_REMOVED)
        for step in stage.get("steps") or ()
        if step.get("host") == name
    }


def removed(session: Session, name: str) -> str:
    """Name the run that removed somebody of whom nothing is left; empty if nobody knows of one.

    UsageError for who is only known to be off the list: its etcd may run on.
    """
    source = session.cluster.source
    found = removal_of(session.past(), name)
    if found.off and not found.run:
        raise UsageError(
            f"{name} is off the list of members (run {found.off}), and its host was never cleaned: "
            "its etcd may run on there; nothing was changed",
            f"put {name} back into {source.name} and run it again, or `sudo systemctl disable --now etcd` there",
        )
    return found.run
