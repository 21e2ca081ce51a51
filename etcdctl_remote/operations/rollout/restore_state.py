"""The note that a restore or recovery leaves on every host: the stamp of the old data, and whether it has finished.

It is written before any member stops. Until a host says `done`, the hosts may hold data of two clusters, so every
task that changes hosts is refused, except the one that wrote the note and those with `Duties.during_restore`.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from itertools import chain

from ...desired.host.identity import Identity
from ...desired.host.spec import FileSpec
from ...desired.inventory.model import ClusterSpec
from ...errors import Refused, Unreachable
from ...observed.file_state import PathState
from ...observed.state import ClusterState, Data
from ...plan.step import Plan, Stage
from ...plan.steps.data import ASIDE
from ...plan.steps.node import Remove, WriteFiles
from ...plan.steps.restore import IDENTITY
from ..duties import Duties
from ..session import Session

TASKS = {"restore": "restore", "recover": "recovery", "readdress": "address change"}
"""The tasks that rebuild a cluster, and their names in messages."""
_UNDONE = "undone="
_PUT = re.compile(f"{_UNDONE}[0-9a-f]{{1,16}}")
"""The word of a note that says which cluster an undo puts in place."""
_STAMP = "%Y%m%dT%H%M%S"

Observe = Callable[[Mapping[str, Sequence[str]]], ClusterState]
"""Looks at all hosts, and at these paths there."""


@dataclass(frozen=True)
class RestoreNote:
    """The newest note, as all hosts together have it."""

    stamp: str
    hosts: tuple[str, ...]
    """The hosts that have it: all, unless the run or its undo was interrupted."""
    done: bool
    """Whether the run has succeeded. That is recorded once its members are healthy."""
    task: str = "restore"
    """The task that wrote it, a key of `TASKS`."""
    undone: int = 0
    """The id of the cluster that its undo puts in place; 0 if no undo has begun."""

    def __str__(self) -> str:
        """Name the run by its start time."""
        what = f"the {TASKS[self.task]} that started on {self.began:%Y-%m-%d} at {self.began:%H:%M} UTC"
        return f"the undo of {what}" if self.undone else what

    @property
    def began(self) -> datetime:
        """When the run started."""
        return datetime.strptime(self.stamp, _STAMP).replace(tzinfo=UTC)


def is_back(note: RestoreNote, now: ClusterState) -> bool:
    """Whether the old data is back on all hosts that had any.

    A host is marked just before its data is put back. A marked host without data was interrupted at that point,
    unless the cluster has had a quorum since.
    """
    whole = all(host.data is Data.MEMBER for host in now.hosts.values() if host.marker)
    return marked_back(note, now) and (whole or now.has_quorum)


def marked_back(note: RestoreNote, now: ClusterState) -> bool:
    """Whether all markers name the cluster that an undo puts in place."""
    marked = {host.marker.cluster_id for host in now.hosts.values() if host.marker}
    return note.undone != 0 and marked == {note.undone}


def read_note(cluster: ClusterSpec, now: ClusterState) -> RestoreNote | None:
    """Return the newest note; None if no host has one. Needs `Layout.restore_note` observed."""
    files = {name: host.paths.get(cluster.paths.restore_note) for name, host in now.hosts.items()}
    return _newest({name: file.text or "" for name, file in files.items() if file})


def unfinished(cluster: ClusterSpec, now: ClusterState) -> RestoreNote | None:
    """Return the newest note unless it is done. Needs `Layout.restore_note` observed."""
    note = read_note(cluster, now)
    return None if note is None or note.done else note


def _newest(texts: Mapping[str, str]) -> RestoreNote | None:
    notes = {name: words for name, text in texts.items() if (words := _words(text))}
    stamp = max((stamp for stamp, *_ in notes.values()), default="")
    mine = {name: words for name, (found, *words) in notes.items() if found == stamp}
    task = next((word for words in mine.values() for word in words if word in TASKS), "restore")
    undone = max(
        (int(word[len(_UNDONE) :], 16) for word in chain(*mine.values()) if _PUT.fullmatch(word)), default=0
    )
    if mine:
        return RestoreNote(stamp, tuple(mine), any("done" in each for each in mine.values()), task, undone)
    return None


def _words(text: str) -> list[str]:
    """Split a note into words. The first, the stamp, becomes part of a path, so an invalid one voids the note."""
    words = text.split()
    try:
        at = datetime.strptime(words[0], _STAMP)  # noqa: DTZ007 (only validates the format)
    except (IndexError, ValueError):
        return []
    return words if words[0] == f"{at:{_STAMP}}" else []


def _write_note(cluster: ClusterSpec, node: str, note: RestoreNote) -> WriteFiles:
    """Record on a host where the old data is kept, and whether the run has succeeded."""
    path = cluster.paths.restore_note
    title = f"record in {path} {'that the task has finished' if note.done else 'where the old data is kept'}"
    done = " done" if note.done else ""
    undone = f" {_UNDONE}{note.undone:x}" if note.undone else ""
    text = f"{note.stamp} {note.task}{done}{undone}\n"
    return WriteFiles(node, title, (FileSpec(path, text.encode()),))


def write_note(cluster: ClusterSpec, note: RestoreNote, title: str) -> Stage:
    """Write the note on all its hosts."""
    return Stage(title, tuple(_write_note(cluster, name, note) for name in note.hosts))


def mark_done(cluster: ClusterSpec, note: RestoreNote) -> Stage:
    """Record that the run has finished: its members are healthy."""
    return write_note(cluster, replace(note, done=True), "Record that the task has finished")


def delete_notes(cluster: ClusterSpec, note: RestoreNote, title: str) -> Stage:
    """Remove the notes: there is nothing to go back to."""
    path = cluster.paths.restore_note
    return Stage(title, tuple(Remove(name, f"remove {path}", (path,)) for name in note.hosts))


def stamp_of(at: datetime) -> str:
    """Format a time as the stamp in the name of the old data."""
    return f"{at:{_STAMP}}"


# -- what it has moved -----------------------------------------------------------------------


@dataclass(frozen=True)
class MovedAside:
    """What a restore moved aside on one host."""

    member: bool
    """Whether it had data."""
    cluster_id: int
    """Of the member that the host had; 0 if it had none."""


def moved_aside(cluster: ClusterSpec, note: RestoreNote, observe: Observe) -> dict[str, MovedAside]:
    """Return what each host has moved aside. A host where nothing was moved yet is left out."""
    place = f"{cluster.paths.data}/{ASIDE}.{note.stamp}"
    member, whole, identity = (f"{place}/{name}" for name in ("member", "whole", IDENTITY))
    found = observe(dict.fromkeys(note.hosts, (member, whole, identity)))
    if lost := {name: why for name, why in found.unreachable.items() if name in note.hosts}:
        raise Unreachable("not every host could be checked; nothing was changed", "run the task again", lost)
    there = {name: found.hosts[name].paths for name in note.hosts}
    return {
        name: MovedAside(member in paths_, _cluster_id(name, identity, paths_.get(identity)))
        for name, paths_ in there.items()
        if member in paths_ or whole in paths_
    }


def _cluster_id(node: str, path: str, identity: PathState | None) -> int:
    if identity is None:
        return 0
    if identity.text is None:
        raise Refused(
            f"{node}: cannot read {path}, which identifies the data next to it; nothing was changed",
            f"run `sudo ls -ld {path}` on {node}: it must be a regular file with the same owner as the data",
        )
    try:
        return int(Identity.decode(identity.text.encode()).cluster_id, 16)
    except ValueError:
        return 0


# -- while the note is not done --------------------------------------------------------------


def refuse_task(session: Session, duties: Duties) -> None:
    """Refuse a task that changes hosts while a note is not done. A host that does not answer is left to the task."""
    note = _newest({name: host.restore_note for name, host in session.records.hosts.items()})
    if note and not duties.during_restore and duties.task != note.task:
        refuse_unfinished(session.cluster, note)


def refuse_unfinished(cluster: ClusterSpec, note: RestoreNote | None) -> None:
    """Refuse if there is a note and it is not done."""
    if note and not note.done:
        path = cluster.paths.restore_note
        raise Refused(
            f"{note} has not finished; nothing was changed",
            f"{advice(cluster, note)}. If `start` refuses and asks for `deploy`, first run `sudo mv {path} {path}.aside` "
            "on every host. That keeps the current data, but `restore --undo` is then no longer possible",
        )


def advice(cluster: ClusterSpec, note: RestoreNote) -> str:
    """Name the commands that end an unfinished run; the first one loses no write."""
    if note.task != "restore" and not note.undone:
        return f"{_again(cluster, note)}. If the cluster is working, `start` also finishes it"
    return (
        "run `start` to end it and keep the current data (`start -n` shows which data that is). "
        f"Or {_again(cluster, note)}"
    )


def _again(cluster: ClusterSpec, note: RestoreNote) -> str:
    undo = f"`restore --undo --confirm {cluster.name}`"
    if note.undone:
        return f"run {undo} to finish it"
    if note.task == "restore":
        return f"run the same restore command again to finish it, or {undo} to put the old data back"
    return f"run `{note.task} --confirm {cluster.name}` to finish it"


def mixed(cluster: ClusterSpec, now: ClusterState) -> dict[str, int]:
    """Return each host's cluster id if the hosts are marked for several clusters of this name; else nothing."""
    marks = {name: host.marker for name, host in now.hosts.items() if host.marker}
    marked = {name: mark.cluster_id for name, mark in marks.items() if mark.cluster == cluster.name}
    return marked if len(set(marked.values())) > 1 else {}


def refuse_half_swapped(cluster: ClusterSpec, now: ClusterState) -> None:
    """Refuse to start a mix of old and new data without a quorum: the larger group would silently win."""
    note, marked = unfinished(cluster, now), mixed(cluster, now)
    if note and marked and not now.has_quorum:
        raise Refused(
            f"{note} has not reached every host; nothing was changed",
            f"{_again(cluster, note)}. If a majority of the hosts has served clients since then, keep their data "
            "instead: run `sudo systemctl start etcd` on those hosts, then `start` again",
            {name: f"has a member of cluster {id:x}" for name, id in marked.items()},
        )


def ended_by(session: Session, now: ClusterState, start: Plan) -> Plan:
    """Extend the plan of `start` so that it ends an unfinished run, and says which data it keeps."""
    cluster, note = session.cluster, unfinished(session.cluster, now)
    if note is None:
        return start
    began = replace(note, undone=0)
    swapped = moved_aside(cluster, note, session.observe)
    in_use = {host.marker.cluster_id for host in now.serving.values() if host.marker}
    if swapped and not (marked_back(note, now) or note.undone in in_use):
        end, origin = mark_done(cluster, began), f"the data on {', '.join(swapped)} is from {began}"
    else:
        end = delete_notes(cluster, note, f"Delete the record of {began}")
        origin = f"the data is from before {began}"
    others = [name for name, id in mixed(cluster, now).items() if id not in in_use]
    joining = [
        f"{name} is not in the running cluster: run `sudo systemctl stop etcd` on {name}, then "
        f"`replace-node --name {name}`"
        for name in others
    ]
    # With a quorum the note goes first: a member that fails to start must not keep `replace-node` refused.
    stages = (end, *start.stages) if now.has_quorum else (*start.stages, end)
    return replace(start, stages=stages, notes=(*start.notes, origin, *joining))
