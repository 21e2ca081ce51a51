"""A CA replacement pauses between its states, for minutes or weeks, while other tasks run.

A replacement has three states: (1) members trust both CAs, (2) they use leaves of the new CA, (3) they trust only the new
CA. A leaf is a node's server, peer or client certificate. `pause="before-leaves"` stops the run after state 1, and
`pause="before-drop"` after state 2.

`make_deployment` gives a simulated cluster of n1 to n3 with a real certificate store. `rotate(FORCED)` renews every leaf,
due or not. A plan without steps is false.
"""

from dataclasses import replace

import pytest

from etcdctl_remote.errors import Refused, UsageError
from etcdctl_remote.pki.generation import State
from etcdctl_remote.pki.profiles import Kind
from tests.simulation.deployment import FORCED, DeploymentFactory, ca_state, parse_inventory, restarts_since


@pytest.mark.parametrize(
    ("pause", "stopped"), [("before-leaves", State.TRUST_BOTH), ("before-drop", State.NEW_LEAVES)]
)
def test_a_pause_is_kept_and_a_later_run_finishes(
    make_deployment: DeploymentFactory, pause: str, stopped: State
) -> None:
    deployment = make_deployment()
    starts_before = deployment.starts()
    old_client = deployment.stored_certificates.client("n1").certificate_pem.decode()

    def accept_old_client() -> set[bool]:
        return {deployment.world.dial(f"10.0.0.{n}", 2379, old_client).accepted for n in (1, 2, 3)}

    deployment.replace_ca(pause=pause)
    assert (ca_state(deployment), accept_old_client()) == (stopped, {True})
    assert deployment.messages[-1].startswith("paused after ")
    assert "no longer trusted" not in "".join(deployment.shown[-1].note_texts), (
        "the plan ends where the run does"
    )

    # Other tasks, and the same command again, keep the state.
    assert not deployment.deploy()
    assert not deployment.rotate()
    deployment.rotate(FORCED)
    assert ca_state(deployment) is stopped
    assert restarts_since(deployment, starts_before) == dict.fromkeys(starts_before, 1)
    assert not deployment.deploy()
    deployment.replace_ca(pause=pause)
    assert ca_state(deployment) is stopped

    # A run without `pause` finishes the replacement. Members restart a second time, for state 3.
    deployment.replace_ca()
    assert (ca_state(deployment), accept_old_client()) == (None, {False})
    assert restarts_since(deployment, starts_before) == dict.fromkeys(starts_before, 2)
    deployment.assert_never_disrupted()
    deployment.assert_converged()


def test_pause_at_a_point_already_passed_is_a_usage_error(make_deployment: DeploymentFactory) -> None:
    deployment = make_deployment()
    deployment.replace_ca(pause="before-drop")
    store_before = deployment.stored_certificates.state_when_read  # changes whenever the store is written
    with pytest.raises(
        UsageError, match="the replacement is already past that point, in state 2 of 3, use new certificates"
    ):
        deployment.replace_ca(pause="before-leaves")
    assert deployment.stored_certificates.state_when_read == store_before


@pytest.mark.parametrize("pause", ["before-leaves", "before-drop"])
def test_names_added_during_a_pause_are_issued_and_kept(
    make_deployment: DeploymentFactory, pause: str
) -> None:
    deployment = make_deployment()
    deployment.replace_ca(pause=pause)
    nodes = [replace(n, names=("x.example",)) if n.name == "n2" else n for n in deployment.cluster.nodes]
    deployment.cluster = replace(deployment.cluster, nodes=tuple(nodes))
    stopped = ca_state(deployment)
    deployment.rotate()
    assert ca_state(deployment) is stopped
    assert "x.example" in deployment.stored_certificates.leaf("n2", Kind.SERVER).names
    deployment.assert_converged()
    deployment.replace_ca()
    assert "x.example" in deployment.stored_certificates.leaf("n2", Kind.SERVER).names
    deployment.assert_never_disrupted()
    deployment.assert_converged()


def test_leaves_are_renewed_during_a_pause(make_deployment: DeploymentFactory) -> None:
    deployment = make_deployment()
    deployment.replace_ca(pause="before-drop")
    before = deployment.served_certificates()  # the certificates that each running member presents
    deployment.rotate(FORCED)
    assert not set(deployment.served_certificates().values()) & set(before.values())

    # Edited settings must be deployed first.
    edited = "heartbeat-interval: 200, election-timeout: 2000"
    deployment.cluster = parse_inventory(deployment.cluster.source.parent, settings=edited)
    with pytest.raises(Refused, match="with edited settings") as caught:
        deployment.rotate(FORCED)
    assert "`deploy` first" in caught.value.hint
    deployment.deploy()
    before = deployment.served_certificates()
    deployment.rotate(FORCED)
    assert not set(deployment.served_certificates().values()) & set(before.values())
    assert ca_state(deployment) == "new-leaves"

    deployment.replace_ca()
    deployment.assert_never_disrupted()
    deployment.assert_converged()


def test_leaves_that_a_running_member_would_reject_are_not_installed(
    make_deployment: DeploymentFactory,
) -> None:
    """n3 seems to have restarted with both CAs, but its process trusts only the old ones. Only a handshake shows that."""
    deployment = make_deployment()
    only_old_cas = deployment.world.machines["n3"].trusts  # what n3's process has loaded
    deployment.replace_ca(pause="before-leaves")
    deployment.world.machines["n3"].trusts = only_old_cas
    store_before = deployment.stored_certificates.state_when_read
    step_count = len(deployment.world.done)

    with pytest.raises(Refused, match="new certificates would not work; nothing was installed") as caught:
        deployment.replace_ca()
    assert "n3 rejects the new peer certificate: tls alert" in caught.value.hosts["n1"]
    assert "n3 rejects the new peer certificate: tls alert" in caught.value.hosts["n2"]
    assert "its own client port rejects the new client certificate" in caught.value.hosts["n3"]
    assert (deployment.stored_certificates.state_when_read, len(deployment.world.done)) == (
        store_before,
        step_count,
    )

    # After a restart, n3 trusts both.
    deployment.world.stop("n3")
    deployment.world.start("n3")
    deployment.replace_ca()
    deployment.assert_converged()


def test_replacing_the_other_ca_during_a_replacement_is_refused(make_deployment: DeploymentFactory) -> None:
    deployment = make_deployment()
    deployment.replace_ca(which=frozenset(("client",)), pause="before-leaves")
    store_before = deployment.stored_certificates.state_when_read
    with pytest.raises(Refused, match="--ca-only peer"):
        deployment.replace_ca(which=frozenset(("peer",)))
    assert deployment.stored_certificates.state_when_read == store_before
    deployment.replace_ca()
    deployment.assert_converged()
