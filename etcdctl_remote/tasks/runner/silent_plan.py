"""Ask what `plan` would say, without showing it. Only observes."""

from dataclasses import replace

from ...engine.session.consent import Consent
from ...engine.session.deploy_policy import PLAN
from ...engine.session.session import Guards, Session
from ...engine.session.user_interface import UserInterface
from ...errors import Problem
from ...features.converge.converge import converge
from ...plan.step import Plan
from .parts import run_with_parts


class _Nobody:
    """The `Asker` of a dry run, which asks nothing."""

    present = False

    def confirm(self, question: str) -> bool:
        return False

    def confirm_by_name(self, cluster: str, cost: str) -> bool:
        return False


def plan_silently(session: Session) -> Plan | None:
    """Return the plan of a deploy; None if it would be refused."""
    silent = replace(session, ui=UserInterface(), journal=None, guards=Guards())
    consent = Consent(lambda plan: None, _Nobody(), dry_run=True)
    try:
        return run_with_parts(silent, consent, PLAN, converge)
    except Problem:
        return None
