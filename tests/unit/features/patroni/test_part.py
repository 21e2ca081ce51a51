"""What a real `start` says before it ends Patroni's pause.

Ending the pause may promote a PostgreSQL server, so the operator must be told first: in the plan if the task shows one,
and otherwise in a line of its own.
"""

from dataclasses import replace

import pytest

from etcdctl_remote.engine.change import ChangeRun
from etcdctl_remote.engine.session.user_interface import UserInterface
from etcdctl_remote.features.patroni import part
from etcdctl_remote.plan.step import Plan
from tests.simulation.consent import unattended_consent
from tests.simulation.fake_hosts import fake_session


@pytest.mark.parametrize("shows_plan", [True, False])
def test_the_promotion_is_announced_once_before_it_happens(monkeypatch, shows_plan):
    events = []  # all that the operator is shown or told, and the promotion

    def start(session, consent):
        if shows_plan:
            consent.obtain(Plan("start"))
        return Plan("start")

    def resume(session):
        events.append("promoted")
        return Plan("")

    monkeypatch.setattr(part, "resume", resume)
    monkeypatch.setattr(part, "with_resume_notes", lambda session, plan: plan.with_notes(["announced"]))
    session = replace(fake_session(), ui=UserInterface(tell=events.append))
    consent = replace(
        unattended_consent([], confirm="demo"), show=lambda plan: events.extend(plan.note_texts)
    )
    # Run the fake `start`, and then Patroni's part of the work. `revives` marks a task that brings the cluster back.
    ChangeRun(session, consent, [part.PatroniPart(session, revives=True)]).run_in_order(start)
    assert events == ["announced", "promoted"]
