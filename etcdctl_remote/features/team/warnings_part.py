"""The part of a change that warns if its plan would revert another folder's changes, or a newer store."""

from __future__ import annotations

from collections.abc import Sequence

from ...engine.change import ChangeRun, Part
from ...engine.session.session import Session
from ...engine.session.task_policy import TaskPolicy
from ...plan.step import Plan
from . import inventory_check, old_store
from .inventory_check import Revert


class WarningsPart(Part):
    """Adds warnings to the task's plan, and no steps. The constructor refuses a revert that needs `--outdated`."""

    def __init__(self, session: Session, policy: TaskPolicy, reverts: Sequence[Revert]) -> None:
        self._policy = policy
        self._warnings = inventory_check.warn_or_refuse(session, policy, reverts)
        if session.access.outdated_parts and policy.outdated:  # the store is old, and `--outdated` was given
            self._warnings = self._warnings.then(old_store.dangers(session))

    def forecast(self, plan: Plan) -> Plan:
        return self._warnings

    def finish(self, change: ChangeRun, plan: Plan) -> Plan:
        if self._warnings.dangers and self._policy.sets_recipients:
            change.confirm(self, plan).guards.record_change()  # no step would record new recipients
        return change.forecast(self, plan)
