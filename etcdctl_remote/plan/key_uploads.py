"""Private keys are sent to hosts only if sudo does not log the input of commands there, which would include the keys."""

from ..errors import Refused
from ..remote.fleet import Fleet
from .step import Plan
from .steps.node import WriteFiles


def refuse_recorded(fleet: Fleet, plan: Plan) -> None:
    """Refuse a plan that sends keys through a sudo that records them. All hosts are checked before the first step."""
    recipients = {
        step.host
        for step in plan.steps
        if isinstance(step, WriteFiles) and any(file.secret for file in step.files)
    }
    if recipients:
        try:
            fleet.each(
                lambda host: host.refuse_recorded(), recipients, "checking whether keys can be sent safely"
            )
        except Refused as refused:
            raise Refused.unchanged(
                "private keys cannot be sent safely", refused.hint, refused.by_host
            ) from refused
