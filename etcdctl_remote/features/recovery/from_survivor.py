"""Rebuild a cluster from the sound data of one member, for `recover` and `readdress`. `recover.py` lists the dangers."""

from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, replace

from ...engine.session.session import ConfirmedSession, Session
from ...errors import Failed
from ...local.spool import refuse_full
from ...observed.diagnosis import data_loss
from ...observed.diagnosis.member_lists import nodes_with_wrong_list
from ...observed.state import ClusterState, Data, HostState
from ...plan import conditions
from ...plan.step import Note, Plan, Stage
from ...values.dangers import Danger, Purpose
from ...values.quantities import pluralize
from ..backups.deployed_rules import exposures
from ..backups.steps.recover import CrashesEtcd, Unreadable
from ..backups.surviving_logs import Survivor, furthest, read_logs, require_log, same_cluster
from . import rebuild
from .hints import UNDO_HINT, hint_on_failure
from .lost_quorum import may_serve_unseen
from .other_sides import Side, save_sides
from .rebuild import Rebuild

SNAPSHOT = "recovered.db"


@dataclass(frozen=True)
class Choice:
    """Whose data the new cluster gets, and what is given up."""

    logs: Mapping[str, Survivor]
    best: Survivor
    named: bool = False
    """Whether the operator has chosen `best` with `--node`."""
    sides: Sequence[Side] = ()  # hosts whose data has diverged from `best`; each is saved as a backup
    of_other_histories: Sequence[str] = ()
    """The members whose data, by the ranking of all copies, does not continue or precede that of `best`."""

    @property
    def given_up(self) -> list[str]:
        """The members of other histories. Their logs cannot be compared with the chosen one."""
        return list(dict.fromkeys((*(side.node for side in self.sides), *self.of_other_histories)))


def plan(job: Rebuild, choice: Choice, cost: str) -> Plan:
    """Plan the rebuild; `cost` says what is lost. The members stop first, so that no log grows during the copy."""
    chosen = choice.best.node
    notes = [*log_notes(job.state, choice.logs, chosen)]
    if job.pause and job.pause.old.revision is not None:
        notes.append(f"the database file of {chosen} has {pluralize(job.pause.old.key_count, 'key')}")
    notes += [side.describe(job.cluster, chosen) for side in choice.sides]
    exposed = exposures(job.installation.session) if choice.sides else []  # each side is stored as a backup
    recovery = Plan(
        f"{job.task} {job.cluster.name} from {chosen}",
        (
            *_before_stop(job, choice),
            *_stop(job),
            *_after_stop(job, choice.best),
        ),
        (*notes, cost, rebuild.undo_note(job), *rebuild.lost_undo_notes(job)),
        dangers=(Danger(Purpose.REBUILDS, cost), *exposed),
    )
    return rebuild.with_warnings(job, recovery)


def _before_stop(job: Rebuild, choice: Choice) -> tuple[Stage, ...]:
    def still_no_quorum(state: ClusterState) -> str | None:
        # A member that runs but does not answer may have a quorum. That is ignored if the operator has named the node.
        # A quorum that the plan already saw (`job.state`) is ignored too: it is known to have lost the cluster's data.
        counts_as_down = not state.has_quorum and (choice.named or not may_serve_unseen(state))
        if (counts_as_down or job.state.has_quorum) and not state.unreachable:
            return None
        return conditions.no_quorum(state)

    return (
        *rebuild.begin(job),
        *rebuild.trials(job.installation, job.state),
        *rebuild.tools(job),
        replace(rebuild.write_note_stage(job), gate=still_no_quorum),
    )


def _stop(job: Rebuild) -> Iterator[Stage]:
    """Stop the leader of a cluster with a wrong list last. A successor's log would be newer than the chosen one."""
    return rebuild.stop(job.installation, job.state, at_once=not nodes_with_wrong_list(job.state))


def _after_stop(job: Rebuild, best: Survivor) -> tuple[Stage, ...]:
    return (
        Stage(f"Copy the data of {best.node}", (rebuild.copy_data_step(job, job.state, best),)),
        *rebuild.prepare(job),
        rebuild.swap(job),
        *rebuild.start(job),
        job.installation.mark_serving(job.note),
    )


def copy_and_switch(session: ConfirmedSession, recovery: Plan, job: Rebuild, choice: Choice) -> None:
    """Record the run on the hosts, rebuild the cluster from the chosen data, and check that every member has it."""
    refuse_full(job.snapshot.parent, choice.best.database_bytes)
    job = job.with_certificates()
    sound = set(data_loss.with_data(job.state)) - set(choice.given_up)
    sound_logs = {name: log for name, log in choice.logs.items() if name in sound}
    with rebuild.cleanup_on_failure(session, job):
        session.execute(replace(recovery, stages=_before_stop(job, choice)))
        with hint_next_best(sound_logs, choice.best), hint_on_failure(UNDO_HINT):
            session.execute(replace(recovery, stages=tuple(_stop(job))))
            best = _recheck_choice(session, job.state, choice)
            saved_sides = save_sides(job.installation.session, job.state, choice.sides, job.note.aside)
            rebuild.switch_and_verify(session, job, replace(recovery, stages=_after_stop(job, best)))
    for side in saved_sides:
        session.ui.warn(
            f"any writes that only {side.node} took are not in the cluster yet. {side.advice(job.cluster)}"
        )


def _takes_leaders_data(state: ClusterState, choice: Choice) -> bool:
    """Whether a working cluster is rebuilt only for its member list."""
    return choice.best.node == state.leader and bool(nodes_with_wrong_list(state))


def _recheck_choice(session: Session, state: ClusterState, choice: Choice) -> Survivor:
    """Read the logs again, because members take writes until they stop, and return the chosen one.

    Failed if another log has grown since the plan was made, and is now newer than the chosen one.
    """
    logs = read_logs(session, state)
    best = require_log(logs, choice.best.node)
    loses_nothing = _takes_leaders_data(state, choice)  # so the plan has shown no newer log
    for name, old_log in choice.logs.items():
        accepted = best.rank if loses_nothing else max(best.rank, old_log.rank)
        if name in logs and name not in choice.given_up and logs[name].rank > accepted:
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
        if other_logs and not isinstance(problem, CrashesEtcd):
            next_best = furthest(other_logs)
            problem.hint = (
                f"run `recover --node {next_best.node}` to use the data of {next_best.node}, up to "
                f"entry {next_best.tail.index}; or {problem.hint}"
            )
        raise


def log_notes(state: ClusterState, logs: Mapping[str, Survivor], chosen: str = "") -> Iterator[str | Note]:
    for name, host in state.hosts.items():
        mark = ", chosen" if name == chosen else ""
        yield Note("detail", f"{name}: {_describe_data(host, logs.get(name))}{mark}")


def _describe_data(host: HostState, log: Survivor | None) -> str:
    if log:
        return f"{log}, but its data is damaged" if data_loss.describe_damage(host) else str(log)
    if host.moved_aside:
        return f"no data in use (moved aside: {', '.join(host.moved_aside)})"
    return "its log could not be read" if host.data is Data.MEMBER else f"no data ({host.data})"


def loss_note(state: ClusterState, size: int, choice: Choice) -> str:
    """Say, for the confirmation, which writes will be lost or may be. `size` is the old cluster's number of members."""
    best = choice.best
    if _takes_leaders_data(state, choice) and not choice.given_up:
        # Nothing is lost: once all have stopped, `_recheck_choice` fails if another log is longer.
        return (
            f"all members get the data that their leader {best.node} has when they stop, and new member IDs"
        )
    after = f"after entry {best.tail.index} of {best.node} ({best.written:%Y-%m-%d %H:%M:%S} UTC)"
    logs = {name: log for name, log in same_cluster(choice.logs, best).items() if name not in choice.given_up}
    newest = furthest(logs)
    if newest.rank > best.rank:
        holders = " and ".join(sorted(name for name, log in logs.items() if log.rank == newest.rank))
        missing_entries = newest.tail.index - best.tail.index
        last_term, _ = newest.rank
        amount = f"log entries of the later term {last_term}"
        if missing_entries > 0:
            amount = f"log entries: {missing_entries}"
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
    writers = f"the other {pluralize(size - 1, 'member')}" if size > 1 else "the cluster"
    return f"any writes that {writers} acknowledged {after} will be lost"
