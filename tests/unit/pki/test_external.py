"""External CAs: signing through a command, which roots are trusted, and replacing our CA with an external one.

`ca` is the intermediate "signer" below "root", and `peer_ca` is "peer-root". They sign for `command_cluster` through
scripts, which append to the file `log`, and for `folder_cluster` through a folder. `cluster` has our own CA.
`deploy` only signs and saves the next *generation*: three certificates, or *leaves*, for each of three nodes. Before it is
signed, a `planned_generation` has placeholders in their place. An error's `hosts` has one reason for each leaf or file.
"""

import ssl
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from etcdctl_remote.desired.inventory.model import ClusterSpec, ExternalSpec, PkiSpec
from etcdctl_remote.errors import Failed, Refused, UsageError
from etcdctl_remote.observed.certificates.tls import contexts
from etcdctl_remote.pki import external_roots, rotation
from etcdctl_remote.pki.generation import Due
from etcdctl_remote.pki.profiles import Kind
from etcdctl_remote.pki.renewal import renew_leaves
from etcdctl_remote.pki.store import Store
from tests.unit.observed.certificates.tls_servers import connect_tls

from . import openssl
from .external_ca import assert_mutual_trust, deploy, deploy_error, planned_generation, with_sign_commands

RENEW_ALL = Due(force=True)


# -- the command ---------------------------------------------------------------------------------


def test_external_command_signs_leaves_and_is_not_run_by_the_plan(
    command_cluster: ClusterSpec, tmp_path: Path
) -> None:
    plan = planned_generation(command_cluster)
    # The first two lines are about the two CAs.
    assert plan.change_lines[2].startswith("server certificate for n1 (new; to be signed by the external CA)")
    assert not (tmp_path / "log").exists()
    assert not Store.beside(command_cluster).root.exists()

    assert_mutual_trust(deploy(command_cluster), command_cluster, tmp_path)
    log = (tmp_path / "log").read_text().splitlines()
    assert len(log) == 9  # a line for each leaf: NODE KIND USAGES NAMES
    assert "n2 peer serverAuth,clientAuth 10.0.0.2,n2" in log
    assert "n3 client clientAuth urn:etcdctl-remote:demo:n3" in log

    # A renewal replaces every leaf.
    before = deploy(command_cluster)
    after = deploy(command_cluster, RENEW_ALL)
    old_serials = {leaf.serial for leaf in before.leaves.values()}
    new_serials = {leaf.serial for leaf in after.leaves.values()}
    assert not old_serials & new_serials


def test_leaves_are_renewed_once_their_intermediate_has_expired(
    cluster: ClusterSpec, peer_ca: openssl.CaFiles, tmp_path: Path
) -> None:
    """A leaf fails once its intermediate has expired. Renewing earlier would not help: the same intermediate would sign."""
    signer = openssl.intermediate(openssl.root(tmp_path, "root"), tmp_path, "signer", days=2)
    commands = (openssl.command(signer, tmp_path), openssl.command(peer_ca, tmp_path))
    spec = with_sign_commands(cluster, signer, peer_ca, *commands)
    store = Store.beside(spec)
    now = datetime.now(UTC)
    deploy(spec)

    # On day 1, the intermediate is valid. The leaves' own dates are far away.
    assert store.prepare(spec, now + timedelta(days=1)).unsaved_changes == ()
    (expiry,) = {leaf.not_after.date() for leaf in planned_generation(spec).leaves.values()}
    assert expiry > (now + timedelta(days=300)).date()

    # On day 3, it has expired. The peers have another CA.
    lines = store.prepare(spec, now + timedelta(days=3)).change_lines
    assert [line.partition(" (")[0] for line in lines] == [
        f"{kind} certificate for {node}" for node in ("n1", "n2", "n3") for kind in ("server", "client")
    ]
    assert all("its intermediate CA signer expired on" in line for line in lines)


def test_wrapper_around_openssl_ca_signs_all_leaves(cluster: ClusterSpec, tmp_path: Path) -> None:
    root = openssl.root(tmp_path, "root")
    (tmp_path / "index.txt").write_text("")
    (tmp_path / "serial").write_text("1000\n")
    (tmp_path / "new").mkdir()
    # A minimal setup of `openssl ca`. It copies the request's extensions, and lists each leaf in index.txt.
    (tmp_path / "ca.cnf").write_text(
        f"[ca]\ndefault_ca=d\n[d]\ndatabase={tmp_path}/index.txt\nserial={tmp_path}/serial\n"
        f"new_certs_dir={tmp_path}/new\ncertificate={root.certificate}\nprivate_key={root.key}\n"
        "default_md=sha256\npolicy=p\ncopy_extensions=copy\nx509_extensions=v\nunique_subject=no\n"
        "[p]\ncommonName=supplied\n[v]\nauthorityKeyIdentifier=keyid\nsubjectKeyIdentifier=hash\n"
    )
    # The script reads the request from standard input. The lock protects openssl's database.
    script = tmp_path / "sign"
    script.write_text(
        f"#!/bin/sh\nexec flock {tmp_path}/lock openssl ca -batch -notext -config {tmp_path}/ca.cnf "
        "-in /dev/stdin -days $ETCDCTLREMOTE_DAYS\n"
    )
    script.chmod(0o700)
    spec = ExternalSpec(trust=root.certificate, command=("./sign",))
    desired = replace(cluster, pki=PkiSpec(peer_ca="same", external=spec))
    generation = deploy(desired)
    assert len((tmp_path / "index.txt").read_text().splitlines()) == 9
    assert {leaf.issuer for leaf in generation.leaves.values()} == {"root"}
    assert planned_generation(desired).unsaved_changes == ()


def test_failed_signing_command_is_reported_and_nothing_is_saved(
    cluster: ClusterSpec, ca: openssl.CaFiles, peer_ca: openssl.CaFiles, tmp_path: Path
) -> None:
    peer = ["sh", "-c", "echo 'the vault is sealed' >&2; exit 3"]
    broken = with_sign_commands(cluster, ca, peer_ca, command=["./none"], peer_command=peer)
    problem = deploy_error(broken, Failed)
    assert "9 of 9 certificates were not signed" in problem.message
    assert len(problem.hosts) == 9
    assert problem.hosts["n1-peer"] == "sh exited with code 3: the vault is sealed"
    assert problem.hosts["n1-server"] == "./none cannot be run: No such file or directory"
    assert not Store.beside(broken).root.exists()


def test_signing_stops_at_the_first_command_that_times_out(
    cluster: ClusterSpec, ca: openssl.CaFiles, peer_ca: openssl.CaFiles, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("etcdctl_remote.pki.external.TIMEOUT", 0.1)
    problem = deploy_error(with_sign_commands(cluster, ca, peer_ca, ["sleep", "9"], ["sleep", "9"]), Failed)
    assert "9 of 9 certificates were not signed" in problem.message
    assert problem.hosts == {"n1-server": "sleep did not finish within 0 s"}


def test_wrong_certificate_from_the_command_is_refused(
    cluster: ClusterSpec, ca: openssl.CaFiles, peer_ca: openssl.CaFiles, tmp_path: Path
) -> None:
    own = openssl.key(tmp_path / "own.key")
    csr = openssl.openssl("req", "-new", "-key", own, "-subj", "/CN=root", "-addext", "subjectAltName=DNS:n1")
    stranger = openssl.root(tmp_path, "stranger")
    (tmp_path / "wrong.pem").write_bytes(openssl.sign(stranger, csr, tmp_path))
    # The first command ignores the request and prints that certificate. The second prints the request itself.
    wrong = with_sign_commands(cluster, ca, peer_ca, command=["cat", "wrong.pem"], peer_command=["cat"])
    reasons = deploy_error(wrong, Failed).hosts
    assert reasons["n1-peer"].startswith("contains no certificate")
    for part in (
        "has a different key than the request",
        "has the common name 'root', not 'etcd-server-n1'",
        "lacks the names 10.0.0.1, 127.0.0.1, ::1, localhost",
        "lacks the usages serverAuth, clientAuth",
        "does not chain to 'root': it was signed by 'stranger'",
    ):
        assert part in reasons["n1-server"], part

    # The right certificate, but without its intermediate.
    bare = with_sign_commands(
        cluster,
        ca,
        peer_ca,
        openssl.command(ca, tmp_path, with_chain=False),
        openssl.command(peer_ca, tmp_path),
    )
    assert (
        "does not chain to 'root': it was signed by 'signer'" in deploy_error(bare, Failed).hosts["n1-server"]
    )


# -- whom to trust -------------------------------------------------------------------------------


def test_non_root_and_unreadable_trust_files_are_refused(
    folder_cluster: ClusterSpec, ca: openssl.CaFiles, tmp_path: Path
) -> None:
    spec = folder_cluster.pki.external
    assert spec
    wrong = replace(spec, trust=ca.certificate, peer_trust=tmp_path / "none.crt")
    problem = deploy_error(replace(folder_cluster, pki=PkiSpec(external=wrong)), UsageError)
    assert "'signer' is not a root" in problem.hosts[str(ca.certificate)]
    assert problem.hosts[str(tmp_path / "none.crt")] == "cannot be read: No such file or directory"


@pytest.mark.filterwarnings("ignore:PKCS#7 certificates could not be parsed as DER")
def test_a_trust_file_may_be_der_or_pkcs7(
    folder_cluster: ClusterSpec, ca: openssl.CaFiles, tmp_path: Path
) -> None:
    spec = folder_cluster.pki.external
    assert spec
    from_pem, _ = external_roots.read(spec)
    packed = tmp_path / "chain.p7b"
    packed.write_bytes(openssl.openssl("crl2pkcs7", "-nocrl", "-certfile", ca.chain))
    der = tmp_path / "root.der"
    openssl.openssl("x509", "-in", spec.trust, "-outform", "DER", "-out", der)
    for path in (der, packed):
        client_roots, _ = external_roots.read(replace(spec, trust=path))
        assert client_roots == from_pem


def test_deploy_refuses_to_switch_to_or_from_an_external_ca(
    command_cluster: ClusterSpec, cluster: ClusterSpec, tmp_path: Path
) -> None:
    deploy(command_cluster)

    # From an external CA to our own.
    without_external = replace(command_cluster, pki=PkiSpec())
    assert "`pki.external`" in deploy_error(without_external, Refused).message

    # To another external CA.
    other = openssl.root(tmp_path, "other")
    external = command_cluster.pki.external
    assert external
    changed = replace(command_cluster, pki=PkiSpec(external=replace(external, trust=other.certificate)))
    problem = deploy_error(changed, Refused)
    assert "does not contain the CA that demo trusts, 'root'" in problem.message
    assert "rotate-certs --ca" in problem.hint

    # From our own CA to an external one.
    ours = replace(cluster, name="ours")
    deploy(ours)
    assert "but ours does not use one" in deploy_error(replace(command_cluster, name="ours"), Refused).message


def test_an_external_ca_is_replaced_in_three_states(
    command_cluster: ClusterSpec, peer_ca: openssl.CaFiles, tmp_path: Path
) -> None:
    before = deploy(command_cluster)
    other = openssl.root(tmp_path, "other")
    store = Store.beside(command_cluster)
    now = datetime.now(UTC)
    spec = command_cluster.pki.external
    assert spec
    new_external = replace(spec, trust=other.certificate, command=tuple(openssl.command(other, tmp_path)))
    desired = replace(command_cluster, pki=PkiSpec(external=new_external))
    with pytest.raises(Refused, match="already trusts"):
        rotation.trust_both(before, command_cluster, now)

    # First, the client port trusts both CAs. No leaf changes yet.
    both = rotation.trust_both(store.prepare(desired, now, replacing=True), desired, now, ["client"])
    store.save(store.sign_pending(both, desired, now))
    generation = deploy(desired)
    assert generation.ca_bundle.count(b"BEGIN CERT") == 2
    assert generation.peer_ca_bundle == before.peer_ca_bundle
    assert generation.leaf("n1", Kind.SERVER) == before.leaf("n1", Kind.SERVER)
    # Then three more saves: the new CA signs the leaves; only the new CA is trusted; the replacement ends.
    for issuer, trusted_root_count in (("other", 2), ("other", 1), ("other", 1)):
        next_state = renew_leaves(rotation.next_ca_state(generation), desired, now)
        store.save(store.sign_pending(next_state, desired, now))
        generation = deploy(desired)
        assert generation.leaf("n1", Kind.SERVER).issuer == issuer
        assert generation.ca_bundle.count(b"BEGIN CERT") == trusted_root_count
    assert generation.leaf("n1", Kind.PEER) == before.leaf("n1", Kind.PEER)
    assert generation.rotation is None


def test_local_ca_is_replaced_by_an_external_ca(
    cluster: ClusterSpec, command_cluster: ClusterSpec, tmp_path: Path
) -> None:
    deploy(cluster)
    store = Store.beside(cluster)
    now = datetime.now(UTC)
    store.save(rotation.trust_both(store.prepare(command_cluster, now, replacing=True), command_cluster, now))
    generation = deploy(command_cluster)
    for _ in range(3):  # new leaves, trust in the new CA only, and the end
        next_state = renew_leaves(rotation.next_ca_state(generation), command_cluster, now)
        store.save(store.sign_pending(next_state, command_cluster, now))
        generation = deploy(command_cluster)
    assert generation.leaf("n1", Kind.SERVER).issuer == "signer"
    assert planned_generation(command_cluster).unsaved_changes == ()
    assert generation.authorities.client.is_external


def test_placeholder_certificates_complete_a_tls_handshake(command_cluster: ClusterSpec) -> None:
    """The preflight tests the network before any certificate is signed."""
    # For each port, a node has a TLS context to `serve` with, and one to `dial` with. n1 is 10.0.0.1.
    roles = contexts(planned_generation(command_cluster), ["n1", "n2"])
    for kind in ("client", "peer"):
        connect_tls(roles["n1"].serve[kind], roles["n2"].dial[kind], "10.0.0.1")
    with pytest.raises(ssl.SSLCertVerificationError):
        connect_tls(roles["n1"].serve["client"], roles["n2"].dial["client"], "10.0.0.2")


def test_placeholder_certificates_work_against_running_members(command_cluster: ClusterSpec) -> None:
    running = contexts(deploy(command_cluster), ["n1"])["n1"]
    probing = contexts(planned_generation(command_cluster, RENEW_ALL), ["n1", "n2"])
    for kind in ("client", "peer"):
        connect_tls(running.serve[kind], probing["n2"].dial[kind], "10.0.0.1")
        connect_tls(probing["n1"].serve[kind], probing["n2"].dial[kind], "10.0.0.1")
