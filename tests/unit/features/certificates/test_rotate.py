"""Leaves are renewed in a running cluster, one member at a time and without a restart. A killed run can be finished.

A leaf is a node's server, peer or client certificate. `make_deployment` gives a simulated cluster of n1 to n3 with a real
certificate store. `rotate()` renews the leaves that are in the last third of their lifetime, as does `Due(within=None)`.
`rotate(FORCED)` renews every leaf, due or not. A plan without steps is false. `world.done` lists the steps that have run.
`steps_until_kill` is the number of steps that still run before the task is killed, which raises `Crash`.
"""

from dataclasses import replace
from datetime import timedelta

import pytest

from etcdctl_remote.errors import UsageError
from etcdctl_remote.pki.generation import Due
from etcdctl_remote.pki.profiles import Kind
from etcdctl_remote.plan.step import Plan
from etcdctl_remote.plan.steps.node import WriteFiles
from tests.simulation.cluster import Crash
from tests.simulation.deployment import (
    FORCED,
    DeploymentFactory,
    change_pki_file,
    days_ago,
    remove_pki_file,
    step_hosts,
)


def test_every_leaf_is_renewed_without_a_restart(make_deployment: DeploymentFactory) -> None:
    deployment = make_deployment()
    deployment.world.leader = "n2"
    starts_before = deployment.starts()
    served = deployment.served_certificates()  # the certificates that each running member presents

    plan = deployment.rotate(FORCED)

    assert [stage.hosts for stage in plan.stages] == [("n1",), ("n3",), ("n2",)]  # the leader is last
    assert all(isinstance(step, WriteFiles) for stage in plan.stages for step in stage.steps)
    assert len(plan.note_texts) == 9  # one for each of the 3 leaves of the 3 nodes
    assert plan.note_texts[0] == "server certificate for n1 (requested)"
    assert deployment.starts() == starts_before
    assert all(deployment.served_certificates()[name] != served[name] for name in served)
    assert not deployment.rotate()
    deployment.assert_never_disrupted()
    deployment.assert_converged()


def test_nothing_is_planned_if_no_leaf_is_due(make_deployment: DeploymentFactory) -> None:
    deployment = make_deployment()
    store_before = deployment.stored_certificates.state_when_read  # changes whenever the store is written
    assert not deployment.rotate()
    assert deployment.shown == []
    assert deployment.stored_certificates.state_when_read == store_before


def test_leaves_are_due_in_the_last_third_of_their_validity(make_deployment: DeploymentFactory) -> None:
    deployment = make_deployment(born=days_ago(250))  # the leaves are valid for 365 days
    assert not deployment.rotate(Due(within=timedelta(days=30)), dry_run=True)
    plan = deployment.rotate()
    assert plan.note_texts[0].startswith("server certificate for n1 (expires in 11")  # the start of about 115
    deployment.assert_never_disrupted()
    deployment.assert_converged()


@pytest.mark.parametrize(
    ("due", "renewed"),
    [
        pytest.param(
            Due(within=None, kinds=(Kind.PEER,), force=True),
            {("n1", "peer"), ("n2", "peer"), ("n3", "peer")},
            id="one kind",
        ),
        pytest.param(
            Due(within=None, only=("n2",), force=True),
            {("n2", "server"), ("n2", "peer"), ("n2", "client")},
            id="one node",
        ),
        pytest.param(
            Due(within=timedelta(days=400), kinds=(Kind.SERVER,), only=("n3",)),
            {("n3", "server")},
            id="one kind of one node, due within 400 days",
        ),
    ],
)
def test_only_the_selected_kinds_and_nodes_are_renewed(
    make_deployment: DeploymentFactory, due: Due, renewed: set[tuple[str, str]]
) -> None:
    deployment = make_deployment()
    before = dict(deployment.stored_certificates.leaves)
    plan = deployment.rotate(due)
    after = deployment.stored_certificates.leaves
    changed = {(node, kind.value) for (node, kind), leaf in after.items() if leaf != before[node, kind]}
    assert changed == renewed
    assert set(step_hosts(plan)) == {node for node, _ in renewed}
    deployment.assert_converged()


def test_an_unknown_node_is_a_usage_error(make_deployment: DeploymentFactory) -> None:
    deployment = make_deployment()
    store_before = deployment.stored_certificates.state_when_read
    with pytest.raises(UsageError, match="--node n7, n9") as caught:
        deployment.rotate(Due(within=None, only=("n9", "n1", "n7"), force=True))
    assert caught.value.hint == "choose from: n1, n2, n3; repeat --node NAME for several nodes"
    assert deployment.stored_certificates.state_when_read == store_before


def test_a_dry_run_changes_nothing(make_deployment: DeploymentFactory) -> None:
    deployment = make_deployment()
    store_before = deployment.stored_certificates.state_when_read
    served = deployment.served_certificates()
    assert deployment.rotate(FORCED, dry_run=True).changes == 3
    assert deployment.stored_certificates.state_when_read == store_before
    assert deployment.served_certificates() == served
    assert deployment.shown == []


@pytest.mark.long
@pytest.mark.parametrize("size", [1, 3, 5])
def test_killed_after_any_step_the_next_run_finishes(make_deployment: DeploymentFactory, size: int) -> None:
    for steps_done in range(size):
        deployment = make_deployment(size)
        starts_before = deployment.starts()
        deployment.world.steps_until_kill = steps_done
        with pytest.raises(Crash):
            deployment.rotate(FORCED)
        issued = deployment.stored_certificates.leaves
        deployment.world.steps_until_kill = None
        deployment.world.write("between")

        plan = deployment.rotate()

        assert len(step_hosts(plan)) == size - steps_done
        assert any(
            "differ from the certificate store: an earlier run was interrupted" in note
            for note in plan.note_texts
        )
        assert deployment.stored_certificates.leaves == issued
        assert deployment.starts() == starts_before
        deployment.assert_never_disrupted()
        deployment.assert_converged()


def test_names_that_changed_in_the_inventory_reissue_the_leaves_concerned(
    make_deployment: DeploymentFactory,
) -> None:
    for task in ("rotate", "deploy"):
        deployment = make_deployment()
        starts_before = deployment.starts()
        nodes = [replace(n, names=("x.example",)) if n.name == "n2" else n for n in deployment.cluster.nodes]
        deployment.cluster = replace(deployment.cluster, nodes=tuple(nodes))
        plan: Plan = getattr(deployment, task)()
        assert "n2" in step_hosts(plan)
        assert [stage.hosts for stage in plan.stages if stage.title.startswith("Switch")] == [("n2",)]
        if task == "rotate":
            assert set(step_hosts(plan)) == {"n2"}
            assert "server certificate for n2 (names changed: +x.example)" in plan.note_texts
        assert deployment.starts() == starts_before
        assert "x.example" in deployment.stored_certificates.leaf("n2", Kind.SERVER).names
        deployment.assert_never_disrupted()


@pytest.mark.parametrize(
    ("change", "note"),
    [
        ({"sha256": "0" * 64}, "n2: server.crt is not the one that was issued"),
        ({"mode": 0o666}, "n2: server.crt has the wrong mode or owner (0666 root:root)"),
        (None, "n2: server.crt is missing"),
    ],
)
def test_damaged_certificate_file_on_a_host_is_rewritten(
    make_deployment: DeploymentFactory, change: dict[str, object] | None, note: str
) -> None:
    deployment = make_deployment()
    before = deployment.stored_certificates.leaves
    if change:
        change_pki_file(deployment.world, "n2", "server.crt", **change)
    else:
        remove_pki_file(deployment.world, "n2", "server.crt")
    plan = deployment.rotate()
    assert step_hosts(plan) == ["n2"]
    assert note in plan.note_texts
    assert deployment.stored_certificates.leaves == before
    deployment.assert_converged()


def test_host_certificates_that_differ_from_the_store_are_replaced(
    make_deployment: DeploymentFactory,
) -> None:
    deployment = make_deployment()
    former = deployment.stored_certificates.node_files("n2")
    deployment.rotate(FORCED)

    # Point n2 back at its former certificates.
    machine = deployment.world.machines["n2"]
    for name, content in former.items():
        if isinstance(content, bytes):
            same_name = next(state for path, state in machine.paths.items() if path.endswith(f"/{name}"))
            machine.paths[f"/etc/etcd/pki/old/{name}"] = replace(same_name, text=content.decode())
    link = machine.paths["/etc/etcd/pki/current"]
    machine.paths["/etc/etcd/pki/current"] = replace(link, target="old")

    plan = deployment.rotate()
    assert step_hosts(plan) == ["n2"]
    assert plan.note_texts[0].startswith("the certificates on n2 differ from the certificate store")
    deployment.assert_converged()


def test_plan_advises_replacing_a_ca_in_the_last_third_of_its_validity(
    make_deployment: DeploymentFactory,
) -> None:
    deployment = make_deployment(born=days_ago(300), pki="leaf_days: 400, ca_days: 400")
    plan = deployment.rotate(FORCED)
    # One note for the CA of the clients, and one for that of the peers.
    assert sum("replace it with `rotate-certs --ca`" in note for note in plan.note_texts) == 2
    deployment.replace_ca(pause="before-drop")
    plan = deployment.rotate(FORCED)
    assert (
        "a CA is being replaced (state 2 of 3, use new certificates); run `rotate-certs --ca` to continue"
        in plan.note_texts
    )
    deployment.assert_converged()


def test_auth_that_is_not_deployed_yet_is_left_to_deploy(make_deployment: DeploymentFactory) -> None:
    deployment = make_deployment()
    deployment.cluster = replace(deployment.cluster, auth=True)
    assert not deployment.rotate()
    assert deployment.rotate(FORCED)
    assert deployment.stored_certificates.auth_secrets == {}


@pytest.mark.parametrize("deployed", [True, False])
def test_an_edit_of_auth_does_not_change_who_reads_the_root_key(make_deployment, deployed) -> None:
    deployment = make_deployment()

    # Auth has been on once, and is now as `deployed` says.
    for auth in (True, deployed):
        deployment.cluster = replace(deployment.cluster, auth=auth)
        deployment.deploy()

    # Renew with an inventory that says the opposite.
    deployment.cluster = replace(deployment.cluster, auth=not deployed)
    assert not deployment.rotate()
    deployment.rotate(FORCED)

    deployment.cluster = replace(deployment.cluster, auth=deployed)
    deployment.assert_converged()
