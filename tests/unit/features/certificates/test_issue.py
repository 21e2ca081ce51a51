"""Certificates for applications: their content, where they are written, and what is never overwritten.

The *store* is the folder with the cluster's CAs. Its *register*, `issued/0001` and so on, lists the certificates issued
to applications. `issue` makes a new one, and `export` writes an existing one; without a name, the operator's. `document`
is a task's JSON.
"""

import errno
import os
import subprocess
from dataclasses import replace
from datetime import timedelta
from pathlib import Path

import pytest
import yaml

from etcdctl_remote.desired.inventory.model import ClusterSpec
from etcdctl_remote.errors import Failed, Refused, UsageError
from etcdctl_remote.features.certificates.export import export
from etcdctl_remote.features.certificates.issue import issue
from etcdctl_remote.features.certificates.views import application_config, applications
from etcdctl_remote.pki import crl
from etcdctl_remote.pki.clients.applications import IssueOptions
from etcdctl_remote.pki.clients.issued import read_register
from etcdctl_remote.pki.crl import Revoked
from etcdctl_remote.pki.store import Store
from tests.simulation.fake_hosts import cluster_spec
from tests.unit.features.certificates.issuing import NOW, modes, store_root, write_csr
from tests.unit.pki.stores import contents


@pytest.fixture
def spec(tmp_path: Path) -> ClusterSpec:
    """Three nodes, whose store holds certificates."""
    spec = replace(cluster_spec(), source=tmp_path / "inventory.yaml")
    store = Store.beside(spec)
    store.save(store.prepare(spec, NOW))
    return spec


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
