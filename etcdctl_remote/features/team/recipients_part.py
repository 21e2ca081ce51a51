"""The part of `deploy` that shares the certificate store with the keys that were added to `pki.shared.recipients`.

Such a key gets the CA keys, and one line in git adds it. So each is a step that needs a yes, and other tasks leave it
out. The `Recorder` shares the store before the first step of any confirmed plan, so also before the task's own steps.
"""

from dataclasses import replace

from ...desired.inventory.summary import recipient_key
from ...engine.change import ChangeRun, Part
from ...engine.session.progress import LAPTOP
from ...engine.session.session import Session
from ...plan.step import Plan, Stage
from ...remote.this_computer import beside_inventory
from ...values import untrusted
from .steps import ShareStore


class RecipientsPart(Part):
    """Has a step for each recipient that the hosts' record lacks."""

    def __init__(self, session: Session) -> None:
        self._session = session

    def forecast(self, plan: Plan) -> Plan:
        share = self._session.guards.record_change
        steps = tuple(ShareStore(LAPTOP, untrusted.line(key), share) for key in self._added_recipients())
        return Plan("", (Stage("Share the certificate store", steps),) if steps else ())

    def finish(self, change: ChangeRun, plan: Plan) -> Plan:
        shown = change.forecast(self, plan)
        if shown:
            session = change.confirm(self, plan)
            this_computer = beside_inventory(LAPTOP, session.cluster.source)
            replace(session, fleet=replace(session.fleet, hosts={LAPTOP: this_computer})).execute(shown)
        return shown

    def _added_recipients(self) -> list[str]:
        shared = self._session.cluster.pki.shared
        last = self._session.records.last
        recorded = last.recipients if last else set()
        return [key for key in shared.recipients if recipient_key(key) not in recorded] if shared else []
