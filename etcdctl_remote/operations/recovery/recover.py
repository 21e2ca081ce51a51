"""Rebuild a cluster from the data of one member, when a majority of the data is lost for good.

Dangers, and what is done about them:

- The quorum may not be lost, or not for good. Then the task is refused, and the right one is named.
- The chosen member may be behind. Every log is read from its disk and shown; the furthest by raft's rule is taken.
- The attempt may damage the last data. Only a copy is started; the original is moved aside at the end.
- `--force-new-cluster` drops acknowledged writes that the member did not yet know to be committed. The copy's whole log
  is marked as committed first.
- The lost members may only be out of reach, and serve on. The task is refused if one answers; the plan names the others.
- The run may be cut off. The next one starts from the same data, or only ends it if the new cluster serves.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path

from ...backups.spool import refuse_full
from ...desired.inventory.model import ClusterSpec
from ...errors import Refused
from ...observed.data_loss import INSTEAD, advise_start, majority_readdressed
from ...observed.state import ClusterState, Data, HostState, quorum
from ...plan import gates
from ...plan.step import Plan, Stage
from ...plan.steps.recover import Unreadable
from ..consent import Consent
from ..rollout import apply
from ..rollout.desired_state import DesiredState
from ..rollout.plan_notes import with_unsigned
from ..rollout.quota_checks import refuse_beyond_quota
from ..rollout.restore_state import mark_done, unfinished, write_note
from ..rollout.safety_checks import refuse_unrestorable
from ..session import Session, resolved
from . import other_members, rebuild, resume, revisions
from .rebuild import Rebuild
from .surviving_logs import Survivor, choose, furthest, read_logs, same_cluster, snapshot_step
from .verify_members import verify_members

SNAPSHOT = "recovered.db"


def recover(session: Session, consent: Consent, folder: Path, node: str = "") -> Plan:
    """Make every member serve what `node` holds, or the member whose log goes furthest."""
    cluster = resolved(session.cluster)
    want = DesiredState(cluster, session.prepare())
    in_place = apply.observe(session, want)
    if in_place.has_quorum and (note := unfinished(cluster, in_place)):
        session.ui.tell(f"{note} was cut off, and {cluster.name} serves: this run ends it")
        return resume.finish(session, consent)
    # After an interrupted run, `now` shows the data that this `earlier` run has moved aside.
    earlier, now = resume.data_to_recover(session, in_place)

    refuse_quorum(cluster, now)
    refuse_startable(cluster, now, node)
    if consent.dry_run and now.unreachable:
        return _what_is_left(session, now)
    refuse_unrestorable(want, in_place)
    other_members.refuse_running(session, cluster, now)
    logs = read_logs(session, now)
    best = choose(cluster, now, logs, node)
    refuse_beyond_quota(cluster, best.node, best.size)

    want = apply.with_archives(session, want, now, dry_run=consent.dry_run)
    at, cost = datetime.now(UTC), loss_note(cluster, now, logs, best)
    command = revisions.restore_command_with_bump(cluster, now, None, at)
    job = Rebuild("recover", want, now, folder / SNAPSHOT, command, at, earlier)
    todo = plan(job, logs, best, cost)

    if consent.given_by_name(todo, consent.confirm, cluster.name, cost):
        with hint_next_best(cluster, logs, best):
            execute_and_verify(session, todo, job, best)
    return todo


def plan(job: Rebuild, logs: Mapping[str, Survivor], best: Survivor, cost: str) -> Plan:
    """Show every log and which one is taken."""
    hosts = job.now.hosts.items()
    notes = (
        *(f"{name}: {_has(host, logs.get(name))}{', taken' * (name == best.node)}" for name, host in hosts),
        cost,
        *other_members.notes(job.cluster, job.now),
        *revisions.implausible_notes(job.now, job.at),
        rebuild.undo_note(job),
    )
    title = f"{job.task} {job.cluster.name} from {best.node}"
    return with_unsigned(Plan(title, _stages(job, best), notes, named=True), job.want)


def _stages(job: Rebuild, best: Survivor) -> tuple[Stage, ...]:
    """Stop the members first, so that the log does not change while it is copied."""
    cluster = job.cluster
    return (
        replace(write_note(cluster, job.note, "Note what is kept"), gate=gates.no_quorum),
        *rebuild.stop(cluster, job.now),
        Stage(f"Take out what {best.node} holds", (snapshot_step(cluster, job.now, best, job.snapshot),)),
        rebuild.prepare(job),
        rebuild.swap(job),
        rebuild.start(job),
        mark_done(cluster, job.note),
    )


def execute_and_verify(session: Session, todo: Plan, job: Rebuild, best: Survivor) -> None:
    """Note the run on the hosts, rebuild the cluster from `best`, and check that every member serves it."""
    refuse_full(job.snapshot.parent, best.size)
    note, *change = _stages(rebuild.with_certificates(session, job), best)
    session.execute(replace(todo, stages=(note,)))
    with rebuild.hint_on_failure(rebuild.undo_hint(job.cluster)), rebuild.cleanup_on_failure(session):
        after = session.execute(replace(todo, stages=tuple(change)))
        verify_members(session, after or session.observe(), None, ())
    revisions.tell_restarts(session)


@contextmanager
def hint_next_best(cluster: ClusterSpec, logs: Mapping[str, Survivor], best: Survivor) -> Iterator[None]:
    """If the chosen data is damaged, name the next best: the same command again would fail the same way."""
    try:
        yield
    except Unreadable as problem:
        others = {name: log for name, log in same_cluster(logs, best).items() if name != best.node}
        problem.hint = f"`restore --from latest --confirm {cluster.name}`"
        if others:
            next_ = furthest(others)
            problem.hint = (
                f"`recover --node {next_.node} --confirm {cluster.name}` takes what {next_.node} has, up to entry "
                f"{next_.tail.index}; or {problem.hint}"
            )
        raise


def _what_is_left(session: Session, now: ClusterState) -> Plan:
    """Show the logs in a dry run that cannot reach every host."""
    logs = read_logs(session, now)
    notes = [f"{name}: {_has(host, logs.get(name))}" for name, host in now.hosts.items()]
    notes += [f"{name} cannot be reached; if it is lost for good, {INSTEAD}" for name in now.unreachable]
    title = f"recover {session.cluster.name}"
    return Plan(title, notes=tuple(notes), left_out=tuple(now.unreachable), incomplete=True)


def _has(host: HostState, log: Survivor | None) -> str:
    if log:
        return str(log)
    return "its log could not be read" if host.data is Data.MEMBER else f"no data ({host.data})"


def refuse_quorum(cluster: ClusterSpec, now: ClusterState) -> None:
    """Refuse if the cluster has a quorum, or may have one."""
    name = cluster.name
    if now.has_quorum:
        raise Refused(
            f"{name} has its quorum: nothing is lost; nothing was changed",
            "a member that is lost: `replace-node`; back to a backup: `restore`",
        )
    if now.uncertain:
        raise Refused(
            f"{', '.join(now.uncertain)} runs, and does not tell whether {name} has a quorum; nothing was changed",
            "`health` and `logs` say more",
        )


def refuse_startable(cluster: ClusterSpec, now: ClusterState, node: str) -> None:
    """Refuse if no data is left, or if a majority has its data and the operator named no `node`."""
    name, size = cluster.name, now.size(len(cluster.nodes))
    alive = [host for host, state in now.hosts.items() if state.data is Data.MEMBER]
    if len(alive) >= quorum(size) and not node:
        raise Refused(
            f"{len(alive)} of {size} members of {name} have their data: that is a quorum, and nothing is lost; nothing was "
            "changed",
            advise_start(cluster, now)
            if majority_readdressed(cluster, now)
            else "`start`. If they do not come up (`logs` says why), `recover --node N` takes the data of one",
        )
    if not (alive or now.unreachable):
        raise Refused(f"no host has data of {name} any more; nothing was changed", "`restore --from latest`")


def loss_note(cluster: ClusterSpec, now: ClusterState, logs: Mapping[str, Survivor], best: Survivor) -> str:
    """Say what is lost, or may be, for the question."""
    after = f"after entry {best.tail.index} of {best.node} ({best.written:%Y-%m-%d %H:%M:%S} UTC)"
    logs = same_cluster(logs, best)
    last = furthest(logs)
    if last.rank > best.rank:
        having = " or ".join(sorted(name for name, one in logs.items() if one.rank == last.rank))
        more = last.tail.index - best.tail.index
        many = f"log entries: {more}" if more > 0 else f"log entries of the later term {last.rank[0]}"
        return f"what {having} still has {after} is lost ({many}); `recover --node {last.node}` keeps it"
    size = now.size(len(cluster.nodes))
    return f"what the other {size - 1} members acknowledged {after} is lost, if there was anything"
