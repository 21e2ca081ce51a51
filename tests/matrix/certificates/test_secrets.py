"""No task that handles a private key leaks it, starting with a cluster's first deploy.

The test runs each such task, collects all keys that ever appear in the store, and searches for them in the arguments of all
processes, in the output and in the node's files. At the end it plants keys, to prove that the search finds them.
"""

import base64
from collections.abc import Callable
from pathlib import Path

import pyrage
import pytest
from cryptography.hazmat.primitives import serialization as ser

from etcdctl_remote.features.lab.hosts import execute, write
from etcdctl_remote.features.lab.model import Lab
from tests.cluster import drive, secrets
from tests.cluster.arguments import BY_AUDIT, recording_arguments, why_no_audit
from tests.reporting import SUMMARY_LINE

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]

PHRASE = "a secret of this test"


@pytest.fixture
def identity(tmp_path: Path) -> Path:
    """Return the age identity that decrypts the sealed CA keys."""
    path = tmp_path / "identity.txt"
    age_key = pyrage.x25519.Identity.generate()
    path.write_text(f"{age_key}\n")
    secrets.register_opener(age_key)
    return path


@pytest.fixture
def lab(lab_factory: drive.Factory, identity: Path) -> Lab:
    """One fresh node, with an inventory that asks for encrypted CA keys."""
    lab = lab_factory(nodes=1)
    public = pyrage.x25519.Identity.from_str(identity.read_text().strip()).to_public()
    drive.edit(lab, pki=f"{{ca_key: {{protect: age, recipients: [{public}], identity: {identity}}}}}")
    return lab


def test_no_private_key_appears_in_arguments_output_or_leftover_files(
    lab: Lab, identity: Path, tmp_path: Path, record_property: Callable[[str, object], None]
) -> None:
    # The kernel's audit is the preferred way to record arguments, but not every machine offers it.
    has_audit = not why_no_audit(lab.nodes[0])
    node = lab.nodes[0]
    out = tmp_path / "app"
    copy = str(tmp_path / "copy.age")
    passphrase = ("--passphrase", "env:PHRASE")
    consent = ("-y", "--confirm", lab.name)
    runs = (
        ("deploy", "-y"),
        ("certs.issue", "--name", "app", "--out", str(out)),
        ("certs.export", "--out", str(tmp_path / "operator")),
        ("rotate-certs", "--force", "-y"),
        ("certs.revoke", "--name", "app", *consent),
        ("rotate-certs", "--ca", *consent, "--allow", "locks-out"),  # of `operator`
        ("certs.backup", "--out", copy, *passphrase),
        ("certs.restore", "--from", copy, *passphrase),
    )

    keys = secrets.Keys.below()  # an empty set, to which each run adds
    outputs = []
    with recording_arguments(node) as arguments:
        for words in runs:
            done = drive.run(lab, *words, program=drive.AS_NEW_PROCESS, env={"PHRASE": PHRASE})
            assert done.code == 0, done
            keys |= secrets.Keys.below(secrets.stores(lab), tmp_path)
            outputs += [done.out.encode(), done.err.encode()]
    record_property(
        SUMMARY_LINE, f"arguments of processes: {len(arguments.texts)} records, by {arguments.by}"
    )
    assert (arguments.by == BY_AUDIT) == has_audit
    assert len(keys.secrets) >= 3 * 3 + 2 + 4, "three times three leaves, two handed out, four of CAs"

    # No secret is in any argument, output, journal or backup.
    on_node = secrets.scan_node(node)
    texts = [*arguments.texts, *outputs, on_node.journal, Path(copy).read_bytes()]
    assert any(b"certs.restore" in text for text in arguments.texts)
    assert any(b"sha256sum" in text for text in arguments.texts), "what the node runs is seen"
    assert not [text for text in texts if keys.shown_in(text)]
    for secret in (PHRASE, identity.read_text().strip()):
        assert not [text for text in (*texts, *on_node.files.values()) if secret.encode() in text]

    # The CA keys are encrypted, and other files with keys are private.
    assert {path.suffix for path in secrets.stores(lab).glob("*/ca/*/*key*")} == {".age"}
    private = [Path(copy), out / "app.key", tmp_path / "operator" / "operator.key"]
    assert [path.stat().st_mode & 0o777 for path in private] == [0o600] * 3
    assert_modes_and_owners(on_node.modes)
    check_search_finds_planted_keys(lab, keys)


def assert_modes_and_owners(modes: dict[str, str]) -> None:
    """Check who may read what below etcd's directory on the node. In a mode, `f` is a file and `d` a directory."""
    by_suffix = {Path(path).suffix or Path(path).name: mode for path, mode in modes.items()}
    assert by_suffix[".key"] == by_suffix[".env"] == "f 640 root:etcd"
    assert by_suffix[".crt"] == by_suffix[".crl"] == by_suffix["identity"] == "f 644 root:root"
    assert {mode for mode in modes.values() if mode.startswith("d")} == {"d 750 root:etcd"}


def check_search_finds_planted_keys(lab: Lab, keys: secrets.Keys) -> None:
    """The search that follows every test on nodes finds a planted key, and a key with loose permissions."""
    node = lab.nodes[0]
    assert list(secrets.complaints(secrets.scan_node(node), keys)) == []

    sealed = next(secrets.stores(lab).glob("*/ca/*/peer-ca.key.age")).read_bytes()
    ca = pem_to_der(secrets.unseal(sealed))
    pem = (secrets.stores(lab) / lab.name / "current" / "n1" / "server.key").read_bytes()
    # Plant keys as PEM, as DER, as a stray copy and in systemd's journal, and make one key readable by all.
    write(node, "/var/tmp/left.pem", pem)
    write(node, "/root/left.der", ca)
    execute(
        node,
        f"""cp -p {drive.PKI}/server.key {drive.PKI}/server.key.bak && chmod 644 {drive.PKI}/peer.key
        systemd-cat echo {base64.b64encode(ca).decode()} && journalctl --sync""",
    )

    complaints = list(secrets.complaints(secrets.scan_node(node), keys))
    pki_folder = execute(node, 'readlink -f "$1"', drive.PKI).strip()
    assert sorted(complaints) == [
        f"{pki_folder}/peer.key is 'f 644 root:etcd', wanted 'f 640 root:etcd'",
        f"{pki_folder}/server.key.bak has a private key",
        f"{pki_folder}/server.key.bak is 'f 640 root:etcd', wanted 'nothing'",
        "/root/left.der has a private key",
        "/var/tmp/left.pem has a private key",
        "the systemd journal has a private key",
    ]

    # Remove them again, or the search that follows this test would fail it.
    clean_up = (
        f"chmod 640 {drive.PKI}/peer.key; rm /var/tmp/left.pem /root/left.der {drive.PKI}/server.key.bak"
    )
    execute(node, f"{clean_up}; journalctl -q --rotate --vacuum-time=1s >/dev/null 2>&1")


def pem_to_der(pem: bytes) -> bytes:
    pkcs8 = ser.PrivateFormat.PKCS8, ser.NoEncryption()
    return ser.load_pem_private_key(pem, None).private_bytes(ser.Encoding.DER, *pkcs8)
