"""Rebuild a cluster from the data of one member, when a majority of the members have permanently lost their data.

Dangers, and what is done about them:

- The quorum may not be lost, or only for a while. Then the task is refused, and the message names the right task.
- The chosen member may be behind. Every log is read from its disk and shown; of those whose data is not damaged, the
  newest by raft's rule is used.
- The survivors may hold different data. Then the operator must choose with `--node`.
- The attempt may damage the last data. Only a copy is started; the original is moved aside at the end.
- `--force-new-cluster` drops acknowledged writes that the member did not yet know to be committed. The copy's whole log
  is marked as committed first.
- The lost members may only be unreachable, and still run. The task is refused if one responds; the plan names the others.
- The run may be interrupted. The next run starts from the same data, or only finishes it if the new cluster is up.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path

from ...backups.spool import refuse_full
from ...desired.inventory.model import ClusterSpec
from ...errors import Refused, unchanged
from ...observed.diagnosis import data_loss
from ...observed.diagnosis.split import describe_split
from ...observed.state import ClusterState, Data, HostState, quorum
from ...plan import conditions
from ...plan.step import Plan, Stage
from ...plan.steps.recover import Unreadable
from ...values.codes import Coded
from ...values.quantities import counted
from ..auth import tokens
from ..backups.surviving_logs import (
    Survivor,
    choose,
    furthest,
    read_logs,
    refuse_mixed,
    same_cluster,
    snapshot_step,
    without_odd,
)
from ..carry_out import carry_out
from ..clients import old_keys
from ..clients.pause_patroni import Pause
from ..consent import Consent
from ..rollout import apply
from ..rollout.checks.quota import refuse_beyond_quota
from ..rollout.checks.safety import refuse_unrestorable
from ..rollout.desired_state import DesiredState
from ..rollout.plan_notes import with_unsigned
from ..rollout.restore_state import mark_done, unfinished, write_note
from ..rollout.stability import settled
from ..session import Session, resolved
from . import other_members, rebuild, resume, revisions
from .other_sides import Side, find_sides, save_sides
from .rebuild import Rebuild
from .verify_members import verify_members

SNAPSHOT = "recovered.db"


def recover(session: Session, consent: Consent, folder: Path, node: str = "") -> Plan:
    """Rebuild the cluster from the data of `node`, or of the member with the newest log."""
    cluster = resolved(session.cluster)
    want = DesiredState(cluster, session.certs.prepare())
    in_place = apply.observe(session, want)
    if in_place.has_quorum and (note := unfinished(cluster, in_place)):
        session.ui.tell(f"{note} was interrupted, but {cluster.name} has a quorum: this run only finishes it")
        return resume.finish(session, consent)
    # After an interrupted run, `now` shows the data that this `earlier` run has moved aside.
    earlier, now = resume.data_to_recover(session, in_place)

    split = describe_split(now)
    if split and not node:
        raise unchanged(Refused("only you know whose data is right", split))
    if not split:
        refuse_quorum(cluster, now)
    refuse_startable(cluster, now, node)
    if consent.dry_run and now.unreachable:
        return _what_is_left(session, now)
    refuse_unrestorable(want, in_place)
    other_members.refuse_running(session, cluster, now)
    logs = read_logs(session, now)
    best = best_log(session, now, logs, node)
    refuse_beyond_quota(cluster, best.node, best.size)

    want = apply.with_archives(session, want, now, dry_run=consent.dry_run)
    at = datetime.now(UTC)
    sides = find_sides(session, now, logs, best.node)
    cost = loss_note(cluster, now, logs, best, sides)
    command = revisions.restore_command_with_bump(cluster, now, None, at)
    pause = Pause(old_keys.on_host(session, best.node, now.installed[best.node].data), {}, folder)
    job = Rebuild("recover", want, now, folder / SNAPSHOT, command, at, earlier, pause=pause)
    todo = plan(job, logs, best, cost).with_notes((*pause.notes(), *tokens.rebuild_notes(session)))
    todo = todo.with_notes(side.describe(cluster, best.node) for side in sides)

    def run(session: Session) -> None:
        with hint_next_best(
            cluster, {name: logs[name] for name in data_loss.with_data(now) if name in logs}, best
        ):
            execute_and_verify(session, todo, job, best, sides)

    carry_out(session, consent, todo, now, run, canary=False)
    return todo


def best_log(session: Session, now: ClusterState, logs: Mapping[str, Survivor], node: str) -> Survivor:
    """Return the log of `node`, or else the newest of those whose data is sound and agrees."""
    if node:
        return choose(session.cluster, now, logs, node)
    best_undamaged(session.cluster, now, logs)  # refuses if the logs cannot be compared
    return furthest(without_odd(session, now, {name: logs[name] for name in data_loss.with_data(now)}))


def best_undamaged(cluster: ClusterSpec, now: ClusterState, logs: Mapping[str, Survivor]) -> Survivor:
    """Choose among the members that can start. The plan says if a damaged one has a longer log."""
    refuse_mixed(cluster, logs)
    sound = replace(now, hosts={name: now.hosts[name] for name in data_loss.with_data(now)})
    return choose(cluster, sound, {name: log for name, log in logs.items() if name in sound.hosts}, "")


def plan(job: Rebuild, logs: Mapping[str, Survivor], best: Survivor, cost: str) -> Plan:
    """Show every log and which one is used."""
    notes = (
        *log_notes(job.now, logs, best.node),
        cost,
        *other_members.notes(job.cluster, job.now),
        *revisions.implausible_notes(job.now, job.at),
        rebuild.undo_note(job),
    )
    title = f"{job.task} {job.cluster.name} from {best.node}"
    return with_unsigned(
        Plan(
            title,
            (*_stop_stages(job), *_rebuild_stages(job, best)),
            notes,
            dangers=(Coded("rebuilds", cost),),
        ),
        job.want,
    )


def _stop_stages(job: Rebuild) -> tuple[Stage, ...]:
    """Stop the members first, so that the log does not change while it is copied."""
    cluster = job.cluster
    return (
        replace(
            write_note(cluster, job.note, "Record where the current data will be kept"),
            gate=None if describe_split(job.now) else conditions.no_quorum,
        ),
        *rebuild.stop(cluster, job.now),
    )


def _rebuild_stages(job: Rebuild, best: Survivor) -> tuple[Stage, ...]:
    cluster = job.cluster
    return (
        Stage(f"Copy the data of {best.node}", (snapshot_step(cluster, job.now, best, job.snapshot),)),
        *rebuild.prepare(job),
        rebuild.swap(job),
        rebuild.start(job),
        mark_done(cluster, job.note),
    )


def execute_and_verify(
    session: Session, todo: Plan, job: Rebuild, best: Survivor, sides: Sequence[Side] = ()
) -> None:
    """Record the run on the hosts, rebuild the cluster from `best`, and check that every member has that data."""
    refuse_full(job.snapshot.parent, best.size)
    job = rebuild.with_certificates(session, job)
    note, *stop = _stop_stages(job)
    session.execute(replace(todo, stages=(note,)))
    with rebuild.hint_on_failure(rebuild.undo_hint(job.cluster)), rebuild.cleanup_on_failure(session):
        session.execute(replace(todo, stages=tuple(stop)))
        save_sides(session, job.now, sides)
        # A side of a split cluster takes writes until it stops.
        best = choose(job.cluster, job.now, read_logs(session, job.now), best.node)
        after = session.execute(replace(todo, stages=_rebuild_stages(job, best)))
        verify_members(session, after or settled(session), None, ())
    revisions.tell_restarts(session)


@contextmanager
def hint_next_best(cluster: ClusterSpec, logs: Mapping[str, Survivor], best: Survivor) -> Iterator[None]:
    """If the chosen data is damaged, name the next best: the same command again would fail the same way."""
    try:
        yield
    except Unreadable as problem:
        others = {name: log for name, log in same_cluster(logs, best).items() if name != best.node}
        problem.hint = f"restore a backup with `restore --from latest --confirm {cluster.name}`"
        if others:
            next_ = furthest(others)
            problem.hint = (
                f"run `recover --node {next_.node} --confirm {cluster.name}` to use the data of {next_.node}, up to "
                f"entry {next_.tail.index}; or {problem.hint}"
            )
        raise


def _what_is_left(session: Session, now: ClusterState) -> Plan:
    """Show the logs in a dry run that cannot reach every host."""
    logs = read_logs(session, now)
    notes = list(log_notes(now, logs))
    notes += [
        f"{name} is unreachable; if it is lost for good, {data_loss.INSTEAD}" for name in now.unreachable
    ]
    title = f"recover {session.cluster.name}"
    return Plan(title, notes=tuple(notes), left_out=tuple(now.unreachable), incomplete=True)


def log_notes(now: ClusterState, logs: Mapping[str, Survivor], chosen: str = "") -> Iterator[str]:
    """Say what is left on each host."""
    for name, host in now.hosts.items():
        yield f"{name}: {_has(host, logs.get(name))}{', chosen' if name == chosen else ''}"


def _has(host: HostState, log: Survivor | None) -> str:
    if log:
        return f"{log}, but its data is damaged" if data_loss.describe_damage(host) else str(log)
    return "its log could not be read" if host.data is Data.MEMBER else f"no data ({host.data})"


def refuse_quorum(cluster: ClusterSpec, now: ClusterState) -> None:
    """Refuse if the cluster has a quorum, or may have one."""
    name = cluster.name
    if now.has_quorum:
        raise Refused(
            f"{name} has a quorum, so there is nothing to recover; nothing was changed",
            "to replace a lost member, use `replace-node --name NODE`; to go back to a backup, use `restore --from latest`",
        )
    if now.uncertain:
        raise Refused(
            f"etcd runs on {', '.join(now.uncertain)}, but does not report whether {name} has a quorum; nothing was "
            "changed",
            "see `health` and `logs`. If the other members are lost for good, run `stop` first",
        )


def refuse_startable(cluster: ClusterSpec, now: ClusterState, node: str) -> None:
    """Refuse if no data is left, or if a majority has its data and the operator named no `node`."""
    name, size = cluster.name, now.size(len(cluster.nodes))
    alive = data_loss.with_data(now)
    if len(alive) >= quorum(size) and not node:
        raise Refused(
            f"{len(alive)} of {size} members of {name} still have their data, which is enough for a quorum: there is "
            "nothing to recover; nothing was changed",
            data_loss.advise_start(cluster, now)
            if data_loss.majority_readdressed(cluster, now)
            else "run `start`. If the members do not start (`logs` shows why), `recover --node N` rebuilds the cluster "
            "from the data of node N",
        )
    if not (alive or node or now.unreachable):
        raise Refused(
            f"no host has any usable data of {name}; nothing was changed",
            "restore a backup with `restore --from latest`",
        )


def loss_note(
    cluster: ClusterSpec,
    now: ClusterState,
    logs: Mapping[str, Survivor],
    best: Survivor,
    sides: Sequence[Side] = (),
) -> str:
    """Say which writes will be lost, or may be. The confirmation shows this."""
    after = f"after entry {best.tail.index} of {best.node} ({best.written:%Y-%m-%d %H:%M:%S} UTC)"
    apart = [side.node for side in sides]
    logs = {name: log for name, log in same_cluster(logs, best).items() if name not in apart}
    last = furthest(logs)
    if last.rank > best.rank:
        having = " and ".join(sorted(name for name, one in logs.items() if one.rank == last.rank))
        more = last.tail.index - best.tail.index
        many = f"log entries: {more}" if more > 0 else f"log entries of the later term {last.rank[0]}"
        fix = (
            "its data is damaged"
            if data_loss.describe_damage(now.hosts[last.node])
            else f"to keep them, run `recover --node {last.node}`"
        )
        return f"writes {after} will be lost, although they are still on {having} ({many}); {fix}"
    if apart:
        return f"the cluster keeps only the data of {best.node}, and loses the writes that only {' or '.join(apart)} took"
    size = now.size(len(cluster.nodes))
    return f"any writes that the other {counted(size - 1, 'member')} acknowledged {after} will be lost"
