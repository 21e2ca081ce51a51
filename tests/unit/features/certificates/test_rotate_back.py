"""Rolling back to the previous leaves, and renewing expired ones.

A leaf is a node's server, peer or client certificate. `make_deployment` gives a simulated cluster of n1 to n3 with a real
certificate store. `rotate(FORCED)` renews every leaf, due or not. `rotate(Due())` renews only expired leaves.
`steps_until_kill` is the number of steps that still run before the task is killed, which raises `Crash`. A machine with
`failed` set has crashed, rather than been stopped.
"""

from dataclasses import replace

import pytest

from etcdctl_remote.errors import Refused
from etcdctl_remote.pki.crl import Revoked, revoke
from etcdctl_remote.pki.generation import Due
from etcdctl_remote.plan.steps.node import StartEtcd
from tests.simulation.cluster import Crash
from tests.simulation.deployment import FORCED, Deployment, DeploymentFactory, days_ago


def with_expired_leaves(make_deployment: DeploymentFactory) -> Deployment:
    """Return a cluster whose leaves expired yesterday, and whose CAs are still valid."""
    return make_deployment(born=days_ago(300), pki="leaf_days: 299, ca_days: 3000")


def test_rollback_restores_the_previous_leaves_without_a_restart(make_deployment: DeploymentFactory) -> None:
    deployment = make_deployment()
    first = deployment.served_certificates()  # the certificates that each running member presents
    starts = deployment.starts()
    deployment.rotate(FORCED)
    second = deployment.served_certificates()

    plan = deployment.rotate(back=True)
    assert plan.note_texts == ("all certificates (back to generation 0001)",)
    assert deployment.served_certificates() == first
    deployment.assert_converged()

    # A second rollback undoes the first.
    deployment.rotate(back=True)
    assert deployment.served_certificates() == second
    assert deployment.starts() == starts
    deployment.assert_never_disrupted()
    deployment.assert_converged()


@pytest.mark.parametrize(("pki", "ca_count"), [("", 2), ("peer_ca: same", 1)])
def test_script_does_not_trust_a_removed_ca_again(make_deployment, pki, ca_count):
    deployment = make_deployment(pki=pki)
    deployment.replace_ca()
    before = deployment.stored_certificates.state_when_read, deployment.starts()

    for confirm in ("", "demo"):
        with pytest.raises(Refused, match="will be trusted again"):
            deployment.rotate(back=True, confirm=confirm)

    assert [danger.code for danger in deployment.shown[-1].dangers] == ["lets-in"] * ca_count
    assert (deployment.stored_certificates.state_when_read, deployment.starts()) == before


def test_rollback_is_refused_without_earlier_certificates(make_deployment: DeploymentFactory) -> None:
    deployment = make_deployment()
    with pytest.raises(Refused, match="has no earlier certificates"):
        deployment.rotate(back=True)


def test_rollback_to_expired_leaves_is_refused(make_deployment: DeploymentFactory) -> None:
    """After the switch, no client or peer could connect."""
    deployment = with_expired_leaves(make_deployment)
    deployment.world.clock = days_ago(0)
    deployment.rotate()
    store_before = deployment.stored_certificates.state_when_read  # changes whenever the store is written
    with pytest.raises(Refused, match="new certificates would not work; nothing was installed") as caught:
        deployment.rotate(back=True)
    assert set(caught.value.hosts) == {"n1", "n2", "n3"}
    assert "server: not valid after" in caught.value.hosts["n1"]
    assert deployment.stored_certificates.state_when_read == store_before
    deployment.assert_converged()


def test_expired_leaves_are_replaced_under_members_that_still_run(make_deployment: DeploymentFactory) -> None:
    """We cannot connect to the members any more, but etcd reads the new files at the next handshake, without a restart."""
    deployment = with_expired_leaves(make_deployment)
    starts = deployment.starts()
    assert not deployment.world.observe().has_quorum
    plan = deployment.rotate(Due())
    assert [stage.hosts for stage in plan.stages] == [("n1", "n2", "n3")]
    assert plan.note_texts[0].startswith("server certificate for n1 (expired on")
    assert deployment.starts() == starts
    deployment.assert_converged()


def test_members_that_crashed_on_expired_leaves_are_started(make_deployment: DeploymentFactory) -> None:
    deployment = with_expired_leaves(make_deployment)
    # Open connections outlive the expiry, so close them.
    deployment.world.cut_links()
    for name in ("n1", "n2", "n3"):
        deployment.world.stop(name)
        deployment.world.machines[name].failed = True
    plan = deployment.rotate(Due())
    assert [type(step) for step in plan.stages[-1].steps] == [StartEtcd] * 3
    deployment.assert_converged()


def test_interrupted_renewal_of_expired_leaves_is_finished_by_a_rerun(
    make_deployment: DeploymentFactory,
) -> None:
    """After the kill, some hosts may have new certificates, and the others expired ones."""
    for steps_done in range(6):  # three steps write the certificates, and three start the members
        deployment = with_expired_leaves(make_deployment)
        for name in ("n1", "n2", "n3"):
            deployment.world.stop(name)
            deployment.world.machines[name].failed = True
        deployment.world.steps_until_kill = steps_done
        with pytest.raises(Crash):
            deployment.rotate(Due())
        deployment.world.steps_until_kill = None
        plan = deployment.rotate(Due())
        if steps_done == 5:  # two of three are a quorum, so the third is left to `start`
            assert not plan
            assert plan.note_texts == (
                "n3 has crashed, and this task does not start it because its certificates are correct; "
                "check `logs --node n3`, then run `start`",
            )
            deployment.world.start("n3")
        deployment.assert_converged()


def test_store_older_than_a_revocation_is_refused(make_deployment: DeploymentFactory) -> None:
    """Members refuse every connection if the revocation list that they were started with is missing."""
    deployment = make_deployment()
    older = deployment.stored_certificates
    entry = Revoked("abc", name="app", when=days_ago(1), until=None, ports=("client",))
    lists = revoke(older.revocations, [entry], {"client": older.authorities.client}, days_ago(0))
    deployment.store.save(replace(older, revocations=lists, unsaved_changes=("revoked",)))
    deployment.deploy()

    # Put the store from before the revocation back. `save` demands the current `state_when_read`, and a named change.
    deployment.store.save(
        replace(
            older,
            state_when_read=deployment.stored_certificates.state_when_read,
            unsaved_changes=("restored",),
        )
    )
    store_before = deployment.stored_certificates.state_when_read
    served = deployment.served_certificates()

    with pytest.raises(Refused, match="they would reject every connection") as caught:
        deployment.rotate(FORCED)
    assert caught.value.hosts == dict.fromkeys(("n1", "n2", "n3"), "runs with ca.crl")
    with pytest.raises(Refused, match="they would reject every connection"):
        deployment.replace_ca()
    assert (deployment.stored_certificates.state_when_read, deployment.served_certificates()) == (
        store_before,
        served,
    )
