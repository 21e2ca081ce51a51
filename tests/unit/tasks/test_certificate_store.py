"""The tasks for the certificate store, run as a program: their exit codes, messages and files."""

import json
import subprocess
from pathlib import Path

import pytest

from tests import exit_codes
from tests.cluster import secrets, terminal
from tests.unit.pki import openssl
from tests.unit.program import LOADED, run

INVENTORY = 'cluster: demo\nversion: "3.6.14"\nnodes:\n  n1: {interface: wg0, host: 192.0.2.1}\n'


@pytest.fixture
def folder(tmp_path: Path) -> Path:
    """Return a folder with an inventory whose node has no known address, and is never contacted."""
    (tmp_path / "inventory.yaml").write_text(INVENTORY)
    return tmp_path


def test_init_creates_or_imports_the_cas(folder: Path) -> None:
    ca = openssl.root(folder, "theirs")
    ca_files = f"{ca.certificate.name},{ca.key.name}"

    dry_run = run("certs.init", "--import", ca_files, "-n", folder=folder)
    assert dry_run.returncode == 0, dry_run.stderr
    assert "dry run: CA 'theirs' for clients and servers (imported" in dry_run.stdout
    assert not (folder / "certs").exists()

    process = run("certs.init", "--import", ca_files, "-o", "json", folder=folder)
    assert process.returncode == 0, process.stderr
    document = json.loads(process.stdout)
    assert document["authorities"]["client"]["subject"] == "theirs"
    assert "for peers (created" in document["done"][1]

    again = run("certs.init", "--import", ca_files, folder=folder)
    assert (again.returncode, again.stdout) == (0, "nothing to do\n")

    # Another CA is not imported over it.
    other = openssl.root(folder, "other")
    refused = run("certs.init", "--import", f"{other.certificate},{other.key}", folder=folder)
    assert refused.returncode == exit_codes.REFUSED
    assert "rotate-certs --ca" in refused.stderr


@pytest.mark.parametrize(
    ("words", "message"),
    [
        (("certs.init", "--import", "none.crt,none.key"), "none.crt cannot be read"),
        (("certs.init", "--import", "one"), "expected two files, CERT,KEY"),
        (("certs.init", "--passphrase", "hunter2"), "not the passphrase itself"),
        (("certs.restore",), "needs exactly one of --from, --from-hosts and --from-shared"),
        (("certs.restore", "--from", "none.age"), "none.age cannot be read"),
        (
            ("certs.backup", "--recipient", "age1x", "--passphrase", "ask"),
            "--recipient cannot be used with --passphrase",
        ),
    ],
)
def test_wrong_input_is_exit_2_and_changes_nothing(
    folder: Path, words: tuple[str, ...], message: str
) -> None:
    process = run(*words, folder=folder)
    assert process.returncode == exit_codes.USAGE, process
    assert message in process.stderr
    assert "hunter2" not in process.stdout + process.stderr
    assert not (folder / "certs").exists()


def test_lost_store_is_restored_from_its_backup(folder: Path) -> None:
    without_store = run("certs.backup", folder=folder)
    assert without_store.returncode == exit_codes.REFUSED

    # Make a store, and back it up for an SSH key.
    assert run("certs.init", folder=folder).returncode == 0
    key = folder / "id"
    subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", str(key)], check=True)
    public = (folder / "id.pub").read_text().strip()
    saved = run("certs.backup", "--out", "store.age", "--recipient", public, folder=folder)
    assert saved.returncode == 0, saved.stderr
    assert "encrypted for 1 recipient" in saved.stdout
    over_existing_file = run("certs.backup", "--out", "store.age", "--recipient", public, folder=folder)
    assert over_existing_file.returncode == exit_codes.USAGE

    # Lose the store, and restore it.
    (folder / "certs/demo").rename(folder / "lost")
    without_identity = run("certs.restore", "--from", "store.age", folder=folder)
    assert without_identity.returncode == exit_codes.USAGE
    restored = run("certs.restore", "--from", "store.age", "--identity", "id", folder=folder)
    assert restored.returncode == 0, restored.stderr
    again = run("certs.restore", "--from", "store.age", "--identity", "id", folder=folder)
    assert again.stdout == "nothing to do: the certificate store already matches the backup\n"
    assert "PRIVATE KEY" not in "".join(path.read_text() for path in folder.glob("*.jsonl"))


@pytest.mark.slow
def test_a_passphrase_is_typed_once_a_run(folder: Path) -> None:
    inventory = folder / "inventory.yaml"
    inventory.write_text(INVENTORY + "pki: {ca_key: {protect: passphrase}}\n")
    # Lets the search for leaked keys decrypt this test's keys.
    secrets.register_opener("a long one")
    # Each prompt, and what the operator types at it. `LOADED` is the program with a cheaper encryption.
    typed = [("New passphrase", "a long one"), ("Repeat the new passphrase", "a long one")]
    created = terminal.run_with_inventory(inventory, "certs.init", answers=typed, program=LOADED)
    assert created.code == 0, created
    assert {path.name for path in folder.glob("certs/demo/ca/*/*key*")} == {"ca.key.age", "peer-ca.key.age"}

    inventory.write_text(INVENTORY + "pki: {ca_key: {protect: none}}\n")
    decrypted = terminal.run_with_inventory(
        inventory, "certs.init", answers=[("Passphrase of", "a long one")], program=LOADED
    )
    assert decrypted.code == 0, decrypted
    assert {path.name for path in folder.glob("certs/demo/ca/*/*key*")} == {"ca.key", "peer-ca.key"}
    assert "a long one" not in created.out + decrypted.out
    assert terminal.run_with_inventory(inventory, "certs.init").out.strip() == "nothing to do"
