"""Let a task keep the backup schedule current: its files name the members, etcd's user and etcd's programs.

A cluster has a schedule while any of its hosts has the timer. Nothing here may hold up a repair, so a problem only makes
the task incomplete.
"""

from __future__ import annotations

from collections.abc import Mapping

from ...backups.on_nodes import OnNode
from ...errors import Problem
from ...plan.step import Fact, Plan
from ...plan.steps.node import WriteFiles
from ...plan.steps.timer import InstallTimer, TakeBackup
from ..carry_out import Operation, Sequel, announced
from ..session.consent import Consent
from ..session.session import Session
from . import schedule

AFTERWARDS = Fact(
    "at the end, the backup schedule is updated where needed, and then takes a backup if one is due"
)


def with_schedule(operation: Operation) -> Operation:
    """Return the operation, followed by an update of the schedule."""

    def run(session: Session, consent: Consent) -> Plan:
        before: dict[str, OnNode] = {}

        def forecast(own: Plan) -> Plan:
            if not any(host.scheduled for host in session.contact.listening.values()):
                return Plan("")
            try:
                before.update(schedule.nodes(session))
                return Plan("", notes=(AFTERWARDS,)) if own else _update(session, before)
            except Problem as problem:
                return _not_updated(problem)

        sequel = Sequel(consent, forecast)
        own = operation(session, sequel.consent)
        todo = sequel.after(own)
        if consent.dry_run or not (before and todo):
            return todo
        ready = announced(sequel.confirmed(session, own), WriteFiles, InstallTimer, TakeBackup)
        try:
            if update := _update(session, before):
                ready.execute(update)
                schedule.refuse_unfinished(_update(session, before))
        except Problem as problem:
            return todo.then(_not_updated(problem))
        return todo

    return run


def _update(session: Session, before: Mapping[str, OnNode]) -> Plan:
    """Plan the schedule from `before`, whose hosts the task may have removed. A late backup alone is no drift."""
    had = schedule.usual(before)
    if had is None:
        return Plan("")
    same = schedule.ScheduleRequest(had.every, had.keep, had.days, had.max_size)
    todo = schedule.plan(session.cluster, schedule.observe(session), same)
    if all(isinstance(step, TakeBackup) for step in todo.steps):
        return Plan("")
    return Plan(f"update the backup schedule of {session.cluster.name}", todo.stages)


def _not_updated(problem: Problem) -> Plan:
    hosts = (f"{name}: {what}" for name, what in problem.hosts.items())
    notes = (
        f"the backup schedule is not updated: {problem.what}",
        *hosts,
        "when that is fixed, run `backup.schedule`",
    )
    return Plan("", notes=notes, left_out=("the backup schedule",), incomplete=True)
