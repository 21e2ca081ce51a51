"""Renewing leaves beside a stopped, unreachable or foreign member: what is left out, and what is refused.

A leaf is a node's server, peer or client certificate. `make_deployment` gives a simulated cluster of n1 to n3 with a real
certificate store. `rotate(FORCED)` renews every leaf, due or not. `world.done` lists the steps that have run.
"""

from dataclasses import replace

import pytest

from etcdctl_remote.errors import Failed, Refused
from etcdctl_remote.pki import rotation
from etcdctl_remote.pki.generation import Due
from etcdctl_remote.pki.renewal import renew_leaves
from tests import exit_codes
from tests.simulation.cluster import Machine
from tests.simulation.deployment import (
    FORCED,
    DeploymentFactory,
    change_pki_file,
    days_ago,
    remove_pki_file,
    step_hosts,
)


def test_a_member_that_is_seen_between_two_crashes_is_started(make_deployment, monkeypatch):
    """systemd would start it only after 5 s, and the task does not wait that long for a process."""
    deployment = make_deployment()
    remove_pki_file(deployment.world, "n2", "server.crt")
    observe = deployment.world.observe

    def with_young_n2(*args):
        """Observe n2 with a process that is 0.1 s old and does not answer, as between two crashes."""
        state = observe(*args)
        n2 = state.hosts["n2"]
        young = replace(n2, endpoint=None, members=None, unit=replace(n2.unit, age=0.1))
        return replace(state, hosts={**state.hosts, "n2": young})

    monkeypatch.setattr(deployment.world, "observe", with_young_n2)
    assert deployment.rotate(dry_run=True).by_host["n2"] == "start etcd"


def test_a_member_that_was_stopped_is_not_started(make_deployment: DeploymentFactory) -> None:
    deployment = make_deployment()
    deployment.world.stop("n3")
    deployment.world.reset_run()
    plan = deployment.rotate(FORCED)
    assert [stage.hosts for stage in plan.stages] == [("n3",), ("n2",), ("n1",)]
    assert "n3 is unhealthy and gets its certificates first, before the other members" in plan.note_texts
    assert "n3 was stopped: it gets its certificates, but is not started" in plan.note_texts
    assert not deployment.world.machines["n3"].running
    assert not deployment.rotate()
    deployment.world.start("n3")
    deployment.assert_converged()


def test_an_unreachable_host_is_left_out(make_deployment: DeploymentFactory) -> None:
    deployment = make_deployment()
    deployment.lose("n2")
    plan = deployment.rotate(FORCED)
    assert set(step_hosts(plan)) == {"n1", "n3"}
    assert (plan.left_out, plan.incomplete) == (("n2",), True)
    # A fact only confirms what was asked for. The other notes are warnings.
    assert [note for note in plan.notes if note not in plan.notes_of("fact")] == [
        "n2 is left out: no route to host"
    ]

    # When it is back, the next run updates it.
    deployment.lost.clear()
    assert step_hosts(deployment.rotate()) == ["n2"]
    assert not deployment.rotate()
    deployment.assert_never_disrupted()
    deployment.assert_converged()


def test_rotate_exits_3_if_no_host_is_reachable(make_deployment: DeploymentFactory) -> None:
    deployment = make_deployment()
    store_before = deployment.stored_certificates.state_when_read
    for name in deployment.world.machines:
        deployment.lose(name)
    with pytest.raises(Exception, match="reach") as caught:
        deployment.rotate(FORCED)
    assert getattr(caught.value, "exit_code", None) == exit_codes.UNREACHABLE
    assert deployment.stored_certificates.state_when_read == store_before


def test_rotate_is_refused_if_a_host_is_not_a_member(make_deployment: DeploymentFactory) -> None:
    deployment = make_deployment()
    # n2 is now a blank host at the same address.
    deployment.world.machines["n2"] = Machine("n2", deployment.world.machines["n2"].peer)
    store_before = deployment.stored_certificates.state_when_read
    with pytest.raises(Refused, match="not every host is a member of demo; nothing was changed") as caught:
        deployment.rotate(FORCED)
    assert caught.value.hosts == {
        "n2": "etcdctl-remote has not installed etcd on this host: run `deploy` first"
    }
    assert deployment.stored_certificates.state_when_read == store_before


def test_rotate_is_refused_without_a_local_certificate_store(make_deployment: DeploymentFactory) -> None:
    deployment = make_deployment()
    deployment.cluster = replace(
        deployment.cluster, source=deployment.cluster.source.parent / "elsewhere" / "inventory.yaml"
    )
    with pytest.raises(Refused, match="the certificates of demo are not in certs/demo"):
        deployment.rotate(FORCED)
    assert not deployment.store.root.exists()


def test_members_of_another_store_are_not_touched(make_deployment: DeploymentFactory) -> None:
    """The names and addresses are the same, but the token shows that somebody else deployed this cluster."""
    deployment = make_deployment()
    other = make_deployment()
    deployment.world = other.world
    with pytest.raises(Refused):
        deployment.rotate(FORCED)
    assert other.world.done == []


def test_rotation_stops_when_a_member_goes_down_after_planning(make_deployment: DeploymentFactory) -> None:
    deployment = make_deployment()
    session = deployment.session()
    plan = deployment.rotate(FORCED, dry_run=True)
    # The safety check refuses the first stage, and also the later ones if they are run without it.
    first = replace(plan, stages=plan.stages[:1])
    rest = replace(plan, stages=plan.stages[1:])
    deployment.world.stop("n3")
    with pytest.raises(Refused, match="n3: etcd is inactive"):
        session.execute(first)
    with pytest.raises(Refused):
        session.execute(rest)
    assert deployment.world.done == []  # no step has run


def test_members_that_trust_other_cas_than_the_store_are_left_alone(
    make_deployment: DeploymentFactory,
) -> None:
    deployment = make_deployment()

    # The store is in state 2 of a CA replacement, of which no member knows.
    both = rotation.trust_both(deployment.stored_certificates, deployment.cluster, days_ago(0))
    deployment.store.save(renew_leaves(rotation.next_ca_state(both), deployment.cluster, days_ago(0)))

    with pytest.raises(Refused, match="n1, n2, n3: not yet restarted with the current CAs"):
        deployment.rotate()
    assert deployment.world.done == []


def test_rotate_is_refused_while_another_member_is_unhealthy(make_deployment: DeploymentFactory) -> None:
    """n3 refuses all connections, for a reason other than its certificates. One more such member would cost the quorum."""
    other = make_deployment()
    deployment = make_deployment()
    deployment.world.machines["n3"].trusts = other.world.machines["n3"].trusts
    served = deployment.served_certificates()
    with pytest.raises(
        Refused, match="n3: running but unhealthy, although the certificates are correct"
    ) as caught:
        deployment.rotate(Due(within=None, only=("n1",), force=True))
    assert list(caught.value.hosts) == ["n3"]
    assert deployment.served_certificates() == served


def test_rotate_fails_if_the_final_check_finds_differences(make_deployment: DeploymentFactory) -> None:
    """A file on n2 gets a wrong mode after n2 was updated. Success is reported only for what is observed."""
    deployment = make_deployment()
    apply = deployment.world.apply

    def apply_and_damage_n2(step: object) -> None:
        apply(step)  # type: ignore[arg-type]
        # n1 is the leader, so its step is the last one, and n2 has been updated already.
        if getattr(step, "host", "") == "n1":
            change_pki_file(deployment.world, "n2", "server.crt", mode=0o666)

    deployment.world.apply = apply_and_damage_n2  # type: ignore[method-assign]
    with pytest.raises(Failed, match="the final check found differences") as caught:
        deployment.rotate(FORCED)
    assert set(caught.value.hosts) == {"n2"}
