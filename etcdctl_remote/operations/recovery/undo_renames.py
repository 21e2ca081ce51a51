"""Undo a restore by renaming the old directories back. Revisions go back with them: see `undo` for when this is used."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from datetime import UTC, datetime

from ...desired.inventory.model import ClusterSpec
from ...errors import Failed, Refused
from ...observed.diagnosis.remedies import Remedy, wording_of
from ...observed.state import ClusterState, Data, quorum
from ...plan import conditions
from ...plan.step import Plan, Stage
from ...plan.steps.api_server import StartApiServer
from ...plan.steps.data import ASIDE
from ...plan.steps.node import StartEtcd
from ...plan.steps.restore import Places, PutBack
from ...values.codes import Coded
from ..carry_out import announced, carry_out
from ..deploy.start_stop import plan_whole_start
from ..installation.choice import installation_of
from ..installation.interface import Installation
from ..rollout import restore_state
from ..rollout.restore_state import MovedAside, RestoreNote
from ..session.consent import Consent
from ..session.session import Session
from . import rebuild, revisions

WATCHERS = Coded("revisions-go-back", f"revisions go back: {revisions.RESTART}")


def undo_by_renames(session: Session, consent: Consent, why: str, notes: Sequence[str] = ()) -> Plan:
    """Put the old directories back and start their members. `why` says what failed, if a rebuild was tried first."""
    installation, state = installation_of(session).for_rebuild()
    todo = plan(installation, state, datetime.now(UTC)).with_notes(notes)
    if why:
        note = f"the previous data could not be rebuilt, so it is moved back as it is: {why}"
        todo = replace(todo, title=f"{todo.title} by renaming directories")
        todo = todo.with_notes([note]).with_dangers([WATCHERS])
    carry_out(
        installation.session, consent, todo, state, lambda ready: _execute(ready, todo, why), canary=False
    )
    return todo


def _execute(session: Session, todo: Plan, why: str) -> None:
    """Rename, start the members if they can form a quorum, and delete the note."""
    *back, forget = todo.stages
    if back:
        session.execute(replace(todo, stages=tuple(back)))
        revisions.tell_restarts(session)
    installation, state = installation_of(session).for_rebuild()
    members = [name for name, host in state.hosts.items() if host.data is Data.MEMBER]
    if serves := len(members) >= quorum(len(state.hosts)):
        start = plan_whole_start(installation, state, session.certs.held())
        announced(session, StartEtcd, StartApiServer).execute(start)
    session.execute(replace(todo, stages=(forget,)))
    if why:
        session.ui.tell(WATCHERS)
    if not serves:
        raise Failed(
            f"the restore was undone, but no member was started: before the restore, {_who_had(members)} data of "
            f"{session.cluster.name}",
            "run `recover` to rebuild the cluster from the remaining data, or `restore --from latest` to use a backup",
        )


def plan(installation: Installation, state: ClusterState, at: datetime) -> Plan:
    """Stop all members and rename the directories back, if any was moved. The note is deleted last."""
    cluster = installation.cluster
    data = installation.member(state, min(state.hosts)).data
    note = installation.read_note(state)
    if note is None:
        raise Refused(
            f"no host of {cluster.name} has a record of a restore to undo; nothing was changed",
            "if the last restore is undone already, the previous data is in use again: see `status`. If that undo was a "
            f"mistake, run `restore --from FILE` with a copy of `{data}/{ASIDE}.*-undone/member/snap/db`",
        )
    nothing_to_move = "that run had not changed any data yet"
    if note.renaming_back:
        nothing_to_move = "an earlier undo has moved the previous data back already"
    note = note.without_undo()  # an interrupted undo starts again
    kept = installation.moved_aside(note, state)
    _refuse_staying(cluster, state, note, kept)
    _refuse_worse(cluster, state, note, kept)
    stages = (
        *(_back(installation, state, note, at) if kept else ()),
        installation.delete_note(note, f"Delete the record of {note}, once all members are healthy"),
    )
    notes = (
        f"all data written to {cluster.name} since {note} will be lost",
        f"all members start with their previous data; the current data is moved aside to {data}/{ASIDE}.{_made(at)}",
        *revisions.restart_notes(cluster),
    )
    return Plan(
        f"undo {note} in {cluster.name}",
        stages,
        notes if kept else (nothing_to_move,),
        dangers=(
            Coded("loses-writes", f"all data written to {cluster.name} since that restore will be lost"),
        ),
    )


def _back(
    installation: Installation, state: ClusterState, note: RestoreNote, at: datetime
) -> Iterator[Stage]:
    yield from rebuild.trials(installation, state)
    yield installation.write_note(
        replace(note, done=False, renaming_back=True), "Record that the undo has started"
    )
    yield from rebuild.stop(installation, state)
    steps = []
    for node in note.hosts:
        member = installation.member(state, node)
        steps.append(PutBack(node, Places(member.data, member.wal, member.config, note.stamp, _made(at))))
    yield Stage("Move the previous data back", tuple(steps), gate=conditions.none_runs(tuple(state.hosts)))


def _made(at: datetime) -> str:
    return f"{restore_state.stamp_of(at)}-undone"


def _refuse_staying(
    cluster: ClusterSpec, state: ClusterState, note: RestoreNote, kept: Mapping[str, MovedAside]
) -> None:
    """Refuse if a host would stay in the restored cluster: it was added later, or its old data was removed."""
    marked = {name: host.marker.cluster_id for name, host in state.hosts.items() if host.marker}
    theirs = {0, *(one.cluster_id for one in kept.values())}
    extra = (
        state.hosts
        if note.done and not kept
        else {name for name, id in marked.items() if kept and id not in theirs}
    )
    names = [name for name in state.hosts if name in extra and name not in kept]
    who = ", ".join(names)
    fix = (
        f"take {who} out of the inventory and run `restore --undo`. Then put {who} back in, and run "
        "`replace-node --name NODE` for each"
    )
    if names:
        raise Refused(
            f"there is no data from before the last restore of {cluster.name} on {who}, which would stay in the restored "
            "cluster; nothing was changed",
            fix
            if 2 * len(names) < len(state.hosts)
            else "find a backup from that time with `backup.list`, then run `restore --from BACKUP`",
        )


def _refuse_worse(
    cluster: ClusterSpec, state: ClusterState, note: RestoreNote, kept: Mapping[str, MovedAside]
) -> None:
    """Refuse to replace a working cluster with old data that cannot form a quorum."""
    had = [
        name
        for name, host in state.hosts.items()
        if (kept[name].member if name in kept else host.data is Data.MEMBER)
    ]
    if len(had) >= quorum(len(state.hosts)) or not (state.has_quorum or (note.done and not had)):
        return
    say = wording_of(cluster, state).say
    raise Refused(
        f"before that restore, {_who_had(had)} data of {cluster.name}: an undo would leave the cluster without a quorum; "
        "nothing was changed",
        "find another backup with `backup.list`, then run `restore --from BACKUP`"
        + (
            f"; to get the previous data back anyway, {say(Remedy.STOP_ALL)}, then `restore --undo`"
            if had
            else f", or remove the cluster with {say(Remedy.DESTROY)}"
        ),
    )


def _who_had(names: Sequence[str]) -> str:
    return f"only {', '.join(names)} had" if names else "no host had"
