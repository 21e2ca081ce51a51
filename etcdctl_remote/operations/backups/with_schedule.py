"""Let a task keep the backup schedule current: its files name the members, etcd's user and etcd's programs.

A cluster has a schedule while any of its hosts has the timer. Nothing here may hold up a repair, so a problem only makes
the task incomplete.
"""

from __future__ import annotations

from collections.abc import Mapping

from ...backups.on_nodes import OnNode
from ...engine.carry_out import Operation, Sequel, allow_announced
from ...engine.session.consent import Consent
from ...engine.session.session import Session
from ...errors import Problem
from ...plan.step import Fact, Plan
from ...plan.steps.node import WriteFiles
from ...plan.steps.timer import InstallTimer, TakeBackup
from . import schedule

AFTERWARDS = Fact(
    "at the end, the backup schedule is updated where needed, and then takes a backup if one is due"
)


def with_schedule(operation: Operation) -> Operation:
    """Return the operation, followed by an update of the schedule."""

    def run(session: Session, consent: Consent) -> Plan:
        earlier_reports: dict[str, OnNode] = {}

        def forecast(task_plan: Plan) -> Plan:
            if not any(host.scheduled for host in session.contact.listening.values()):
                return Plan("")
            try:
                earlier_reports.update(schedule.read_node_reports(session))
                return Plan("", notes=(AFTERWARDS,)) if task_plan else _plan_update(session, earlier_reports)
            except Problem as problem:
                return _not_updated(problem)

        sequel = Sequel(consent, forecast)
        task_plan = operation(session, sequel.consent)
        whole_plan = sequel.after(task_plan)
        if consent.dry_run or not (earlier_reports and whole_plan):
            return whole_plan
        confirmed_session = allow_announced(
            sequel.confirm(session, task_plan), WriteFiles, InstallTimer, TakeBackup
        )
        try:
            if update := _plan_update(session, earlier_reports):
                confirmed_session.execute(update)
                schedule.refuse_unfinished(_plan_update(session, earlier_reports))
        except Problem as problem:
            return whole_plan.then(_not_updated(problem))
        return whole_plan

    return run


def _plan_update(session: Session, earlier_reports: Mapping[str, OnNode]) -> Plan:
    """Plan to install the schedule that most nodes reported before the task. The task may have removed those nodes.

    The plan is empty if nothing but a backup is due.
    """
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
