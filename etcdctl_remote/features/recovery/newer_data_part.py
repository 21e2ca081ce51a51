"""Keep every task from starting a member that has newer data than the others, or from giving that data up unasked.

*Newer data* has acknowledged writes that the serving members lack. The operator decides which side's data is kept.
"""

from dataclasses import dataclass

from ...engine.change import Part
from ...engine.session.session import Session
from ...errors import Refused, mark_unchanged
from ...observed.diagnosis.data_loss import with_remains
from ...observed.state import ClusterState
from ...plan.step import Plan
from ...plan.steps.data import MoveAside
from ...plan.steps.membership import RemoveMember
from ...plan.steps.restore import SwapData
from ...plan.unsafe_starts import hosts_to_start
from ...values.dangers import Circumstance, Danger
from ..backups.newer_records import NewerMembers, undecided_nodes


@dataclass(eq=False)
class NewerDataPart(Part):
    """Refuse a plan that starts or discards newer data, until the operator has chosen a side. Then name what is lost."""

    session: Session

    def forecast(self, plan: Plan) -> Plan:
        state = self.session.observer.last_seen
        discarded = {step.host for step in plan.steps if isinstance(step, MoveAside | SwapData)}
        discarded |= {step.target for step in plan.steps if isinstance(step, RemoveMember)}
        touched = discarded | hosts_to_start(plan.steps)
        if not touched:
            return Plan("")
        from ..backups.newer_data import detect_newer_members

        newer = detect_newer_members(self.session, state, touched)
        return self._judge(state, newer, discarded) if newer else self._warn_after_fall(state, touched)

    def _warn_after_fall(self, state: ClusterState, touched: set[str]) -> Plan:
        """Warn if the revision is lower than this computer saw before: members that are down may have the lost writes."""
        from ..backups.baselines import local_baselines, revision_fall

        down = [name for name in with_remains(state) if name in touched and not state.hosts[name].health.ok]
        if not (down and state.has_quorum and revision_fall(local_baselines(self.session.cluster), state)):
            return Plan("")
        danger = (
            f"the cluster's revision has fallen, and this plan gives up any lost writes that {' or '.join(down)} still "
            "has: `compare` shows them"
        )
        return Plan("").with_dangers([Danger(Circumstance.GIVES_UP_WRITES, danger)])

    def _judge(self, state: ClusterState, newer: NewerMembers, discarded: set[str]) -> Plan:
        from ..backups.newer_advice import DataChoice, given_up
        from .other_sides import describe_own_writes

        if undecided_nodes(newer):
            raise DataChoice(self.session, state, newer).refusal()
        # The operator has chosen the others' data. So a member with newer data may be discarded, but never started.
        if started := sorted(newer.keys() - discarded):
            raise mark_unchanged(Refused.of(given_up(self.session.cluster, state, started[0])))
        serving_member = min(state.serving.keys() - newer.keys(), default="")
        losses = (describe_own_writes(self.session, state, name, serving_member) for name in newer)
        return Plan("").with_dangers(
            Danger(Circumstance.GIVES_UP_WRITES, f"this plan gives up {loss}") for loss in losses
        )
