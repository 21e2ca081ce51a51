"""Bad input about certificates exits 2, says what is wrong, where, and what to do, and changes nothing.

The node is unreachable, so each refusal here comes before any host is contacted.
"""

import base64
import shutil
from collections.abc import Callable
from pathlib import Path

import pytest

from tests import exit_codes
from tests.unit.pki import openssl
from tests.unit.pki.stores import contents
from tests.unit.program import run

INVENTORY = """
cluster: demo
version: "3.6.14"
ssh: {port: 1}
nodes: {n1: 127.0.0.1}
pki: {peer_ca: same}
"""
ENCRYPTED_CA = "\npki: {peer_ca: same, ca_key: {protect: passphrase, passphrase: 'env:PHRASE'}}\n"


@pytest.fixture(scope="module")
def prepared_folder(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Return a folder with a cluster's CA, and all the invalid input files."""
    folder = tmp_path_factory.mktemp("bad")
    (folder / "inventory.yaml").write_text(INVENTORY)
    process = run("certs.init", folder=folder)
    assert process.returncode == 0, process
    # `root` writes NAME.crt and NAME.key. The intermediate CA `ended` has expired, and `locked.key` needs a passphrase.
    good = openssl.root(folder, "good")
    openssl.key(folder / "other.key")
    openssl.root(folder, "leaf", extensions="basicConstraints=CA:FALSE\nkeyUsage=digitalSignature\n")
    openssl.intermediate(good, folder, "ended", days=-1)
    openssl.openssl(
        "pkcs8", "-topk8", "-in", good.key, "-passout", "pass:right", "-out", folder / "locked.key"
    )
    (folder / "garbage.crt").write_text("-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n")
    (folder / "bad.csr").write_bytes(csr_with_bad_signature(good.key))
    return folder


def csr_with_bad_signature(key: Path) -> bytes:
    """Return a signing request whose signature is corrupted."""
    pem = openssl.openssl("req", "-new", "-key", key, "-subj", "/CN=app")
    der = bytearray(base64.b64decode(b"".join(pem.splitlines()[1:-1])))
    der[-1] ^= 1  # the signature comes last
    body = base64.encodebytes(bytes(der))
    return b"-----BEGIN CERTIFICATE REQUEST-----\n" + body + b"-----END CERTIFICATE REQUEST-----\n"


@pytest.fixture
def copy_folder(prepared_folder: Path, tmp_path: Path) -> Callable[..., Path]:
    """Return a function that copies the prepared folder, with or without the CA."""

    def make(has_ca: bool) -> Path:
        place = tmp_path / "here"
        shutil.copytree(prepared_folder, place, symlinks=True)
        if not has_ca:
            shutil.rmtree(place / "certs")
        return place

    return make


def files_without_journal(folder: Path) -> dict[str, bytes]:
    """Everything below a folder but the journal, which notes what was tried."""
    return {name: content for name, content in contents(folder).items() if ".journal." not in name}


IMPORT = ("certs.init", "--import")
ISSUE = ("certs.issue", "--name", "app", "--out", "out")

# For each case: the command line, and two texts that its error must contain. An empty text asks for nothing.
BAD_IMPORTS = {
    "missing": ((*IMPORT, "none.crt,none.key"), "none.crt cannot be read: No such file", "none.key cannot"),
    "unreadable": ((*IMPORT, "garbage.crt,good.key"), "garbage.crt contains no certificate in PEM, DER", ""),
    "no key": ((*IMPORT, "good.crt,good.crt"), "good.crt: contains no private key", ""),
    "mismatched": ((*IMPORT, "good.crt,other.key"), "other.key is not the key of good.crt", "'good'"),
    "expired": ((*IMPORT, "ended-chain.crt,ended.key"), "ended-chain.crt: 'ended' expired on", ""),
    "no CA": ((*IMPORT, "leaf.crt,leaf.key"), "leaf.crt: 'leaf' is not a CA", "may not sign certificates"),
    "a wrong passphrase": (
        (*IMPORT, "good.crt,locked.key", "--passphrase", "env:PHRASE"),
        "locked.key: cannot be decrypted: the passphrase is wrong",
        "",
    ),
    "no passphrase": ((*IMPORT, "good.crt,locked.key"), "locked.key", "there is no terminal to ask"),
    "two at once": ((*IMPORT, "good.crt,other.key", "--import-peer", "a,b"), "--import-peer", "share one CA"),
}


@pytest.mark.parametrize("case", BAD_IMPORTS)
def test_unusable_ca_import_is_refused(case: str, copy_folder: Callable[..., Path]) -> None:
    words, *messages = BAD_IMPORTS[case]
    assert_refused(copy_folder(has_ca=False), words, *messages)


# The same form as BAD_IMPORTS.
BAD_COMMANDS = {
    "a changed request": ((*ISSUE, "--csr", "bad.csr"), "bad.csr: its signature does not match its key", ""),
    "no request": ((*ISSUE, "--csr", "good.crt"), "good.crt is not a certificate signing request", "openssl req -new"),
    "a node's name": (("certs.issue", "--name", "n1"), "--name n1: this name is used by the node n1", ""),
    "nobody's bundle": (("certs.export", "--name", "nobody", "--out", "out"), "to 'nobody'", "certs.issue"),
    "nobody's certificate": (("certs.revoke", "--name", "nobody"), "issued to 'nobody'", "--serial"),
    "an unknown node": (("rotate-certs", "--node", "n9", "-y"), "--node n9: no such node", "choose from: n1"),
    "one of one CA": (("rotate-certs", "--ca-only", "peer", "-y"), "share one CA", "leave it out"),
    "no duration": (("rotate-certs", "--within", "soon"), "--within 'soon' is not a duration", "30d"),
    "a lost backup": (("certs.restore", "--from", "none.age"), "none.age cannot be read", ""),
    "no backup": (("certs.restore", "--from", "good.crt"), "good.crt", ""),
    "no recipient": (("certs.backup", "--recipient", "age1x"), "age1x", ""),
}  # fmt: skip


@pytest.mark.parametrize("case", BAD_COMMANDS)
def test_invalid_certificate_commands_are_refused(case: str, copy_folder: Callable[..., Path]) -> None:
    words, *messages = BAD_COMMANDS[case]
    assert_refused(copy_folder(has_ca=True), words, *messages)


def test_wrong_ca_passphrase_is_refused(copy_folder: Callable[..., Path]) -> None:
    place = copy_folder(has_ca=False)
    inventory = place / "inventory.yaml"
    inventory.write_text(INVENTORY.replace("\npki: {peer_ca: same}\n", ENCRYPTED_CA))
    process = run("certs.init", folder=place, env={"PHRASE": "right"})
    assert process.returncode == 0, process
    assert_refused(place, ISSUE, "cannot decrypt", "the passphrase is wrong")
    inventory.write_text(inventory.read_text().replace("protect: passphrase,", "protect: none,"))
    assert_refused(place, ("certs.init",), "cannot decrypt", "the passphrase is wrong")


def assert_refused(folder: Path, words: tuple[str, ...], *messages: str) -> None:
    """Assert exit code 2, these texts on standard error, and that no file has changed."""
    before = files_without_journal(folder)
    # This is the wrong passphrase. The right one is `right`.
    process = run(*words, folder=folder, env={"PHRASE": "hunter2"})
    assert process.returncode == exit_codes.USAGE, process
    assert not [text for text in messages if text not in process.stderr], process.stderr
    assert process.stdout == ""
    error, hint = (line for line in process.stderr.splitlines() if line.startswith(("error: ", "  → ")))
    assert error.startswith("error: ")
    assert hint.startswith("  → ")
    assert "hunter2" not in process.stderr
    assert files_without_journal(folder) == before
