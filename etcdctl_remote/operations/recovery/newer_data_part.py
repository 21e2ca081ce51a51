"""Keep every task from starting a member that has newer data than the others, or from giving that data up unasked.

Every change loads this module, but few need the advice, which loads salvage and all backup stores.
"""

from __future__ import annotations

from dataclasses import dataclass

from ...engine.change import Part
from ...engine.session.session import Session
from ...errors import Refused, mark_unchanged
from ...observed.diagnosis.data_loss import advise_replacement, with_remains
from ...observed.state import ClusterState
from ...plan.step import Plan
from ...plan.steps.data import MoveAside
from ...plan.steps.membership import RemoveMember
from ...plan.steps.restore import SwapData
from ...plan.unsafe_starts import hosts_to_start
from ...values.codes import Coded
from ..backups.baselines import local_baselines, observed_fall
from ..backups.newer_data import newer_members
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
        records = newer_members(self.session, state, touched) if touched else {}
        return self._judge(state, records, discarded) if records else self._warn_after_fall(state, touched)

    def _warn_after_fall(self, state: ClusterState, touched: set[str]) -> Plan:
        """If the cluster's revision has fallen, warn of members that are down: unseen, they may have the lost writes."""
        down = [name for name in with_remains(state) if name in touched and not state.hosts[name].health.ok]
        if not (down and state.has_quorum and observed_fall(local_baselines(self.session.cluster), state)):
            return Plan("")
        danger = (
            f"the cluster's revision has fallen, and this plan gives up any lost writes that {' or '.join(down)} still "
            "has: `compare` shows them"
        )
        return Plan("").with_dangers([Coded("loses-writes", danger)])

    def _judge(self, state: ClusterState, records: NewerMembers, discarded: set[str]) -> Plan:
        from ..backups.newer_advice import DataChoice, describe_given_up  # noqa: PLC0415 (see the module's docstring)
        from .other_sides import describe_own_writes  # noqa: PLC0415

        if undecided_nodes(records):
            raise DataChoice(self.session, state, records).refusal()
        if started := sorted(records.keys() - discarded):
            fix = advise_replacement(self.session.cluster, state, started[0])
            raise mark_unchanged(Refused(describe_given_up(started[0]), fix))
        other = min(state.serving.keys() - records.keys(), default="")
        losses = (describe_own_writes(self.session, state, name, other) for name in records)
        return Plan("").with_dangers(Coded("loses-writes", f"this plan gives up {loss}") for loss in losses)
