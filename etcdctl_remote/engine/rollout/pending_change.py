"""The note on a host that records an unfinished removal or replacement of a member.

The member list shows what was done, but not what was asked for. A node that is not in it may be half removed or half
replaced, and a voter may be the old member or its successor. The note settles that for a run from any computer.
Writing it is the first step of the plan, and it is deleted once the result is verified.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator
from dataclasses import dataclass
from enum import StrEnum

from ...desired.host.spec import DirSpec, FileSpec
from ...desired.inventory.model import ClusterSpec
from ...desired.layout import Layout
from ...observed.state import ClusterState
from ...plan.step import Stage, ignore_progress
from ...plan.steps.node import Remove, WriteFiles
from ...values import untrusted
from ...values.codes import Coded
from ..session.session import Session


class Task(StrEnum):
    """The tasks that write the note."""

    REMOVE = "remove-node"
    REPLACE = "replace-node"


_NOTE = re.compile(rf"({'|'.join(Task)}) ({untrusted.MEMBER.pattern}) ({untrusted.HEX.pattern})\n")


@dataclass(frozen=True)
class PendingChange:
    """What one note says."""

    host: str
    """The host with the note: the new node of a replacement, or a remaining voter for a removal."""
    task: Task
    name: str
    """The task's `--name`."""
    member_id: int
    """The member that is removed; 0 if it was not in the member list."""

    @property
    def names(self) -> frozenset[str]:
        """The nodes that the change concerns."""
        return frozenset({self.name, self.host} if self.task is Task.REPLACE else {self.name})

    @property
    def command(self) -> str:
        """The command that finishes the change."""
        successor = f" --with {self.host}" if len(self.names) > 1 else ""
        return f"{self.task} --name {self.name}{successor}"


def recording(change: PendingChange, state: ClusterState) -> Stage:
    """Plan to write the note, and to delete older ones about its nodes: their advice would undo this change.

    The host that leaves may be broken, so its note is deleted only when that host is cleared.
    """
    path = Layout.PENDING_CHANGE
    folder = DirSpec(Layout.OWN, 0o700)
    note = FileSpec(path, f"{change.task} {change.name} {change.member_id:x}\n".encode(), 0o600)
    step = WriteFiles(change.host, f"write {path}, until the task is done", (note,), (folder,))
    delete_older = (
        deleting(host)
        for host in _hosts_with_note(state, change.names)
        if host not in (change.host, change.name)
    )
    return Stage(f"Record on {change.host} that {change.command} has started", (step, *delete_older))


def deleting(host: str) -> Remove:
    """Return the step that deletes a host's note."""
    return Remove(host, f"remove {Layout.PENDING_CHANGE}", (Layout.PENDING_CHANGE,), parents=(Layout.OWN,))


def _hosts_with_note(state: ClusterState, names: Collection[str]) -> list[str]:
    """Name the hosts that have a note about any of these nodes."""
    return [change.host for change in read(state) if not change.names.isdisjoint(names)]


def read(state: ClusterState) -> Iterator[PendingChange]:
    """Read the notes of all hosts, ignoring invalid files. Their path must have been observed."""
    for node, host in sorted(state.hosts.items()):
        file = host.paths.get(Layout.PENDING_CHANGE)
        if file and (note := _NOTE.fullmatch(file.text or "")):
            yield PendingChange(node, Task(note[1]), name=note[2], member_id=int(note[3], 16))


def advice(cluster: ClusterSpec, state: ClusterState) -> dict[str, Coded]:
    """Name, by node, the unfinished command to run again. Other advice about that node could undo the change.

    A started voter gets no such advice: a stale or forged note must not make a working member look unfinished.
    """
    voters = {voter.name for voter in state.voters if voter.started}
    non_voters = {node.name for node in cluster.nodes} - voters if voters else set()
    again = "has not finished: run it again before you do anything else to"
    return {
        name: Coded("member-change-unfinished", f"`{change.command}` {again} {name}")
        for change in read(state)
        for name in sorted(change.names & non_voters)
    }


def clear(session: Session, state: ClusterState, names: Collection[str]) -> None:
    """Delete the notes about these nodes, once a task has verified what became of them.

    This is not a step of the plan: if a run dies before it has verified its result, the note must still be there.
    """
    for host in _hosts_with_note(state, names):
        deleting(host).run(session.fleet.hosts[host], ignore_progress)
