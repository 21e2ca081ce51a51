"""Keys go to hosts only where nothing keeps a copy of them on the way."""

from __future__ import annotations

from ..errors import Refused
from ..remote.fleet import Fleet
from ..remote.sudo_log import HARMLESS
from .step import Plan
from .steps.node import WriteFiles


def refuse_recorded(fleet: Fleet, plan: Plan) -> None:
    """Refuse a plan that sends keys through a sudo that records them: before its first step, all hosts at once."""
    sent = {
        step.host: None
        for stage in plan.stages
        for step in stage.steps
        if isinstance(step, WriteFiles) and any(file.secret for file in step.files)
    }
    if sent:
        try:
            fleet.each(lambda host: host.run(HARMLESS), tuple(sent), doing="asking whether keys may be sent")
        except Refused as refused:
            raise Refused(
                "no key may be sent; nothing was changed", refused.hint, refused.by_host
            ) from refused
