"""External CAs: signing through a command, which roots are trusted, and replacing our CA with an external one."""

from __future__ import annotations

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
from .external_ca import assert_mutual_trust, deploy, planned_generation, refusal, signed_by

ALL = Due(force=True)


# -- the command ---------------------------------------------------------------------------------


def test_external_command_signs_leaves_and_is_not_run_by_the_plan(
    commanded: ClusterSpec, tmp_path: Path
) -> None:
    plan = planned_generation(commanded)
    assert plan.news[2].startswith("server certificate for n1 (new; to be signed by the external CA)")
    assert not (tmp_path / "log").exists()
    assert not Store.beside(commanded).root.exists()
    assert_mutual_trust(deploy(commanded), commanded, tmp_path)
    log = (tmp_path / "log").read_text().splitlines()
    assert len(log) == 9
    assert "n2 peer serverAuth,clientAuth 10.0.0.2,n2" in log
    assert "n3 client clientAuth urn:etcdctl-remote:demo:n3" in log
    before = deploy(commanded)
    after = deploy(commanded, ALL)
    assert not {leaf.serial for leaf in before.leaves.values()} & {
        leaf.serial for leaf in after.leaves.values()
    }


def test_leaves_are_renewed_once_their_intermediate_has_expired(
    cluster: ClusterSpec, peer_ca: openssl.Made, tmp_path: Path
) -> None:
    """Such a leaf is rejected whatever its own dates say. Renewing earlier would not help, as a new one ends as soon."""
    signer = openssl.below(openssl.root(tmp_path, "root"), tmp_path, "signer", days=2)
    commands = (openssl.command(signer, tmp_path), openssl.command(peer_ca, tmp_path))
    spec = signed_by(cluster, signer, peer_ca, *commands)
    store = Store.beside(spec)
    now = datetime.now(UTC)
    deploy(spec)
    assert store.prepare(spec, now + timedelta(days=1)).issued == ()
    (held,) = {leaf.not_after.date() for leaf in planned_generation(spec).leaves.values()}
    assert held > (now + timedelta(days=300)).date()
    lines = store.prepare(spec, now + timedelta(days=3)).news
    assert [line.partition(" (")[0] for line in lines] == [
        f"{kind} certificate for {node}" for node in ("n1", "n2", "n3") for kind in ("server", "client")
    ]
    assert all("its intermediate CA signer expired on" in line for line in lines)


def test_wrapper_around_openssl_ca_signs_all_leaves(cluster: ClusterSpec, tmp_path: Path) -> None:
    root = openssl.root(tmp_path, "root")
    (tmp_path / "index.txt").write_text("")
    (tmp_path / "serial").write_text("1000\n")
    (tmp_path / "new").mkdir()
    (tmp_path / "ca.cnf").write_text(
        f"[ca]\ndefault_ca=d\n[d]\ndatabase={tmp_path}/index.txt\nserial={tmp_path}/serial\n"
        f"new_certs_dir={tmp_path}/new\ncertificate={root.certificate}\nprivate_key={root.key}\n"
        "default_md=sha256\npolicy=p\ncopy_extensions=copy\nx509_extensions=v\nunique_subject=no\n"
        "[p]\ncommonName=supplied\n[v]\nauthorityKeyIdentifier=keyid\nsubjectKeyIdentifier=hash\n"
    )
    script = tmp_path / "sign"
    script.write_text(
        f"#!/bin/sh\nexec flock {tmp_path}/lock openssl ca -batch -notext -config {tmp_path}/ca.cnf "
        "-in /dev/stdin -days $ETCDCTLREMOTE_DAYS\n"
    )
    script.chmod(0o700)
    spec = ExternalSpec(root.certificate, None, None, ("./sign",))
    wish = replace(cluster, pki=PkiSpec(peer_ca="same", external=spec))
    found = deploy(wish)
    assert len((tmp_path / "index.txt").read_text().splitlines()) == 9
    assert {leaf.issuer for leaf in found.leaves.values()} == {"root"}
    assert planned_generation(wish).issued == ()


def test_failed_signing_command_is_reported_and_nothing_is_saved(
    cluster: ClusterSpec, ca: openssl.Made, peer_ca: openssl.Made, tmp_path: Path
) -> None:
    peer = ["sh", "-c", "echo 'the vault is sealed' >&2; exit 3"]
    broken = signed_by(cluster, ca, peer_ca, ["./none"], peer)
    problem = refusal(broken, Failed)
    assert "9 of 9 certificates were not signed" in problem.message
    assert len(problem.hosts) == 9
    assert problem.hosts["n1-peer"] == "sh exited with code 3: the vault is sealed"
    assert problem.hosts["n1-server"] == "./none cannot be run: No such file or directory"
    assert not Store.beside(broken).root.exists()


def test_a_command_that_hangs_is_waited_for_once(
    cluster: ClusterSpec, ca: openssl.Made, peer_ca: openssl.Made, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("etcdctl_remote.pki.external.TIMEOUT", 0.1)
    problem = refusal(signed_by(cluster, ca, peer_ca, ["sleep", "9"], ["sleep", "9"]), Failed)
    assert "9 of 9 certificates were not signed" in problem.message
    assert problem.hosts == {"n1-server": "sleep did not finish within 0 s"}


def test_wrong_certificate_from_the_command_is_refused(
    cluster: ClusterSpec, ca: openssl.Made, peer_ca: openssl.Made, tmp_path: Path
) -> None:
    own = openssl.key(tmp_path / "own.key")
    csr = openssl.openssl("req", "-new", "-key", own, "-subj", "/CN=root", "-addext", "subjectAltName=DNS:n1")
    stranger = openssl.root(tmp_path, "stranger")
    (tmp_path / "wrong.pem").write_bytes(openssl.sign(stranger, csr, tmp_path))
    wrong = signed_by(cluster, ca, peer_ca, ["cat", "wrong.pem"], ["cat"])
    said = refusal(wrong, Failed).hosts
    assert said["n1-peer"].startswith("contains no certificate")
    for part in (
        "has a different key than the request",
        "has the common name 'root', not 'etcd-server-n1'",
        "lacks the names 10.0.0.1, 127.0.0.1, ::1, localhost",
        "lacks the usages serverAuth, clientAuth",
        "does not chain to 'root': it was signed by 'stranger'",
    ):
        assert part in said["n1-server"], part
    bare = signed_by(
        cluster, ca, peer_ca, openssl.command(ca, tmp_path, behind=False), openssl.command(peer_ca, tmp_path)
    )
    assert "does not chain to 'root': it was signed by 'signer'" in refusal(bare, Failed).hosts["n1-server"]


# -- whom to trust -------------------------------------------------------------------------------


def test_non_root_and_unreadable_trust_files_are_refused(
    folder: ClusterSpec, ca: openssl.Made, tmp_path: Path
) -> None:
    spec = folder.pki.external
    assert spec
    wrong = replace(spec, trust=ca.certificate, peer_trust=tmp_path / "none.crt")
    problem = refusal(replace(folder, pki=PkiSpec(external=wrong)), UsageError)
    assert "'signer' is not a root" in problem.hosts[str(ca.certificate)]
    assert problem.hosts[str(tmp_path / "none.crt")] == "cannot be read: No such file or directory"


@pytest.mark.filterwarnings("ignore:PKCS#7 certificates could not be parsed as DER")
def test_a_trust_file_may_be_of_any_form(folder: ClusterSpec, ca: openssl.Made, tmp_path: Path) -> None:
    spec = folder.pki.external
    assert spec
    plain, _ = external_roots.read(spec)
    packed = tmp_path / "chain.p7b"
    packed.write_bytes(openssl.openssl("crl2pkcs7", "-nocrl", "-certfile", ca.chain))
    der = tmp_path / "root.der"
    openssl.openssl("x509", "-in", spec.trust, "-outform", "DER", "-out", der)
    assert [external_roots.read(replace(spec, trust=path))[0] for path in (der, packed)] == [plain, plain]


def test_deploy_refuses_to_switch_to_or_from_an_external_ca(
    commanded: ClusterSpec, cluster: ClusterSpec, tmp_path: Path
) -> None:
    deploy(commanded)
    inside = replace(commanded, pki=PkiSpec())
    assert "`pki.external`" in refusal(inside, Refused).message
    other = openssl.root(tmp_path, "other")
    external = commanded.pki.external
    assert external
    changed = replace(commanded, pki=PkiSpec(external=replace(external, trust=other.certificate)))
    problem = refusal(changed, Refused)
    assert "does not contain the CA that demo trusts, 'root'" in problem.message
    assert "rotate-certs --ca" in problem.hint
    ours = replace(cluster, name="ours")
    deploy(ours)
    assert "but ours does not use one" in refusal(replace(commanded, name="ours"), Refused).message


def test_an_outside_ca_is_replaced_in_three_states(
    commanded: ClusterSpec, peer_ca: openssl.Made, tmp_path: Path
) -> None:
    before = deploy(commanded)
    other = openssl.root(tmp_path, "other")
    store = Store.beside(commanded)
    now = datetime.now(UTC)
    spec = commanded.pki.external
    assert spec
    coming = replace(spec, trust=other.certificate, command=tuple(openssl.command(other, tmp_path)))
    wish = replace(commanded, pki=PkiSpec(external=coming))
    with pytest.raises(Refused, match="already trusts"):
        rotation.trust_both(before, commanded, now)

    both = rotation.trust_both(store.prepare(wish, now, replacing=True), wish, now, ["client"])
    store.save(store.sign_pending(both, wish, now))
    held = deploy(wish)
    assert held.ca_bundle.count(b"BEGIN CERT") == 2
    assert held.peer_ca_bundle == before.peer_ca_bundle
    assert held.leaf("n1", Kind.SERVER) == before.leaf("n1", Kind.SERVER)
    for issuer, roots in (("other", 2), ("other", 1), ("other", 1)):
        store.save(store.sign_pending(renew_leaves(rotation.next_ca_state(held), wish, now), wish, now))
        held = deploy(wish)
        assert held.leaf("n1", Kind.SERVER).issuer == issuer
        assert held.ca_bundle.count(b"BEGIN CERT") == roots
    assert held.leaf("n1", Kind.PEER) == before.leaf("n1", Kind.PEER)
    assert held.rotation is None


def test_local_ca_is_replaced_by_an_external_ca(
    cluster: ClusterSpec, commanded: ClusterSpec, tmp_path: Path
) -> None:
    deploy(cluster)
    store = Store.beside(cluster)
    now = datetime.now(UTC)
    store.save(rotation.trust_both(store.prepare(commanded, now, replacing=True), commanded, now))
    held = deploy(commanded)
    for _ in range(3):
        store.save(
            store.sign_pending(renew_leaves(rotation.next_ca_state(held), commanded, now), commanded, now)
        )
        held = deploy(commanded)
    assert held.leaf("n1", Kind.SERVER).issuer == "signer"
    assert planned_generation(commanded).issued == ()
    assert held.authorities.client.outside


def test_placeholder_certificates_complete_a_tls_handshake(commanded: ClusterSpec) -> None:
    """The preflight tests the network before any certificate is signed."""
    roles = contexts(planned_generation(commanded), ["n1", "n2"])
    for kind in ("client", "peer"):
        connect_tls(roles["n1"].serve[kind], roles["n2"].dial[kind], "10.0.0.1")
    with pytest.raises(ssl.SSLCertVerificationError):
        connect_tls(roles["n1"].serve["client"], roles["n2"].dial["client"], "10.0.0.2")


def test_placeholder_certificates_work_against_running_members(commanded: ClusterSpec) -> None:
    running = contexts(deploy(commanded), ["n1"])["n1"]
    probing = contexts(planned_generation(commanded, ALL), ["n1", "n2"])
    for kind in ("client", "peer"):
        connect_tls(running.serve[kind], probing["n2"].dial[kind], "10.0.0.1")
        connect_tls(probing["n1"].serve[kind], probing["n2"].dial[kind], "10.0.0.1")
