"""Undo a restore by renaming the old directories back. Revisions go back with them: see `undo` for when this is used."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import replace
from datetime import UTC, datetime
from functools import partial
from itertools import chain

from ...desired.inventory.model import ClusterSpec
from ...engine.confirmation import confirm_and_execute
from ...engine.installation.choice import installation_of
from ...engine.installation.interface import Installation
from ...engine.rollout import restore_state
from ...engine.rollout.host_notes import stamp_of
from ...engine.rollout.restore_state import MovedAside, RestoreNote
from ...engine.session.consent import Consent
from ...engine.session.session import ConfirmedSession, Session
from ...errors import Failed, Refused
from ...observed.diagnosis.remedies import Remedy, wording_of
from ...observed.state import ClusterState, Data, quorum
from ...plan import conditions
from ...plan.step import Note, Plan, Stage
from ...plan.steps.data import ASIDE
from ...plan.steps.node import Remove, StartEtcd, WriteFiles
from ...plan.steps.restore import Places, PutBack
from ...values.dangers import Circumstance, Danger, Purpose
from ..attach.steps.api_server import StartApiServer
from ..backups.host_copies import read_moved_folders, recency
from ..backups.marking import mark_undone
from ..deploy.start_stop import plan_whole_start
from . import other_members, rebuild, revisions

_UNDONE = "-undone"
FROM_BACKUP = "find a backup from that time with `backup.list`, then run `restore --from BACKUP`"
REVISIONS_GO_BACK = Danger(Circumstance.REVISIONS_GO_BACK, f"revisions go back: {revisions.RESTART}")
NO_DATA_CHANGED = "that run had not changed any data yet"
SAME_DATA = "this run has replaced no data"


def undo_by_renames(
    session: Session, consent: Consent, why: str, check_old_keys: Callable[[str], Plan] = lambda why: Plan("")
) -> Plan:
    """Put the old directories back and start their members. `why` says what failed, if a rebuild was tried first.

    The refusals that nothing can mend come first: the advice of the others, such as to remove a member, must not be in vain.
    """
    installation, state = installation_of(session).for_rebuild()
    undo_plan = plan(installation, state, datetime.now(UTC)).then(check_old_keys(why))
    other_members.refuse_running(installation, state)
    if why:
        note = f"the previous data could not be rebuilt, so it is moved back as it is: {why}"
        undo_plan = replace(undo_plan, title=f"{undo_plan.title} by renaming directories")
        undo_plan = undo_plan.with_notes([note]).with_dangers([REVISIONS_GO_BACK])
    procedure = partial(_rename_and_start, undo_plan=undo_plan, undone=installation.read_note(state), why=why)
    # No canary (a client that keeps writing, to measure the disruption): this plan stops or starts all members.
    confirm_and_execute(installation.session, consent, undo_plan, state, procedure, canary=False)
    return undo_plan


def _rename_and_start(
    session: ConfirmedSession, undo_plan: Plan, undone: RestoreNote | None, why: str
) -> None:
    """Rename, and start the members if they can form a quorum. If not, end the restore's note: it would block `recover`."""
    *renames, mark_serving = undo_plan.stages  # the last stage must wait until the members have started
    if renames and undone:
        mark_undone(session, undone)
    if renames:
        session.execute(replace(undo_plan, stages=tuple(renames)))
        revisions.tell_restarts(session)
    if why:
        session.ui.tell(REVISIONS_GO_BACK)
    installation, state = installation_of(session).for_rebuild()
    members = [name for name, host in state.hosts.items() if host.data is Data.MEMBER]
    if len(members) >= quorum(len(state.hosts)):
        start = plan_whole_start(installation, state, session.certs.load())
        session.allowing(StartEtcd, StartApiServer).execute(start)
        session.execute(replace(undo_plan, stages=(mark_serving,)))
        return
    if note := installation.read_note(state):
        ending = installation.end_note(note.without_undo(), f"Give up {note}")
        session.allowing(WriteFiles, Remove).execute(replace(undo_plan, stages=(ending,)))
    raise Failed(
        f"the restore was undone, but no member was started: before the restore, {_who_had(members)} data of "
        f"{session.cluster.name}",
        "run `recover` to rebuild the cluster from the remaining data, or `restore --from latest` to use a backup",
    )


def plan(installation: Installation, state: ClusterState, at: datetime) -> Plan:
    """Stop all members and rename the directories back, if any was moved."""
    cluster = installation.cluster
    data_dir = installation.member(state, min(state.hosts)).data
    note = installation.read_note(state)
    if note is None:
        raise Refused.unchanged(
            f"no host of {cluster.name} has a record of a restore to undo",
            "if the last restore is undone already, the previous data is in use again: see `status`"
            f"{_advise_redo(installation.session, state)}",
        )
    nothing_to_move, caveat = NO_DATA_CHANGED, SAME_DATA
    if note.renaming_back:
        nothing_to_move, caveat = "an earlier undo has moved the previous data back already", ""
    note = note.without_undo()  # an interrupted undo starts again
    moved_aside = installation.moved_aside(note, state)
    _refuse_without_old_data(cluster, state, note, moved_aside)
    _refuse_losing_quorum(cluster, state, note, moved_aside)
    title = f"undo {note} in {cluster.name}"
    mark_serving = installation.mark_serving(replace(note, renaming_back=True))
    undoes = f"this undoes {restore_state.describe_run(note, at)}"
    if not moved_aside:
        return Plan(title, (mark_serving,), (undoes, nothing_to_move), caveat=caveat).as_outline()
    stages = (*_rename_stages(installation, state, note, at), mark_serving)
    danger = Danger(
        Purpose.LOSES_WRITES, f"all data written to {cluster.name} since that restore will be lost"
    )
    notes: tuple[str | Note, ...] = (
        Note.loss(f"all data written to {cluster.name} since {note} will be lost", restates=danger),
        "all members start with their previous data; the current data is moved aside to "
        f"{data_dir}/{ASIDE}.{_undone_stamp(at)}",
        *revisions.restart_notes(cluster),
    )
    return Plan(title, stages, (undoes, *notes), dangers=(danger,)).as_outline()


def _rename_stages(
    installation: Installation, state: ClusterState, note: RestoreNote, at: datetime
) -> Iterator[Stage]:
    yield from rebuild.trials(installation, state)
    yield installation.write_note(
        replace(note, done=False, serving=False, renaming_back=True), "Record that the undo has started"
    )
    yield from rebuild.stop(installation, state)
    steps = []
    for node in note.hosts:
        member = installation.member(state, node)
        places = Places(member.data, member.wal, member.config, note.stamp, _undone_stamp(at))
        steps.append(PutBack(node, places))
    yield Stage("Move the previous data back", tuple(steps), gate=conditions.none_runs(tuple(state.hosts)))


def _advise_redo(session: Session, state: ClusterState) -> str:
    """Name the restore that brings back what the last undo has replaced; empty if no host has that data."""
    folders = chain.from_iterable(read_moved_folders(session, state).values())
    undone = [folder for folder in folders if folder.name.endswith(_UNDONE)]
    if not undone:
        return ""
    newest = max(undone, key=lambda folder: (folder.name, recency(folder)))
    return f". If that undo was a mistake, run `restore --from {newest}`"


def _undone_stamp(at: datetime) -> str:
    return f"{stamp_of(at)}{_UNDONE}"


def _refuse_without_old_data(
    cluster: ClusterSpec, state: ClusterState, note: RestoreNote, moved_aside: Mapping[str, MovedAside]
) -> None:
    """Refuse if a host would stay in the restored cluster: it was added later, or its old data was removed."""
    present_ids = {name: host.marker.cluster_id for name, host in state.hosts.items() if host.marker}
    old_ids = {0, *(old.cluster_id for old in moved_aside.values())}  # 0: no cluster ID is known
    if moved_aside:
        staying = [name for name, id in present_ids.items() if id not in old_ids and name not in moved_aside]
    else:
        staying = [] if note.switching else list(state.hosts)  # finished: no host has its old data
    if not staying:
        return
    folders = (f"`restore --from {name}:{note.aside}`" for name, old in moved_aside.items() if old.had_data)
    fix = FROM_BACKUP
    if commands := " or ".join(folders):
        fix = f"run {commands}, which gives all members the previous data of that host. Or {FROM_BACKUP}"
    raise Refused.unchanged(
        f"there is no data from before the last restore of {cluster.name} on {', '.join(staying)}, which would stay in "
        "the restored cluster",
        fix,
    )


def _refuse_losing_quorum(
    cluster: ClusterSpec, state: ClusterState, note: RestoreNote, moved_aside: Mapping[str, MovedAside]
) -> None:
    """Refuse to replace a working cluster with old data that cannot form a quorum."""
    had_data = [
        name
        for name, host in state.hosts.items()
        if (moved_aside[name].had_data if name in moved_aside else host.data is Data.MEMBER)
    ]
    if len(had_data) >= quorum(len(state.hosts)):
        return
    leaves_no_data = not (note.switching or had_data)  # the restore has finished, and no host had data
    if not (state.has_quorum or leaves_no_data):  # the cluster is down anyway, so the undo costs no quorum
        return
    wording = wording_of(cluster, state)
    fix = "find another backup with `backup.list`, then run `restore --from BACKUP`"
    if had_data:
        fix += f"; to get the previous data back anyway, {wording.stop()}, then `restore --undo`"
    else:
        fix += f", or remove the cluster with {wording.say(Remedy.DESTROY)}"
    raise Refused.unchanged(
        f"before that restore, {_who_had(had_data)} data of {cluster.name}: an undo would leave the cluster without "
        "a quorum",
        fix,
    )


def _who_had(names: Sequence[str]) -> str:
    return f"only {', '.join(names)} had" if names else "no host had"
