"""Consent: a plan needs --yes, a loss needs the cluster's name, and a dry run needs none.

`obtain` shows the plan, asks if it must, and returns whether to run it. A plan's `dangers` are what it may lose. One that
comes from circumstances needs a person, or its code. `unattended_consent` is a run with `--yes` and without a terminal.
"""

from dataclasses import dataclass, field, replace
from pathlib import Path

import pytest

from etcdctl_remote.engine.session.consent import STALE, Consent, Declined
from etcdctl_remote.errors import Refused, UsageError
from etcdctl_remote.plan.step import Plan, Stage
from etcdctl_remote.plan.steps.node import StopEtcd
from etcdctl_remote.values.codes import Coded
from etcdctl_remote.values.dangers import Circumstance, Danger, Purpose
from tests import exit_codes
from tests.simulation.consent import unattended_consent

PLAN = Plan("stop demo", (Stage("stop", (StopEtcd("n1"), StopEtcd("n2"))),))
DANGEROUS = replace(PLAN, dangers=(Danger(Purpose.DESTROYS, "all is lost"),))
SURPRISING = DANGEROUS.with_dangers(
    [
        Danger(Circumstance.LOCKS_OUT, "app is locked out"),
        Danger(Circumstance.V2_KEYS, "the v2 keys are lost"),
    ]
)


@dataclass
class RecordingAsker:
    """Gives a fixed answer, and records the questions."""

    present = True
    answer: bool = True
    asked: list[str] = field(default_factory=list)

    def confirm(self, question: str) -> bool:
        self.asked.append(question)
        return self.answer

    def confirm_by_name(self, cluster: str, cost: str) -> bool:
        self.asked.append(f"{cluster}: {cost}")
        return self.answer


def consent(asker: RecordingAsker, shown: list[Plan], **flags) -> Consent:
    """Return a consent for the cluster `demo` with these command-line flags. It appends each plan to `shown`."""
    return Consent(shown.append, asker, cluster="demo", **flags)


def test_plan_is_shown_and_then_confirmed_with_one_question() -> None:
    asker = RecordingAsker()
    shown = list[Plan]()
    assert consent(asker, shown).obtain(PLAN)
    assert (asker.asked, shown) == (["Run this plan?"], [PLAN])


def test_answering_no_exits_4() -> None:
    with pytest.raises(Declined, match="nothing was changed") as caught:
        consent(RecordingAsker(answer=False), shown=[]).obtain(PLAN)
    assert caught.value.exit_code == exit_codes.REFUSED


def test_yes_shows_the_plan_without_asking() -> None:
    asker = RecordingAsker(answer=False)
    shown = list[Plan]()
    assert consent(asker, shown, yes=True).obtain(PLAN)
    assert (asker.asked, shown) == ([], [PLAN])


@pytest.mark.parametrize("yes", [True, False])
@pytest.mark.parametrize("confirm", ["", "demo", "other"])
def test_a_dry_run_agrees_to_nothing(yes: bool, confirm: str) -> None:
    asker = RecordingAsker()
    chosen = consent(asker, shown=[], yes=yes, dry_run=True, confirm=confirm)
    assert not chosen.obtain(PLAN)
    assert not chosen.obtain(DANGEROUS)
    assert not asker.asked


def test_yes_does_not_skip_the_question_for_the_cluster_name() -> None:
    asker = RecordingAsker(answer=False)
    with pytest.raises(Declined):
        consent(asker, shown=[], yes=True).obtain(DANGEROUS)
    assert asker.asked == ["demo: all is lost"]


def test_cluster_name_is_accepted_as_a_flag_or_at_the_prompt() -> None:
    asker = RecordingAsker()
    assert consent(asker, shown=[], confirm="demo").obtain(DANGEROUS)
    assert not asker.asked
    assert consent(asker, shown=[]).obtain(DANGEROUS)


@pytest.mark.parametrize("name", ["other", "Demo", "demo ", "yes"])
def test_another_name_is_wrong_usage(name: str) -> None:
    """The operator most likely has the wrong inventory, so no question is asked."""
    asker = RecordingAsker()
    with pytest.raises(UsageError, match="is not the cluster's name"):
        consent(asker, shown=[], yes=True, confirm=name).obtain(DANGEROUS)
    assert not asker.asked


def test_the_name_also_confirms_a_plan_without_risk() -> None:
    """A script that gives --confirm need not know in advance whether its plan is risky."""
    asker = RecordingAsker(answer=False)
    shown = list[Plan]()
    assert replace(consent(asker, shown), cluster="demo", confirm="demo").obtain(PLAN)
    assert (asker.asked, shown) == ([], [PLAN])


@pytest.mark.parametrize("yes", [True, False])
def test_another_name_is_refused_for_a_plan_without_risk(yes: bool) -> None:
    """The operator meant another cluster, so --yes does not help."""
    with pytest.raises(UsageError, match="--confirm staging is not the cluster's name"):
        replace(consent(RecordingAsker(), shown=[], yes=yes), cluster="prod", confirm="staging").obtain(PLAN)


def test_another_name_points_to_the_inventory_and_not_to_the_right_name() -> None:
    wrong = Consent(
        print, RecordingAsker(), cluster="prod", inventory=Path("eu/inventory.yaml"), confirm="staging"
    )
    with pytest.raises(UsageError) as caught:
        wrong.obtain(DANGEROUS)
    assert "eu/inventory.yaml, which holds the cluster prod" in caught.value.message
    assert caught.value.hint == "if you meant the cluster staging, give its inventory with -i"
    assert caught.value.exit_code == exit_codes.USAGE
    assert caught.value.code == "usage"


def test_without_a_terminal_the_flag_is_named_below_the_plan() -> None:
    shown = list[Plan]()
    with pytest.raises(UsageError) as caught:
        unattended_consent(shown).obtain(DANGEROUS)
    assert shown == [DANGEROUS]
    assert caught.value.exit_code == exit_codes.USAGE
    assert caught.value.code == "no-terminal"
    assert caught.value.hint == "to confirm, give --confirm demo (--yes is not enough)"


@pytest.mark.parametrize("confirm", ["", "demo"])
def test_a_script_is_refused_a_danger_from_circumstances_and_gets_all_flags(confirm: str) -> None:
    shown = list[Plan]()
    with pytest.raises(Refused) as caught:
        unattended_consent(shown, confirm=confirm).obtain(SURPRISING)
    assert shown == [SURPRISING]
    assert (caught.value.exit_code, caught.value.code) == (exit_codes.REFUSED, "locks-out")
    assert caught.value.message.splitlines()[1:] == [
        "locks-out: app is locked out",
        "v2-keys: the v2 keys are lost",
    ]
    assert "give --confirm demo --allow locks-out --allow v2-keys " in caught.value.hint


def test_a_code_accepts_no_other_danger() -> None:
    with pytest.raises(Refused) as caught:
        unattended_consent([], confirm="demo", allow="locks-out no-tls").obtain(SURPRISING)
    assert caught.value.message.splitlines()[1:] == ["v2-keys: the v2 keys are lost"]
    assert unattended_consent([], confirm="demo", allow="locks-out v2-keys").obtain(SURPRISING)


def test_the_codes_do_not_replace_the_name() -> None:
    with pytest.raises(UsageError) as caught:
        unattended_consent([], allow="locks-out v2-keys").obtain(SURPRISING)
    assert "give --confirm demo --allow locks-out --allow v2-keys " in caught.value.hint


def test_a_danger_of_work_that_follows_the_plan_needs_its_code_too() -> None:
    script = replace(unattended_consent([], confirm="demo"), extend=lambda plan: plan.then(SURPRISING))
    with pytest.raises(Refused, match="app is locked out"):
        script.obtain(PLAN)


@pytest.mark.parametrize("confirm", ["", "demo"])
def test_at_a_terminal_the_typed_name_accepts_a_danger_from_circumstances(confirm: str) -> None:
    asker = RecordingAsker()
    assert consent(asker, shown=[], confirm=confirm).obtain(SURPRISING)
    assert asker.asked == ["demo: all is lost; app is locked out; the v2 keys are lost"]


def test_the_refusal_of_a_script_names_the_safe_way_first() -> None:
    plan = PLAN.with_dangers([Danger(Circumstance.PLAIN_CLIENTS, "app is locked out")])
    plan = plan.with_objection(Refused(Coded("plain-clients", "clients use http"), "give them https"))
    with pytest.raises(Refused, match="clients use http") as caught:
        unattended_consent([], confirm="demo").obtain(plan)
    assert caught.value.hint.startswith(
        "give them https. Otherwise, to confirm, give --confirm demo --allow plain-clients "
    )


@dataclass
class SlowAsker(RecordingAsker):
    """Says yes after a while."""

    after: float = 0.0  # the seconds that each answer takes
    now: float = 0.0  # a fake clock, which each answer advances

    def confirm(self, question: str) -> bool:
        self.now += self.after
        return super().confirm(question)

    def confirm_by_name(self, cluster: str, cost: str) -> bool:
        self.now += self.after
        return super().confirm_by_name(cluster, cost)


def test_two_minutes_are_time_enough_to_read_a_plan() -> None:
    for after in (120.0, STALE):  # STALE is the limit: five minutes
        asker = SlowAsker(after=after)
        assert replace(consent(asker, shown=[]), clock=lambda who=asker: who.now).obtain(PLAN)


def test_a_yes_to_a_stale_plan_is_refused() -> None:
    asker = SlowAsker(after=STALE + 1)
    asking = replace(consent(asker, shown=[]), clock=lambda: asker.now)
    with pytest.raises(Refused, match=r"was not run: it is more than 5 minutes old") as caught:
        asking.obtain(PLAN)
    assert "run the task again" in caught.value.hint
    with pytest.raises(Refused, match="more than 5 minutes old"):
        asking.obtain(DANGEROUS)


def test_inventory_edited_during_the_question_is_refused() -> None:
    def refuse_edit() -> None:
        raise Refused("edited", "")

    with pytest.raises(Refused, match="edited"):
        replace(consent(RecordingAsker(), shown=[]), refuse_edited_inventory=refuse_edit).obtain(PLAN)
    # With --yes there is no question, so no time for an edit.
    assert replace(consent(RecordingAsker(), shown=[], yes=True), refuse_edited_inventory=refuse_edit).obtain(
        PLAN
    )
