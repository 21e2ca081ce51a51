"""The last check of every change: the members must not serve different data."""

from dataclasses import dataclass

from ...engine.change import ChangeRun, Part
from ...errors import Failed
from ...plan.step import Plan
from ...plan.steps.membership import PromoteMember
from ...plan.unsafe_starts import hosts_to_start
from ...values.codes import Coded
from ...values.fix import Fix
from .revisions import COMPARE, RevisionGap, observed_gap


@dataclass(eq=False)
class RevisionsPart(Part):
    """Compare the members' revisions after a plan has run. It has no steps."""

    is_repair: bool
    """Whether the task repairs differing data, which may take several runs, such as one `replace-node` for each member.
    It then fails only if a member that it has started differs, and warns of the others."""

    def finish(self, change: ChangeRun, plan: Plan) -> Plan:
        session = change.session
        last_revisions = {status.revision for status in session.observer.last_seen.endpoints.values()}
        if not plan or len(last_revisions) < 2:  # nothing has run, or all members had the same revision
            return Plan("")
        # Observe again, because the last answer from a host may be that of a member which the plan has removed.
        if gap := observed_gap(session.fleet, session.observe()):
            if not self.is_repair or hosts_to_start(plan.steps).intersection(gap.minority):
                raise Failed(
                    Coded("data-differs", f"the plan ran, but {gap.description}"), _advise(plan, gap)
                )
            session.ui.warn(gap.finding.sentence)
        return Plan("")


def _advise(plan: Plan, gap: RevisionGap) -> str | Fix:
    """Advise `compare`, or a restore if only new members lack data: another replacement would not help them."""
    joined = {step.target for step in plan.steps if isinstance(step, PromoteMember)}
    would_save_keys = len(gap.higher) > len(gap.lower)  # a backup has the data of the majority
    if not (joined.issuperset(gap.lower) and would_save_keys):
        return COMPARE
    return (
        "the leader's log may lack keys that its database has, as after a restore by hand, so every new member lacks "
        "them. To give all members a new log, with an outage, stop the clients, and run `backup`, then "
        "`restore --from latest`"
    )
