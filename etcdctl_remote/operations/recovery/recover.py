"""Rebuild a cluster from the data of one member, when a majority of the members have permanently lost their data.

Dangers, and what is done about them:

- The quorum may not be lost, or only for a while. Then the task is refused, and the message names the right task.
- The chosen member may be behind. Every log is read from its disk and shown; of those whose data is not damaged, the
  newest by raft's rule is used.
- No member may be sound. Then the best one is salvaged: see `from_damaged.py`.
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
from ...observed.diagnosis import data_loss
from ...observed.diagnosis.remedies import Remedy, wording_of
from ...observed.diagnosis.split import describe_split
from ...observed.state import ClusterState, Data, HostState, quorum
from ...plan import conditions
from ...plan.step import Plan, Stage
from ...plan.steps.recover import Unreadable
from ...values.codes import Coded
from ...values.quantities import counted
from ..backups.damaged_members import SalvageRequest
from ..backups.surviving_logs import (
    Survivor,
    choose,
    furthest,
    keep_agreeing_logs,
    read_logs,
    refuse_mixed,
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

    refuse_quorum(cluster, state, node)
    continues_salvage = earlier is not None and earlier.source == SALVAGED
    salvage = salvage or continues_salvage or data_loss.needs_salvage(state, node)
    if not salvage:
        refuse_startable(cluster, state, node)
    if consent.dry_run and state.unreachable:
        return _plan_with_logs_only(session, state)
    installation.refuse_unrestorable(in_place)
    other_members.refuse_running(installation, state)
    if salvage:
        request = SalvageRequest("recover --salvage", node, partial, consent.dry_run)
        job, member = salvage_for_rebuild(installation, state, folder, request)
        return recover_salvaged(session, consent, replace(job, earlier=earlier), member)

    choice = _choose_survivor(session, state, node)
    job = _build_job(installation.with_release(state, dry_run=consent.dry_run), state, choice.best, folder)
    job = replace(job, earlier=earlier)
    recovery = plan(job, choice, loss_note(cluster, state, choice.logs, choice.best, choice.sides))
    carry_out(
        session, consent, recovery, state, lambda ready: execute(ready, recovery, job, choice), canary=False
    )
    return recovery


def _agrees_with_source(node: str, note: RestoreNote) -> bool:
    """Whether the operator's `--node`, if any, asks for no other data than the interrupted run has used."""
    return note.source in ("", SALVAGED) or node in ("", note.source)


def _choose_survivor(session: Session, state: ClusterState, node: str) -> Choice:
    logs = read_logs(session, state)
    best = best_log(session, state, logs, node)
    refuse_beyond_quota(session.cluster, best.node, best.size)
    return Choice(logs, best, named=bool(node), sides=find_sides(session, state, logs, best.node))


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


def best_log(session: Session, state: ClusterState, logs: Mapping[str, Survivor], node: str) -> Survivor:
    """Return the log of `node`, or else the newest of those whose data is sound and agrees."""
    if node:
        return choose(session.cluster, state, logs, node)
    choose_undamaged(session.cluster, state, logs)  # refuses if the logs cannot be compared
    sound_logs = {name: logs[name] for name in data_loss.with_data(state)}
    return furthest(keep_agreeing_logs(session, state, sound_logs))


def choose_undamaged(cluster: ClusterSpec, state: ClusterState, logs: Mapping[str, Survivor]) -> Survivor:
    """Choose the newest log among the members whose data is not damaged. Refused if the logs cannot be compared."""
    refuse_mixed(cluster, logs)
    sound_state = replace(state, hosts={name: state.hosts[name] for name in data_loss.with_data(state)})
    sound_logs = {name: log for name, log in logs.items() if name in sound_state.hosts}
    return choose(cluster, sound_state, sound_logs, node="")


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
        # A silent member is no obstacle if it cannot be in a quorum, or if the operator has named the node.
        counts_as_down = not state.has_quorum and (choice.named or not _may_serve_unseen(state))
        if counts_as_down and not state.unreachable:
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
    sound_logs = {name: choice.logs[name] for name in data_loss.with_data(job.state) if name in choice.logs}
    with rebuild.cleanup_on_failure(session, job):
        session.execute(replace(recovery, stages=_before_stop(job, choice)))
        with hint_next_best(sound_logs, choice.best), hint_on_failure(UNDO_HINT):
            session.execute(replace(recovery, stages=tuple(rebuild.stop(job.installation, job.state))))
            best = _recheck_choice(session, job.state, choice)
            saved_sides = save_sides(job.installation.session, job.state, choice.sides)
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
    side_nodes = {side.node for side in choice.sides}
    for name, planned in choice.logs.items():
        if name in logs and name not in side_nodes and logs[name].rank > max(best.rank, planned.rank):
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


def _plan_with_logs_only(session: Session, state: ClusterState) -> Plan:
    """Show the logs in a dry run that cannot reach every host."""
    logs = read_logs(session, state)
    notes = list(log_notes(state, logs))
    give_up_host = wording_of(session.cluster).say(Remedy.GIVE_UP_HOST)
    notes += [f"{name} is unreachable; if it is lost for good, {give_up_host}" for name in state.unreachable]
    title = f"recover {session.cluster.name}"
    return Plan(title, notes=tuple(notes), left_out=tuple(state.unreachable), incomplete=True)


def log_notes(state: ClusterState, logs: Mapping[str, Survivor], chosen: str = "") -> Iterator[str]:
    """Say what is left on each host."""
    for name, host in state.hosts.items():
        yield f"{name}: {_describe_data(host, logs.get(name))}{', chosen' if name == chosen else ''}"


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


def refuse_startable(cluster: ClusterSpec, state: ClusterState, node: str) -> None:
    """Refuse if no data is left, or if a majority has its data and the operator named no `node`."""
    name = cluster.name
    size = data_loss.voter_count(cluster, state)
    voters = data_loss.voters_with_data(state)
    if len(voters) >= quorum(size) and not node:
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
    if not (data_loss.with_data(state) or node or state.unreachable):
        raise Refused(
            f"no host has any usable data of {name}; nothing was changed",
            "restore a backup with `restore --from latest`",
        )


def loss_note(
    cluster: ClusterSpec,
    state: ClusterState,
    logs: Mapping[str, Survivor],
    best: Survivor,
    sides: Sequence[Side] = (),
) -> str:
    """Say which writes will be lost, or may be. The confirmation shows this."""
    after = f"after entry {best.tail.index} of {best.node} ({best.written:%Y-%m-%d %H:%M:%S} UTC)"
    side_nodes = [side.node for side in sides]
    logs = {name: log for name, log in same_cluster(logs, best).items() if name not in side_nodes}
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
            fix = "its data is damaged, but `recover --salvage` may keep them"
        else:
            fix = f"to keep them, run `recover --node {newest.node}`"
        return f"writes {after} will be lost, although they are still on {holders} ({amount}); {fix}"
    if side_nodes:
        given_up = " or ".join(side_nodes)
        return (
            f"the cluster keeps only the data of {best.node}, and loses the writes that only {given_up} took"
        )
    size = state.size(len(cluster.nodes))
    return f"any writes that the other {counted(size - 1, 'member')} acknowledged {after} will be lost"
