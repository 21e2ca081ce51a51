"""The certs folder is lost. The store is rebuilt from the nodes' files, and new CAs are installed without an outage.

The nodes have no CA keys, so the rebuilt store cannot sign anything until its CAs are replaced. A replacement first
trusts both CAs (`TRUST_BOTH`), then gives the nodes certificates of the new one (`NEW_LEAVES`), and last drops the old
one; `before-drop` pauses before that.

`deployment` is a simulated cluster. Its tasks return their plan, which is false if it is empty. `rotate(FORCED)` renews
all the nodes' certificates.
"""

import re
import shutil
from base64 import b64encode
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from etcdctl_remote.engine.rollout.lost_certificates import was_deployed
from etcdctl_remote.errors import CommandFailed, Failed, Refused
from etcdctl_remote.features.certificates import from_hosts, from_nodes
from etcdctl_remote.features.certificates.from_nodes import NAMES, Files
from etcdctl_remote.features.certificates.issue import issue
from etcdctl_remote.pki import rotation
from etcdctl_remote.pki.authority import Authority
from etcdctl_remote.pki.clients.applications import IssueOptions
from etcdctl_remote.pki.crl import Revoked, revoke
from etcdctl_remote.pki.csr import new_credential
from etcdctl_remote.pki.generation import State
from etcdctl_remote.pki.profiles import Kind, node_profiles
from etcdctl_remote.pki.store import Store
from etcdctl_remote.remote.host import Command, Result
from etcdctl_remote.values.secret import Secret
from tests import exit_codes
from tests.simulation.cluster import Crash
from tests.simulation.deployment import (
    FORCED,
    Deployment,
    DeploymentFactory,
    ca_state,
    days_ago,
    parse_inventory,
)
from tests.unit.features.certificates.application_trust import BOTH_WAYS, mutual_trust


def lose_and_rebuild_store(deployment: Deployment, *nodes: str) -> None:
    """Delete the store, and rebuild it from the files of these nodes, or else of all nodes."""
    generation = deployment.stored_certificates
    all_files = files_on_nodes(deployment)
    files = {node: all_files[node] for node in nodes or all_files}
    shutil.rmtree(deployment.store.root)
    deployment.store.save(from_nodes.rebuild_generation(deployment.cluster, generation.token, files))


@pytest.mark.parametrize("pki", ["", "peer_ca: same"])
def test_store_is_rebuilt_without_the_ca_keys_and_then_gets_new_cas(
    make_deployment: DeploymentFactory, pki: str
) -> None:
    deployment = make_deployment(pki=pki)
    before = deployment.stored_certificates
    lose_and_rebuild_store(deployment)
    assert (deployment.stored_certificates.token, deployment.stored_certificates.credentials) == (
        before.token,
        before.credentials,
    )
    assert not deployment.deploy()
    with pytest.raises(Refused, match=r"ca.key is missing") as caught:
        deployment.rotate(FORCED)
    assert "`rotate-certs --ca`" in caught.value.hint

    # The advised replacement needs no outage.
    assert deployment.replace_ca(confirm="demo", allow="locks-out")
    assert deployment.rotate(FORCED)
    deployment.assert_converged()
    deployment.assert_never_disrupted()


def test_one_ca_is_replaced_while_the_key_of_the_other_is_lost(make_deployment: DeploymentFactory) -> None:
    deployment = make_deployment()
    lose_and_rebuild_store(deployment)
    deployment.replace_ca(which=frozenset(("peer",)))
    assert ca_state(deployment) is None
    assert deployment.stored_certificates.authorities.client.key_lost is True
    assert deployment.stored_certificates.authorities.peer.key_lost is False
    deployment.assert_converged()
    deployment.assert_never_disrupted()


def test_store_lost_during_a_ca_replacement_is_rebuilt_and_replaceable(
    make_deployment: DeploymentFactory,
) -> None:
    """Members trust the old and the new CA, and use leaves of the new one. The rebuilt store trusts and replaces both."""
    deployment = make_deployment()
    deployment.replace_ca(pause="before-drop")
    lose_and_rebuild_store(deployment)
    assert rotation.ports_being_replaced(deployment.stored_certificates) == frozenset()
    assert not deployment.deploy()
    deployment.replace_ca(confirm="demo", allow="locks-out")
    deployment.assert_converged()
    deployment.assert_never_disrupted()


def test_ca_replacement_refuses_to_lock_out_unknown_applications(
    make_deployment: DeploymentFactory, tmp_path: Path
) -> None:
    """The list of issued certificates was lost with the store, so nobody knows which applications exist."""
    deployment = make_deployment()
    out = tmp_path / "sql"
    now = datetime.now(UTC)
    issue(deployment.cluster, IssueOptions(kind="patroni", out=str(out)), now)
    lose_and_rebuild_store(deployment)

    for reached, confirmed in (
        (State.TRUST_BOTH, "--confirm demo --allow locks-out --pause-before-drop"),
        (State.NEW_LEAVES, "--confirm demo --allow locks-out"),
    ):
        for _ in range(2):  # a rerun gets no further
            with pytest.raises(
                Refused, match=r"would lock out every application (that does not trust|with a certificate)"
            ) as caught:
                deployment.replace_ca()
            assert "Then continue with `rotate-certs --ca`" in caught.value.hint
            assert ca_state(deployment) is reached
            assert mutual_trust(deployment, out, "patroni") == BOTH_WAYS
        assert f"to confirm, give {confirmed} (" in caught.value.hint

        # Update the application by hand, and confirm: first it gets both CAs, then a new certificate.
        if reached is State.TRUST_BOTH:
            bundle = deployment.store.root / "current" / "ca.crt"
            assert str(bundle) in caught.value.hint
            (out / "ca.crt").write_bytes(bundle.read_bytes())
            plan = deployment.replace_ca(pause="before-drop", confirm="demo", allow="locks-out")
            assert any(
                note.startswith("will be locked out: every application that does not trust")
                for note in plan.note_texts
            )
        else:
            shutil.rmtree(out)
            issue(deployment.cluster, IssueOptions(kind="patroni", out=str(out)), now)
            deployment.replace_ca(confirm="demo", allow="locks-out")
        assert mutual_trust(deployment, out, "patroni") == BOTH_WAYS

    assert ca_state(deployment) is None
    deployment.assert_converged()
    deployment.assert_never_disrupted()


def lost_and_expired(make_deployment, pki=""):
    """Return a cluster whose store was rebuilt from the hosts after its leaves had expired."""
    deployment = make_deployment(born=days_ago(300), pki=f"leaf_days: 299, {pki}")
    lose_and_rebuild_store(deployment)
    return deployment


@pytest.mark.parametrize("pki", ["", "peer_ca: same"])
def test_expired_leaves_of_a_lost_ca_get_new_cas_only_as_a_danger(make_deployment, pki):
    deployment = lost_and_expired(make_deployment, pki)
    before = deployment.stored_certificates.state_when_read
    allowed = {"confirm": "demo", "allow": "locks-out"}

    with pytest.raises(Refused, match=r"ca\.key is missing"):
        deployment.rotate(**allowed)
    with pytest.raises(Refused, match="--pause-before-drop is not possible"):
        deployment.replace_ca(pause="before-drop", **allowed)
    with pytest.raises(Refused, match="node certificates have expired") as caught:
        deployment.replace_ca(confirm="demo")
    assert re.search("`certs.restore --from FILE`.*`adopt --import.*--allow locks-out", caught.value.hint)
    assert (deployment.stored_certificates.state_when_read, deployment.world.done) == (before, [])

    deployment.replace_ca(**allowed)
    assert ca_state(deployment) is None
    assert deployment.rotate(FORCED)
    deployment.assert_converged()


def test_lost_ca_is_not_replaced_at_once_if_the_inventory_has_an_external_one(make_deployment, tmp_path):
    deployment = lost_and_expired(make_deployment)
    root = tmp_path / "root.crt"
    root.write_bytes(Authority.create("external", "ecdsa-p256", 30, datetime.now(UTC)).certificate)
    external = f"peer_ca: same, external: {{trust: {root}}}"
    deployment.cluster = parse_inventory(deployment.cluster.source.parent, pki=external)
    with pytest.raises(Refused):
        deployment.replace_ca(confirm="demo", allow="locks-out")
    assert (deployment.shown, deployment.world.done) == ([], [])


@pytest.mark.parametrize("steps_done", [0, 2, 4])
def test_killed_replacement_of_a_lost_ca_continues_with_the_same_new_cas(make_deployment, steps_done):
    deployment = lost_and_expired(make_deployment)
    deployment.world.steps_until_kill = steps_done
    with pytest.raises(Crash):
        deployment.replace_ca(confirm="demo", allow="locks-out")
    new_cas = deployment.stored_certificates.authorities
    deployment.world.steps_until_kill = None
    deployment.replace_ca(confirm="demo")
    assert (deployment.stored_certificates.authorities, ca_state(deployment)) == (new_cas, None)
    deployment.assert_converged()


def test_paused_replacement_of_a_lost_ca_keeps_its_new_cas_when_the_leaves_expire(make_deployment):
    deployment = lost_and_expired(make_deployment)
    paused = rotation.trust_both(deployment.stored_certificates, deployment.cluster, days_ago(2))
    deployment.store.save(paused)
    deployment.replace_ca(confirm="demo", allow="locks-out")
    assert deployment.stored_certificates.authorities == paused.rotation.other
    deployment.assert_converged()


def files_on_nodes(deployment: Deployment) -> dict[str, dict[str, bytes]]:
    """Return the files in each node's `pki/current`."""
    generation = deployment.stored_certificates
    return {
        node: {
            name: content.reveal if isinstance(content, Secret) else content
            for name, content in generation.node_files(node).items()
            if name in NAMES
        }
        for node in deployment.world.machines
    }


def test_ca_trusted_by_only_one_host_is_reported_and_not_imported(make_deployment: DeploymentFactory) -> None:
    deployment = make_deployment()
    files = files_on_nodes(deployment)
    generation = deployment.stored_certificates

    # n1 also trusts a foreign CA, which has signed its server certificate.
    foreign_ca = Authority.create("strange", "ecdsa-p256", days=30, now=datetime.now(UTC))
    profile = node_profiles(deployment.cluster, deployment.cluster.node("n1"))[Kind.SERVER]
    leaf = new_credential(foreign_ca, profile, datetime.now(UTC))
    files["n1"]["ca.crt"] = foreign_ca.certificate + files["n1"]["ca.crt"]
    files["n1"] |= {
        "server.crt": leaf.certificate_pem + foreign_ca.certificate,
        "server.key": leaf.key_pem.reveal,
    }

    shutil.rmtree(deployment.store.root)
    deployment.store.save(from_nodes.rebuild_generation(deployment.cluster, generation.token, files))

    assert deployment.stored_certificates.ca_bundle == generation.ca_bundle
    assert (
        deployment.stored_certificates.authorities.client.certificate
        == generation.authorities.client.certificate
    )
    assert from_nodes.minority_cas(files) == {foreign_ca.common_name: ("n1",)}


class HostWithFiles:
    """A host that reports these files. With None, it has no `pki/current`."""

    def __init__(self, name: str, files: Files | None) -> None:
        self.name = name
        self.files = files

    def run(self, command: Command) -> Result:
        assert command.prints_secret  # so it is refused where sudo records the output
        if self.files is None:
            raise CommandFailed(self.name, command.about, exit_status=1, stderr="cd: no such directory")
        lines = (f"{name}|{b64encode(content).decode()}" for name, content in self.files.items())
        return Result(exit=0, stdout="\n".join(lines).encode(), stderr=b"")


@pytest.mark.parametrize("fault", ["no folder", "no bundle", "damaged"])
def test_host_without_certificates_is_skipped_and_reported(
    make_deployment: DeploymentFactory, fault: str
) -> None:
    deployment = make_deployment()
    files: dict[str, Files | None] = dict(files_on_nodes(deployment))
    if fault == "no folder":
        files["n2"] = None
    elif fault == "no bundle":
        del files["n2"]["ca.crt"]
    else:
        files["n2"]["server.crt"] = b"-----BEGIN"
    session = deployment.session()
    state = deployment.world.observe()
    session.fleet.hosts = {name: HostWithFiles(name, node_files) for name, node_files in files.items()}

    # The store is rebuilt from the other hosts, with a note.
    read_files, left_out = from_hosts._read_hosts(session, state.hosts)
    assert (list(read_files), list(left_out)) == (["n1", "n3"], ["n2"])
    lose_and_rebuild_store(deployment, *read_files)
    notes = from_hosts._notes(deployment.cluster, deployment.stored_certificates, read_files, left_out)
    (note,) = [each for each in notes if "n2" in each]
    assert note.startswith("n2 was left out: ")

    # Its CAs cannot be replaced without n2.
    with pytest.raises(Refused, match="certificates of n2 are not on this computer") as caught:
        deployment.replace_ca()
    assert "`remove-node --name n2`" in caught.value.hint

    # If no other host is there, the task fails.
    session.fleet.hosts = {"n2": HostWithFiles("n2", files["n2"])}
    with pytest.raises(Failed, match="n2"):
        from_hosts._read_hosts(session, {"n2": state.hosts["n2"]})


def test_added_names_must_wait_until_the_lost_ca_is_replaced(make_deployment: DeploymentFactory) -> None:
    deployment = make_deployment()
    lose_and_rebuild_store(deployment)
    before = deployment.cluster
    deployment.cluster = replace(before, pki=replace(before.pki, names=("db.example.org",)))
    with pytest.raises(Refused, match=r"ca.key is missing") as caught:
        deployment.replace_ca()
    assert "if you added names, remove them and add them again afterwards" in caught.value.hint

    # Follow that advice.
    deployment.cluster = before
    deployment.replace_ca(confirm="demo", allow="locks-out")
    deployment.cluster = replace(before, pki=replace(before.pki, names=("db.example.org",)))
    assert deployment.rotate()
    deployment.assert_converged()


def test_revocation_lists_are_recovered_from_hosts(make_deployment: DeploymentFactory) -> None:
    deployment = make_deployment()
    leaf = next(iter(deployment.stored_certificates.leaves.values()))  # any node's certificate
    store = Store.beside(deployment.cluster)
    now = datetime.now(UTC)
    generation = deployment.stored_certificates
    signers = {"client": generation.authorities.client, "peer": generation.authorities.peer}
    entry = Revoked(leaf.serial, name="n1", when=now, until=now + timedelta(days=1), ports=("client", "peer"))
    store.save(
        replace(
            generation,
            revocations=revoke(generation.revocations, [entry], signers, now),
            unsaved_changes=("revoked",),
        )
    )
    files = deployment.stored_certificates.revocations.files

    lose_and_rebuild_store(deployment)

    assert deployment.stored_certificates.revocations.files == files
    assert deployment.stored_certificates.revocations.serials == {leaf.serial}
    assert deployment.stored_certificates.revocations.entries[0].ports == ("client", "peer")


def test_journal_shows_a_cluster_as_deployed_until_destroy_succeeds(
    make_deployment: DeploymentFactory,
) -> None:
    deployment = make_deployment()
    assert not was_deployed(deployment.cluster)
    # The runs add up in one journal, and each has a step on a host.
    for task, exit_code, is_deployed in (
        ("deploy", 0, True),
        ("destroy", exit_codes.REFUSED, True),
        ("destroy", 0, False),
        ("add-node", exit_codes.FAILED, True),
    ):
        journal = deployment.session().journal
        journal.start(task, "demo", {})
        journal._write("step", host="n1", step="install")
        journal.end(exit_code)
        assert was_deployed(deployment.cluster) is is_deployed, task
