"""The notes on the hosts that record an unfinished addition, removal or replacement of a member.

The member list shows what was done, but not what was asked for. A node that is not in it may be half removed or half
replaced, and a voter may be the old member or its successor. The note settles that for a run from any computer.

A note is written before the first change, and deleted after the clients and the backup schedule are up to date
(`members/ending.py`). Until then it stays, unless the operator asks for another change of the same node. A host's file
has one line for each note, because a member may need a repair while another change is unfinished.
"""

import re
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass
from enum import StrEnum

from ...desired.host.spec import DirSpec, FileSpec
from ...desired.inventory.model import ClusterSpec
from ...desired.layout import Layout
from ...observed.member.member_state import Member
from ...observed.state import ClusterState
from ...plan.step import Stage, Step, ignore_progress
from ...plan.steps.node import Remove, WriteFiles
from ...values import untrusted
from ...values.finding import ANY_MEMBER_FAULT, Consequences, Finding, Layer, anywhere, consequences
from ...values.fix import by_hand
from ..session.session import Session

CODE = "member-change-unfinished"


class Task(StrEnum):
    """The tasks that write a note."""

    ADD = "add-node"
    REMOVE = "remove-node"
    REPLACE = "replace-node"


# A line is `TASK NAME MEMBER_ID`, with the ID in hex.
_NOTE_LINE = re.compile(rf"({'|'.join(Task)}) ({untrusted.MEMBER.pattern}) ({untrusted.HEX.pattern})\n")


@dataclass(frozen=True)
class PendingChange:
    """What one note says."""

    host: str
    """The host with the note: the node that joins, or a remaining voter for a removal."""
    task: Task
    name: str
    """The task's `--name`."""
    member_id: int = 0
    """The member that is removed; 0 if it was not in the member list."""

    @property
    def joining(self) -> str:
        """The node that gets a new member, if any."""
        return "" if self.task is Task.REMOVE else self.host

    @property
    def leaving(self) -> str:
        """The node that leaves the inventory, if any."""
        return "" if self.name == self.joining else self.name

    @property
    def names(self) -> frozenset[str]:
        """The nodes that the change concerns."""
        return frozenset({self.joining, self.leaving} - {""})

    @property
    def command(self) -> str:
        """The command that finishes the change."""
        successor = f" --with {self.joining}" if self.joining and self.leaving else ""
        return f"{self.task} --name {self.name}{successor}"

    def overrules(self, older: PendingChange) -> bool:
        """Whether this change concerns the node of an older change, or removes the node that the older change adds."""
        return older.name in self.names or self.leaving in older.names

    def is_open(self, state: ClusterState) -> bool:
        """Whether the change has begun, and its command would remove no other voter than the one in the note.

        A stale note must not lead to the removal of a working member.
        """
        if self.task is Task.REMOVE and _is_listed_anew(state, self.name, self.member_id):
            return False
        voter = _started_voter(state, self.name)
        if voter is None:  # the change is half-way
            return bool(state.voters)  # without a member list, nothing is known
        if self.leaving:  # the old node still votes: a removal has not begun, but a replacement is open
            return bool(self.joining) and voter.id == self.member_id
        return voter.id != self.member_id  # replaced in place: begun if the voter is a new member

    def has_result(self, cluster: ClusterSpec, state: ClusterState) -> bool:
        """Whether the member list and the inventory are as the change wants them."""
        old_member_is_listed = any(member.id == self.member_id for member in state.members)
        old_node_is_listed = any(node.name == self.leaving for node in cluster.nodes)
        has_joined = not self.joining or _started_voter(state, self.joining) is not None
        return state.has_quorum and has_joined and not (old_member_is_listed or old_node_is_listed)


def _is_listed_anew(state: ClusterState, name: str, old_id: int) -> bool:
    return any(member.name == name and member.id != old_id for member in state.members)


def _started_voter(state: ClusterState, name: str) -> Member | None:
    """Find a node's voter. In an attached cluster, it may have another name than its node."""
    running_id = state.hosts[name].member_id if name in state.hosts else None
    voters = (voter for voter in state.voters if voter.started)
    return next((voter for voter in voters if voter.name == name or voter.id == running_id), None)


def read(state: ClusterState) -> Iterator[PendingChange]:
    """Read the notes of all hosts, ignoring invalid files. Their path must have been observed."""
    for node, host in sorted(state.hosts.items()):
        file = host.paths.get(Layout.PENDING_CHANGE)
        lines = (file.text or "").splitlines(keepends=True) if file else []
        parsed = [match.groups() for match in map(_NOTE_LINE.fullmatch, lines) if match]
        if len(parsed) == len(lines):  # every line is valid
            for task, name, member_id in parsed:
                yield PendingChange(node, Task(task), name, int(member_id, 16))


def record_stage(change: PendingChange, state: ClusterState) -> Stage:
    """Plan to write the note, and to delete those that it overrules: their advice would undo this change.

    The host that leaves may be broken, so its notes are left until etcd is uninstalled there.
    """
    overruled = [note for note in read(state) if change.overrules(note)]
    other_hosts = sorted({note.host for note in overruled} - {change.host, change.name})
    steps = (
        _write_step(change.host, [*_other_notes(state, change.host, overruled), change]),
        *(_write_step(host, _other_notes(state, host, overruled)) for host in other_hosts),
    )
    return Stage(f"Record on {change.host} that {change.command} has started", steps)


def writes_note(stage: Stage) -> bool:
    writes = (step for step in stage.steps if isinstance(step, WriteFiles))
    return any(file.path == Layout.PENDING_CHANGE for step in writes for file in step.files)


def delete(session: Session, state: ClusterState, notes: Collection[PendingChange]) -> None:
    """Delete these notes. This is not a step of the plan, because it follows the verification of the result."""
    for host in sorted({note.host for note in notes}):
        _write_step(host, _other_notes(state, host, notes)).run(session.fleet.hosts[host], ignore_progress)


def delete_step(host: str) -> Remove:
    return Remove(host, f"remove {Layout.PENDING_CHANGE}", (Layout.PENDING_CHANGE,), parents=(Layout.OWN,))


def _other_notes(state: ClusterState, host: str, deleted: Collection[PendingChange]) -> list[PendingChange]:
    return [note for note in read(state) if note.host == host and note not in deleted]


def _write_step(host: str, notes: Sequence[PendingChange]) -> Step:
    """Return the step that leaves exactly these notes on a host."""
    if not notes:
        return delete_step(host)
    path = Layout.PENDING_CHANGE
    text = "".join(f"{note.task} {note.name} {note.member_id:x}\n" for note in notes)
    file = FileSpec(path, text.encode(), mode=0o600)
    return WriteFiles(host, f"write {path}, until the task is done", (file,), (DirSpec(Layout.OWN, 0o700),))


def advice(cluster: ClusterSpec, state: ClusterState) -> dict[str, Finding]:
    """For each node that is not a voter, name the command to run again. Other advice could undo the change.

    An addition is left out: the usual advice for its node is the same command.
    """
    non_voters = {node.name for node in cluster.nodes if not _started_voter(state, node.name)}
    return {
        name: _unfinished(note, name)
        for note in read(state)
        if note.is_open(state) and note.task is not Task.ADD
        for name in sorted(note.names & non_voters)
    }


def unfinished_advice(
    cluster: ClusterSpec, state: ClusterState, removed_nodes: Collection[str]
) -> list[Finding]:
    """Name the command of every open change, even if all of its nodes are voters or gone.

    The note of a removal is on a voter that stays. If that voter missed the task's end, the note is stale: `removed_nodes`
    names the nodes whose removal is known to have ended. The addition of a node with `remove: true` is given up.
    """
    by_node = advice(cluster, state)
    notes = (note for note in read(state) if note.is_open(state) and note.names.isdisjoint(by_node))
    others = (note for note in notes if not (note.task is Task.REMOVE and note.name in removed_nodes))
    wanted = (note for note in others if note.joining not in cluster.leaving)
    given_up = {name for note in read(state) if note.joining in cluster.leaving for name in note.names}
    of_nodes = (finding for name, finding in by_node.items() if name not in given_up)
    return [*of_nodes, *(_unfinished(note) for note in wanted)]


def command_to_join(state: ClusterState, node: str) -> str:
    """Name the command that makes a node a voter, and finishes the change that has added it."""
    notes = (note for note in read(state) if note.joining == node and note.is_open(state))
    return next(notes, PendingChange(node, Task.ADD, node)).command


def _unfinished(note: PendingChange, node: str = "") -> Finding:
    fix = by_hand(f"run it again before you do anything else to {node}" if node else "run it again")
    problem = f"`{note.command}` has not finished"
    explains = put_aside_by_change([node] if node else ())
    return Finding(CODE, problem, fix, layer=Layer.MEMBER_CHANGE, explains=explains)


def put_aside_by_change(nodes: Collection[str]) -> Consequences:
    """Name the advice that could undo a change of these nodes, and the faults that it mends at its end."""
    return consequences(nodes, ANY_MEMBER_FAULT, "unhealthy") | anywhere("even-voters", "schedule-incomplete")
