"""The order of a change's parts, and the one question that covers them. Each part's own work is only recorded.

A part is work that follows a task's own plan: updating the clients, then the backup schedule, then resuming Patroni. Its
forecast is what it expects to do, and is added to the plan that the operator is asked about. Its hook, `before_stage`, is
called before each stage of the task and of earlier parts.

Each fake plan has one stage, whose title says whose it is: "task", "clients" or "schedule". After a plan with steps, the
schedule cannot forecast its own, and only adds the note `AFTERWARDS`.
"""

from dataclasses import dataclass, field, replace
from types import SimpleNamespace

import pytest

from etcdctl_remote.desired.host.schedule import Schedule
from etcdctl_remote.engine.confirmation import confirm_and_execute
from etcdctl_remote.engine.session.session import ConfirmedSession, Guards
from etcdctl_remote.engine.session.task_policy import TaskPolicy
from etcdctl_remote.errors import Failed
from etcdctl_remote.features.auth import node_users
from etcdctl_remote.features.backups import schedule, schedule_part
from etcdctl_remote.features.clients import deliver as delivery
from etcdctl_remote.features.clients.endpoint_change import EndpointChange
from etcdctl_remote.features.clients.planner import Deliveries
from etcdctl_remote.features.patroni import part as patroni_part
from etcdctl_remote.features.patroni.outage_pause import PlannedOutage
from etcdctl_remote.observed.state import ClusterState, HostState
from etcdctl_remote.plan.step import Plan, Stage
from etcdctl_remote.plan.steps.node import Remove
from etcdctl_remote.tasks.runner.parts import run_with_parts
from tests.simulation.consent import unattended_consent
from tests.simulation.fake_hosts import cluster_spec, fake_session

STATE = ClusterState({})


def plan_of(title):
    """Return a plan with one stage of this title."""
    return Plan(title, (Stage(title, (Remove("n1", title, ("/file",)),)),))


def titles(plan):
    return [stage.title for stage in plan.stages]


def own_task(session, consent):
    confirm_and_execute(session, consent, plan_of("task"), STATE, canary=False)  # no client writes test keys
    return plan_of("task")


def idle_task(session, consent):
    return Plan("task")


@dataclass
class Run:
    """Runs a task and records what happens. The clients and the schedule each have one stage to run."""

    events: list[str] = field(default_factory=list)
    """The title of each stage that ran, "resume" for Patroni, and "record" whenever a change was recorded."""
    shown: list[Plan] = field(default_factory=list)  # one plan for each question
    forecasts: list[tuple[str, list[str]]] = field(default_factory=list)
    """Each forecast that was computed, with the stages that it saw."""
    hooks: dict[str, list[str]] = field(default_factory=dict)
    """For each stage, the parts whose `before_stage` hook was called."""
    failing: str = ""  # the title of the stage that raises `error`
    error: BaseException = field(default_factory=lambda: Failed("it failed"))

    def perform(self, operation=own_task, *, dry_run=False):
        session = fake_session(spec=replace(cluster_spec(), auth=True))
        session.contact.last_seen["n1"] = HostState("n1", has_backup_timer=True)
        guards = Guards(record_change=lambda: self.events.append("record"))
        consent = unattended_consent(self.shown, dry_run=dry_run)
        return run_with_parts(replace(session, guards=guards), consent, TaskPolicy("deploy"), operation)

    def execute(self, session, plan):
        """Stand in for `ConfirmedSession.execute`: call its guards, and record each stage."""
        session.confirmed.admit(plan)
        session.begin()
        session.guards.record_change()
        for stage in plan.stages:
            session.guards.before_stage(stage)
            if stage.title == self.failing:
                raise self.error
            self.events.append(stage.title)

    @property
    def stages(self):
        return [event for event in self.events if event != "record"]


@pytest.fixture
def run(monkeypatch):
    """Return a `Run`, and have the clients, the schedule and Patroni report to it instead of doing their work."""
    run = Run()

    def hook(part):
        """Return a `before_stage` that notes this part under the title of the stage, its last argument."""
        return lambda *arguments: run.hooks.setdefault(arguments[-1].title, []).append(part)

    def forecast_endpoints(_, plan):
        run.forecasts.append(("clients", titles(plan)))
        return Plan("")

    def forecast_pause(outage, plan):
        run.forecasts.append(("patroni", titles(plan)))
        outage.may_have_paused = True  # so that Patroni is resumed at the end
        return real_forecast(outage, plan)

    def plan_schedule(session, observed, wanted):
        return Plan("") if "schedule" in run.events else plan_of("schedule")

    def deliver(session, job):
        session.execute(plan_of("clients"))
        return Deliveries({}, {})

    def resume(session):
        run.events.append("resume")
        return Plan("")

    real_forecast = PlannedOutage.forecast
    monkeypatch.setattr(ConfirmedSession, "execute", lambda session, plan: run.execute(session, plan))
    monkeypatch.setattr(EndpointChange, "forecast", forecast_endpoints)
    monkeypatch.setattr(EndpointChange, "before_stage", hook("clients"))
    monkeypatch.setattr(PlannedOutage, "forecast", forecast_pause)
    monkeypatch.setattr(PlannedOutage, "before_stage", hook("patroni"))
    monkeypatch.setattr(delivery, "survey", lambda *args, ahead: (None, None))
    monkeypatch.setattr(delivery, "forecast", lambda *args: plan_of("clients"))
    monkeypatch.setattr(delivery, "deliver", deliver)
    reports = {"n1": SimpleNamespace(schedule=Schedule(("n1",)))}
    monkeypatch.setattr(schedule, "read_node_reports", lambda session: reports)
    monkeypatch.setattr(schedule, "observe", lambda session: SimpleNamespace(reports=reports))
    monkeypatch.setattr(schedule, "plan_update", plan_schedule)
    # The schedule may run only certain kinds of steps. Let it run the `Remove` of `plan_of`.
    monkeypatch.setattr(schedule_part, "WriteFiles", Remove)
    monkeypatch.setattr(patroni_part, "resume", resume)
    return run


def test_one_question_covers_all_parts_which_then_run_in_order(run):
    plan = run.perform()
    (shown,) = run.shown
    assert titles(shown) == titles(plan) == ["task", "clients"]
    assert schedule_part.AFTERWARDS in shown.notes
    assert run.stages == ["task", "clients", "schedule", "resume"]


def test_each_forecast_sees_the_plan_so_far_and_only_patronis_is_recomputed(run):
    def asks_twice(session, consent):
        consent.obtain(plan_of("first"))
        return own_task(session, consent)

    run.perform(asks_twice)
    assert run.forecasts == [
        ("clients", ["first"]),
        ("patroni", ["first", "clients"]),
        ("patroni", ["task", "clients"]),
    ]


def test_if_the_task_is_idle_the_first_part_with_work_asks_for_all_parts(run):
    run.perform(idle_task)
    (shown,) = run.shown
    assert (titles(shown), schedule_part.AFTERWARDS in shown.notes) == (["clients"], True)
    assert run.stages == ["clients", "schedule", "resume"]


def test_a_later_part_asks_if_only_it_has_work(run, monkeypatch):
    monkeypatch.setattr(delivery, "forecast", lambda *args: Plan(""))
    run.perform(idle_task)
    assert [titles(shown) for shown in run.shown] == [["schedule"]]


def test_missing_users_get_a_question_of_their_own_and_no_record_of_a_change(run, monkeypatch):
    def create(session, consent, rehearse):
        confirm_and_execute(session, consent, plan_of("users"), STATE, canary=False)

    monkeypatch.setattr(node_users, "create_before_task", create)
    run.perform()
    assert [titles(shown) for shown in run.shown] == [["users"], ["task", "clients"]]
    assert run.events[:3] == ["users", "record", "task"]
    assert "clients" not in run.hooks.get("users", [])


def test_a_task_may_ask_by_itself_or_run_a_plan_without_the_forecasts(run):
    def task(session, consent):
        consent.obtain(Plan("task", notes=("only a note",)))
        own_task(session, replace(consent, extend=lambda plan: plan))  # `extend` would add the forecasts
        return Plan("task")

    run.perform(task)
    assert [titles(shown) for shown in run.shown] == [["clients"], ["task"]]
    assert run.stages == ["task", "clients", "schedule", "resume"]


def test_a_parts_stages_call_only_the_hooks_of_later_parts(run):
    run.perform()
    assert run.hooks == {"task": ["clients", "patroni"], "clients": ["patroni"], "schedule": ["patroni"]}


def test_a_failure_of_the_clients_skips_the_schedule_but_resumes_patroni(run):
    run.failing = "clients"
    with pytest.raises(Failed, match="it failed"):
        run.perform()
    assert run.stages == ["task", "resume"]


def test_a_failure_of_the_schedule_only_makes_the_plan_incomplete(run):
    run.failing = "schedule"
    assert run.perform().incomplete
    assert run.stages == ["task", "clients", "resume"]


def test_ctrl_c_does_not_wait_for_patroni(run):
    run.failing = "clients"
    run.error = KeyboardInterrupt()
    with pytest.raises(KeyboardInterrupt):
        run.perform()
    assert run.stages == ["task"]


def test_a_dry_run_has_the_forecasts_although_the_task_never_asks(run):
    plan = run.perform(lambda session, consent: plan_of("task"), dry_run=True)
    assert (titles(plan), schedule_part.AFTERWARDS in plan.notes) == (["task", "clients"], True)
    assert run.forecasts == [("clients", ["task"]), ("patroni", ["task", "clients"])]
    assert run.events == []
