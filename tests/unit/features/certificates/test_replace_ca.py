"""CAs are replaced under a running cluster.

A replacement has three states: (1) members trust both CAs, (2) they use leaves of the new CA, (3) they trust only the new
CA. A leaf is a node's server, peer or client certificate. `pause="before-leaves"` stops the run after state 1, and
`pause="before-drop"` after state 2.

`make_deployment` gives a simulated cluster of n1 to n3 with a real certificate store. `rotate(FORCED)` renews every leaf,
due or not. `world.done` lists the steps that have run. `steps_until_kill` is the number of steps that still run before
the task is killed, which raises `Crash`.
"""

from dataclasses import replace
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from etcdctl_remote.console.run.plans import PlanView
from etcdctl_remote.desired.inventory.model import ExternalSpec
from etcdctl_remote.engine.session.session import Session
from etcdctl_remote.errors import Refused, Unreachable, UsageError
from etcdctl_remote.features.certificates.issue import issue
from etcdctl_remote.features.status.status import status
from etcdctl_remote.pki import chain
from etcdctl_remote.pki.clients.applications import IssueOptions
from etcdctl_remote.pki.generation import State
from etcdctl_remote.pki.profiles import Kind
from etcdctl_remote.plan.steps.node import RestartEtcd
from tests.simulation.cluster import Crash
from tests.simulation.deployment import FORCED, DeploymentFactory, ca_state, restarts_since, step_hosts
from tests.simulation.fake_hosts import CannedHost, fake_session
from tests.unit.pki import openssl


def step_types_in_state(number: int, plan: object) -> list[str]:
    """Return the class names of the steps that the plan has for state 1, 2 or 3."""
    return [
        type(step).__name__
        for stage in plan.stages  # type: ignore[attr-defined]
        if stage.title.startswith(f"State {number} of 3")
        for step in stage.steps
    ]


@pytest.mark.parametrize(("size", "pki"), [(1, ""), (3, ""), (5, "peer_ca: same")])
def test_replacement_takes_two_rolling_restarts_and_none_for_leaves(
    make_deployment: DeploymentFactory, size: int, pki: str
) -> None:
    deployment = make_deployment(size, pki=pki)
    starts_before = deployment.starts()
    old = deployment.stored_certificates
    # Restarting the only member is an outage, which must be confirmed with the cluster's name.
    if size == 1:
        with pytest.raises(UsageError, match="nobody to ask"):
            deployment.replace_ca()
        deployment.shown.clear()

    plan = deployment.replace_ca(confirm="demo" if size == 1 else "")

    assert len(deployment.shown) == 1, "asked once"
    for number, restarted in ((1, size), (2, 0), (3, size)):  # each state, and its restarts
        assert step_types_in_state(number, plan).count("RestartEtcd") == restarted
    assert restarts_since(deployment, starts_before) == dict.fromkeys(starts_before, 2)

    new = deployment.stored_certificates
    assert new.rotation is None
    # A bundle holds the CAs that members trust. Each now has only the new CA.
    assert new.ca_bundle == new.authorities.client.certificate != old.ca_bundle
    assert new.peer_ca_bundle == new.authorities.peer.certificate != old.peer_ca_bundle
    assert not old.authorities.client.has_signed(new.leaf("n1", Kind.SERVER).certificate)
    assert deployment.world.failed_reconnections == []  # after every step, all members could have reconnected
    if size > 1:
        deployment.assert_never_disrupted()
    deployment.assert_converged()


def test_dry_run_shows_the_same_stages_as_the_real_run(make_deployment: DeploymentFactory) -> None:
    deployment = make_deployment()
    store_before = deployment.stored_certificates.state_when_read  # changes whenever the store is written
    plan = deployment.replace_ca(dry_run=True)
    assert (deployment.stored_certificates.state_when_read, deployment.world.done) == (store_before, [])
    titles = {stage.title.partition(":")[0] for stage in plan.stages}
    assert titles == {
        "State 1 of 3, trust both CAs",
        "State 2 of 3, use new certificates",
        "State 3 of 3, trust only the new CA",
    }
    real_plan = deployment.replace_ca()
    assert [stage.title for stage in real_plan.stages] == [stage.title for stage in plan.stages]
    assert len(deployment.world.done) == plan.changes
    assert step_hosts(deployment.replace_ca(dry_run=True)), "a second run would begin another replacement"


def test_the_plan_on_a_terminal_is_short_and_says_why_members_restart(make_deployment):
    text = PlanView(make_deployment().replace_ca(dry_run=True), diffs=False).text(width=80)
    assert text.count("the restart loads the new list of trusted CAs") == 2  # in states 1 and 3
    assert text.count("(like ") == 10  # a repeated stage only says "(like …)" instead of its steps
    assert text.count("note: ") == 5
    assert len(text.splitlines()) < 50


def test_the_plan_names_each_new_leaf(make_deployment: DeploymentFactory) -> None:
    plan = make_deployment().replace_ca(dry_run=True)
    leaves = [note.partition(" (")[0] for note in plan.note_texts if "issuer changed" in note]
    assert leaves == [f"{kind.value} certificate for {node}" for node in ("n1", "n2", "n3") for kind in Kind]


def test_plan_warns_clients_with_the_old_cas_expiry_date(make_deployment: DeploymentFactory) -> None:
    deployment = make_deployment()
    day = f"{deployment.stored_certificates.authorities.client.not_after:%Y-%m-%d}"
    notes = "\n".join(deployment.replace_ca(dry_run=True).note_texts)
    assert "clients must trust both the new CA and 'demo etcd CA " in notes
    assert f"in any case after {day}" in notes
    assert "(signs from now on)" in notes
    assert "(no longer trusted)" in notes


def test_applications_with_certificates_of_the_old_ca_are_named(make_deployment: DeploymentFactory) -> None:
    deployment = make_deployment()
    issue(deployment.cluster, IssueOptions("billing", days=30), datetime.now(UTC))
    notes = "\n".join(deployment.replace_ca(dry_run=True).note_texts)
    assert "after state 2 and before the last state, issue new certificates for: billing (serial " in notes
    assert "billing" not in "\n".join(
        deployment.replace_ca(dry_run=True, which=frozenset(("peer",))).note_texts
    )


@pytest.mark.parametrize("which", ["client", "peer"])
def test_replacing_one_ca_keeps_the_other_ca_and_its_leaves(
    make_deployment: DeploymentFactory, which: str
) -> None:
    deployment = make_deployment()
    old = deployment.stored_certificates
    starts_before = deployment.starts()
    deployment.replace_ca(which=frozenset((which,)))
    new = deployment.stored_certificates
    assert (new.ca_bundle == old.ca_bundle) is (which == "peer")
    assert (new.peer_ca_bundle == old.peer_ca_bundle) is (which == "client")
    for (node, kind), leaf in new.leaves.items():
        signing_ca = "peer" if kind is Kind.PEER else "client"
        stays = signing_ca != which
        assert (leaf == old.leaves[node, kind]) is stays
    assert restarts_since(deployment, starts_before) == dict.fromkeys(starts_before, 2)
    deployment.assert_never_disrupted()
    deployment.assert_converged()


def test_replacing_only_the_client_ca_is_refused_if_the_ca_is_shared(
    make_deployment: DeploymentFactory,
) -> None:
    deployment = make_deployment(pki="peer_ca: same")
    store_before = deployment.stored_certificates.state_when_read
    with pytest.raises(UsageError, match="share one CA"):
        deployment.replace_ca(which=frozenset(("client",)))
    assert deployment.stored_certificates.state_when_read == store_before


def test_leaf_renewal_is_refused_while_members_run_with_old_cas(make_deployment: DeploymentFactory) -> None:
    deployment = make_deployment()
    plan = deployment.replace_ca(dry_run=True)
    last_state_at = next(
        index for index, stage in enumerate(plan.stages) if stage.title.startswith("State 3 of 3")
    )
    # Kill the run two stages into the last state, so that not every member has restarted.
    deployment.world.steps_until_kill = sum(len(stage.steps) for stage in plan.stages[: last_state_at + 2])
    with pytest.raises(Crash):
        deployment.replace_ca()
    deployment.world.steps_until_kill = None

    store_before = deployment.stored_certificates.state_when_read
    with pytest.raises(Refused, match=r"n[23]: not yet restarted with the current CAs") as caught:
        deployment.rotate(FORCED)
    assert caught.value.hint.startswith("run `rotate-certs --ca` to finish")
    assert deployment.stored_certificates.state_when_read == store_before

    deployment.replace_ca()
    deployment.assert_never_disrupted()
    deployment.assert_converged()


def test_status_reports_an_unfinished_ca_replacement(
    make_deployment: DeploymentFactory, monkeypatch: pytest.MonkeyPatch
) -> None:
    deployment = make_deployment()
    monkeypatch.setattr(Session, "observe", lambda self, *args: deployment.world.observe())
    session = fake_session(*map(CannedHost, deployment.world.machines), spec=deployment.cluster)
    assert not [line for line in status(session).advice if "CA" in line]

    # A killed replacement is reported, even after a deploy.
    deployment.world.steps_until_kill = 5
    with pytest.raises(Crash):
        deployment.replace_ca()
    deployment.world.steps_until_kill = None
    deployment.deploy()
    assert not deployment.deploy()
    assert status(session).advice[-1] == (
        "a CA is being replaced (state 1 of 3, trust both CAs); run `rotate-certs --ca` to continue"
    )

    # A replacement that was paused before the last state is not reported.
    deployment.replace_ca(pause="before-drop")
    assert not [line for line in status(session).advice if "CA" in line]


def test_replacement_is_refused_if_a_host_is_unreachable(make_deployment: DeploymentFactory) -> None:
    """The last state would lock that host's member out."""
    deployment = make_deployment()
    deployment.lose("n2")
    store_before = deployment.stored_certificates.state_when_read
    with pytest.raises(Unreachable):
        deployment.replace_ca()
    assert (deployment.stored_certificates.state_when_read, deployment.world.done) == (store_before, [])


def test_replacement_is_refused_if_a_host_lacks_the_etcd_release(make_deployment: DeploymentFactory) -> None:
    deployment = make_deployment()
    deployment.world.machines["n2"].releases.clear()
    store_before = deployment.stored_certificates.state_when_read
    with pytest.raises(Refused, match="must match the inventory") as caught:
        deployment.replace_ca()
    assert set(caught.value.hosts) == {"n2"}
    assert deployment.stored_certificates.state_when_read == store_before


def test_no_quorum_is_refused(make_deployment: DeploymentFactory) -> None:
    deployment = make_deployment()
    for name in ("n1", "n2"):
        deployment.world.stop(name)
    store_before = deployment.stored_certificates.state_when_read
    with pytest.raises(Refused, match="no quorum"):
        deployment.replace_ca()
    assert deployment.stored_certificates.state_when_read == store_before


def test_replacement_succeeds_while_the_leader_keeps_changing(make_deployment: DeploymentFactory) -> None:
    deployment = make_deployment()
    deployment.world.leader = "n1"
    apply = deployment.world.apply

    def apply_and_move_leader(step: object) -> None:
        apply(step)  # type: ignore[arg-type]
        if isinstance(step, RestartEtcd):
            others = [name for name in deployment.world.machines if name != deployment.world.leader]
            # Pick either of the two others, by the number of steps so far.
            deployment.world.leader = others[len(deployment.world.done) % 2]

    deployment.world.apply = apply_and_move_leader  # type: ignore[method-assign]
    deployment.replace_ca()
    deployment.assert_never_disrupted()
    deployment.assert_converged()


def test_replacement_starts_a_member_that_is_down(make_deployment: DeploymentFactory) -> None:
    """That member must load the bundle with both CAs like the others, or it would be locked out."""
    deployment = make_deployment()
    deployment.world.stop("n3")
    deployment.world.reset_run()
    deployment.replace_ca()
    assert deployment.world.machines["n3"].running
    deployment.assert_never_disrupted()
    deployment.assert_converged()


def test_outdated_store_is_refused_and_no_member_restarts(make_deployment: DeploymentFactory) -> None:
    """The store is from before a CA replacement. Its leaves would lock each member out at its restart."""
    deployment = make_deployment()
    older = deployment.stored_certificates
    deployment.replace_ca()
    # Put the older certificates back. `save` demands the store's current `state_when_read`, and a named change.
    deployment.store.save(
        replace(
            older,
            state_when_read=deployment.stored_certificates.state_when_read,
            unsaved_changes=("restored",),
        )
    )
    store_before = deployment.stored_certificates.state_when_read
    starts = deployment.starts()

    with pytest.raises(
        Refused, match="n1, n2, n3: running with other CAs than those in certs/demo"
    ) as caught:
        deployment.rotate(FORCED)
    assert "if certs/demo is an old copy, replace it with the newer one" in (caught.value.hint or "")

    with pytest.raises(Refused, match="new certificates would not work") as caught:
        deployment.replace_ca()
    assert "n2 rejects the new peer certificate" in caught.value.hosts["n1"]
    assert "old copy" in (caught.value.hint or "")

    assert (deployment.stored_certificates.state_when_read, deployment.starts()) == (store_before, starts)


def test_plan_lists_the_certificates_an_external_ca_must_sign(
    make_deployment: DeploymentFactory, tmp_path: Path
) -> None:
    deployment = make_deployment(pki="peer_ca: same")
    ca = openssl.root(tmp_path, "theirs")
    external = ExternalSpec(trust=ca.certificate, folder=tmp_path / "requests")
    deployment.cluster = replace(deployment.cluster, pki=replace(deployment.cluster.pki, external=external))

    # The plan lists the requests.
    plan = deployment.replace_ca(dry_run=True)
    signing_notes = [note for note in plan.note_texts if "to be signed externally, from requests" in note]
    assert len(signing_notes) == 1
    assert all(
        f"{node}-{kind}" in signing_notes[0]
        for node in ("n1", "n2", "n3")
        for kind in ("server", "peer", "client")
    )
    assert "the task then stops with exit code 4; when they are signed, run the task again" in plan.note_texts
    # The plan was made with a placeholder CA named stand-in, which the operator must not see.
    assert not [note for note in plan.note_texts if "stand-in" in note]

    # The run writes the requests, and stops.
    with pytest.raises(
        Refused, match=r"9 of 9 certificates must be signed by the external CA before the task can continue"
    ):
        deployment.replace_ca()
    assert ca_state(deployment) is State.TRUST_BOTH

    # Once they are signed, the next run finishes.
    for csr in (tmp_path / "requests").glob("*.csr"):
        csr.with_suffix(".crt").write_bytes(openssl.sign(ca, csr.read_bytes(), tmp_path))
    # openssl's certificates are valid only from now on.
    deployment.world.clock = datetime.now(UTC) + timedelta(seconds=1)
    deployment.replace_ca()
    assert ca_state(deployment) is None
    assert deployment.stored_certificates.ca_bundle == chain.pem(chain.load(ca.certificate.read_bytes()))
    deployment.assert_never_disrupted()
    deployment.assert_converged()


def test_replacement_is_refused_if_peers_could_not_reconnect(
    make_deployment: DeploymentFactory, monkeypatch: pytest.MonkeyPatch
) -> None:
    def cut_off(session, state, nodes, *, tls, tell):
        """Stand in for the test of new connections between the members, and fail it."""
        assert (set(nodes), tls) == ({"n1", "n2", "n3"}, False)
        raise Refused("would not be able to reconnect to each other after a restart")

    monkeypatch.setattr("etcdctl_remote.engine.rollout.trials.peer_links.broken_connections", cut_off)
    deployment = make_deployment()
    before = deployment.stored_certificates
    with pytest.raises(Refused):
        deployment.replace_ca()
    assert (deployment.stored_certificates, deployment.world.done) == (before, [])
