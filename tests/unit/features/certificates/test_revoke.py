"""Revocation: what may be revoked, when it has no effect, what it restarts, and how it is verified.

`desired` holds the inventory and the stored certificates, and `world` is a simulated cluster. `issue_client` issues a
certificate to an application, by default `app`, and enters it in the store's register. A target is a certificate that is
to be revoked. A plan without steps is false.

Each port has its own revocation list. Every new list restarts the members.
"""

from dataclasses import replace
from datetime import timedelta
from functools import partial
from pathlib import Path
from typing import Any

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.serialization import Encoding

from etcdctl_remote.engine.releases.acquire import Archive
from etcdctl_remote.engine.rollout import planner as deploy_planner
from etcdctl_remote.engine.rollout import switch_certificates
from etcdctl_remote.engine.rollout.desired_state import DesiredState
from etcdctl_remote.errors import Refused, UsageError
from etcdctl_remote.features.certificates.issue import issue
from etcdctl_remote.features.certificates.revocation_targets import RevokeOptions, build_revocations
from etcdctl_remote.features.certificates.revoke import RESTARTS
from etcdctl_remote.features.certificates.revoke import plan as plan_revocation
from etcdctl_remote.pki import crl
from etcdctl_remote.pki.authority import Authority, load_key
from etcdctl_remote.pki.clients.applications import IssueOptions
from etcdctl_remote.pki.generation import Due, Generation
from etcdctl_remote.pki.profiles import Kind
from etcdctl_remote.pki.store import Store
from etcdctl_remote.plan.step import Plan
from etcdctl_remote.plan.steps.node import RestartEtcd
from etcdctl_remote.values.secret import Secret
from tests.simulation.builders import blank_world
from tests.simulation.cluster import World, run
from tests.unit.features.certificates.revocations import (
    NOW,
    desired_with_store,
    issue_client,
    revocation_targets,
    stored_generation,
    without_ca_key,
)


def deploy_world(desired: DesiredState) -> World:
    world = blank_world(desired)
    with_archive = replace(desired, archives={"amd64": Archive(Path("etcd.tar.gz"), sha256="0" * 64, size=1)})
    run(deploy_planner.plan(with_archive, world.observe()), world)
    world.write("first")
    return world


def revocation_planner(before: Generation, targets: Any) -> Any:
    """Return a function from a desired and an observed state to a plan. `before` is the store before the revocation."""
    return partial(plan_revocation, before=before, targets=targets)


def revoke_and_save(desired: DesiredState, options: RevokeOptions) -> tuple[DesiredState, Any]:
    """Return the desired state after the revocation, and a function that plans its rollout."""
    before = stored_generation(desired)
    targets = revocation_targets(desired, options)
    later = replace(
        before, revocations=build_revocations(before, targets, options, NOW), unsaved_changes=("revoked",)
    )
    Store.beside(desired.cluster).save(later)
    return replace(desired, generation=stored_generation(desired)), revocation_planner(before, targets)


def restarted_hosts(plan: Plan) -> list[str]:
    return [step.host for stage in plan.stages for step in stage.steps if isinstance(step, RestartEtcd)]


def test_every_revocation_restarts_the_members_one_by_one(tmp_path: Path) -> None:
    desired = desired_with_store(tmp_path)
    world = deploy_world(desired)
    issue_client(desired)
    issue_client(desired, "other")

    # The first revocation.
    first, make_plan = revoke_and_save(desired, RevokeOptions("app"))
    plan = make_plan(first, world.observe())
    assert sorted(restarted_hosts(plan)) == ["n1", "n2", "n3"]
    assert plan.note_texts[-1] == RESTARTS
    assert "app (serial" in plan.title
    world.reset_run()
    run(plan, world)
    assert world.fewest_serving == 2  # the fewest members that served at any time
    assert not make_plan(first, world.observe())
    assert not deploy_planner.plan(first, world.observe())

    # The second one switches the lists first.
    second, make_plan = revoke_and_save(desired, RevokeOptions("other"))
    plan = make_plan(second, world.observe())
    assert sorted(restarted_hosts(plan)) == ["n1", "n2", "n3"]
    assert [stage.title for stage in plan.stages[:3]] == [
        f"Switch {name} to its new list of revoked certificates" for name in ("n1", "n2", "n3")
    ]
    assert switch_certificates.switched_members(plan) == ("n1", "n2", "n3"), (
        "the stages count as switches under a running member"
    )
    world.reset_run()
    run(plan, world)
    assert world.fewest_serving == 2
    assert not deploy_planner.plan(second, world.observe())


def test_revocation_interrupted_after_any_stage_is_finished_by_the_next_run(tmp_path: Path) -> None:
    desired = desired_with_store(tmp_path)
    start = deploy_world(desired)
    issue_client(desired)
    later, make_plan = revoke_and_save(desired, RevokeOptions("app"))
    stages = make_plan(later, start.observe()).stages
    for stages_done in range(len(stages) + 1):
        world = deploy_world(desired)
        plan = make_plan(later, world.observe())
        run(replace(plan, stages=plan.stages[:stages_done]), world)

        # The next run finds the revocation in the store already.
        plan_again = revocation_planner(later.generation, revocation_targets(desired, RevokeOptions("app")))
        run(plan_again(later, world.observe()), world)
        assert not plan_again(later, world.observe())
        assert world.has_quorum()


def test_first_peer_revocation_list_restarts_every_member(tmp_path: Path) -> None:
    desired = desired_with_store(tmp_path)
    world = deploy_world(desired)
    issue_client(desired)
    later, make_plan = revoke_and_save(desired, RevokeOptions("app"))
    run(make_plan(later, world.observe()), world)
    # An unknown serial is revoked on the peer port too.
    later, make_plan = revoke_and_save(desired, RevokeOptions(serial="abc"))
    plan = make_plan(later, world.observe())
    assert sorted(restarted_hosts(plan)) == ["n1", "n2", "n3"]
    assert RESTARTS in plan.note_texts


@pytest.mark.parametrize("release", ["3.4.23", "3.5.30", "3.6.12"])
def test_revocation_is_planned_for_every_etcd_release(tmp_path: Path, release: str) -> None:
    """etcd's bug GHSA-3wh4-j44w-pg92 admits revoked clients, but only with `listen-client-http-urls`, which we never set."""
    desired = desired_with_store(tmp_path, release)
    state = deploy_world(desired).observe()
    hosts = {
        name: replace(host, endpoint=replace(host.endpoint, version=release))
        for name, host in state.hosts.items()
        if host.endpoint
    }
    issue_client(desired)
    later, make_plan = revoke_and_save(desired, RevokeOptions("app"))
    assert sorted(restarted_hosts(make_plan(later, replace(state, hosts=hosts)))) == ["n1", "n2", "n3"]


def test_revoke_is_refused_without_a_quorum_or_a_running_cluster(tmp_path: Path) -> None:
    desired = desired_with_store(tmp_path)
    world = deploy_world(desired)
    issue_client(desired)
    later, make_plan = revoke_and_save(desired, RevokeOptions("app"))
    with pytest.raises(Refused, match="is not running yet"):
        make_plan(later, blank_world(desired).observe())
    world.stop_all()
    with pytest.raises(Refused, match="lost its quorum"):
        make_plan(later, world.observe())


def test_revoke_includes_pending_deploy_changes_and_says_so(tmp_path: Path) -> None:
    desired = desired_with_store(tmp_path)
    world = deploy_world(desired)
    issued = issue_client(desired)
    changed = replace(
        desired, cluster=desired_with_store(tmp_path, extra="settings: {heartbeat-interval: 150}").cluster
    )
    later, make_plan = revoke_and_save(changed, RevokeOptions("app"))
    assert any(
        "also includes the changes of `deploy`" in note
        for note in make_plan(later, world.observe()).note_texts
    )

    # With such changes, an unknown serial is refused: it may be an old certificate that a node still uses.
    plan_unknown_serial = revocation_planner(
        stored_generation(desired), revocation_targets(desired, RevokeOptions(serial="abc"))
    )
    with pytest.raises(Refused, match="may still use the certificate"):
        plan_unknown_serial(later, world.observe())
    # The refusal has not undone the revocation of `app`.
    assert issued.leaf.serial in stored_generation(desired).revocations.serials


def test_a_certificate_that_a_node_uses_is_refused(tmp_path: Path) -> None:
    desired = desired_with_store(tmp_path)
    leaf = stored_generation(desired).leaf("n2", Kind.PEER)
    with pytest.raises(Refused, match="the peer certificate that n2 uses") as caught:
        revocation_targets(desired, RevokeOptions(serial=leaf.serial))
    assert "rotate-certs --node n2 --force" in caught.value.hint

    with pytest.raises(Refused, match="is a CA"):
        revocation_targets(
            desired,
            RevokeOptions(serial=f"{stored_generation(desired).authorities.peer.parsed.serial_number:x}"),
        )

    # Once the node has a new certificate, the old one can be revoked.
    store = Store.beside(desired.cluster)
    store.save(store.prepare(desired.cluster, NOW, Due(force=True)))
    (target,) = revocation_targets(desired, RevokeOptions(serial=leaf.serial))
    assert (target.revoked.ports, target.in_register) == (("peer",), False)
    # The store still has the old certificate and its key.
    assert target.credential is not None
    assert "peer certificate of n2" in str(target)


def test_a_former_leaf_that_is_damaged_is_an_unknown_serial(tmp_path: Path) -> None:
    desired = desired_with_store(tmp_path)
    serial = stored_generation(desired).leaf("n2", Kind.PEER).serial
    store = Store.beside(desired.cluster)
    store.save(store.prepare(desired.cluster, NOW, Due(force=True)))
    (store.root / "generations" / "0001" / "n2" / "peer.key").write_text("damaged")
    (target,) = revocation_targets(desired, RevokeOptions(serial=serial))
    assert (target.known, target.revoked.ports) == (False, ("client", "peer"))


def test_shared_ca_revokes_on_both_client_and_peer_port(tmp_path: Path) -> None:
    """An application's certificate would be accepted on the peer port, too."""
    desired = desired_with_store(tmp_path, extra="pki: {peer_ca: same}")
    issue_client(desired)
    later, _ = revoke_and_save(desired, RevokeOptions("app"))
    assert set(later.generation.revocations.files) == {"ca.crl", "peer-ca.crl"}


@pytest.mark.parametrize(
    ("options", "message"),
    [
        (RevokeOptions(), "either --name or --serial"),
        (RevokeOptions("app", serial="77"), "either --name or --serial"),
        (RevokeOptions("nobody"), "known names: app"),
        (RevokeOptions(serial="xyz"), "--serial xyz"),
        (RevokeOptions(serial="-1"), "--serial -1"),
        (RevokeOptions(serial="0"), "--serial 0"),
        # A serial has at most 40 hex digits.
        (RevokeOptions(serial="f" * 41), "is not a certificate serial number"),
    ],
)
def test_bad_input_is_a_usage_error(tmp_path: Path, options: RevokeOptions, message: str) -> None:
    desired = desired_with_store(tmp_path)
    issue_client(desired)
    with pytest.raises(UsageError, match=message):
        revocation_targets(desired, options)


def test_serials_are_accepted_in_openssl_and_browser_formats(tmp_path: Path) -> None:
    """openssl prints capitals, and browsers print colons. The certificate's owner is looked up in the register."""
    desired = desired_with_store(tmp_path)
    serial = issue_client(desired).leaf.serial
    padded = serial.upper().zfill(40)
    for text in (
        serial,
        padded,
        f"0x{serial}",
        f"serial={padded}",
        ":".join(padded[i : i + 2] for i in range(0, 40, 2)),
    ):
        (target,) = revocation_targets(desired, RevokeOptions(serial=text))
        assert (target.revoked.name, target.revoked.serial) == ("app", serial)


def test_revoke_by_name_covers_all_unexpired_certificates(tmp_path: Path) -> None:
    desired = desired_with_store(tmp_path)
    short_lived = issue(desired.cluster, IssueOptions("app", days=1), NOW).certificate.leaf.serial
    later = NOW + timedelta(days=2)
    for options in (RevokeOptions("app"), RevokeOptions(serial=short_lived)):
        with pytest.raises(UsageError, match="every member already refuses it"):
            revocation_targets(desired, options, later)

    serials = {issue_client(desired).leaf.serial, issue_client(desired).leaf.serial}
    assert {
        target.revoked.serial for target in revocation_targets(desired, RevokeOptions("app"), later)
    } == serials


# -- a CA whose key is elsewhere -------------------------------------------------------------------


def external_crl(ca: Authority, *serials: str) -> bytes:
    """Return a CRL as the owner of an external CA would sign it."""
    assert isinstance(ca.key, Secret)
    builder = x509.CertificateRevocationListBuilder().issuer_name(ca.parsed.subject).last_update(NOW)
    builder = builder.next_update(NOW + timedelta(days=1)).add_extension(x509.CRLNumber(1), critical=False)
    for serial in serials:
        entry = x509.RevokedCertificateBuilder().serial_number(int(serial, 16)).revocation_date(NOW)
        builder = builder.add_revoked_certificate(entry.build())
    return builder.sign(load_key(ca.key), hashes.SHA256()).public_bytes(Encoding.PEM)


def test_without_the_ca_key_a_supplied_revocation_list_is_used(tmp_path: Path) -> None:
    desired = desired_with_store(tmp_path)
    serial = issue_client(desired).leaf.serial
    desired, ca = without_ca_key(desired)
    targets = revocation_targets(desired, RevokeOptions("app"))

    with pytest.raises(Refused, match="no revocation list can be signed") as caught:
        build_revocations(desired.generation, targets, RevokeOptions("app"), NOW)
    assert "--crl FILE" in caught.value.hint

    # A list that has the certificate is taken, with its other serials.
    path = tmp_path / "owner.crl"
    path.write_bytes(external_crl(ca, serial, "77"))
    lists = build_revocations(desired.generation, targets, RevokeOptions("app", crl=str(path)), NOW)
    assert lists.serials == {serial, "77"}
    assert crl.parse_serials(lists.files["ca.crl"]) == {serial, "77"}

    # Refused: a list that drops an earlier revocation,
    path.write_bytes(external_crl(ca, serial))
    with_lists = replace(desired.generation, revocations=lists)
    with pytest.raises(UsageError, match="77 was revoked earlier, but is not in the list"):
        build_revocations(with_lists, targets, RevokeOptions("app", crl=str(path)), NOW)

    # one without the certificate,
    path.write_bytes(external_crl(ca, "77"))
    with pytest.raises(UsageError, match="is not in the list"):
        build_revocations(desired.generation, targets, RevokeOptions("app", crl=str(path)), NOW)

    # one that revokes a node's certificate,
    path.write_bytes(external_crl(ca, serial, desired.generation.leaf("n1", Kind.SERVER).serial))
    with pytest.raises(Refused, match="server of n1"):
        build_revocations(desired.generation, targets, RevokeOptions("app", crl=str(path)), NOW)

    # one of the other CA,
    path.write_bytes(external_crl(stored_generation(desired).authorities.peer, serial))
    with pytest.raises(UsageError, match="would still be accepted on the client port"):
        build_revocations(desired.generation, targets, RevokeOptions("app", crl=str(path)), NOW)

    # and a missing file.
    with pytest.raises(UsageError, match="--crl"):
        build_revocations(desired.generation, targets, RevokeOptions("app", crl=str(tmp_path / "none")), NOW)
