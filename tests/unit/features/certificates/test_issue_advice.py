"""The advice that comes with an application's certificate: its configuration, warnings, and how to reissue it.

`issue` makes a new certificate, and `export` writes an existing one. The *store* is the folder with the cluster's CAs.
"""

import json
from dataclasses import replace
from pathlib import Path

import pytest
import yaml
from cryptography import x509

from etcdctl_remote.desired.inventory.model import ClusterSpec
from etcdctl_remote.features.certificates.export import export
from etcdctl_remote.features.certificates.issue import issue
from etcdctl_remote.features.certificates.views import applications
from etcdctl_remote.pki import rotation
from etcdctl_remote.pki.clients.applications import IssueOptions
from etcdctl_remote.pki.clients.issued import read_register
from etcdctl_remote.pki.store import Store
from tests.simulation.fake_hosts import cluster_spec
from tests.unit.features.certificates.issuing import NOW, modes, store_root, write_csr


@pytest.fixture
def spec(tmp_path: Path) -> ClusterSpec:
    """Three nodes, whose store holds certificates."""
    spec = replace(cluster_spec(), source=tmp_path / "inventory.yaml")
    store = Store.beside(spec)
    store.save(store.prepare(spec, NOW))
    return spec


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
    assert str(read_register(store_root(spec))[0].reissue_command()) == f"certs.issue --name db --kind {kind}"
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
        return any(line in str(note) for note in notes)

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


def test_reissue_command_repeats_kind_usage_names_and_csr(spec: ClusterSpec, tmp_path: Path) -> None:
    options = IssueOptions("a", kind="patroni", usage="server,client", names="b.example.net,10.0.0.9")
    assert str(issue(spec, options, NOW).certificate.reissue_command()) == (
        "certs.issue --name a --kind patroni --usage server,client --names 10.0.0.9,b.example.net"
    )
    issued = issue(spec, IssueOptions("app", csr=write_csr(tmp_path)), NOW).certificate
    assert str(issued.reissue_command()) == "certs.issue --name app --csr FILE"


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
    assert str(short.reissue_command()) == "certs.issue --name short --kind patroni --days 7"
    assert str(usual.reissue_command()) == "certs.issue --name usual --usage server,client --names a.example"

    # An entry that does not record the days.
    meta = store_root(spec) / "issued" / short.number / "issued.json"
    metadata = json.loads(meta.read_text())
    del metadata["days"]
    meta.write_text(json.dumps(metadata))
    assert (
        str(read_register(store_root(spec))[0].reissue_command()) == "certs.issue --name short --kind patroni"
    )
