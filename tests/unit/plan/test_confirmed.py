"""A long task plans each part again just before it runs. Which of these new steps count as confirmed?

`ConfirmedPlan(shown).admit(new)` returns the new plan, or refuses it. A removal is `RemoveMember(host, target)`: the host
only sends the request, so it may change, but the target may not.
"""

import pytest

from etcdctl_remote.errors import Refused
from etcdctl_remote.features.adoption.steps import GiveBack, TakeOver
from etcdctl_remote.features.releases.steps.release import RewriteMembers
from etcdctl_remote.plan.confirmed import ConfirmedPlan
from etcdctl_remote.plan.permit import permit_for_steps, risks
from etcdctl_remote.plan.quorum_gate import Risk
from etcdctl_remote.plan.step import Plan, Stage
from etcdctl_remote.plan.steps.leadership import MoveLeader
from etcdctl_remote.plan.steps.membership import RemoveMember
from etcdctl_remote.plan.steps.node import LoadUnit, RestartEtcd, StartEtcd


def plan(*steps, accepted=()):
    """Return a plan of one stage. Its safety check accepts the risks in `accepted`."""
    return Plan("a task", (Stage("A stage", steps, gate=permit_for_steps(steps, accepted=accepted)),))


@pytest.mark.parametrize(
    ("shown", "step"),
    [
        (TakeOver("n1", "etcd.service"), TakeOver("n2", "etcd.service")),
        (TakeOver("n1", "etcd.service"), GiveBack("n1", "etcd.service")),
        (LoadUnit("n1"), LoadUnit("n2")),
        (RestartEtcd("n1"), StartEtcd("n1")),
        # A transfer of leadership comes with a restart, but only on the member that restarts.
        (RestartEtcd("n1"), MoveLeader("n2", to="n3", member_id=3, client=())),
        (
            RemoveMember("n1", target="n2", member_id=2, client=()),
            RemoveMember("n1", target="n3", member_id=3, client=()),
        ),
    ],
    ids=str,
)
def test_step_of_another_kind_or_for_another_node_is_refused(shown, step):
    with pytest.raises(Refused) as refused:
        ConfirmedPlan(plan(shown)).admit(plan(shown, step))
    assert (refused.value.code, refused.value.hosts) == ("not-in-plan", {step.host: str(step)})


@pytest.mark.parametrize(
    ("shown", "step"),
    [
        (RestartEtcd("n1"), MoveLeader("n1", to="n3", member_id=3, client=())),
        (
            RemoveMember("n1", target="n2", member_id=2, client=()),
            RemoveMember("n3", target="n2", member_id=2, client=()),
        ),
        (RewriteMembers("n1", ()), RewriteMembers("n2", ())),
    ],
    ids=str,
)
def test_new_leader_needs_no_new_confirmation(shown, step):
    assert ConfirmedPlan(plan(shown)).admit(plan(step)).steps == (step,)


def test_member_is_disturbed_only_as_often_as_was_shown():
    once = plan(RestartEtcd("n1"))
    confirmed = ConfirmedPlan(once.then(once))
    confirmed.admit(once)
    confirmed.admit(once)
    with pytest.raises(Refused) as refused:
        confirmed.admit(once)
    assert refused.value.hosts == {"n1": "restart etcd (once more)"}


def test_announced_kind_of_step_does_not_admit_other_kinds():
    """An announced kind of step may run although the confirmed plan does not list it."""
    with pytest.raises(Refused) as refused:
        ConfirmedPlan(plan(), announced=(StartEtcd,)).admit(plan(StartEtcd("n1"), RestartEtcd("n2")))
    assert list(refused.value.hosts) == ["n2"]


# SPARE is the routine risk, which a plain yes accepts. THIN (no spare member is left) and OUTAGE are severe.
@pytest.mark.parametrize("shown", [(), (Risk.THIN,), (Risk.OUTAGE,)])
def test_severe_risk_is_taken_only_if_it_was_shown(shown):
    later = plan(RestartEtcd("n1"), accepted=(Risk.SPARE, Risk.THIN, Risk.OUTAGE))
    admitted = ConfirmedPlan(plan(RestartEtcd("n1"), accepted=shown)).admit(later)
    assert set(risks(admitted)) == {Risk.SPARE, *shown}


def test_replanned_restart_without_risks_keeps_the_confirmed_routine_risk():
    confirmed = ConfirmedPlan(plan(RestartEtcd("n1"), accepted=(Risk.SPARE, Risk.THIN)))
    assert risks(confirmed.admit(plan(RestartEtcd("n1")))) == (Risk.SPARE,)
