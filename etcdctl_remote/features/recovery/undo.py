"""Undo the last restore: bring back the data from before it.

Dangers, and what is done about them:

- Writes since the restore are lost to the cluster. They are moved aside; the plan says so, and the operator must confirm
  with the cluster's name.
- Watchers miss changes if revisions go back, and API servers serve deleted data from their caches. So the old directories
  are not renamed back: the data of the old member with the newest log is restored with higher revisions.
- That restore needs free space, and old data that can be read. It is prepared while the restored cluster still runs. If
  it fails, a second plan renames the directories back (`undo_renames`), and says which clients must restart.
- The operator may mean a later run that stopped before it changed any data. Then only its preparation is undone.
- The run may be interrupted. The next run starts again from the old data, or only finishes if all hosts have it in place.

Renames are also used if the old data has no majority, or if etcd cannot raise revisions and the data needs no change.
"""

from collections import Counter
from collections.abc import Mapping
from dataclasses import replace
from datetime import UTC, datetime
from functools import partial
from pathlib import Path

from ...desired.etcd import versions
from ...desired.inventory.abilities import allows
from ...desired.inventory.model import ClusterSpec
from ...engine.confirmation import confirm_and_execute
from ...engine.installation.choice import installation_of
from ...engine.installation.interface import Installation
from ...engine.rollout.checks.release import member_versions
from ...engine.rollout.host_notes import stamp_of
from ...engine.rollout.restore_state import MovedAside, RestoreNote, describe_run, is_back, marked_back
from ...engine.session.cache import spool_dir
from ...engine.session.consent import Consent
from ...engine.session.session import ConfirmedSession, Session
from ...errors import Failed, Refused
from ...local.spool import refuse_full
from ...observed.diagnosis.remedies import Remedy, wording_of
from ...observed.state import ClusterState, quorum
from ...plan.quorum_gate import Risk
from ...plan.step import Note, Plan, Stage
from ...plan.steps.data import ASIDE
from ...values.dangers import Circumstance, Danger, Purpose
from ..backups.marking import mark_undone
from ..backups.steps.recover import Unreadable
from ..backups.surviving_logs import Survivor, furthest, keep_agreeing_logs, read_logs
from ..patroni import old_keys
from ..patroni.old_keys import OldKeys
from ..patroni.rebuild_pause import Pause, changed_leaders, stale_leaders
from . import other_members, rebuild, resume, revisions
from .hints import hint_on_failure
from .rebuild import Rebuild
from .undo_renames import FROM_BACKUP, NO_DATA_CHANGED, SAME_DATA, undo_by_renames


def undo(session: Session, consent: Consent, folder: Path) -> Plan:
    """Bring back the data that the last restore moved aside."""
    installation, state = installation_of(session).for_rebuild()
    cluster = installation.cluster
    installation.refuse_unrestorable(state)
    note = installation.read_note(state)  # the hosts' record of the last restore or recovery
    if note and note.next_run_began:  # a later run stopped before it changed any data
        return _undo_preparation(installation, consent, note, state)
    if note and _is_undone(session, note, state):
        return resume.finish(session, consent, note)
    old_state = old_members(state, note, installation.moved_aside(note, state)) if note else None
    if note is None or old_state is None:  # no record, or no majority has old data
        return undo_by_renames(session, consent, why="")

    at = datetime.now(UTC)
    old_data = _read_old_data(session, old_state, note)
    _refuse_newer(cluster, state, note, old_data)
    pause = Pause.of(session, lambda: old_data, folder)
    command = revisions.restore_command_with_bump(cluster, state, revision=None, at=at)
    job = Rebuild(
        note.task,
        installation,
        state,
        snapshot=folder / "undone.db",
        command=command,
        at=at,
        interrupted_run=note,  # even if it has finished: the undo keeps that run's directory of old data
        backup=note.backup,
        pause=pause,
    )
    return _rebuild_old_data(session, consent, job, old_state, pause)


def _rebuild_old_data(
    session: Session, consent: Consent, job: Rebuild, old_state: ClusterState, pause: Pause
) -> Plan:
    """Restore the old data with higher revisions. Where that is of no use or fails, rename it back."""
    check = partial(_check_old_keys, job, pause)
    fall_back_to_renames = partial(undo_by_renames, job.installation.session, consent, check_old_keys=check)
    if not (revisions.can_raise(job.cluster.version) or _old_data_needs_edits(job, pause)):
        return fall_back_to_renames(why="")
    logs = read_logs(session, old_state)
    _refuse_unread(job.cluster, old_state, logs)
    try:
        logs = keep_agreeing_logs(session, old_state, logs)
    except Refused as disputed:  # each member gets its own data back
        return fall_back_to_renames(why=disputed.what)
    other_members.refuse_running(job.installation, job.state)  # last, because it advises removing a member

    job = replace(job, installation=job.installation.with_release(job.state, dry_run=consent.dry_run))
    undo_plan = plan(job, old_state, furthest(logs))

    def prepare_and_switch(session: ConfirmedSession) -> Plan:
        signed_job = job.with_certificates()
        if failure := _prepare(session, signed_job, old_state, logs):
            return fall_back_to_renames(why=failure)
        mark_undone(job.installation.session, job.interrupted_run or job.note)
        with hint_on_failure():
            rebuild.switch_and_verify(session, signed_job, replace(undo_plan, stages=_switch(signed_job)))
        return undo_plan

    # No canary (a client that keeps writing, to measure the disruption): all members stop anyway.
    executed = confirm_and_execute(session, consent, undo_plan, job.state, prepare_and_switch, canary=False)
    return executed.result if executed else undo_plan


def describe_success(undo_plan: Plan) -> str:
    """Say which data the cluster has after an undo."""
    if undo_plan.caveat:
        return f"{undo_plan.caveat}. Next: `health`"
    return "the cluster runs with the data from before the restore. Next: `health`, `backup`"


def _undo_preparation(
    installation: Installation, consent: Consent, note: RestoreNote, state: ClusterState
) -> Plan:
    """Undo a run that stopped before it changed any data. The `note` is still that of the run before it."""
    session = installation.session
    stages = (
        rebuild.clean_up(installation, state),
        installation.write_note(
            replace(note, next_run_began=False), "Record that nothing is left of that run"
        ),
    )
    notes = (
        "this undoes the last restore or recovery, which was interrupted",
        NO_DATA_CHANGED,
        f"a further `restore --undo` would reach {describe_run(note, datetime.now(UTC))}",
    )
    title = f"undo the preparation of new data in {session.cluster.name}"
    undo_plan = Plan(title, stages, notes, caveat=SAME_DATA).as_outline()
    confirm_and_execute(session, consent, undo_plan, state, canary=False)
    return undo_plan


def _prepare(
    session: ConfirmedSession, job: Rebuild, old_state: ClusterState, logs: Mapping[str, Survivor]
) -> str:
    """Restore the old data beside the present data. Return an empty string, or why that has failed.

    After such a failure the caller falls back to renames. But damaged data raises `Unreadable`: renames would not help.
    """
    refuse_full(job.snapshot.parent, max(log.database_bytes for log in logs.values()))
    session.execute(Plan(_title(job), tuple(rebuild.trials(job.installation, job.state))))
    try:
        with rebuild.cleanup_on_failure(session, job):
            session.execute(Plan(_title(job), tuple(rebuild.tools(job))))
            _copy_newest_data(session, job, old_state, logs)
            session.execute(Plan(_title(job), tuple(rebuild.prepare(job))))
    except Unreadable:
        raise
    except (Failed, Refused) as problem:
        return "; ".join(f"{name}: {message}" for name, message in problem.by_host.items()) or problem.message
    return ""


def _is_undone(session: Session, note: RestoreNote, state: ClusterState) -> bool:
    """Whether an earlier undo has put the old data back on all hosts.

    If the cluster has had a leader since, a host without data is ignored: it has lost its data after that undo.
    """
    if note.is_undo and note.serving:
        return True
    return marked_back(note, state) and (is_back(note, state) or resume.had_leader(session, state))


def old_members(
    state: ClusterState, note: RestoreNote, moved_aside: Mapping[str, MovedAside]
) -> ClusterState | None:
    """Return the old cluster's members with their old data; None if they are no majority, so renames are needed."""
    id_counts = Counter(old.cluster_id for old in moved_aside.values() if old.had_data)
    commonest_id = max(id_counts, key=lambda candidate: id_counts[candidate], default=0)
    if id_counts[commonest_id] < quorum(len(state.hosts)):
        return None
    members = {
        name: old for name, old in moved_aside.items() if old.had_data and old.cluster_id == commonest_id
    }
    return resume.with_old_data(state, note, members).among(members)


def plan(job: Rebuild, old_state: ClusterState, best: Survivor) -> Plan:
    """Prepare the old data while the restored cluster serves; then stop all members, swap, and start all."""
    cluster = job.cluster
    stages = (
        *rebuild.trials(job.installation, job.state),
        *rebuild.tools(job),
        _copy_stage(job, old_state, best),
        *rebuild.prepare(job),
        *_switch(job),
    )
    revisions_raised = (
        "revisions continue above all earlier ones, so clients that watch keys will reload them"
    )
    notes = (
        f"this undoes {describe_run(job.interrupted_run or job.note, job.at)}",
        Note.loss(
            f"{cluster.name} is unavailable to all clients for some seconds, while it switches to the prepared data",
            restates=Risk.OUTAGE.value,
        ),
        Note.loss(
            f"{_describe_loss(job)}; the current data is moved aside to "
            f"{job.members[best.node].data}/{ASIDE}.{stamp_of(job.at)}-undone",
            restates=_describe_loss(job),
        ),
        next(revisions.restart_notes(cluster), revisions_raised),  # the warning, if they are not raised
    )
    undo_plan = Plan(_title(job), stages, notes, dangers=(Danger(Purpose.LOSES_WRITES, _describe_loss(job)),))
    return rebuild.with_warnings(job, undo_plan)


def _switch(job: Rebuild) -> tuple[Stage, ...]:
    note = replace(job.note, undo_cluster_id=job.cluster_id)
    return (
        job.installation.write_note(note, "Record that the undo has started"),
        *rebuild.stop(job.installation, job.state),
        rebuild.swap(job, suffix="undone"),
        *rebuild.start(job),
        job.installation.mark_serving(note),
    )


def _check_old_keys(job: Rebuild, pause: Pause, why: str) -> Plan:
    """Return the notes and dangers of the unchanged data.

    Refused if the cluster would not work with it, or if Patroni is seen to change its primary.
    """
    session = job.installation.session
    if outdated := _why_outdated(job, pause.old):
        raise Refused.unchanged(
            f"the previous data could not be rebuilt: {why}. It cannot be moved back as it is, because "
            f"{outdated}",
            f"fix that, then run the task again. Or {FROM_BACKUP}",
        )
    present_scopes = pause.read_again() or pause.present_scopes
    harm = [f"{scope} may promote a replica" for scope in present_scopes.values() if scope.members]
    if pause.old.scopes and not present_scopes:
        restored = old_keys.newest(session, {node: (member.data,) for node, member in job.members.items()})
        harm += changed_leaders(pause.old, restored)
    if harm:
        raise Refused.unchanged(
            f"the previous data could not be rebuilt: {why}. If it is moved back as it is, {'; '.join(harm)}",
            "fix that. Or stop Patroni on all hosts, and let etcd run until Patroni's keys have expired. Then run the "
            "task again",
        )
    dangers = (Danger(Circumstance.STALE_LEADER, note.text) for note in stale_leaders(pause.old))
    return Plan("", notes=tuple(pause.old.notes(with_patroni=True))).with_dangers(dangers)


def _why_outdated(job: Rebuild, old: OldKeys) -> str:
    """Say why the old data would leave the cluster without a quorum, or these tasks without a login."""
    if gone := old.cluster.peer_urls - _peer_urls(job):
        return f"it lists members that the inventory lacks: {', '.join(sorted(gone))}"
    if any(version.minor < old.cluster.minor for version in member_versions(job.cluster, job.state).values()):
        return f"etcd 3.{old.cluster.minor} wrote it, and members have an older version"
    if rebuild.needs_login(job.cluster, old):
        return "it may have an older root password, with which no task could log in"
    return ""


def _old_data_needs_edits(job: Rebuild, pause: Pause) -> bool:
    """Whether the old data has Patroni's keys, other members than the inventory, or a password that may be outdated."""
    old = pause.old
    has_other_members = old.cluster.peer_urls and old.cluster.peer_urls != _peer_urls(job)
    return bool(
        old.scopes or pause.present_scopes or has_other_members or rebuild.needs_login(job.cluster, old)
    )


def _peer_urls(job: Rebuild) -> set[str]:
    return {url for member in job.members.values() for url in member.peer_urls}


def _read_old_data(session: Session, old_state: ClusterState, note: RestoreNote) -> OldKeys:
    """Read the old database. Refuse an unreadable one: if the members were downgraded since, they might not start."""
    data_dirs = {node: config.data for node, config in old_state.installed.items()}
    old = old_keys.newest(session, {node: (data,) for node, data in data_dirs.items()})
    if old.revision is None and not note.switching:  # no downgrade happens in an unfinished restore
        raise Refused.unchanged(
            "no database from before the restore could be downloaded and read, so it is unknown whether the members "
            "would start with it",
            "check that etcd's user can read member/snap/db in these directories, and that it fits into "
            f"{spool_dir()} on this computer. If it is damaged, {FROM_BACKUP}",
            data_dirs,
        )
    return old


def _refuse_newer(cluster: ClusterSpec, state: ClusterState, note: RestoreNote, old: OldKeys) -> None:
    """Refuse old data that the inventory's version cannot read."""
    if old.cluster.minor <= cluster.version.minor:
        return
    line = f"3.{old.cluster.minor}"  # a release line, such as "3.6"
    ready_for_upgrade = not note.switching and state.serving.keys() == state.hosts.keys()
    if line not in versions.minor_versions():
        fix = FROM_BACKUP
    elif ready_for_upgrade or not allows(cluster, "upgrade"):
        fix = f"{wording_of(cluster).say(Remedy.UPGRADE, version=versions.newest(line))} first"
    else:
        fix = f'set `version: "{versions.newest(line)}"` in the inventory, then run the task again: it installs that version'
    raise Refused.unchanged(
        f"the previous data was written by etcd {line}, so etcd {cluster.version} cannot start with it", fix
    )


def _title(job: Rebuild) -> str:
    return f"undo {job.note} in {job.cluster.name}"


def _describe_loss(job: Rebuild) -> str:
    return f"all data written to {job.cluster.name} since {job.note} will be lost"


def _copy_stage(job: Rebuild, old_state: ClusterState, log: Survivor) -> Stage:
    return Stage(f"Copy the previous data of {log.node}", (rebuild.copy_data_step(job, old_state, log),))


def _copy_newest_data(
    session: ConfirmedSession, job: Rebuild, old_state: ClusterState, logs: Mapping[str, Survivor]
) -> None:
    """Snapshot the old member with the newest log. If it is damaged, try the next one.

    Stop when no majority is left: only a majority is sure to have every write.
    """
    best = furthest(logs)
    try:
        session.execute(Plan(_title(job), (_copy_stage(job, old_state, best),)))
    except Unreadable as problem:
        other_logs = {name: log for name, log in logs.items() if name != best.node}
        if len(other_logs) < quorum(len(job.cluster.nodes)):
            problem.hint = FROM_BACKUP
            raise
        session.ui.tell(f"{problem.message}; using the data of {furthest(other_logs).node} instead")
        _copy_newest_data(session, job, old_state, other_logs)


def _refuse_unread(cluster: ClusterSpec, old_state: ClusterState, logs: Mapping[str, Survivor]) -> None:
    """Refuse to choose unless a majority of the logs could be read: fewer may lack acknowledged writes."""
    unread = {name: config.data for name, config in old_state.installed.items() if name not in logs}
    if len(logs) >= quorum(len(cluster.nodes)):
        return
    raise Refused.unchanged(
        "the logs from before the restore could not be read on a majority of the hosts",
        "the reason is shown above. If permission is denied, run `sudo chown -R --reference=DIR DIR` on that host, with "
        "the directory listed here as DIR",
        unread,
    )
