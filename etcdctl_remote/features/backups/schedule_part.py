"""The part of a change that keeps the backup schedule current, and applies the inventory's `backup.schedule`.

The schedule's files name the members, etcd's user and etcd's programs. A cluster has a schedule while any of its hosts
has the timer. `forecast` says what will be done after the task's own `plan`, and `finish` does it. Nothing here may hold
up a repair, so a problem only makes the task incomplete.

A rebuild applies the key only if no host has a timer: lower limits would delete backups just when they are needed.
"""

from typing import TYPE_CHECKING

from ...desired.inventory.model import ClusterSpec
from ...engine.change import ChangeRun, Part
from ...engine.session.session import Session
from ...errors import Problem
from ...plan.step import Note, Plan
from ...plan.steps.node import WriteFiles

if TYPE_CHECKING:
    from .schedule import Wanted

AFTERWARDS = Note.fact(
    "at the end, the backup schedule is updated where needed, and then takes a backup if one is due"
)
GONE = (
    "the backup timer is gone, if the hosts had one: to get it back, add `schedule: 6h` to the inventory's "
    "backup section, and run `deploy`"
)


class SchedulePart(Part):
    def __init__(self, session: Session, *, sets_schedule: bool, is_rebuild: bool) -> None:
        self._session = session
        self._sets_schedule = sets_schedule
        self._is_rebuild = is_rebuild
        self._wanted: Wanted | None = None  # None while there is nothing to do

    def forecast(self, plan: Plan) -> Plan:
        hosts = list(self._session.contact.last_seen.values())
        has_timer = any(host.has_backup_timer for host in hosts)
        applies_key = self._sets_schedule or (self._is_rebuild and not has_timer)
        written = self._session.cluster.backup.schedule if applies_key else None
        if not (has_timer or written):
            is_gone = self._is_rebuild and written is None and not any(host.installed for host in hosts)
            return Plan("", notes=(GONE,) if plan and is_gone else ())
        try:
            return self._announce(written, has_timer=has_timer) if plan else self._plan_now(written)
        except Problem as problem:
            return _not_updated(self._session.cluster, problem)

    def _announce(self, written: Wanted | None, *, has_timer: bool) -> Plan:
        """Say what follows the task's own steps. Ours depend on their outcome, so they cannot be listed."""
        from . import schedule

        reports = schedule.read_node_reports(self._session) if has_timer else {}
        installed = schedule.most_common_schedule(reports)
        self._wanted = schedule.completed(written, installed)
        change = schedule.describe_change(written, installed)
        return Plan("", notes=(Note.fact(f"at the end, {change}") if change else AFTERWARDS,))

    def _plan_now(self, written: Wanted | None) -> Plan:
        from . import schedule

        observed = schedule.observe(self._session)
        installed = schedule.most_common_schedule(observed.reports)
        self._wanted = schedule.completed(written, installed)
        if self._wanted is None:
            return Plan("")
        update = schedule.plan_update(self._session, observed, self._wanted)
        change = schedule.describe_change(written, installed)
        return update.with_notes([Note.fact(change)] if update and change else [])

    def finish(self, change: ChangeRun, plan: Plan) -> Plan:
        shown = change.forecast(self, plan)
        if self._wanted is None or not (plan or shown):  # no schedule, or nothing changes
            return shown
        from ...plan.steps.timer import ForgetTimer
        from . import schedule
        from .steps.schedule import InstallTimer, TakeBackup

        session = self._session
        kinds = (WriteFiles, InstallTimer, TakeBackup) if self._wanted else (ForgetTimer,)
        confirmed = change.confirm(self, plan).allowing(*kinds)
        try:
            if update := schedule.plan_update(session, schedule.observe(session), self._wanted):
                confirmed.execute(update)
                schedule.refuse_unfinished(
                    schedule.plan_update(session, schedule.observe(session), self._wanted)
                )
        except Problem as problem:
            return shown.then(_not_updated(self._session.cluster, problem))
        return shown


def mending_task(cluster: ClusterSpec) -> str:
    """Name the task that brings the timers in order. `backup.schedule` would turn the inventory's `false` into a timer."""
    return "deploy" if cluster.backup.schedule is False else "backup.schedule"


def _not_updated(cluster: ClusterSpec, problem: Problem) -> Plan:
    hosts = (f"{name}: {message}" for name, message in problem.hosts.items())
    notes = (
        f"the backup schedule is not updated: {problem.what}",
        *hosts,
        f"when that is fixed, run `{mending_task(cluster)}`",
    )
    return Plan("", notes=notes, left_out=("the backup schedule",), incomplete=True)
