"""Expired CAs are replaced in one go, with consent, and an interrupted replacement is finished.

`deployment` is a simulated cluster: `rotate` is `rotate-certs`, and `replace_ca` is `rotate-certs --ca`. Both return
their plan, which is false if it is empty. `world.done` lists the steps that have run, and `starts()` counts each member's
starts. `assert_converged` checks that nothing is left to do. A *leaf* is a node's certificate.
"""

from dataclasses import replace
from datetime import timedelta
from functools import partial

import pytest

from etcdctl_remote.desired.inventory.model import TlsSpec, Version
from etcdctl_remote.errors import Refused, UsageError
from etcdctl_remote.pki import rotation
from etcdctl_remote.pki.generation import Due
from etcdctl_remote.plan.steps.node import RestartEtcd, StartEtcd
from tests.simulation.cluster import Crash
from tests.simulation.deployment import Deployment, DeploymentFactory, days_ago, step_hosts

SHORT_VALIDITY = "leaf_days: 90, ca_days: 100"


def expired_deployment(make_deployment: DeploymentFactory, pki: str = "") -> Deployment:
    """Return a cluster whose CAs expired 20 days ago. Its members still run, on their old connections."""
    deployment = make_deployment(born=days_ago(120), pki=", ".join(filter(None, (SHORT_VALIDITY, pki))))
    assert not deployment.world.observe().has_quorum  # as we see it: no new connection succeeds
    return deployment


def step_types(plan: object) -> list[str]:
    return [type(step).__name__ for stage in plan.stages for step in stage.steps]  # type: ignore[attr-defined]


@pytest.mark.parametrize(("task", "pki"), [("rotate", "peer_ca: same"), ("replace_ca", "")])
def test_expired_ca_is_replaced_and_all_members_restart_together(
    make_deployment: DeploymentFactory, task: str, pki: str
) -> None:
    deployment = expired_deployment(make_deployment, pki)
    starts_before = deployment.starts()
    old = deployment.stored_certificates

    plan = getattr(deployment, task)(confirm="demo")

    assert step_types(plan)[-3:] == [RestartEtcd.__name__] * 3
    assert plan.stages[-1].hosts == ("n1", "n2", "n3")
    assert any("(new, used immediately because the old CA has expired)" in note for note in plan.note_texts)
    assert (
        "all members restart together: clients that are still connected lose service for some seconds"
        in plan.note_texts
    )
    assert deployment.starts() == {name: count + 1 for name, count in starts_before.items()}
    assert deployment.stored_certificates.authorities != old.authorities
    assert deployment.stored_certificates.rotation is None  # no CA replacement is left unfinished
    assert not deployment.rotate()
    deployment.assert_converged()


def test_replacing_an_expired_ca_requires_the_cluster_name(make_deployment: DeploymentFactory) -> None:
    deployment = expired_deployment(make_deployment)
    store_before = deployment.stored_certificates.state_when_read  # changes whenever the store is written
    for confirm in ("", "prod"):
        with pytest.raises(UsageError):
            deployment.rotate(confirm=confirm)
    assert (deployment.stored_certificates.state_when_read, deployment.world.done) == (store_before, [])


@pytest.mark.parametrize("age", [0, 120], ids=["valid", "expired"])
def test_a_ci_job_makes_no_ca_that_nobody_keeps(make_deployment, monkeypatch, age):
    deployment = make_deployment(born=days_ago(age), pki=SHORT_VALIDITY)
    monkeypatch.setenv("CI", "true")
    with pytest.raises(Refused) as refusal:
        deployment.replace_ca(confirm="demo")
    assert (refusal.value.code, deployment.world.done) == ("loses-store", [])
    assert deployment.replace_ca(confirm="demo", allow="loses-store")


def test_dry_run_shows_a_plan_and_changes_nothing(make_deployment: DeploymentFactory) -> None:
    deployment = expired_deployment(make_deployment)
    store_before = deployment.stored_certificates.state_when_read
    assert deployment.rotate(dry_run=True)
    assert deployment.replace_ca(dry_run=True)
    assert (deployment.stored_certificates.state_when_read, deployment.world.done) == (store_before, [])


def test_members_that_are_down_are_started(make_deployment: DeploymentFactory) -> None:
    deployment = expired_deployment(make_deployment)
    deployment.world.stop_all()
    plan = deployment.rotate(confirm="demo")
    assert step_types(plan)[-3:] == [StartEtcd.__name__] * 3
    deployment.assert_converged()


@pytest.mark.long
def test_replacement_killed_at_any_step_can_be_finished(make_deployment: DeploymentFactory) -> None:
    total = expired_deployment(make_deployment).rotate(dry_run=True).changes
    for steps_done in range(total):
        deployment = expired_deployment(make_deployment)
        deployment.world.steps_until_kill = steps_done
        with pytest.raises(Crash):
            deployment.rotate(confirm="demo")
        new_cas = deployment.stored_certificates.authorities
        deployment.world.steps_until_kill = None
        if steps_done < total - 1:
            assert deployment.rotate(confirm="demo")
        else:  # only the last restart is missing
            with pytest.raises(Refused) as caught:
                deployment.rotate(confirm="demo")
            assert caught.value.hint.startswith("run `rotate-certs --ca` to finish")
            assert deployment.replace_ca()
        assert deployment.stored_certificates.authorities == new_cas, steps_done
        deployment.assert_converged()


def test_unreachable_host_is_skipped_and_updated_by_a_later_run(make_deployment: DeploymentFactory) -> None:
    deployment = expired_deployment(make_deployment)
    deployment.lose("n3")
    plan = deployment.rotate(confirm="demo")
    assert (plan.left_out, plan.incomplete) == (("n3",), True)
    assert "n3 is left out: no route to host; run the task again when it is back" in plan.note_texts
    assert set(step_hosts(plan)) == {"n1", "n2"}
    deployment.lost.clear()  # n3 is back
    deployment.replace_ca()
    deployment.assert_converged()


def test_leaves_that_expired_need_no_restart(make_deployment: DeploymentFactory) -> None:
    deployment = make_deployment(born=days_ago(120), pki="leaf_days: 90, ca_days: 1000")
    starts_before = deployment.starts()
    deployment.rotate(Due())
    assert deployment.starts() == starts_before
    deployment.assert_converged()


@pytest.mark.parametrize("stopped", [False, True], ids=["running", "stopped"])
def test_members_keep_their_release_if_the_inventory_has_another(make_deployment, stopped):
    """The other release is on no host, so no member would have come back."""
    deployment = expired_deployment(make_deployment)
    if stopped:
        deployment.world.stop_all()
    deployed = deployment.cluster
    deployment.cluster = replace(deployed, version=Version(3, 6, 18))
    deployment.rotate(confirm="demo")
    assert {machine.program for machine in deployment.world.machines.values()} == {"/opt/etcd/v3.6.14/etcd"}
    deployment.cluster = deployed
    deployment.assert_converged()


def with_ports(cluster, **ports):
    return replace(cluster, ports=replace(cluster.ports, **ports))


def with_setting(cluster, name, value):
    nodes = tuple(replace(node, settings={**node.settings, name: value}) for node in cluster.nodes)
    return replace(cluster, nodes=nodes)


@pytest.mark.parametrize("stopped", [False, True], ids=["running", "stopped"])
@pytest.mark.parametrize(
    ("edit", "seen"),
    [
        (partial(with_ports, peer=2390), "has --initial-advertise-peer-urls=https://10.0.0.1:2380"),
        (partial(with_ports, client=2389), "has --advertise-client-urls=https://10.0.0.1:2379"),
        (partial(replace, tls=TlsSpec(clients="off")), "has --advertise-client-urls=https://10.0.0.1:2379"),
        (partial(with_setting, name="quota-backend-bytes", value="4096"), "lacks --quota-backend-bytes=4096"),
        (partial(with_setting, name="auth-token", value="simple"), "lacks --auth-token=simple"),
    ],
    ids=["peer port", "client port", "client TLS", "quota", "auth token"],
)
def test_an_edit_of_a_flag_is_refused_before_any_change(make_deployment, edit, seen, stopped):
    deployment = expired_deployment(make_deployment)
    if stopped:
        deployment.world.stop_all()
    store_before = deployment.stored_certificates.state_when_read
    deployment.cluster = edit(deployment.cluster)
    with pytest.raises(Refused, match="must keep their addresses and settings") as caught:
        deployment.rotate(confirm="demo")
    assert seen in caught.value.hosts["n1"]
    assert (deployment.stored_certificates.state_when_read, deployment.world.done) == (store_before, [])


@pytest.mark.parametrize(("key", "stopped"), [("address", True), ("advertise", False)])
def test_another_address_of_one_node_is_refused_before_any_change(make_deployment, key, stopped):
    """The other members know it by its old address, and the new certificate would not have that one."""
    deployment = expired_deployment(make_deployment)
    if stopped:
        deployment.world.stop_all()
    store_before = deployment.stored_certificates.state_when_read
    deployed = deployment.cluster
    deployment.cluster = with_last_node(deployed, **{key: "10.0.0.9"})
    with pytest.raises(Refused, match="must keep their addresses and settings") as caught:
        deployment.rotate(confirm="demo")
    assert "has --advertise-client-urls=https://10.0.0.3:2379" in caught.value.hosts["n3"]
    assert (deployment.stored_certificates.state_when_read, deployment.world.done) == (store_before, [])

    deployment.cluster = deployed
    deployment.rotate(confirm="demo")
    deployment.assert_converged()


def with_last_node(cluster, **keys):
    *others, last = cluster.nodes
    return replace(cluster, nodes=(*others, replace(last, **keys)))


def test_another_address_behind_the_same_peer_url_is_refused(make_deployment):
    """A stopped member gets no trial start, which would show that it cannot bind that address."""
    deployment = expired_deployment(make_deployment)
    deployment.world.stop_all()
    deployment.cluster = with_last_node(deployment.cluster, address="10.0.0.9", advertise="10.0.0.3")
    with pytest.raises(Refused, match="must keep their addresses and settings") as caught:
        deployment.rotate(confirm="demo")
    assert "--listen-peer-urls=https://10.0.0.3:2380" in caught.value.hosts["n3"]
    assert caught.value.hint.endswith("run `readdress`")
    assert deployment.world.done == []


def test_a_new_address_that_the_host_has_reported_is_not_refused(make_deployment):
    deployment = expired_deployment(make_deployment)
    deployment.world.stop_all()
    reported = {"address": "10.0.0.9", "advertise": "10.0.0.3", "interface": "eth0"}
    deployment.cluster = with_last_node(deployment.cluster, **reported)
    assert deployment.rotate(dry_run=True).stages[-1].hosts == ("n1", "n2", "n3")


@pytest.fixture
def aged(make_deployment):
    """A cluster that works. Its CAs expire in 100 days."""
    return make_deployment(born=days_ago(300), pki="leaf_days: 390, ca_days: 400")


def take_aged_cas_for_expired(monkeypatch):
    expired_ports = rotation.expired_ports
    monkeypatch.setattr(
        rotation, "expired_ports", lambda cas, now: expired_ports(cas, now + timedelta(days=200))
    )


def test_members_of_an_interrupted_deploy_get_the_flags_that_most_have(aged, monkeypatch):
    deployed = aged.cluster
    edited = with_setting(deployed, "max-wals", "1")
    aged.cluster = replace(deployed, nodes=(edited.nodes[0], *deployed.nodes[1:]))
    aged.deploy()
    take_aged_cas_for_expired(monkeypatch)

    aged.cluster = edited
    with pytest.raises(Refused) as caught:
        aged.rotate(confirm="demo")
    assert set(caught.value.hosts) == {"n2", "n3"}

    aged.cluster = deployed
    aged.rotate(confirm="demo")
    aged.assert_converged()


def test_an_undeployed_edit_of_auth_does_not_expose_the_root_key(aged, monkeypatch):
    aged.cluster = replace(aged.cluster, auth=True)
    aged.deploy()
    take_aged_cas_for_expired(monkeypatch)
    aged.cluster = replace(aged.cluster, auth=False)
    assert aged.rotate(confirm="demo").title == "replace the expired CA of demo"
    for machine in aged.world.machines.values():
        current = machine.paths["/etc/etcd/pki/current"].target
        assert machine.paths[f"/etc/etcd/pki/{current}/etcdctl.key"].mode == 0o600


def test_a_store_from_before_auth_is_refused(aged, monkeypatch, tmp_path):
    older = aged.store.root.copy(tmp_path / "older", follow_symlinks=False, preserve_metadata=True)
    aged.cluster = replace(aged.cluster, auth=True)
    aged.deploy()
    aged.store.root.move(tmp_path / "newer")
    older.move(aged.store.root)
    take_aged_cas_for_expired(monkeypatch)
    with pytest.raises(Refused, match="older than etcd's auth"):
        aged.rotate(confirm="demo")
