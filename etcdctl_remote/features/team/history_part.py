"""The part of a change that keeps it from running on the wrong history of the cluster: see `engine/session/histories.py`.

It judges what the task has observed anyway, so it asks no host.
"""

from ...engine.change import Part
from ...engine.session.histories import CODE, FETCH, find_doubt, find_expulsion, several_answer
from ...engine.session.session import Session
from ...engine.session.task_policy import TaskPolicy
from ...errors import Refused, mark_unchanged
from ...plan.step import Plan
from ...plan.steps.data import MoveAside
from ...plan.steps.restore import SwapData
from ...plan.unsafe_starts import hosts_to_start
from ...values.codes import Coded
from ...values.dangers import Circumstance, Danger
from ...values.finding import Finding


class HistoryPart(Part):
    """Refuses a plan while two histories answer. If only the old one does, a plan is a danger."""

    def __init__(self, session: Session, policy: TaskPolicy, *, is_rebuild: bool) -> None:
        self._session = session
        self._policy = policy
        self._is_rebuild = is_rebuild

    def forecast(self, plan: Plan) -> Plan:
        self._refuse_reviving(plan)
        doubt = self.doubt()
        if doubt and several_answer(self._session.cluster, self._session.observer.last_seen):
            raise mark_unchanged(Refused.of(doubt))
        if doubt and plan:
            danger = f"{doubt.problem}. This plan goes on with the old history, which lacks all later writes"
            return Plan("").with_dangers([Danger(Circumstance.GIVES_UP_WRITES, danger)])
        return Plan("")

    def doubt(self) -> Finding | None:
        """Return the doubt. A task that only stops or starts members, or replaces the data of all, has none."""
        session = self._session
        if self._is_rebuild or self._policy.during_restore:
            return None
        return find_doubt(session.cluster, session.records, session.observer.last_seen)

    def _refuse_reviving(self, plan: Plan) -> None:
        """Refuse to start a member with the data that it had when it was left out."""
        if self._is_rebuild or self._policy.changes_members:
            return
        with_new_data = {step.host for step in plan.steps if isinstance(step, MoveAside | SwapData)}
        state = self._session.observer.last_seen
        down = (hosts_to_start(plan.steps) - with_new_data) - state.serving.keys()
        if expulsion := find_expulsion(self._session.records, state, down):
            message = f"{expulsion}. A start would bring a second {self._session.cluster.name} to life"
            fix = f"{FETCH}, or run `replace-node --name {expulsion.nodes[0]}` to add it as a new member"
            raise Refused.unchanged(Coded(CODE, message), fix)
