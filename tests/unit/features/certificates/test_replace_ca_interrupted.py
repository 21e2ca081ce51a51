"""A CA replacement is interrupted, or rolled back by one state. Nothing is lost, and a later run finishes it.

A replacement has three states: (1) members trust both CAs, (2) they use leaves of the new CA, (3) they trust only the new
CA. They are `TRUST_BOTH`, `NEW_LEAVES` and `TRUST_NEW`; `ca_state` is None if no replacement is under way. A leaf is a
node's server, peer or client certificate. `pause="before-leaves"` stops the run after state 1, and `pause="before-drop"`
after state 2.

`make_deployment` gives a simulated cluster of n1 to n3 with a real certificate store. `steps_until_kill` is the number of
steps that still run before the task is killed, which raises `Crash`. `rotate(back=True)` is the rollback.
"""

from contextlib import suppress

import pytest

from etcdctl_remote.features.certificates.replace_ca import CaRequest
from etcdctl_remote.pki.generation import State
from etcdctl_remote.plan.steps.node import RestartEtcd
from tests.simulation.cluster import Crash
from tests.simulation.deployment import DeploymentFactory, ca_state, restarts_since


@pytest.mark.long
@pytest.mark.parametrize(
    ("pki", "ca_request", "stride"),
    [
        pytest.param("", CaRequest(), 1, id="both CAs, every step"),
        pytest.param("peer_ca: same", CaRequest(), 5, id="a shared CA, every fifth step"),
        pytest.param("", CaRequest(which={"peer"}), 6, id="the peer CA, every sixth step"),
    ],
)
def test_killed_at_every_step_the_next_run_finishes(
    make_deployment: DeploymentFactory, pki: str, ca_request: CaRequest, stride: int
) -> None:
    step_count = make_deployment(pki=pki).replace_ca(dry_run=True, which=ca_request.which).changes
    for steps_done in range(0, step_count, stride):
        deployment = make_deployment(pki=pki)
        starts_before = deployment.starts()
        old = deployment.stored_certificates
        deployment.world.steps_until_kill = steps_done
        with pytest.raises(Crash):
            deployment.replace_ca(which=ca_request.which)

        begun = deployment.stored_certificates
        deployment.world.steps_until_kill = None
        new = begun.authorities
        if begun.rotation and begun.rotation.state is State.TRUST_BOTH:
            new = begun.rotation.other  # in the first state, the new CAs do not sign yet

        deployment.world.write("between")
        deployment.replace_ca(which=ca_request.which)

        assert deployment.stored_certificates.rotation is None, steps_done
        assert deployment.stored_certificates.authorities == new, (
            f"another replacement was begun after a kill at {steps_done}"
        )
        assert new != old.authorities
        most_restarts = max(restarts_since(deployment, starts_before).values())
        assert most_restarts <= 3, steps_done  # in states 1 and 3, and once more because of the kill
        deployment.assert_never_disrupted()
        deployment.assert_converged()


@pytest.mark.slow
def test_replacement_finishes_although_killed_repeatedly(make_deployment: DeploymentFactory) -> None:
    deployment = make_deployment()
    for _ in range(40):
        # With one step a run there would be no progress: the leader must hand over its role and then restart.
        deployment.world.steps_until_kill = 2
        with suppress(Crash):
            deployment.replace_ca()
            break
    else:
        pytest.fail("it never came to an end")
    deployment.world.steps_until_kill = None
    assert len(list((deployment.store.root / "ca").iterdir())) == 2  # the old CA and only one new one
    deployment.assert_never_disrupted()
    deployment.assert_converged()


@pytest.mark.parametrize("steps_done", range(0, 24, 2))
@pytest.mark.long
def test_deploy_after_a_kill_completes_the_current_state_only(
    make_deployment: DeploymentFactory, steps_done: int
) -> None:
    deployment = make_deployment()
    deployment.world.steps_until_kill = steps_done
    try:
        deployment.replace_ca()
    except Crash:
        state_at_kill = ca_state(deployment)
        generation = deployment.stored_certificates
        deployment.world.steps_until_kill = None
        deployment.deploy()
        assert ca_state(deployment) is state_at_kill
        assert deployment.stored_certificates.ca_bundle == generation.ca_bundle
        deployment.assert_converged()
    else:
        pytest.fail("nothing was killed")
    if state_at_kill:
        deployment.replace_ca()
    assert ca_state(deployment) is None
    deployment.assert_never_disrupted()
    deployment.assert_converged()


@pytest.mark.parametrize(
    ("pause", "state_after"),
    [
        pytest.param("before-leaves", None, id="from state 1"),
        pytest.param("before-drop", State.TRUST_BOTH, id="from state 2"),
        pytest.param("", State.NEW_LEAVES, id="from the end"),
    ],
)
def test_rollback_goes_back_one_state_from_each_state(
    make_deployment: DeploymentFactory, pause: str, state_after: State | None
) -> None:
    deployment = make_deployment()
    deployment.replace_ca(pause=pause)
    starts_before = deployment.starts()

    plan = deployment.rotate(back=True, confirm="demo", allow="lets-in")

    assert ca_state(deployment) is state_after
    assert plan.title == "roll back to the previous certificates of demo"
    assert any("will be trusted again" in note for note in plan.note_texts) is (pause == "")
    assert any("will no longer be trusted" in note for note in plan.note_texts) is (pause == "before-leaves")
    # No note blames a restart on systemd drop-ins.
    assert not any("drop-ins" in note for note in plan.note_texts)
    # From state 2 back to state 1 only the leaves change, and that needs no restart.
    leaves_only = pause == "before-drop"
    plans_restart = any(isinstance(step, RestartEtcd) for stage in plan.stages for step in stage.steps)
    assert plans_restart is not leaves_only
    assert restarts_since(deployment, starts_before) == dict.fromkeys(starts_before, 0 if leaves_only else 1)
    deployment.assert_never_disrupted()
    deployment.assert_converged()

    # The replacement can still be finished.
    deployment.replace_ca()
    assert ca_state(deployment) is None
    deployment.assert_never_disrupted()
    deployment.assert_converged()


@pytest.mark.long
@pytest.mark.parametrize("pause", ["before-leaves", "before-drop", ""])
def test_rollback_killed_at_any_step_is_finished_by_deploy(
    make_deployment: DeploymentFactory, pause: str
) -> None:
    for steps_done in (0, 1, 3, 4, 7, 10):
        deployment = make_deployment()
        deployment.replace_ca(pause=pause)
        deployment.world.steps_until_kill = steps_done
        try:
            deployment.rotate(back=True, confirm="demo", allow="lets-in")
        except Crash:
            deployment.world.steps_until_kill = None
            state_at_kill = ca_state(deployment)
            deployment.deploy()
            assert ca_state(deployment) is state_at_kill
            deployment.assert_converged()
        deployment.world.steps_until_kill = None
        deployment.replace_ca()
        assert ca_state(deployment) is None
        deployment.assert_never_disrupted()
        deployment.assert_converged()


@pytest.mark.parametrize("steps_done", [1, 4, 10, 13, 16, 20, 23])
@pytest.mark.long
def test_interrupted_replacement_can_be_rolled_back(
    make_deployment: DeploymentFactory, steps_done: int
) -> None:
    deployment = make_deployment()
    deployment.world.steps_until_kill = steps_done
    with pytest.raises(Crash):
        deployment.replace_ca()
    deployment.world.steps_until_kill = None
    state_at_kill = ca_state(deployment)
    deployment.rotate(back=True, confirm="demo", allow="lets-in")
    previous_state = {
        State.TRUST_BOTH: None,
        State.NEW_LEAVES: State.TRUST_BOTH,
        State.TRUST_NEW: State.NEW_LEAVES,
    }
    assert state_at_kill is not None
    assert ca_state(deployment) is previous_state[state_at_kill]
    deployment.assert_converged()
    deployment.replace_ca()
    assert ca_state(deployment) is None
    deployment.assert_never_disrupted()
    deployment.assert_converged()
