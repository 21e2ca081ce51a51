"""How an operator agrees to a plan.

Only this module names `--confirm` in a message, and only below a plan when there is no terminal to ask at. Advice with
that flag would be typed as printed, and answer the question before anyone has read the plan.

A person accepts the dangers that the plan shows, by typing the cluster's name. A script accepts only those that its
author could know: see `values/dangers.py`.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Protocol

from ...errors import NoTerminal, Refused, UsageError, mark_unchanged
from ...observed.state import clock
from ...plan.confirmed import is_within
from ...plan.permit import dangers
from ...plan.step import Plan
from ...values.codes import Coded
from ...values.dangers import Circumstance, Danger, allow_flags, circumstances

STALE = 300.0
"""Seconds after which a plan is too old to confirm. Long enough to read one; gates observe again in any case."""


class Asker(Protocol):
    """Asks the user at a terminal. A question raises NoTerminal unless someone is `present`."""

    @property
    def present(self) -> bool: ...
    def confirm(self, question: str) -> bool: ...
    def confirm_by_name(self, cluster: str, cost: str) -> bool: ...


class Declined(Refused):
    """The operator was asked and said no; nothing was changed."""


@dataclass(frozen=True)
class Consent:
    """Show the plan, and ask once; a dry run shows it and never agrees."""

    show: Callable[[Plan], None]
    asker: Asker
    yes: bool = False
    dry_run: bool = False
    only_differences: bool = False
    """Whether this dry run is `plan`, which shows the differences even if they could not be applied now."""
    cluster: str = ""
    inventory: Path = Path()
    """The inventory's path, for messages."""
    confirm: str = ""
    """What was given as --confirm."""
    allowed: frozenset[Circumstance] = frozenset()
    """What was given as --allow."""
    refuse_edited_inventory: Callable[[], None] = lambda: None
    clock: Callable[[], float] = clock
    """Also counts the time that the laptop sleeps."""
    extend: Callable[[Plan], Plan] = lambda plan: plan
    """Adds what will follow the plan in the same run, so that one question covers both."""
    given: Plan | None = None
    """A plan that the operator has confirmed in this run. Its parts need no second question."""

    def given_for(self, plan: Plan) -> Consent:
        """Return the consent for the parts of a confirmed plan. It asks again only if one of them would do more."""
        return replace(self, given=plan, extend=lambda part: part)

    def obtain(self, plan: Plan) -> bool:
        """Show the plan and ask. Return True after a yes, and False in a dry run. Raise Declined after a no.

        A plan with dangers requires the cluster's name; --yes is never enough. For any other plan, the name
        counts as a yes too. A danger from circumstances needs the typed name, or its code beside --confirm.
        """
        if self.dry_run:
            return False
        if self.given is not None and is_within(plan, self.given):
            return True
        plan = self.extend(plan)
        self.show(plan)
        self.refuse_other_name()
        unexpected = self._unexpected_dangers(plan)
        if unexpected and not self.asker.present:
            raise self._refusal(plan, unexpected)
        if unexpected or (dangers(plan) and not self.confirm):
            self._ask(lambda: self._has_typed_name(plan))
        elif not (self.yes or self.confirm):
            question = "Run this plan?" if plan else "Continue as the notes describe?"
            self._ask(lambda: self.asker.confirm(question))
        return True

    def accepts(self, code: Circumstance) -> bool:
        """Whether the command line has accepted all dangers with this code in advance."""
        return bool(self.confirm) and code in self.allowed

    def _unexpected_dangers(self, plan: Plan) -> list[Danger]:
        """List the dangers from circumstances that --allow does not name."""
        lacking = set(circumstances(plan.dangers)) - self.allowed
        return [danger for danger in dict.fromkeys(plan.dangers) if danger.code in lacking]

    def _refusal(self, plan: Plan, unexpected: Sequence[Danger]) -> Refused:
        """Return the refusal of a script. If the plan knows a safe way, that comes first."""
        if objection := plan.objection:
            objection.hint += f". Otherwise, {self._how_to_confirm(plan)}"
            return objection
        danger, *_ = unexpected
        message = Coded(danger.code, "this plan would do harm that the command line does not allow")
        hint = f"remove the cause, or accept that harm: {self._how_to_confirm(plan)}"
        return mark_unchanged(Refused(message, hint), *(f"{each.code}: {each}" for each in unexpected))

    def _has_typed_name(self, plan: Plan) -> bool:
        try:
            return self.asker.confirm_by_name(self.cluster, "; ".join(dangers(plan)))
        except NoTerminal as problem:
            problem.hint = self._how_to_confirm(plan)
            raise

    def _how_to_confirm(self, plan: Plan) -> str:
        allow = allow_flags(circumstances(plan.dangers))
        flags = " ".join(filter(None, (f"--confirm {self.cluster}", allow, *plan.limiting_flags)))
        return f"to confirm, give {flags} (--yes is not enough)"

    def refuse_other_name(self) -> None:
        """Refuse a --confirm that names another cluster: most likely, this is the wrong inventory."""
        if self.confirm not in ("", self.cluster):
            raise UsageError(
                f"--confirm {self.confirm} is not the cluster's name: the task has read {self.inventory}, "
                f"which holds the cluster {self.cluster}",
                f"if you meant the cluster {self.confirm}, give its inventory with -i",
            )

    def _ask(self, says_yes: Callable[[], bool]) -> None:
        """Ask. Refuse a yes if the inventory was edited meanwhile, or if the plan has gone stale."""
        asked_at = self.clock()
        if not says_yes():
            raise Declined.unchanged("not confirmed")
        self.refuse_edited_inventory()
        if self.clock() - asked_at > STALE:
            raise Refused(
                f"the plan was not run: it is more than {STALE / 60:g} minutes old, and the hosts may have changed",
                "run the task again to get a new plan; `--dry-run` shows the plan without a time limit",
            )
