"""Changes of members that a run began and that did not end well: the journal beside the inventory tells.

Whoever looks then is told to finish that one first: what else is seen would advise its opposite.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any

from ...errors import Refused
from ...observed.rows import StatusRow
from ...plan.entries import Entry
from ...plan.journal import boot
from ..session import Session

FLAGS = {
    "remove-node": ("name",),
    "replace-node": ("name", "with"),
    "readdress": ("name", "address"),
}
"""The flags that say what such a run is about."""


@dataclass(frozen=True)
class Begun:
    """One run."""

    at: str
    task: str
    given: Mapping[str, str]

    @property
    def names(self) -> frozenset[str]:
        """Whom it is about: nodes, or what a member calls itself, or its id."""
        return frozenset({self.given.get("name", ""), self.given.get("with", "")} - {""})

    def __str__(self) -> str:
        """Say what to do."""
        flags = "".join(f" --{flag} {value}" for flag, value in self.given.items() if value)
        return f"`{self.task}{flags}` was begun {self.at[:19]}Z and has not ended well: run it again to finish it"


def at_work(start: Mapping[str, Any]) -> bool:
    """Whether another process of this laptop still carries that run out, if it has not ended."""
    pid, since = start.get("pid"), start.get("boot")
    if not isinstance(pid, int) or pid in (0, os.getpid()) or not since or since != boot():
        return False
    try:
        os.kill(pid, 0)
    except ProcessLookupError:
        return False
    except PermissionError:
        return True
    return True


def begun(past: Iterable[Entry], at_work: Callable[[Mapping[str, Any]], bool] = at_work) -> tuple[Begun, ...]:
    """List those that no later run has settled, and that nobody is at, oldest first."""
    open_: dict[str, Begun] = {}
    starts: dict[str, dict[str, Any]] = {}
    stepped: set[str] = set()
    for entry in past:
        run, event = str(entry.get("run")), entry.get("event")
        if event == "start":
            starts[run] = entry
            if found := of_start(entry):
                open_[run] = found
        elif event == "step":
            stepped.add(run)
        elif event == "end" and run in starts:
            start = starts.pop(run)
            if entry.get("exit") == 0:
                open_ = {key: each for key, each in open_.items() if key != run and not settled(each, start)}
    left = {run: each for run, each in open_.items() if run in stepped}
    return tuple(each for run, each in left.items() if run not in starts or not at_work(starts[run]))


def of_start(start: Mapping[str, Any]) -> Begun | None:
    """Return what a run begins, by its first entry; None if no change of members."""
    task, arguments = str(start.get("task")), start.get("arguments") or {}
    if task not in FLAGS or arguments.get("dry_run"):
        return None
    return Begun(str(start.get("at")), task, {flag: str(arguments.get(flag) or "") for flag in FLAGS[task]})


def settled(each: Begun, start: Mapping[str, Any]) -> bool:
    """Whether a run that ended well leaves nothing of it: about the same node, or one that found all in order."""
    task, arguments = start.get("task"), start.get("arguments") or {}
    if arguments.get("dry_run"):
        return False
    named = arguments.get("name") or ()
    names = {named} if isinstance(named, str) else set(named)
    if task == "deploy" or (task == "add-node" and not names):
        return True
    if task == "readdress" and not names:
        return each.task == "readdress"
    return task in (*FLAGS, "add-node") and bool(each.names & {*names, arguments.get("with") or ""})


def of(session: Session) -> tuple[Begun, ...]:
    """List those of a cluster."""
    return begun(session.past())


def advised(name: str, what: str, found: Sequence[Begun]) -> str:
    """Put the run about somebody before what would be advised otherwise."""
    mine = [each for each in found if name in each.names]
    return f"{mine[-1]}. Otherwise: {what}" if mine else what


def first(members: Iterable[StatusRow], found: Sequence[Begun]) -> tuple[str, ...]:
    """Advise to finish the runs about nodes that are not well."""
    unwell = {row.node for row in members if row.error or row.role not in ("leader", "voter")}
    return tuple(str(each) for each in found if each.names & unwell)


@contextmanager
def advising(session: Session) -> Iterator[None]:
    """Have a refusal name the runs that are to be finished first."""
    try:
        yield
    except Refused as refusal:
        found = of(session)
        hosts = {name: advised(name, what, found) for name, what in refusal.hosts.items()}
        if hosts == refusal.hosts:
            raise
        raise Refused(refusal.message, refusal.hint, hosts) from refusal
