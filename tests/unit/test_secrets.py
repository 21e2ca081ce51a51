"""After every test on nodes, we search for leaked private keys. The search finds every form of a key, and nothing else.

`Keys.below(folder)` loads the keys to search for, and `NodeScan` is what a script has collected on a node. The later tests
cover the check of files' modes, and the recording of processes' arguments by the kernel's audit, or else from /proc.
"""

import base64
import os
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from types import SimpleNamespace

import pyrage
import pytest
from cryptography.hazmat.primitives import serialization as ser

from etcdctl_remote.errors import Failed
from etcdctl_remote.features.lab.model import LabNode
from tests.cluster import arguments, secrets
from tests.cluster.arguments import decode_arguments

from .pki import openssl

KINDS = ("ec", "ec384", "ed25519", "rsa")


@pytest.fixture(scope="module")
def key_folder(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A folder with a key of each kind."""
    folder = tmp_path_factory.mktemp("keys")
    for kind in KINDS:
        openssl.key(folder / f"{kind}.key", kind)
    return folder


def forms(key: Path) -> dict[str, bytes]:
    """Return a key in each form in which it could leak."""
    pem = key.read_bytes()
    pkcs8 = ser.PrivateFormat.PKCS8, ser.NoEncryption()
    der = ser.load_pem_private_key(pem, None).private_bytes(ser.Encoding.DER, *pkcs8)
    return {
        "pem": pem,
        "without its first and last line": pem.rpartition(b"KEY-----\n")[0].rpartition(b"KEY-----\n")[2],
        "der": b"\0before" + der,
        "one line": b"key=" + base64.b64encode(der) + b" end",
        # Bytes before the key shift its base64, which has three possible alignments.
        "wrapped, after one byte": base64.encodebytes(b"x" + der),
        "after two bytes": base64.b64encode(b"xy" + der),
    }


@pytest.mark.parametrize("kind", KINDS)
def test_every_form_of_a_key_is_found(key_folder: Path, kind: str) -> None:
    keys = secrets.Keys.below(key_folder)
    assert len(keys.secrets) == 1 + 1 + 1 + 3  # one secret number a key, but three for RSA: d, p and q
    detected = {
        name: keys.known_key_in(b"some text\n" + text)
        for name, text in forms(key_folder / f"{kind}.key").items()
    }
    assert set(detected.values()) == {True}, detected


def test_certificates_and_unrelated_keys_do_not_match_the_store_keys(
    key_folder: Path, tmp_path: Path
) -> None:
    keys = secrets.Keys.below(key_folder)
    root = openssl.root(tmp_path, "root", kind="rsa")
    public = openssl.openssl("pkey", "-in", key_folder / "rsa.key", "-pubout")
    assert not keys.shown_in(public + root.certificate.read_bytes())
    other = forms(root.key)
    assert keys.shown_in(other["pem"])  # any private key in PEM counts, even an unknown one
    assert not keys.shown_in(other["one line"])
    assert not secrets.Keys.below().shown_in(public)


@pytest.mark.parametrize("encryption", ["identity", "passphrase"])
def test_encrypted_key_is_decrypted_and_searched_for(
    key_folder: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, encryption: str
) -> None:
    monkeypatch.setattr(secrets, "_OPENERS", [])
    identity = pyrage.x25519.Identity.generate()
    pem = (key_folder / "ec.key").read_bytes()
    sealed, opener = {
        "identity": (pyrage.encrypt(pem, [identity.to_public()]), identity),
        "passphrase": (pyrage.passphrase.encrypt(pem, "of a test"), "of a test"),
    }[encryption]
    (tmp_path / "ca.key.age").write_bytes(sealed)

    # An opener is a passphrase or an age identity. Without the right one, the search fails.
    secrets.register_opener("not this one")
    secrets.register_opener(pyrage.x25519.Identity.generate())
    with pytest.raises(AssertionError, match="what opens a sealed key"):
        secrets.Keys.below(tmp_path)

    secrets.register_opener(opener)
    keys = secrets.Keys.below(tmp_path)
    assert len(keys.secrets) == 1
    for text in forms(key_folder / "ec.key").values():
        # The key as the argument of a process, in a record of the kernel's audit.
        record = b'audit(1.5:2): argc=2 a0="sh" a1=' + text.hex().upper().encode()
        assert keys.shown_in(decode_arguments(record))


def leak_report(folder: Path, journal: bytes = b"nothing") -> str:
    """Run the nodes' scan script on local folders. `config` stands for etcd's configuration directory."""
    (folder / "journal").write_bytes(journal)
    program = folder / "bin" / "journalctl"
    program.parent.mkdir(exist_ok=True)
    program.write_text(f"#!/bin/sh\ncat {folder}/journal\n")
    program.chmod(0o755)
    places = [str(folder / name) for name in ("config", "tmp", "none")]
    env = {**os.environ, "PATH": f"{program.parent}:{os.environ['PATH']}"}
    argv = ["sh", "-c", secrets.SCAN, "sh", *places]
    return subprocess.run(argv, capture_output=True, text=True, check=True, env=env).stdout


def test_private_key_outside_its_allowed_place_is_reported(key_folder: Path, tmp_path: Path) -> None:
    keys = secrets.Keys.below(key_folder)
    forbidden = forms(key_folder / "ec.key")
    unrelated_key = forms(openssl.root(tmp_path, "another").key)["pem"]
    key_set = "config/pki/0123456789abcdef"
    staging = ".etcdctl-remote.0123456789ab"

    # These files are allowed: our key in a set of certificates, also while it is written, and a user's own SSH key.
    for path, content in (
        ("config/odd\nname.crt", b""),
        (f"{key_set}/server.key", forbidden["pem"]),
        (f"{key_set}/{staging}/server.key", forbidden["pem"]),
        ("tmp/home/.ssh/id_own", unrelated_key),
    ):
        (tmp_path / path).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / path).write_bytes(content)

    def reported_keys(journal: bytes = b"nothing") -> list[str]:
        complaints = secrets.complaints(secrets.NodeScan.read(leak_report(tmp_path, journal)), keys)
        return [line.removeprefix(f"{tmp_path}/") for line in complaints if "private key" in line]

    assert reported_keys() == []
    assert f"{tmp_path}/config/odd\nname.crt" in secrets.NodeScan.read(leak_report(tmp_path)).modes
    assert reported_keys(forbidden["one line"]) == ["the systemd journal has a private key"]

    # Each of these is reported.
    for path, content in (
        ("tmp/home/.ssh/known", forbidden["der"]),
        ("tmp/home/id_own", unrelated_key),
        ("config/copy", forbidden["one line"]),
        (f"{key_set}/server.key.bak", forbidden["pem"]),
        (f"{key_set}/server.crt", forbidden["pem"]),
        (f"{key_set}/ca.key", unrelated_key),
    ):
        (tmp_path / path).write_bytes(content)
        assert reported_keys() == [f"{path} has a private key"]
        (tmp_path / path).unlink()


def test_ca_key_on_a_node_is_reported(key_folder: Path, tmp_path: Path) -> None:
    # Keys below `ca/` count as keys of a CA. ec384 is moved out, so a node may have it.
    shutil.copytree(key_folder, tmp_path / "ca" / "1")
    (tmp_path / "ca" / "1" / "ec384.key").rename(tmp_path / "leaf.key")
    peer_key = "/etc/etcd/pki/0123456789abcdef/peer.key"
    for kind, expected in (("ec384", []), ("ec", [f"{peer_key} has the key of a CA"])):
        content = (key_folder / "ec384.key").read_bytes() + (key_folder / f"{kind}.key").read_bytes()
        scan = secrets.NodeScan({"/etc/etcd": ""}, {peer_key: content}, b"")
        keys = secrets.Keys.below(tmp_path) | secrets.Keys.below(tmp_path / "leaf")
        assert list(secrets.complaints(scan, keys)) == expected


def test_truncated_or_garbled_node_response_is_an_error(tmp_path: Path) -> None:
    (tmp_path / "tmp").mkdir()
    (tmp_path / "tmp" / "file").write_bytes(b"x" * 3000)
    whole = leak_report(tmp_path).removesuffix("\n")
    scan = secrets.NodeScan.read(whole)
    assert (list(scan.files.values()), scan.journal) == ([b"x" * 3000], b"nothing")

    # The report is cut off at each place near its start and its end, and at every 97th between.
    broken_reports = [whole[:size] for size in (*range(200), *range(200, len(whole) - 200, 97))]
    broken_reports += [whole[:-size] for size in range(1, 200)]

    # The report is whole, but its archive or its journal is damaged.
    modes, packed, journal, end = whole.split("\n")
    tar = base64.b64decode(packed)
    # 512 + 3072 is the header and the padded file, without the end of the archive.
    for damaged in (b"", tar[:100], tar[:2000], tar[: 512 + 3072], b"no tar" + bytes(1024)):
        broken_reports.append("\n".join([modes, base64.b64encode(damaged).decode(), journal, end]))
    broken_reports.append("\n".join([modes, packed, f"*{journal}", end]))

    for report in broken_reports:
        with pytest.raises(secrets.SCAN_ERRORS):
            secrets.NodeScan.read(report)


@pytest.mark.parametrize("broken", ["", "bW9kZXM=\nend", None])
def test_a_broken_answer_fails_the_test_of_a_node_that_is_up(
    monkeypatch: pytest.MonkeyPatch, broken: str | None
) -> None:
    def answer(*_: object) -> str:
        if broken is None:
            raise Failed("the engine did not run it")
        return broken

    def scan_node(*states: str) -> secrets.NodeScan | None:
        """Scan a node whose container reports these states, one each time it is asked."""
        remaining = iter(states)
        monkeypatch.setattr(LabNode, "handle", lambda _: SimpleNamespace(status=next(remaining)))
        return secrets.scan_and_stop_node(LabNode("n1", "n1", "192.0.2.1", None))

    monkeypatch.setattr(secrets, "execute", answer)
    # A node that is off, or goes off during the scan, is skipped.
    assert scan_node("exited") is None
    assert scan_node("running", "exited") is None
    with pytest.raises(secrets.SCAN_ERRORS):
        scan_node("running", "running")


# By path: the type as `find` prints it, the mode, and owner:group.
CORRECT_MODES = {
    "/etc/etcd": "d 750 root:etcd",
    "/etc/etcd/member": "l 777 root:root",
    "/etc/etcd/identity": "f 644 root:root",
    "/etc/etcd/etcdctl.env": "f 640 root:etcd",
    "/etc/etcd/pki": "d 750 root:etcd",
    "/etc/etcd/pki/0123456789abcdef/server.key": "f 640 root:etcd",
    "/etc/etcd/pki/0123456789abcdef/server.crt": "f 644 root:root",
    "/etc/etcd/pki/.etcdctl-remote.0123": "d 700 root:root",
    "/etc/etcd/pki/.etcdctl-remote.0123/server.key": "f 600 root:root",
}


@pytest.mark.parametrize(
    ("path", "mode"),
    [
        ("/etc/etcd", "d 755 root:etcd"),
        ("/etc/etcd/pki/0123456789abcdef/server.key", "f 644 root:etcd"),
        ("/etc/etcd/pki/0123456789abcdef/server.key", "f 640 root:root"),
        ("/etc/etcd/pki/0123456789abcdef/server.key", "f 640 etcd:etcd"),
        ("/etc/etcd/pki/0123456789abcdef/server.crt", "f 664 root:root"),
        ("/etc/etcd/pki/.etcdctl-remote.0123", "d 755 root:root"),
    ],
)
def test_wrong_rights_are_named(path: str, mode: str) -> None:
    assert list(secrets.wrong_rights(CORRECT_MODES)) == []
    (message,) = secrets.wrong_rights(CORRECT_MODES | {path: mode})
    assert message.startswith(f"{path} is {mode!r}")
    # A directory without `pki` holds no key of ours, and is not judged.
    assert list(secrets.wrong_rights({"/etc/etcd": "d 755 root:root"})) == []


@pytest.mark.parametrize(
    ("path", "mode"),
    [
        ("server.key.bak", "f 644 root:root"),
        ("pki/0123456789abcdef/server.key.bak", "f 640 root:etcd"),
        ("pki/0123456789abcdef/server.pem", "f 4777 root:root"),
        ("pki/0123456789abcdef/ca.key.age", "f 666 root:root"),
        ("pki/0123456789abcdef/ca.key", "f 640 root:etcd"),
        ("pki/server.key", "f 640 root:etcd"),
        ("pki/1", "d 750 root:etcd"),
        ("pki/odd\nname", "p 644 root:root"),
        ("identity.bak", "l 777 root:root"),
    ],
)
def test_unexpected_file_in_the_config_directory_is_reported(path: str, mode: str) -> None:
    assert list(secrets.wrong_rights(CORRECT_MODES | {f"/etc/etcd/{path}": mode})) == [
        f"/etc/etcd/{path} is {mode!r}, wanted 'nothing'"
    ]


def test_a_store_that_others_can_read_is_named(tmp_path: Path) -> None:
    tmp_path.chmod(0o700)
    (tmp_path / "requests").mkdir(0o700)
    (tmp_path / "requests" / "n1.crt").touch(0o644)
    (tmp_path / "ca.key").touch(0o600)
    assert secrets.open_to_others(tmp_path) == []
    (tmp_path / "ca.key").chmod(0o640)
    assert len(secrets.open_to_others(tmp_path)) == 1


def test_the_arguments_in_an_audit_record_are_read() -> None:
    """Plain arguments are quoted, and others are hexadecimal. A long argument comes in parts."""
    record = b'audit(1.5:2): argc=3 a0="sh" a1=612062 a2_len=9000 a2[0]=410A'
    assert decode_arguments(record) == b"sh\na b\nA\n"
    assert decode_arguments(b"audit(1.5:2):  a2[1]=42") == b"B"


class Audit:
    """A fake of the kernel's audit, which has a fixed status and refuses every rule."""

    def __init__(self, enabled: int = 0, pid: int = 0) -> None:
        self.state = SimpleNamespace(enabled=enabled, pid=pid, backlog_limit=64, lost=0)

    def status(self) -> SimpleNamespace:
        return self.state

    def set(self, **_: int) -> None:
        pass

    def ask(self, *_: object) -> bytes:
        raise PermissionError(1, "no rules today")


@pytest.fixture
def local_node(monkeypatch: pytest.MonkeyPatch) -> LabNode:
    """A node on this machine."""
    # The node answers with this machine's boot ID.
    monkeypatch.setattr(arguments, "execute", lambda *_: Path(arguments._BOOT).read_text())
    monkeypatch.setattr("platform.machine", lambda: "x86_64")
    return LabNode("n1", "n1", "192.0.2.1", None)


def fake_audit(monkeypatch: pytest.MonkeyPatch, audit: Audit | OSError) -> None:
    @contextmanager
    def conversation() -> Iterator[Audit]:
        if isinstance(audit, OSError):
            raise audit
        yield audit

    monkeypatch.setattr(arguments, "_audit_socket", conversation)


@pytest.mark.parametrize(
    ("audit", "why"),
    [
        (PermissionError(1, "not you"), "the audit says [Errno 1] not you"),
        (Audit(pid=1), "somebody uses the audit"),  # an audit daemon runs
        (Audit(enabled=2), "somebody uses the audit"),  # the rules are locked
    ],
)
def test_fallback_from_audit_to_proc_states_the_reason(
    monkeypatch: pytest.MonkeyPatch, local_node: LabNode, audit: Audit | OSError, why: str
) -> None:
    fake_audit(monkeypatch, audit)
    with arguments.recording_arguments(local_node) as watch:
        pass
    assert watch.by == f"looking at /proc, for {why}"
    monkeypatch.setattr(arguments, "execute", lambda *_: "another boot")
    assert arguments.why_no_audit(local_node) == "the node runs on another machine"


def test_failure_of_an_available_audit_is_raised(
    monkeypatch: pytest.MonkeyPatch, local_node: LabNode
) -> None:
    fake_audit(monkeypatch, Audit())
    assert arguments.why_no_audit(local_node) == ""
    with pytest.raises(PermissionError, match="no rules today"), arguments.recording_arguments(local_node):
        pytest.fail("nobody was listening")
