"""The part of a change that warns of what its plan takes back: another folder's changes, or a newer store."""

from __future__ import annotations

from collections.abc import Sequence

from ...engine.change import ChangeRun, Part
from ...engine.session.duties import Duties
from ...engine.session.session import Session
from ...plan.step import Plan
from ..patroni import patroni
from . import inventory_check, old_store
from .inventory_check import Revert


class WarningsPart(Part):
    """Notes and dangers without steps. Making this part refuses a revert that needs `--outdated`."""

    def __init__(self, session: Session, duties: Duties, reverts: Sequence[Revert]) -> None:
        self._session = session
        self._duties = duties
        self._warnings = inventory_check.warn_or_refuse(session, duties, reverts)
        if session.access.behind and duties.outdated:
            self._warnings = self._warnings.then(old_store.dangers(session))

    def forecast(self, plan: Plan) -> Plan:
        return self._warnings.with_notes(patroni.restart_notes(self._session, plan))

    def finish(self, change: ChangeRun, plan: Plan) -> Plan:
        if self._warnings.dangers and self._duties.sets_recipients:
            change.confirm(self, plan).guards.record_change()  # a change of the recipients has no step
        return change.forecast(self, plan)
