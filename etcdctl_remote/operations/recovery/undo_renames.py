"""Undo a restore by renaming the old directories back. Revisions go back with them: see `undo` for when this is used."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from datetime import UTC, datetime

from ...desired.inventory.model import ClusterSpec
from ...errors import Failed, Refused
from ...observed.state import ClusterState, Data, quorum
from ...plan import gates
from ...plan.step import Plan, Stage
from ...plan.steps.node import ASIDE
from ...plan.steps.restore import Places, PutBack
from ..consent import Consent
from ..deploy.start_stop import plan_start
from ..ownership import restore_note_path
from ..rollout import apply
from ..rollout.desired_state import DesiredState
from ..rollout.restore_state import (
    MovedAside,
    Observe,
    RestoreNote,
    delete_notes,
    moved_aside,
    read_note,
    stamp_of,
    write_note,
)
from ..session import Session
from . import rebuild, revisions

WATCHERS = f"revisions go back: {revisions.RESTART}"


def undo_by_renames(session: Session, consent: Consent, want: DesiredState, why: str) -> Plan:
    """Put the old directories back and start their members. `why` says what failed, if a rebuild was tried first."""
    cluster = want.cluster
    todo = plan(cluster, apply.observe(session, want), session.observe, datetime.now(UTC))
    cost = f"all that was written to {cluster.name} since that restore is lost to it"
    if why:
        notes = (*todo.notes, f"what was kept is put back as it is, not made anew: {why}", WATCHERS)
        todo, cost = replace(todo, title=f"{todo.title} by renames", notes=notes), f"{cost}; {WATCHERS}"
    if not consent.given_by_name(todo, consent.confirm, cluster.name, cost):
        return todo

    *back, forget = todo.stages
    if back:
        session.execute(replace(todo, stages=tuple(back)))
        revisions.tell_restarts(session)
    now = apply.observe(session, want)
    members = [name for name, host in now.hosts.items() if host.data is Data.MEMBER]
    if serves := len(members) >= quorum(len(now.hosts)):
        session.execute(plan_start(cluster, now, want.generation))
    session.execute(replace(todo, stages=(forget,)))
    if why:
        session.ui.tell(WATCHERS)
    if not serves:
        raise Failed(
            f"all is as it was before the restore: {_who_had(members)} data of {cluster.name}, and nobody was started",
            "`recover` makes a cluster of what is left, `restore` of a backup",
        )
    return todo


def plan(cluster: ClusterSpec, now: ClusterState, observe: Observe, at: datetime) -> Plan:
    """Stop all members and rename the directories back, if any was moved; the note goes last."""
    note = read_note(cluster, now)
    if note is None:
        raise Refused(
            f"no host of {cluster.name} keeps anything from before a restore; nothing was changed",
            f"its note would be {restore_note_path(cluster)} there. What was undone just now serves again: `status`. "
            "Was that the mistake? `restore --from FILE` takes a copy of "
            f"`{cluster.paths.data}/{ASIDE}.*-undone/member/snap/db`",
        )
    note = replace(note, undone=0)  # one that was cut off is begun anew
    kept = moved_aside(cluster, note, observe)
    _refuse_staying(cluster, now, note, kept)
    _refuse_worse(cluster, now, note, kept)
    stages = (
        *(_back(cluster, now, note, at) if kept else ()),
        delete_notes(cluster, note, f"Forget {note} once all serve"),
    )
    notes = (
        f"all that was written to {cluster.name} since {note} is lost to it",
        f"all start with what they had; what the restore made is kept in {cluster.paths.data}/{ASIDE}.{_made(at)}",
        *revisions.restart_notes(cluster),
    )
    return Plan(
        f"undo {note} in {cluster.name}",
        stages,
        notes if kept else ("it had changed nothing yet",),
        named=True,
    )


def _back(cluster: ClusterSpec, now: ClusterState, note: RestoreNote, at: datetime) -> Iterator[Stage]:
    places = Places(cluster.paths.data, cluster.paths.wal or "", cluster.paths.config, note.stamp, _made(at))
    yield from rebuild.stop(cluster, now)
    if note.done:
        yield write_note(cluster, replace(note, done=False), "Note that it is being undone")
    back = tuple(PutBack(name, places) for name in note.hosts)
    yield Stage("Put back what was there", back, gate=gates.nobody_runs(tuple(now.hosts)))


def _made(at: datetime) -> str:
    return f"{stamp_of(at)}-undone"


def _refuse_staying(
    cluster: ClusterSpec, now: ClusterState, note: RestoreNote, kept: Mapping[str, MovedAside]
) -> None:
    """Refuse where hosts would stay in the cluster that was restored: they came since, or what they kept was removed."""
    marked = {name: host.marker.cluster_id for name, host in now.hosts.items() if host.marker}
    theirs = {0, *(one.cluster_id for one in kept.values())}
    strays = (
        now.hosts
        if note.done and not kept
        else {name for name, id in marked.items() if kept and id not in theirs}
    )
    names = [name for name in now.hosts if name in strays and name not in kept]
    who = ", ".join(names)
    way = f"take {who} out of the inventory, `restore --undo`, put it in again, and `replace-node` it"
    if names:
        raise Refused(
            f"nothing from before the last restore of {cluster.name} is left on {who}, which would stay in the cluster that "
            "was restored; nothing was changed",
            way if 2 * len(names) < len(now.hosts) else "`restore` a backup of that time: `backup.list`",
        )


def _refuse_worse(
    cluster: ClusterSpec, now: ClusterState, note: RestoreNote, kept: Mapping[str, MovedAside]
) -> None:
    """Refuse to take away what serves where what was there before could not."""
    had = [
        name
        for name, host in now.hosts.items()
        if (kept[name].member if name in kept else host.data is Data.MEMBER)
    ]
    if len(had) >= quorum(len(now.hosts)) or not (now.has_quorum or (note.done and not had)):
        return
    raise Refused(
        f"before that restore {_who_had(had)} data of {cluster.name}: an undo would only stop what serves; "
        "nothing was changed",
        "`restore` another backup (`backup.list`)"
        + (
            "; to have that data in place all the same, `stop` first, then `restore --undo`"
            if had
            else ", or `destroy`"
        ),
    )


def _who_had(names: Sequence[str]) -> str:
    return f"only {', '.join(names)} had" if names else "nobody had"
