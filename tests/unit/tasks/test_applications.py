"""The tasks for applications' certificates: their output, exit codes and journal entries, without any host."""

import json
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import UTC, datetime
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from invoke.context import Context
from invoke.exceptions import Exit

from etcdctl_remote.desired.inventory import reader
from etcdctl_remote.pki.clients.issued import read_register
from etcdctl_remote.pki.store import Store
from etcdctl_remote.tasks.certificates import certs_export, certs_init, certs_issue, certs_revoke
from tests import exit_codes
from tests.unit.program import PROGRAM, environment, run

INVENTORY = """
cluster: demo
version: "3.6.14"
nodes: {n1: 10.255.255.1, n2: 10.255.255.2, n3: 10.255.255.3}
"""


@pytest.fixture
def path(tmp_path: Path) -> Path:
    """An inventory of hosts that nobody can reach, and its certificates."""
    path = tmp_path / "i.yaml"
    path.write_text(INVENTORY)
    cluster = reader.load(path)
    store = Store.beside(cluster)
    store.save(store.prepare(cluster, datetime.now(UTC)))
    return path


def journal(path: Path) -> list[dict[str, Any]]:
    """Read the journal beside this inventory."""
    return [json.loads(line) for line in path.with_suffix(".journal.jsonl").read_text().splitlines()]


def test_issue_contacts_no_host_and_is_journaled(path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    certs_issue(Context(), name="app", inventory=str(path), output="json")
    document = json.loads(capsys.readouterr().out)
    assert (document["name"], document["files"]) == ("app", [])
    assert document["store"] == str(path.parent / "certs" / "demo" / "issued" / "0001")
    start, end = journal(path)
    assert (start["task"], start["arguments"]["name"], end["exit"]) == ("certs.issue", "app", 0)
    assert "PRIVATE" not in json.dumps([document, start, end])


def test_a_signed_request_is_printed_alone(path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """Only the certificate goes to standard output, so that it can be redirected into a file."""
    key = ec.generate_private_key(ec.SECP256R1())
    csr = x509.CertificateSigningRequestBuilder(x509.Name([])).sign(key, hashes.SHA256())
    request = path.with_suffix(".csr")
    request.write_bytes(csr.public_bytes(serialization.Encoding.DER))
    certs_issue(Context(), name="app", csr=str(request), inventory=str(path))
    printed = capsys.readouterr()
    assert x509.load_pem_x509_certificate(printed.out.encode()).public_key() == key.public_key()
    assert printed.out.startswith("-----BEGIN CERTIFICATE-----")
    assert "client certificate for app" in printed.err


def test_export_prints_an_etcdctl_command(path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    out = path.parent / "client"
    certs_export(Context(), out=str(out), inventory=str(path))
    assert (
        "etcdctl --endpoints=https://10.255.255.1:2379,https://10.255.255.2:2379" in capsys.readouterr().out
    )
    assert {file.name for file in out.iterdir()} == {".gitignore", "ca.crt", "operator.crt", "operator.key"}


@pytest.mark.parametrize("name", ["", "../x"])
def test_bad_input_ends_with_2(path: Path, name: str, capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(Exit) as caught:
        certs_issue(Context(), name=name, inventory=str(path))
    assert caught.value.code == exit_codes.USAGE
    assert "--name" in capsys.readouterr().err
    assert read_register(path.parent / "certs" / "demo") == ()  # nothing was issued
    assert journal(path)[-1]["exit"] == exit_codes.USAGE


@pytest.mark.parametrize(
    "flags", [{}, {"name": "a", "serial": "b"}, {"serial": "nothex"}, {"name": "nobody"}]
)
def test_a_bad_revocation_ends_before_any_host_is_asked(
    path: Path, flags: dict[str, str], capsys: pytest.CaptureFixture[str]
) -> None:
    with pytest.raises(Exit) as caught:
        certs_revoke(Context(), inventory=str(path), yes=True, **flags)
    assert caught.value.code == exit_codes.USAGE
    assert capsys.readouterr().err.startswith("error: ")


def test_export_asks_the_hosts_for_addresses_that_only_they_know(
    path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    path.write_text(INVENTORY.replace("n1: 10.255.255.1", "n1: {host: h1, interface: eth1}"))

    @contextmanager
    def open_session(path: Path, task: str, **flags: object) -> Iterator[SimpleNamespace]:
        cluster = reader.load(path).with_addresses({"n1": "10.255.255.7"})
        yield SimpleNamespace(cluster=cluster)

    monkeypatch.setattr("etcdctl_remote.tasks.runner.open_session.open_session", open_session)
    certs_export(Context(), out=str(path.parent / "client"), inventory=str(path))
    assert "--endpoints=https://10.255.255.7:2379,https://10.255.255.2:2379" in capsys.readouterr().out


def test_printed_etcdctl_command_unsets_the_inventory_variable(
    path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    """etcdctl warns about unknown variables with its prefix, and ours has that prefix."""
    monkeypatch.delenv("ETCDCTL_REMOTE_INVENTORY", raising=False)
    certs_issue(Context(), kind="apiserver", inventory=str(path))
    certs_export(Context(), name="apiserver", out=str(path.parent / "one"), inventory=str(path))
    # The export's output from its last "until" on: the rest of that paragraph, the command, and a part for kubeadm.
    paragraphs = capsys.readouterr().out.rpartition("until")[2].split("\n\n")
    assert paragraphs[1].startswith("etcdctl --endpoints=https://10.255.255.1:2379,")
    assert ["ClusterConfiguration" in part for part in paragraphs] == [False, False, True]

    monkeypatch.setenv("ETCDCTL_REMOTE_INVENTORY", str(path))
    certs_export(Context(), out=str(path.parent / "two"))
    assert "\nenv -u ETCDCTL_REMOTE_INVENTORY etcdctl --endpoints=" in capsys.readouterr().out


WITH_ENCRYPTED_CA = INVENTORY + "pki: {peer_ca: same, ca_key: {protect: passphrase, passphrase: 'SOURCE'}}\n"


@pytest.mark.slow
def test_passphrase_is_taken_from_environment_or_file_descriptor(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    path = tmp_path / "inventory.yaml"
    path.write_text(WITH_ENCRYPTED_CA.replace("SOURCE", "env:CA_PHRASE"))
    monkeypatch.setenv("CA_PHRASE", "right")
    certs_init(Context(), inventory=str(path))
    monkeypatch.delenv("CA_PHRASE")
    words = ("certs.issue", "--name", "app", "--out", "out")

    # From the environment: wrong, missing, then right.
    for env in ({"CA_PHRASE": "wrong"}, {}):
        wrong = run(*words, folder=tmp_path, env=env)
        assert wrong.returncode == exit_codes.USAGE, wrong
    assert "in $CA_PHRASE, which is not set" in wrong.stderr
    assert not (tmp_path / "out").exists()
    assert read_register(tmp_path / "certs" / "demo") == ()
    process = run(*words, folder=tmp_path, env={"CA_PHRASE": "right"})
    assert process.returncode == 0, process.stderr

    # From a file descriptor.
    path.write_text(WITH_ENCRYPTED_CA.replace("SOURCE", "fd:3"))
    (tmp_path / "phrase").write_text("right\n")
    (tmp_path / "phrase").chmod(0o600)
    shell = ["sh", "-c", 'exec "$@" 3<phrase', "sh", *PROGRAM, "certs.export", "--out", "bundle"]
    exported = subprocess.run(
        shell, cwd=tmp_path, env=environment(), capture_output=True, text=True, check=False
    )
    assert exported.returncode == 0, exported
    assert sorted(file.name for file in (tmp_path / "bundle").iterdir()) == [
        ".gitignore",
        "ca.crt",
        "operator.crt",
        "operator.key",
    ]
