"""The checks that every change of a cluster gets, and that no task can leave out.

`confirm_and_execute` checks a plan, asks for consent, and then calls the task's function with a session that can
execute. The *canary* writes test keys while members are disturbed. A stage's *gate* is its safety check. Some tests
search the source, to show that no task has a way around all this.
"""

import re
from contextlib import contextmanager
from dataclasses import replace

import pytest

from etcdctl_remote.console.run.plans import document
from etcdctl_remote.engine import confirmation
from etcdctl_remote.engine.confirmation import confirm_and_execute
from etcdctl_remote.engine.session.consent import Consent
from etcdctl_remote.engine.session.session import ConfirmedSession, Session
from etcdctl_remote.errors import Refused, UsageError
from etcdctl_remote.plan.permit import Permit
from etcdctl_remote.plan.step import Plan, Stage
from etcdctl_remote.plan.steps.node import LoadUnit
from etcdctl_remote.values.codes import Coded
from tests.unit.syntax import package_sources

PLAN = Plan("reload demo", (Stage("Reload", (LoadUnit("n1"),)),))


class NoTerminal:
    def confirm(self, question):
        raise UsageError("no terminal")

    def confirm_by_name(self, cluster, cost):
        raise UsageError(cost)


@pytest.fixture
def run(make_deployment, monkeypatch):
    """Return a function that carries a plan out with these flags, and returns what happened, in order."""
    deployment = make_deployment()

    def run(plan, **flags):
        events = []

        @contextmanager
        def canary(session, plan, *, on, absent):
            events.append("canary started")
            yield
            events.append("canary stopped")

        def change(session):
            """Stand in for a task that signs certificates, and then makes two changes."""
            events.append("signed")
            for _ in range(2):  # only the first `begin` may start the canary
                session.begin()
                events.append("changed")

        monkeypatch.setattr(confirmation, "with_canary", canary)
        monkeypatch.setattr(
            confirmation, "refuse_unreachable_peers", lambda *_, dry_run: events.append("peers checked")
        )
        consent = Consent(lambda plan: events.append("shown"), NoTerminal(), cluster="demo", **flags)
        was_executed = bool(
            confirm_and_execute(deployment.session(), consent, plan, deployment.world.observe(), change)
        )
        assert was_executed != consent.dry_run
        return events

    return run


def test_checks_come_before_the_question_and_one_canary_covers_all_changes(run):
    """The canary starts only after signing, which may ask for a passphrase."""
    assert run(PLAN, yes=True) == [
        *("peers checked", "shown", "signed"),
        *("canary started", "changed", "changed", "canary stopped"),
    ]


def test_the_canary_learns_which_nodes_did_not_answer(make_deployment, monkeypatch):
    deployment = make_deployment()
    deployment.deploy()
    state = deployment.world.observe()
    hosts = {**state.hosts, "n2": replace(state.hosts["n2"], endpoint=None)}
    options = {}
    monkeypatch.setattr(confirmation, "with_canary", lambda *_, **given: options.update(given))
    consent = Consent(lambda plan: None, NoTerminal(), yes=True)
    confirm_and_execute(deployment.session(), consent, PLAN, replace(state, hosts=hosts), lambda _: None)
    assert options == {"on": True, "absent": {"n2"}}


def test_a_dry_run_only_checks(run):
    assert run(PLAN, yes=True, confirm="demo", dry_run=True) == ["peers checked"]


@pytest.mark.parametrize("dry_run", [False, True])
def test_a_plan_whose_gate_stays_closed_is_refused_before_its_first_step(run, dry_run):
    """Otherwise the run would end half-way. `lasting_refusals` are reasons that will not end by themselves."""
    last = Stage("Restart n1", (), gate=Permit((), lasting_refusals=(Coded("too-few-voters", "n3 is down"),)))
    with pytest.raises(Refused, match="Restart n1: n3 is down; nothing was changed") as refused:
        run(replace(PLAN, stages=(*PLAN.stages, last)), yes=True, dry_run=dry_run)
    assert refused.value.code == "too-few-voters"


def test_a_plan_with_dangers_needs_the_name_and_its_json_says_so(run):
    plan = replace(PLAN, dangers=(Coded("loses-writes", "all is lost"),))
    with pytest.raises(UsageError, match="all is lost"):
        run(plan, yes=True)
    assert "changed" in run(plan, confirm="demo")
    assert (document(PLAN)["confirm"], document(plan)["confirm"]) == (False, True)
    assert (document(plan)["dangers"], document(plan)["danger_codes"]) == (["all is lost"], ["loses-writes"])


def files_with(pattern):
    """Name the files of the package that match a regular expression."""
    return {path for path, source in package_sources().items() if re.search(pattern, source)}


def test_only_the_code_that_asks_the_operator_makes_a_session_that_executes():
    """So a new task cannot skip the checks: mypy rejects `execute` on any other session."""
    assert not hasattr(Session, "execute")
    # The first pattern matches a call of the class, but not its definition.
    assert files_with(r"(?<!class )ConfirmedSession\(") == {"engine/session/session.py"}
    assert files_with(r"\.with_confirmed_plan\(") == {"engine/confirmation.py", "engine/change.py"}


def test_only_known_places_run_a_step_without_a_plan():
    # The executor passes each step a callback for its progress. Code that runs a step itself passes `ignore_progress`.
    assert files_with(r"\.run\([^\n]*\bignore_progress\)") == {
        "engine/rollout/pending_change.py",
        "engine/rollout/trials/new_settings.py",
        "features/backups/without_quorum.py",
        "features/recovery/ending.py",
        "features/status/may.py",
    }


@pytest.mark.parametrize("check", ["with_canary", "refuse_closed_gates", "refuse_unreachable_peers"])
def test_no_task_calls_a_shared_check_itself(check):
    assert files_with(rf"(?<!def ){check}\(") == {"engine/confirmation.py"}


def test_a_task_cannot_execute_a_step_that_it_did_not_show(make_deployment):
    deployment = make_deployment()
    other = Plan("reload demo", (Stage("Reload", (LoadUnit("n2"),)),))
    consent = Consent(lambda plan: None, NoTerminal(), yes=True)
    state = deployment.world.observe()
    with pytest.raises(Refused, match="not in the confirmed plan"):
        confirm_and_execute(
            deployment.session(), consent, PLAN, state, lambda ready: ConfirmedSession.execute(ready, other)
        )
