"""The part of a change that keeps the backup schedule current.

The schedule's files name the members, etcd's user and etcd's programs. A cluster has a schedule while any of its hosts
has the timer. `forecast` says what will be done after the task's own `plan`, and `finish` does it. Nothing here may hold
up a repair, so a problem only makes the task incomplete.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING

from ...engine.change import ChangeRun, Part
from ...engine.session.session import Session
from ...errors import Problem
from ...plan.step import Fact, Plan
from ...plan.steps.node import WriteFiles

if TYPE_CHECKING:
    from .stored.on_nodes import OnNode

AFTERWARDS = Fact(
    "at the end, the backup schedule is updated where needed, and then takes a backup if one is due"
)


class SchedulePart(Part):
    def __init__(self, session: Session) -> None:
        self._session = session
        self._earlier_reports: Mapping[str, OnNode] = {}

    def forecast(self, plan: Plan) -> Plan:
        if not any(host.has_backup_timer for host in self._session.contact.last_seen.values()):
            return Plan("")
        from . import schedule

        try:
            self._earlier_reports = schedule.read_node_reports(self._session)
            if plan:  # the steps depend on its outcome, so they can only be announced
                return Plan("", notes=(AFTERWARDS,))
            return _plan_update(self._session, self._earlier_reports)
        except Problem as problem:
            return _not_updated(problem)

    def finish(self, change: ChangeRun, plan: Plan) -> Plan:
        shown = change.forecast(self, plan)
        if not self._earlier_reports or not (plan or shown):  # no schedule, or nothing changes
            return shown
        from . import schedule
        from .steps.schedule import InstallTimer, TakeBackup

        confirmed = change.confirm(self, plan).allowing(WriteFiles, InstallTimer, TakeBackup)
        try:
            if update := _plan_update(self._session, self._earlier_reports):
                confirmed.execute(update)
                schedule.refuse_unfinished(_plan_update(self._session, self._earlier_reports))
        except Problem as problem:
            return shown.then(_not_updated(problem))
        return shown


def _plan_update(session: Session, earlier_reports: Mapping[str, OnNode]) -> Plan:
    """Plan to install the schedule that most nodes reported before the task. The task may have removed those nodes.

    The plan is empty if nothing but a backup is due.
    """
    from . import schedule
    from .steps.schedule import TakeBackup

    installed = schedule.most_common_schedule(earlier_reports)
    if installed is None:
        return Plan("")
    request = schedule.ScheduleRequest(installed.every, installed.keep, installed.days, installed.max_size)
    plan = schedule.plan(session.cluster, schedule.observe(session), request)
    if all(isinstance(step, TakeBackup) for step in plan.steps):
        return Plan("")
    return Plan(f"update the backup schedule of {session.cluster.name}", plan.stages)


def _not_updated(problem: Problem) -> Plan:
    hosts = (f"{name}: {message}" for name, message in problem.hosts.items())
    notes = (
        f"the backup schedule is not updated: {problem.what}",
        *hosts,
        "when that is fixed, run `backup.schedule`",
    )
    return Plan("", notes=notes, left_out=("the backup schedule",), incomplete=True)
