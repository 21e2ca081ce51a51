"""Certificates for applications: their content, where they are written, and what is never overwritten.

The *store* is the folder with the cluster's CAs. Its *register*, `issued/0001` and so on, lists the certificates issued
to applications. `issue` makes a new one, and `export` writes an existing one; without a name, the operator's. `document`
is a task's JSON.
"""

from __future__ import annotations

import errno
import json
import os
import subprocess
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
import yaml
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from etcdctl_remote.console.views import application_config, applications
from etcdctl_remote.desired.inventory.model import ClusterSpec
from etcdctl_remote.errors import Failed, Refused, UsageError
from etcdctl_remote.operations.certificates.export import export
from etcdctl_remote.operations.certificates.issue import issue
from etcdctl_remote.pki import crl, rotation
from etcdctl_remote.pki.clients.applications import IssueOptions
from etcdctl_remote.pki.clients.issued import read_register
from etcdctl_remote.pki.crl import Revoked
from etcdctl_remote.pki.store import Store
from tests.simulation.fake_hosts import cluster_spec
from tests.unit.pki.stores import contents

NOW = datetime(2030, 5, 17, 12, tzinfo=UTC)


@pytest.fixture
def spec(tmp_path: Path) -> ClusterSpec:
    """Three nodes, whose store holds certificates."""
    spec = replace(cluster_spec(), source=tmp_path / "inventory.yaml")
    store = Store.beside(spec)
    store.save(store.prepare(spec, NOW))
    return spec


def store_root(spec: ClusterSpec) -> Path:
    return Store.beside(spec).root


def write_csr(folder: Path) -> str:
    """Write a certificate signing request with an empty subject, and return its path."""
    name = x509.Name([])
    request = x509.CertificateSigningRequestBuilder(name).sign(
        ec.generate_private_key(ec.SECP256R1()), hashes.SHA256()
    )
    path = folder / "app.csr"
    path.write_bytes(request.public_bytes(serialization.Encoding.PEM))
    return str(path)


def modes(folder: Path) -> dict[str, str]:
    return {path.name: f"{path.stat().st_mode & 0o777:o}" for path in folder.iterdir()}


def test_a_client_is_signed_by_the_ca_for_clients_and_registered(spec: ClusterSpec) -> None:
    before = contents(store_root(spec))

    issuance = issue(spec, IssueOptions("app"), NOW)

    generation = Store.beside(spec).load()
    assert generation is not None
    (entry,) = read_register(store_root(spec))
    assert entry == issuance.certificate
    assert generation.authorities.client.has_signed(entry.leaf.certificate)
    assert (entry.name, entry.leaf.subject, entry.leaf.usages) == ("app", "app", ("client",))
    assert entry.authority == "0001"  # the number of the CA in the store
    assert entry.leaf.not_after == NOW + timedelta(days=spec.pki.leaf_days)
    assert entry.credential is not None
    assert modes(store_root(spec) / "issued" / "0001") == dict.fromkeys(
        ("app.crt", "app.key", "issued.json"), "600"
    )
    after = contents(store_root(spec))
    assert {path: content for path, content in after.items() if not path.startswith("issued/")} == before
    assert not issuance.bundle
    assert not issuance.notes


@pytest.mark.parametrize(
    ("kind", "subject", "stem"),
    [
        ("apiserver", "kube-apiserver-etcd-client", "apiserver-etcd-client"),
        ("prometheus", "prometheus", "prometheus"),
        ("patroni", "", "patroni"),
    ],
)
def test_each_kind_gets_its_files_and_a_configuration_snippet(
    spec: ClusterSpec, tmp_path: Path, kind: str, subject: str, stem: str
) -> None:
    issuance = issue(spec, IssueOptions(kind=kind, out=str(tmp_path / "out")), NOW)
    assert issuance.certificate.leaf.subject == subject
    # The only alternative name is a URN.
    assert [name.split(":")[0] for name in issuance.certificate.leaf.names] == ["urn"]
    assert modes(tmp_path / "out") == {
        ".gitignore": "600",
        "ca.crt": "644",
        f"{stem}.crt": "644",
        f"{stem}.key": "600",
    }

    document = applications.document(spec, issuance)
    snippet = str(document["kubeadm" if kind == "apiserver" else kind])
    config = yaml.safe_load(snippet)
    folder = tmp_path / "out"
    if kind == "apiserver":
        assert config["etcd"]["external"]["endpoints"][0] == "https://10.0.0.1:2379"
    elif kind == "prometheus":
        (job,) = config["scrape_configs"]
        assert (job["job_name"], job["scheme"]) == ("etcd-demo", "https")
        assert job["tls_config"]["cert_file"] == str(folder / "prometheus.crt")
        assert job["static_configs"] == [{"targets": ["10.0.0.1:2379", "10.0.0.2:2379", "10.0.0.3:2379"]}]
    else:
        assert (config["etcd3"]["hosts"][0], config["etcd3"]["protocol"]) == ("10.0.0.1:2379", "https")
        assert config["etcd3"]["key"] == str(folder / "patroni.key")
    assert snippet in applications.issued_text(spec, issuance)
    assert b"PRIVATE" not in repr(document).encode()


@pytest.mark.parametrize("auth", [True, False, None])
def test_patroni_gets_a_login_only_if_auth_is_known_to_be_on(spec: ClusterSpec, auth: bool | None) -> None:
    """With a login and auth off, Debian's Patroni never starts on etcd 3.6."""
    issuance = replace(issue(spec, IssueOptions(kind="patroni"), NOW), auth=auth)
    section = yaml.safe_load(str(applications.document(spec, issuance)["patroni"]))["etcd3"]
    assert set(section) & {"username", "password"} == ({"username", "password"} if auth else set())


def test_prometheus_snippet_uses_the_metrics_port(spec: ClusterSpec) -> None:
    one, two, three = spec.nodes
    nodes = (replace(one, advertise="fd00::1"), replace(two, address=None, interface="eth1"), three)
    with_metrics = replace(spec, nodes=nodes, ports=replace(spec.ports, metrics=2381))
    for_prometheus, for_patroni = [
        applications.document(with_metrics, issue(spec, IssueOptions(kind=kind), NOW))
        for kind in ("prometheus", "patroni")
    ]
    (job,) = yaml.safe_load(str(for_prometheus["prometheus"]))["scrape_configs"]
    targets = ["[fd00::1]:2381", "ADDRESS-OF-n2:2381", "10.0.0.3:2381"]
    assert job["static_configs"] == [{"targets": targets}]
    assert yaml.safe_load(str(for_patroni["patroni"]))["etcd3"]["hosts"][0] == "[fd00::1]:2379"


@pytest.mark.parametrize("kind", ["patroni", "gateway"])
def test_json_gateway_clients_get_a_certificate_without_a_common_name(
    spec: ClusterSpec, tmp_path: Path, kind: str
) -> None:
    issuance = issue(spec, IssueOptions("db", kind=kind, out=str(tmp_path / "out")), NOW)
    certificate = issuance.certificate.leaf.certificate
    assert len(certificate.subject.rdns) == 0
    assert certificate.extensions.get_extension_for_class(x509.SubjectAlternativeName).critical
    assert "db: no common name, serial" in applications.issued_text(spec, issuance)
    assert read_register(store_root(spec))[0].reissue_command() == f"certs.issue --name db --kind {kind}"
    again = export(spec, IssueOptions(out=str(tmp_path / "again"), name="db"), NOW)
    assert again.certificate.leaf == issuance.certificate.leaf


def test_export_advises_reissuing_an_old_patroni_certificate(spec: ClusterSpec, tmp_path: Path) -> None:
    """Earlier certificates for Patroni had a common name."""
    issue(spec, IssueOptions("patroni"), NOW)
    meta = store_root(spec) / "issued" / "0001" / "issued.json"
    meta.write_text(meta.read_text().replace('"kind": ""', '"kind": "patroni"'))

    def warns() -> bool:
        notes = export(spec, IssueOptions(out=str(tmp_path / "out"), name="patroni"), NOW).notes
        line = f"`certs.issue --name patroni --kind patroni --out {tmp_path / 'out'}` issues one without a common name"
        return any(line in note for note in notes)

    assert warns()
    issue(spec, IssueOptions(kind="patroni"), NOW)
    assert not warns()


def test_issue_warns_while_the_signing_ca_is_being_replaced(spec: ClusterSpec) -> None:
    """A CA replacement has three states: both CAs are trusted, the new one signs, and the old one is dropped."""
    store = Store.beside(spec)

    def notes_now() -> list[str]:
        # Keep only the advice, which follows ", so ".
        return [note.rpartition(", so ")[2] for note in issue(spec, IssueOptions("app"), NOW).notes]

    generation = store.prepare(spec, NOW)
    store.save(rotation.trust_both(generation, spec, NOW, {"peer"}))  # this CA signs no application
    assert notes_now() == []

    # State 1 for both CAs: the old one still signs. A save needs the store's present `state_when_read`.
    store.save(
        rotation.trust_both(
            replace(generation, state_when_read=store.prepare(spec, NOW).state_when_read), spec, NOW
        )
    )
    assert notes_now() == ["issue it again after state 2"]

    # State 2: the new one signs.
    store.save(rotation.next_ca_state(store.prepare(spec, NOW)))
    assert notes_now() == []


def test_root_name_gets_a_warning_and_validity_is_capped_by_the_ca(spec: ClusterSpec) -> None:
    issuance = issue(spec, IssueOptions("root", days=99_999_999_999), NOW)
    generation = Store.beside(spec).load()
    assert generation is not None
    assert issuance.certificate.leaf.not_after == generation.authorities.client.not_after
    # The first words of the two notes: "after `auth enable`, …" about root, and "valid only until …".
    assert [note.split()[0] for note in issuance.notes] == ["after", "valid"]


@pytest.mark.parametrize(
    ("options", "message"),
    [
        (IssueOptions(), "--name is missing"),
        (IssueOptions("../x"), "--name ../x"),
        (IssueOptions("ca"), "--name ca"),
        (IssueOptions("n1"), "--name n1: this name is used by the node n1"),
        (IssueOptions("etcd-server-n2"), "--name etcd-server-n2: this name is used by the node n2"),
        (IssueOptions("etcdctl-n3"), "--name etcdctl-n3: this name is used by the node n3"),
        (IssueOptions("x" * 65), "--name xxx"),
        (IssueOptions("app", kind="redis"), "--kind redis: expected apiserver, "),
        (IssueOptions("app", kind="kube-apiserver"), "--kind kube-apiserver: did you mean `apiserver`?"),
        (IssueOptions("app", usage="peer"), "--usage peer"),
        (IssueOptions("app", usage=""), "--usage "),
        (IssueOptions("app", usage="server"), "needs --names"),
        (IssueOptions("app", names="a b,ok"), "--names a b: not a host name"),
        (IssueOptions("app", names="::"), "--names ::"),
        (IssueOptions(kind="prometheus", names="a"), "https metrics port"),
        (IssueOptions("../x", usage="peer", names=","), r"--name .*--usage .*--names"),
    ],
)
def test_bad_input_changes_nothing(spec: ClusterSpec, options: IssueOptions, message: str) -> None:
    before = contents(store_root(spec))
    with pytest.raises(UsageError, match=message):
        issue(spec, options, NOW)
    assert contents(store_root(spec)) == before


def test_a_bad_request_or_folder_changes_nothing(spec: ClusterSpec, tmp_path: Path) -> None:
    (tmp_path / "file").write_text("x")
    before = contents(tmp_path)
    with pytest.raises(UsageError, match="--csr"):
        issue(spec, IssueOptions("app", csr=str(tmp_path / "none")), NOW)
    with pytest.raises(UsageError, match="is not a certificate signing request"):
        issue(spec, IssueOptions("app", csr=str(tmp_path / "file")), NOW)
    with pytest.raises(UsageError, match="is not a folder"):
        issue(spec, IssueOptions("app", out=str(tmp_path / "file" / "out")), NOW)
    assert contents(tmp_path) == before


def test_reissue_command_repeats_kind_usage_names_and_csr(spec: ClusterSpec, tmp_path: Path) -> None:
    options = IssueOptions("a", kind="patroni", usage="server,client", names="b.example.net,10.0.0.9")
    assert issue(spec, options, NOW).certificate.reissue_command() == (
        "certs.issue --name a --kind patroni --usage server,client --names 10.0.0.9,b.example.net"
    )
    issued = issue(spec, IssueOptions("app", csr=write_csr(tmp_path)), NOW).certificate
    assert issued.reissue_command() == "certs.issue --name app --csr FILE"


def test_issue_is_refused_without_a_ca(tmp_path: Path) -> None:
    spec = replace(cluster_spec(), source=tmp_path / "inventory.yaml")
    with pytest.raises(Refused, match="the certificates of demo are not in certs/demo") as caught:
        issue(spec, IssueOptions("app"), NOW)
    first_command = caught.value.hint.split("`")[1]
    assert first_command == "certs.restore --from-hosts"
    assert "For a new cluster, `certs.init`" in caught.value.hint
    assert contents(tmp_path) == {}


def test_issue_overwrites_only_files_that_it_issued_earlier(spec: ClusterSpec, tmp_path: Path) -> None:
    out = tmp_path / "out"
    issue(spec, IssueOptions("app", out=str(out)), NOW)
    first = (out / "app.key").read_bytes()
    issue(spec, IssueOptions("app", out=str(out)), NOW)
    assert (out / "app.key").read_bytes() != first
    issue(spec, IssueOptions("app", out=str(out)), NOW)
    assert [path.name for path in sorted(out.iterdir())] == [".gitignore", "app.crt", "app.key", "ca.crt"]

    # A file with other content, or a link, is not ours.
    for name in ("app.key", "app.crt", "ca.crt"):
        original = (out / name).read_bytes()
        before = len(read_register(store_root(spec)))
        (out / name).write_bytes(b"mine")
        with pytest.raises(Refused, match=name):
            issue(spec, IssueOptions("app", out=str(out)), NOW)
        (out / name).unlink()
        (out / name).symlink_to(tmp_path / "elsewhere")
        with pytest.raises(Refused, match=name):
            issue(spec, IssueOptions("app", out=str(out)), NOW)
        (out / name).unlink()
        (out / name).write_bytes(original)
        assert len(read_register(store_root(spec))) == before


def test_issue_from_a_csr_writes_certificates_but_no_key(spec: ClusterSpec, tmp_path: Path) -> None:
    issuance = issue(spec, IssueOptions("app", out=str(tmp_path / "out"), csr=write_csr(tmp_path)), NOW)
    assert modes(tmp_path / "out") == {"app.crt": "644", "ca.crt": "644"}
    assert read_register(store_root(spec))[0].credential is None

    # An export has no key either.
    text, document = applications.export_result(
        spec, export(spec, IssueOptions(out=str(tmp_path / "again"), name="app"), NOW)
    )
    assert modes(tmp_path / "again") == {"app.crt": "644", "ca.crt": "644"}
    assert "app.key" not in text
    assert f"--key={application_config.OWN_KEY}" in str(document["etcdctl"])
    assert "kubeadm" not in document

    # kubeadm's section names the application's own key.
    issue(spec, IssueOptions(kind="apiserver", csr=write_csr(tmp_path)), NOW)
    _, apiserver_document = applications.export_result(
        spec, export(spec, IssueOptions(out=str(tmp_path / "api"), name="apiserver"), NOW)
    )
    assert f"{application_config.OWN_KEY} → /etc/kubernetes" in str(apiserver_document["kubeadm"])
    assert issuance.certificate.leaf.subject == "app"


def test_a_damaged_register_is_named(spec: ClusterSpec) -> None:
    issue(spec, IssueOptions("app"), NOW)
    issue(spec, IssueOptions("other"), NOW)
    app_entry = store_root(spec) / "issued" / "0001"
    other_entry = store_root(spec) / "issued" / "0002"

    (app_entry / "app.key").chmod(0o640)
    with pytest.raises(UsageError, match=r"app\.key is accessible to other users"):
        read_register(store_root(spec))

    (app_entry / "app.key").write_bytes((other_entry / "other.key").read_bytes())
    (app_entry / "app.key").chmod(0o600)
    with pytest.raises(UsageError, match="do not belong together"):
        read_register(store_root(spec))

    (app_entry / "issued.json").write_text("{")
    with pytest.raises(UsageError, match="is damaged"):
        read_register(store_root(spec))


def test_a_full_disk_leaves_no_partial_files(
    spec: ClusterSpec, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def fail_with_full_disk(name: str, place: str, **at: int) -> None:
        raise OSError(errno.ENOSPC, "No space left on device", name)

    out = tmp_path / "out"
    out.mkdir()
    monkeypatch.setattr(os, "replace", fail_with_full_disk)
    with pytest.raises(Failed, match="No space left"):
        export(spec, IssueOptions(out=str(out)), NOW)
    assert list(out.iterdir()) == [out / ".gitignore"]


@pytest.mark.parametrize("kind", ["", "prometheus", "patroni"])
def test_export_of_an_application_prints_no_kubeadm_section(
    spec: ClusterSpec, tmp_path: Path, kind: str
) -> None:
    issue(spec, IssueOptions("app", kind=kind), NOW)
    text, document = applications.export_result(
        spec, export(spec, IssueOptions(out=str(tmp_path / "app"), name="app"), NOW)
    )
    assert "kubeadm" not in document
    assert "ClusterConfiguration" not in text
    assert (kind in document) == bool(kind)  # a kind gets its own section


def test_reissue_command_repeats_the_requested_days(spec: ClusterSpec) -> None:
    issue(spec, IssueOptions("short", kind="patroni", days=7), NOW)
    issue(spec, IssueOptions("usual", usage="client,server", names="a.example"), NOW)
    short, usual = read_register(store_root(spec))
    assert short.reissue_command() == "certs.issue --name short --kind patroni --days 7"
    assert usual.reissue_command() == "certs.issue --name usual --usage server,client --names a.example"

    # An entry that does not record the days.
    meta = store_root(spec) / "issued" / short.number / "issued.json"
    metadata = json.loads(meta.read_text())
    del metadata["days"]
    meta.write_text(json.dumps(metadata))
    assert read_register(store_root(spec))[0].reissue_command() == "certs.issue --name short --kind patroni"


def test_export_issues_the_operators_certificate_only_once(spec: ClusterSpec, tmp_path: Path) -> None:
    out = tmp_path / "a b"
    text, document = applications.export_result(spec, export(spec, IssueOptions(out=str(out)), NOW))
    again = export(spec, IssueOptions(out=str(tmp_path / "c")), NOW)
    assert len(read_register(store_root(spec))) == 1
    assert again.certificate.leaf.serial == document["serial"]

    # A shell splits the printed etcdctl command correctly, although the folder's name has a space.
    words = subprocess.run(
        ["sh", "-c", f"set -- {document['etcdctl']}; for w do echo \"$w\"; done"],
        capture_output=True, text=True, check=True,
    ).stdout.splitlines()  # fmt: skip
    assert words[1] == "--endpoints=https://10.0.0.1:2379,https://10.0.0.2:2379,https://10.0.0.3:2379"
    assert words[2:5] == [f"--cacert={out}/ca.crt", f"--cert={out}/operator.crt", f"--key={out}/operator.key"]
    assert all(Path(word.partition("=")[2]).is_file() for word in words[2:5])

    external = yaml.safe_load(str(document["kubeadm"]))["etcd"]["external"]
    assert set(external) == {"endpoints", "caFile", "certFile", "keyFile"}
    assert str(document["etcdctl"]) in text


def test_export_never_writes_a_revoked_or_expired_certificate(spec: ClusterSpec, tmp_path: Path) -> None:
    for name in ("app", "operator"):
        issued = issue(spec, IssueOptions(name), NOW).certificate
        store = Store.beside(spec)
        generation = store.load()
        assert generation is not None
        entry = Revoked(issued.leaf.serial, name=name, when=NOW, until=None, ports=("client",))
        lists = crl.revoke(generation.revocations, (entry,), {"client": generation.authorities.client}, NOW)
        store.save(replace(generation, revocations=lists, unsaved_changes=("revoked",)))

    with pytest.raises(Refused, match="expired, revoked"):
        export(spec, IssueOptions(out=str(tmp_path / "out"), name="app"), NOW)

    # 0001 and 0002 are revoked, so the operator gets a new certificate. 400 days later, that one has expired.
    assert export(spec, IssueOptions(out=str(tmp_path / "out")), NOW).certificate.number == "0003"
    later = NOW + timedelta(days=400)
    assert export(spec, IssueOptions(out=str(tmp_path / "out")), later).certificate.number == "0004"

    with pytest.raises(UsageError, match="known names: app, operator"):
        export(spec, IssueOptions(out=str(tmp_path / "out"), name="nobody"), NOW)
    with pytest.raises(UsageError, match="--out is missing"):
        export(spec, IssueOptions(out=""), NOW)


def test_csr_over_the_size_limit_is_refused(spec: ClusterSpec, tmp_path: Path) -> None:
    (tmp_path / "big.csr").write_bytes(b"0" * 70_000)
    with pytest.raises(UsageError, match="the limit is 64 KiB"):
        issue(spec, IssueOptions("app", csr=str(tmp_path / "big.csr")), NOW)
    assert not read_register(store_root(spec))
