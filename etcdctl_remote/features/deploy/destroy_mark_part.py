"""The part that keeps the mark of `destroy` true: see `destroy_marks.py`."""

from dataclasses import dataclass

from ...engine.change import ChangeRun, Part
from ...plan.step import Plan
from .destroy_marks import mark_destroyed, mark_revived


@dataclass(eq=False)
class DestroyMarkPart(Part):
    """Follows a `destroy`, and each task that can bring a destroyed cluster back."""

    destroys: bool

    def finish(self, change: ChangeRun, plan: Plan) -> Plan:
        if not self.destroys:
            mark_revived(change.session)
        elif change.asked:  # a destroy with nothing to do has not asked for the cluster's name
            mark_destroyed(change.session)
        return Plan("")
