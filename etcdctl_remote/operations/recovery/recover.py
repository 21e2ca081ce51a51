"""Rebuild a cluster from the data of one member, when a majority of the members have permanently lost their data.

Dangers, and what is done about them:

- The quorum may not be lost, or only for a while. Then the task is refused, and the message names the right task.
- The chosen member may be behind. All copies of the data are ranked and shown (`observed/data/copies.py`). If a backup is
  newer than every member, the task is refused unless the operator names a member.
- The best member may be damaged. Then it is salvaged: see `from_damaged.py`.
- The survivors may hold different data. Then the operator must choose with `--node`.
- The cluster may be split. Then the operator must choose too, and the other sides are saved as backups.
- The attempt may damage the last data. Only a copy is started; the original is moved aside at the end.
- `--force-new-cluster` drops acknowledged writes that the member did not yet know to be committed. The copy's whole log
  is marked as committed first.
- The lost members may only be unreachable, and still run. The task is refused if one responds; the plan names the others.
- The run may be interrupted. The next run starts from the same data, or only finishes it if the new cluster is up.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from pathlib import Path

from ...backups.spool import refuse_full
from ...desired.inventory.model import ClusterSpec
from ...engine.carry_out import carry_out
from ...engine.installation.choice import installation_of
from ...engine.installation.interface import Installation
from ...engine.rollout.checks.quota import refuse_beyond_quota
from ...engine.rollout.restore_state import SALVAGED, RestoreNote
from ...engine.session.consent import Consent
from ...engine.session.session import Session
from ...errors import Failed, Refused, unchanged
from ...observed.data.copies import CopyRanking, DataCopy
from ...observed.diagnosis import data_loss
from ...observed.diagnosis.best_copy import cluster_size, command_for, describe, start_is_enough
from ...observed.diagnosis.remedies import Remedy, wording_of
from ...observed.diagnosis.split import describe_split
from ...observed.state import ClusterState, Data, HostState, quorum
from ...plan import conditions
from ...plan.step import Detail, LossNote, Plan, Stage
from ...plan.steps.recover import Unreadable
from ...values.codes import Coded
from ...values.quantities import counted
from ..backups import newer_data
from ..backups.best_member import choose_member, newer_backup, refuse_older
from ..backups.copy_survey import CopySurvey
from ..backups.damaged_members import SalvageRequest
from ..backups.surviving_logs import (
    Survivor,
    choose,
    furthest,
    keep_agreeing_logs,
    read_logs,
    same_cluster,
)
from ..patroni import old_keys
from ..patroni.rebuild_pause import Pause
from . import other_members, rebuild, resume, revisions
from .from_damaged import recover_salvaged, salvage_for_rebuild
from .hints import UNDO_HINT, hint_on_failure
from .other_sides import Side, find_sides, save_sides
from .rebuild import Rebuild
from .release import refuse_newer_data

SNAPSHOT = "recovered.db"


@dataclass(frozen=True)
class Choice:
    """Whose data the new cluster gets, and what is given up."""

    logs: Mapping[str, Survivor]
    best: Survivor
    named: bool = False
    """Whether the operator has chosen `best` with `--node`."""
    sides: Sequence[Side] = ()
    apart: Sequence[str] = ()
    """The members that the ranking has put into other histories."""

    @property
    def given_up(self) -> list[str]:
        """The members of other histories. Their logs cannot be compared with the chosen one."""
        return list(dict.fromkeys((*(side.node for side in self.sides), *self.apart)))


def recover(
    session: Session,
    consent: Consent,
    folder: Path,
    node: str = "",
    *,
    salvage: bool = False,
    partial: bool = False,
) -> Plan:
    """Rebuild the cluster from the data of `node`, or of the member with the newest log.

    With `salvage`, the data counts as damaged although no failed start shows that.
    """
    installation, in_place = installation_of(session).for_rebuild()
    cluster = installation.cluster
    note = installation.unfinished(in_place)
    if note and in_place.has_quorum and _agrees_with_source(node, note):
        return resume.finish(session, consent, note)
    # After an interrupted run, `state` shows the data that this `earlier` run has moved aside.
    earlier, state = resume.find_data_to_recover(installation, in_place)

    survey = _survey_copies(session, state, folder, node)
    salvage = salvage or (earlier is not None and earlier.source == SALVAGED)
    if not (salvage or node) and start_is_enough(cluster, state, survey.ranking):
        refuse_startable(cluster, state)
    if consent.dry_run and state.unreachable:
        return _plan_without_hosts(session, survey)
    installation.refuse_unrestorable(in_place)
    other_members.refuse_running(installation, state)
    request = SalvageRequest("recover --salvage" if salvage else "recover", node, partial, consent.dry_run)
    best = choose_member(survey, request)
    copies = _compare_with_backups(survey.ranking, best, named=bool(node or partial))
    if salvage or best.damaged:
        job, member = salvage_for_rebuild(installation, survey, best, request)
        revision = member.result.proof.content.revision
        copies = _compare_with_backups(survey.ranking, best, revision, named=bool(node or partial))
        return recover_salvaged(session, consent, replace(job, earlier=earlier), member, copies)

    choice = _choose_survivor(survey, best, named=bool(node))
    job = _build_job(installation.with_release(state, dry_run=consent.dry_run), state, choice.best, folder)
    job = replace(job, earlier=earlier)
    size = cluster_size(cluster, state, survey.ranking)
    recovery = plan(job, choice, loss_note(state, size, choice)).then(copies)
    carry_out(
        session, consent, recovery, state, lambda ready: execute(ready, recovery, job, choice), canary=False
    )
    return recovery


def _survey_copies(session: Session, state: ClusterState, folder: Path, node: str) -> CopySurvey:
    """Refuse a cluster with a quorum, unless the operator names a member with data that this quorum has lost."""
    ahead = newer_data.members_ahead(session, state, state.hosts)
    if not ahead:
        refuse_quorum(session.cluster, state, node)
    anew = state.hosts.keys() - set(ahead) if ahead else ()
    survey = CopySurvey(session, state, read_logs(session, state), folder, anew)
    if ahead and node not in ahead:
        raise unchanged(Refused(newer_data.describe_ahead(ahead), newer_data.advise(survey.ranking)))
    return survey


def _compare_with_backups(
    ranking: CopyRanking, member: DataCopy, revision: int | None = None, *, named: bool
) -> Plan:
    """Return the part of the plan that lists all copies. Refuse if a backup is newer, unless the member was `named`."""
    backup = newer_backup(ranking, member, revision)
    if not named:
        refuse_older(ranking, member, backup)
    notes = (
        (LossNote(f"{describe(backup)} is newer: to use it, run {command_for(backup)}"),) if backup else ()
    )
    return Plan("", notes=notes, copies=ranking)


def _agrees_with_source(node: str, note: RestoreNote) -> bool:
    """Whether the operator's `--node`, if any, asks for no other data than the interrupted run has used."""
    return note.source in ("", SALVAGED) or node in ("", note.source)


def _choose_survivor(survey: CopySurvey, best: DataCopy, *, named: bool) -> Choice:
    """Take the `best` member's log. If nobody has named it and its keys differ from a majority's, take theirs."""
    session = survey.session
    state = survey.state
    logs = survey.logs
    if named:
        log = choose(session.cluster, state, logs, best.name)
    else:
        sound = [copy.name for copy in survey.ranking.history_of(best) if copy.is_member and not copy.damaged]
        log = furthest(keep_agreeing_logs(session, state, {name: logs[name] for name in sound}))
    refuse_beyond_quota(session.cluster, log.node, log.size)
    related = {copy.name for copy in survey.ranking.history_of(best)}
    sides = find_sides(session, state, logs, log.node)
    return Choice(logs, log, named=named, sides=sides, apart=sorted(logs.keys() - related))


def _build_job(installation: Installation, state: ClusterState, best: Survivor, folder: Path) -> Rebuild:
    """Describe the cluster that is built from a survivor's data. Refused if the inventory's etcd cannot read it."""
    keys = old_keys.on_host(installation.session, best.node, state.installed[best.node].data)
    refuse_newer_data(installation.cluster, state, best.node, keys.cluster.minor)
    at = datetime.now(UTC)
    return Rebuild(
        "recover",
        installation,
        state,
        folder / SNAPSHOT,
        command=revisions.restore_command_with_bump(installation.cluster, state, None, at),
        at=at,
        origin=best.node,
        pause=Pause(keys, {}, folder),
    )


def plan(job: Rebuild, choice: Choice, cost: str) -> Plan:
    """Show every log and which one is used. The members stop first, so that no log grows during the copy."""
    chosen = choice.best.node
    notes = [*log_notes(job.state, choice.logs, chosen)]
    if job.pause and job.pause.old.revision is not None:
        notes.append(f"the database file of {chosen} has {counted(job.pause.old.count, 'key')}")
    notes += [side.describe(job.cluster, chosen) for side in choice.sides]
    recovery = Plan(
        f"{job.task} {job.cluster.name} from {chosen}",
        (
            *_before_stop(job, choice),
            *rebuild.stop(job.installation, job.state),
            *_after_stop(job, choice.best),
        ),
        (*notes, cost, rebuild.undo_note(job), *rebuild.lost_undo_notes(job)),
        dangers=(Coded("rebuilds", cost),),
    )
    return rebuild.with_warnings(job, recovery)


def _before_stop(job: Rebuild, choice: Choice) -> tuple[Stage, ...]:
    def still_no_quorum(state: ClusterState) -> str | None:
        # A silent member is no obstacle if it cannot be in a quorum, or if the operator has named the node. A quorum
        # that the plan has seen has lost the cluster's history.
        counts_as_down = not state.has_quorum and (choice.named or not _may_serve_unseen(state))
        if (counts_as_down or job.state.has_quorum) and not state.unreachable:
            return None
        return conditions.no_quorum(state)

    return (
        *rebuild.begin(job),
        *rebuild.trials(job.installation, job.state),
        *rebuild.tools(job),
        replace(rebuild.write_note_stage(job), gate=still_no_quorum),
    )


def _after_stop(job: Rebuild, best: Survivor) -> tuple[Stage, ...]:
    return (
        Stage(f"Copy the data of {best.node}", (rebuild.copy_data_step(job, job.state, best),)),
        *rebuild.prepare(job),
        rebuild.swap(job),
        *rebuild.start(job),
        job.installation.mark_serving(job.note),
    )


def execute(session: Session, recovery: Plan, job: Rebuild, choice: Choice) -> None:
    """Record the run on the hosts, rebuild the cluster from the chosen data, and check that every member has it."""
    refuse_full(job.snapshot.parent, choice.best.size)
    job = job.with_certificates()
    sound = set(data_loss.with_data(job.state)) - set(choice.given_up)
    sound_logs = {name: log for name, log in choice.logs.items() if name in sound}
    with rebuild.cleanup_on_failure(session, job):
        session.execute(replace(recovery, stages=_before_stop(job, choice)))
        with hint_next_best(sound_logs, choice.best), hint_on_failure(UNDO_HINT):
            session.execute(replace(recovery, stages=tuple(rebuild.stop(job.installation, job.state))))
            best = _recheck_choice(session, job.state, choice)
            saved_sides = save_sides(job.installation.session, job.state, choice.sides, job.note.aside)
            rebuild.switch_and_verify(session, job, replace(recovery, stages=_after_stop(job, best)))
    for side in saved_sides:
        session.ui.warn(
            f"any writes that only {side.node} took are not in the cluster yet. {side.advice(job.cluster)}"
        )


def _recheck_choice(session: Session, state: ClusterState, choice: Choice) -> Survivor:
    """Read the logs again, because members take writes until they stop, and return the chosen one.

    Failed if another log has grown since the plan was made, and is now newer than the chosen one.
    """
    logs = read_logs(session, state)
    best = choose(session.cluster, state, logs, choice.best.node)
    for name, planned in choice.logs.items():
        if name in logs and name not in choice.given_up and logs[name].rank > max(best.rank, planned.rank):
            raise Failed(
                f"the log of {name} has grown since the plan was made, and is newer than that of {best.node}. All "
                "members are stopped, with their data",
                f"run `recover --node {name}`",
                rerun=True,
            )
    return best


@contextmanager
def hint_next_best(logs: Mapping[str, Survivor], best: Survivor) -> Iterator[None]:
    """If the chosen data is damaged, name the next best: the same command again would fail the same way."""
    try:
        yield
    except Unreadable as problem:
        other_logs = {name: log for name, log in same_cluster(logs, best).items() if name != best.node}
        problem.hint = (
            "run `recover --salvage` to get back what is sound; or restore a backup with "
            "`restore --from latest`"
        )
        if other_logs:
            next_best = furthest(other_logs)
            problem.hint = (
                f"run `recover --node {next_best.node}` to use the data of {next_best.node}, up to "
                f"entry {next_best.tail.index}; or {problem.hint}"
            )
        raise


def _plan_without_hosts(session: Session, survey: CopySurvey) -> Plan:
    """Show the copies in a dry run that cannot reach every host."""
    state = survey.state
    notes = list(log_notes(state, survey.logs))
    give_up_host = wording_of(session.cluster).say(Remedy.GIVE_UP_HOST)
    notes += [f"{name} is unreachable; if it is lost for good, {give_up_host}" for name in state.unreachable]
    title = f"recover {session.cluster.name}"
    return Plan(
        title, notes=tuple(notes), left_out=tuple(state.unreachable), incomplete=True, copies=survey.ranking
    )


def log_notes(state: ClusterState, logs: Mapping[str, Survivor], chosen: str = "") -> Iterator[str]:
    """Say what is left on each host."""
    for name, host in state.hosts.items():
        yield Detail(f"{name}: {_describe_data(host, logs.get(name))}{', chosen' if name == chosen else ''}")


def _describe_data(host: HostState, log: Survivor | None) -> str:
    if log:
        return f"{log}, but its data is damaged" if data_loss.describe_damage(host) else str(log)
    return "its log could not be read" if host.data is Data.MEMBER else f"no data ({host.data})"


def refuse_quorum(cluster: ClusterSpec, state: ClusterState, node: str = "") -> None:
    """Refuse if the cluster has a quorum. Unless a `node` is named, also refuse if it is split or may have a quorum."""
    if state.has_quorum:
        raise Refused(
            f"{cluster.name} has a quorum, so there is nothing to recover; nothing was changed",
            "to replace a lost member, use `replace-node --name NODE`; to go back to a backup, use `restore --from latest`",
        )
    if node:
        return
    if split := describe_split(state):
        raise unchanged(Refused("only you know whose data is right", split))
    if silent := _may_serve_unseen(state):
        raise Refused(
            f"etcd runs on {', '.join(silent)}, but does not report whether {cluster.name} has a quorum; nothing was "
            "changed",
            "see `health` and `logs`. If the other members are lost for good, `recover --node NODE` rebuilds the cluster "
            "from the data of that node",
        )


def _may_serve_unseen(state: ClusterState) -> list[str]:
    """Name the silent members that may be in a quorum: all but those that never had data, or have damaged data."""
    hosts = (state.hosts[name] for name in state.uncertain)
    return [
        host.node
        for host in hosts
        if (host.marker or host.data is Data.MEMBER) and not data_loss.describe_damage(host)
    ]


def refuse_startable(cluster: ClusterSpec, state: ClusterState) -> None:
    """Refuse if a majority has its data."""
    name = cluster.name
    size = data_loss.voter_count(cluster, state)
    voters = data_loss.voters_with_data(state)
    if len(voters) >= quorum(size):
        if data_loss.majority_readdressed(cluster, state):
            advice = data_loss.advise_start(cluster, state)
        else:
            advice = (
                "run `start`. If the members do not start (`logs` shows why), `recover --node N` rebuilds the cluster "
                "from the data of node N"
            )
        raise Refused(
            f"{len(voters)} of {size} members of {name} still have their data, which is enough for a quorum: there is "
            "nothing to recover; nothing was changed",
            advice,
        )


def loss_note(state: ClusterState, size: int, choice: Choice) -> str:
    """Say which writes will be lost, or may be. The confirmation shows this."""
    best = choice.best
    after = f"after entry {best.tail.index} of {best.node} ({best.written:%Y-%m-%d %H:%M:%S} UTC)"
    logs = {name: log for name, log in same_cluster(choice.logs, best).items() if name not in choice.given_up}
    newest = furthest(logs)
    if newest.rank > best.rank:
        holders = " and ".join(sorted(name for name, log in logs.items() if log.rank == newest.rank))
        missing_entries = newest.tail.index - best.tail.index
        last_term, _ = newest.rank
        amount = (
            f"log entries: {missing_entries}"
            if missing_entries > 0
            else f"log entries of the later term {last_term}"
        )
        if data_loss.describe_damage(state.hosts[newest.node]):
            fix = f"its data is damaged, but `recover --node {newest.node}` may keep them"
        else:
            fix = f"to keep them, run `recover --node {newest.node}`"
        return f"writes {after} will be lost, although they are still on {holders} ({amount}); {fix}"
    if choice.given_up:
        given_up = " or ".join(choice.given_up)
        return (
            f"the cluster keeps only the data of {best.node}, and loses the writes that only {given_up} took"
        )
    return f"any writes that the other {counted(size - 1, 'member')} acknowledged {after} will be lost"
