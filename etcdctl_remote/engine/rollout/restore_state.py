"""The note that a restore or recovery leaves on every host: the run's start time (its stamp), and how far it has come.

1. *Switching.* The note is written before any member stops. The hosts may now hold data of two clusters, so every task
   that changes hosts is refused, except the one that wrote the note and those with `TaskPolicy.during_restore`.
2. *Serving.* The data is in place and has had a quorum. Repairs may run again, but the run's ending is still to do: the
   verification, auth, the clients' files and Patroni (`recovery/ending.py`).
3. *Done.* The note is kept for an undo, and says whether the run has left work. An undo has the same phases up to here.
4. *Ended.* The run was undone or given up, so nothing is left to finish or to undo.

A run begins only with all hosts, but may end without some. So the hosts that have come furthest decide, and a host
that returns cannot open the run again.

The note is written only once the new data is prepared, so the previous restore can still be undone if the preparation
fails. Until then a run only marks the previous note, so that an undo knows which of the two the operator means.

*Serving* and *Done* are separate. Without *Done*, a killed run could leave auth off unnoticed. Without *Serving*, a client's
dead host would block the repair of a member. A task that finishes another task's run also does that run's ending.
Whether a rerun continues depends on whether the new data has had a leader, and never on a clock.
"""

import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from urllib.parse import quote, unquote

from ...desired.host.identity import Identity
from ...desired.inventory.abilities import allows, has_store
from ...desired.inventory.model import ClusterSpec
from ...desired.inventory.value_checks import NAME
from ...errors import Refused, Unreachable
from ...observed.host.file_state import PathState
from ...observed.state import ClusterState, Data
from ...plan.steps.data import ASIDE
from ...plan.steps.restore import IDENTITY
from ...values import untrusted
from ...values.codes import Coded
from ...values.finding import Finding
from ...values.fix import Fix, by_hand, run, steps, when
from ...values.quantities import age
from ..session.session import Session
from ..session.task_policy import TaskPolicy
from .host_notes import HostNote, RunPhase, newest_notes, time_of

TASKS = {"restore": "restore", "recover": "recovery", "readdress": "address change"}
"""The tasks that rebuild a cluster, and their names in messages."""
SALVAGED = "salvaged"
"""The `source` of a recovery from damaged data. Once its members are stopped, nothing else shows the damage."""
# A note is one line, such as `20260101T120000 restore from=SOURCE:CLUSTER_ID backup=NAME done`. IDs are in hex.
_UNDONE = re.compile("undone=([0-9a-f]{1,16})")
_FROM = re.compile(f"from=(?P<source>{NAME.pattern}):(?P<id>[0-9a-f]{{1,16}})")
_BACKUP = re.compile("backup=(.+)")
_NEXT_RUN = "next-run-began"
_WORK_LEFT = "work-left"

Observe = Callable[[Mapping[str, Sequence[str]]], ClusterState]
"""Looks at all hosts, and at these paths there."""


@dataclass(frozen=True)
class RestoreNote:
    """The newest note, merged from all hosts that have it."""

    stamp: str
    hosts: tuple[str, ...]
    """The hosts that have it: all, unless the run or its undo was interrupted."""
    done: bool
    """Whether the run has finished, including its ending (the clients, Patroni and so on)."""
    task: str = "restore"
    """The task that wrote it, a key of `TASKS`."""
    undo_cluster_id: int = 0
    """The id of the cluster that its undo puts in place; 0 if no undo has begun."""
    source: str = ""
    """The start of the backup's checksum, or the node whose data is recovered; empty if unknown."""
    cluster_id: int = 0
    """The id of the cluster that is built from `source`; 0 if unknown."""
    renaming_back: bool = False
    """Whether an undo by renames has begun. It builds no new cluster, so `undo_cluster_id` stays 0."""
    serving: bool = False
    """Whether the run, or its undo, has put its data in place, so that only its ending remains."""
    backup: str = ""
    """The name of the restored backup; empty if unknown."""
    next_run_began: bool = False
    """Whether a later run has begun. It replaces this note just before it changes any data."""
    work_left: bool = False
    """Whether the run is done, but has failed for an absent host or the like. A script may then try it again."""

    @property
    def switching(self) -> bool:
        """Whether the hosts may hold data of two clusters."""
        return not (self.serving or self.done)

    @property
    def is_undo(self) -> bool:
        return bool(self.undo_cluster_id) or self.renaming_back

    def without_undo(self) -> RestoreNote:
        """Return the note of the run itself, as if no undo had begun."""
        return replace(self, undo_cluster_id=0, renaming_back=False)

    def __str__(self) -> str:
        """Name the run by its start time."""
        run = f"the {TASKS[self.task]} that started on {self.began:%Y-%m-%d} at {self.began:%H:%M} UTC"
        return f"the undo of {run}" if self.is_undo else run

    @property
    def began(self) -> datetime:
        return time_of(self.stamp)

    @property
    def aside(self) -> str:
        """The folder in the data directory that has the data from before the run."""
        return f"{ASIDE}.{self.stamp}"

    def encode(self) -> bytes:
        """Encode the note for the hosts of a managed cluster. Every release skips the words that it does not know."""
        words = [self.task]
        if self.source:
            words.append(f"from={self.source}:{self.cluster_id:x}")
        if self.backup:
            words.append(f"backup={quote(untrusted.line(self.backup, most=100))}")
        if self.done:
            words.append("done")
        if self.undo_cluster_id:
            words.append(f"undone={self.undo_cluster_id:x}")
        if self.renaming_back:
            words.append("renaming-back")
        if self.serving:
            words.append("serving")
        if self.next_run_began:
            words.append(_NEXT_RUN)
        if self.work_left:
            words.append(_WORK_LEFT)
        return HostNote(self.stamp, tuple(words)).encode()


def describe_run(note: RestoreNote, now: datetime) -> str:
    """Name a run by its source and its age, so that the operator does not undo the wrong run."""
    source = ""
    if note.backup:
        source = f" of {note.backup}"
    elif note.source and note.task == "restore":
        source = f" of the backup whose SHA-256 begins with {note.source}"
    elif note.source:
        source = " from salvaged data" if note.source == SALVAGED else f" from the data of {note.source}"
    return f"the {TASKS[note.task]}{source}, which started {age(now - note.began)} ago"


def is_back(note: RestoreNote, state: ClusterState) -> bool:
    """Whether the old data is back on all hosts that had any.

    An undo writes a host's marker (its cluster ID) just before it puts the data back. So a marked host without data was
    interrupted at that point, unless the cluster has had a quorum since.
    """
    all_have_data = all(
        host.data is Data.MEMBER for host in state.hosts.values() if host.marker or host.installed
    )
    return marked_back(note, state) and (all_have_data or state.has_quorum)


def marked_back(note: RestoreNote, state: ClusterState) -> bool:
    """Whether all markers name the cluster that an undo puts in place."""
    marked = {host.marker.cluster_id for host in state.hosts.values() if host.marker}
    return note.undo_cluster_id != 0 and marked == {note.undo_cluster_id}


def read_note(cluster: ClusterSpec, state: ClusterState) -> RestoreNote | None:
    """Return the newest note; None if there is none, or if its run has ended. Needs `Layout.restore_note` observed."""
    files = {name: host.paths.get(cluster.paths.restore_note) for name, host in state.hosts.items()}
    texts = {name: file.text or "" for name, file in files.items() if file}
    members = [name for name, host in state.hosts.items() if host.marker]
    return _merge_notes(newest_notes(texts, members, len(cluster.nodes)))


def unfinished_note(cluster: ClusterSpec, state: ClusterState) -> RestoreNote | None:
    """Return the newest note unless it is done. Needs `Layout.restore_note` observed."""
    note = read_note(cluster, state)
    return None if note is None or note.done else note


def _merge_notes(notes: Mapping[str, HostNote]) -> RestoreNote | None:
    """Merge the notes of one run, from the hosts on which it has come furthest."""
    phase = max((note.phase for note in notes.values()), default=RunPhase.ENDED)
    if phase is RunPhase.ENDED:
        return None
    furthest = [note for note in notes.values() if note.phase is phase]
    words = [word for note in furthest for word in note.words]
    from_word = next(filter(None, map(_FROM.fullmatch, words)), None)
    undone_ids = [int(match[1], 16) for match in map(_UNDONE.fullmatch, words) if match]
    backup_word = next(filter(None, map(_BACKUP.fullmatch, words)), None)
    return RestoreNote(
        furthest[0].stamp,
        tuple(notes),
        done=phase is RunPhase.DONE,
        renaming_back="renaming-back" in words,
        task=next((word for word in words if word in TASKS), "restore"),
        undo_cluster_id=max(undone_ids, default=0),
        source=from_word["source"] if from_word else "",
        cluster_id=int(from_word["id"], 16) if from_word else 0,
        serving=phase is RunPhase.SERVING,
        backup=untrusted.line(unquote(backup_word[1]), most=100) if backup_word else "",
        next_run_began=_NEXT_RUN in words,
        work_left=phase is RunPhase.DONE and (_WORK_LEFT in words or len(furthest) < len(notes)),
    )


# -- what a restore has moved ----------------------------------------------------------------


@dataclass(frozen=True)
class MovedAside:
    """What a restore moved aside on one host."""

    had_data: bool
    cluster_id: int
    """The cluster id of the member that the host had; 0 if it had none."""
    started_empty: bool = False
    """Whether etcd has since made a new, empty member in its place. Our own unit prevents that."""


def read_moved_aside(cluster: ClusterSpec, note: RestoreNote, observe: Observe) -> dict[str, MovedAside]:
    """Return what each host has moved aside. A host where nothing was moved yet is left out."""
    place = f"{cluster.paths.data}/{note.aside}"
    member = f"{place}/member"
    whole = f"{place}/whole"  # `scripts/restore/swap.sh` creates it once all old data is moved aside
    identity = f"{place}/{IDENTITY}"
    state = observe(dict.fromkeys(note.hosts, (member, whole, identity)))
    if lost := {name: why for name, why in state.unreachable.items() if name in note.hosts}:
        raise Unreachable.unchanged("not every host could be checked", "run the task again", lost)
    paths_by_host = {name: state.hosts[name].paths for name in note.hosts}
    return {
        name: MovedAside(member in paths, _read_cluster_id(name, identity, paths.get(identity)))
        for name, paths in paths_by_host.items()
        if member in paths or whole in paths
    }


def _read_cluster_id(node: str, path: str, identity: PathState | None) -> int:
    if identity is None:
        return 0
    if identity.text is None:
        raise Refused.unchanged(
            f"{node}: cannot read {path}, which identifies the data next to it",
            f"run `sudo ls -ld {path}` on {node}: it must be a regular file with the same owner as the data",
        )
    try:
        return int(Identity.decode(identity.text.encode()).cluster_id, 16)
    except ValueError:
        return 0


# -- while the note is not done --------------------------------------------------------------


def notes_at_login(session: Session) -> dict[str, HostNote]:
    """Return the newest run's notes, as our own hosts had them at login. Hosts that did not answer are left out."""
    hosts = session.records.hosts
    texts = {name: host.restore_note for name, host in hosts.items() if host.restore_note}
    members = [name for name, host in hosts.items() if host.directory]  # those with etcd installed
    return newest_notes(texts, members, len(session.cluster.nodes))


def read_restore_note_at_login(session: Session) -> RestoreNote | None:
    return _merge_notes(notes_at_login(session))


def refuse_task(cluster: ClusterSpec, note: RestoreNote | None, policy: TaskPolicy) -> None:
    """Refuse a task that changes hosts while a note is switching."""
    if note and not policy.during_restore and policy.task != note.task:
        refuse_unfinished(cluster, note)


def refuse_unfinished(cluster: ClusterSpec, note: RestoreNote | None) -> None:
    if note is None or not note.switching:
        return
    message = Coded("restore-unfinished", f"{note} has not finished")
    if not has_store(cluster):  # an attached cluster has no `deploy`
        raise Refused.unchanged(message, unfinished(note).advice)
    path = cluster.paths.restore_note
    raise Refused.unchanged(
        message,
        f"{unfinished(note).advice}. If `start` refuses and asks for `deploy`, first run `sudo mv {path} {path}.aside` "
        "on every host. That keeps the current data, but `restore --undo` is then no longer possible",
    )


def unfinished(note: RestoreNote) -> Finding:
    """Name the commands that end an unfinished run; the first one loses no write."""
    problem = f"{note} has not finished"
    if note.serving:
        fix = run("start").which("does the remaining steps and keeps all writes")
        return Finding("restore-unfinished", f"{problem}: its data is in place", fix)
    if note.task != "restore" and not note.is_undo:
        fix = steps(
            advise_rerun(note), when("if the cluster is working", run("start").which("also finishes it"))
        )
    else:
        end = run("start").remark("to end it and keep the current data (`start -n` shows which data that is)")
        fix = end.or_else(advise_rerun(note))
    return Finding("restore-unfinished", problem, fix)


def finishing_task(cluster: ClusterSpec, note: RestoreNote) -> str:
    """Name the task that does what is left of a run whose data is in place."""
    return "deploy" if note.done and allows(cluster, "deploy") else "start"


def advise_rerun(note: RestoreNote) -> Fix:
    undo = run("restore", undo=True)
    if note.is_undo:
        return undo.remark("to finish it")
    if note.task == "restore":
        return by_hand("run the same restore command again to finish it").or_else(
            undo.remark("to put the old data back")
        )
    return run(note.task, node=note.source if note.source != SALVAGED else "").remark("to finish it")


def mixed_cluster_ids(cluster: ClusterSpec, state: ClusterState) -> dict[str, int]:
    """Return each host's cluster id if the hosts are marked for several clusters of this name; else nothing."""
    markers = {name: host.marker for name, host in state.hosts.items() if host.marker}
    marked = {name: marker.cluster_id for name, marker in markers.items() if marker.cluster == cluster.name}
    return marked if len(set(marked.values())) > 1 else {}
