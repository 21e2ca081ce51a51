"""`restore` and `recover` on the command line: their checks before any host is contacted, and unreachable hosts.

A backup may have the cluster's encrypted certificates beside it, in the file that `pki_of` names. If this computer has no
certificate store, `restore` fetches it from there. `put_backup` stores a backup with the given manifest.
"""

import hashlib
import shutil
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pyrage
import pytest

from etcdctl_remote.desired.inventory import reader
from etcdctl_remote.desired.inventory.model import ClusterSpec
from etcdctl_remote.features.backups.locations.folder import Folder
from etcdctl_remote.features.backups.stored.manifest import pki_of
from etcdctl_remote.features.backups.stored.provenance import sign_manifest
from etcdctl_remote.features.backups.with_pki import seal_pki
from etcdctl_remote.pki.store import Store
from tests import exit_codes
from tests.unit.features.backups.backup_files import put_backup, with_checksums
from tests.unit.features.backups.stored.manifests import NOW, manifest
from tests.unit.program import run

# Nobody listens on this port. So `127.0.0.1` in an error shows that the task went on to the host.
INVENTORY = 'cluster: demo\nversion: "3.6.14"\nnodes: {n1: 127.0.0.1}\nssh: {port: 9, user: nobody}\n'


@pytest.mark.parametrize(("has_store", "message"), [(True, "127.0.0.1"), (False, "pki.age cannot be read")])
def test_certificates_are_fetched_where_there_are_none(tmp_path: Path, has_store: bool, message: str) -> None:
    (tmp_path / "inventory.yaml").write_text(INVENTORY)
    # The manifest names a file of certificates that does not exist, so an attempt to fetch it shows as an error.
    backup = put_backup(Folder(tmp_path / "backups"), replace(manifest(), pki=pki_of(manifest().name)))
    if has_store:
        cluster = reader.load(tmp_path / "inventory.yaml")
        store = Store.beside(cluster)
        store.save(store.prepare(cluster, datetime.now(UTC)))
    process = run("restore", "--from", backup.name, "--confirm", "demo", folder=tmp_path)
    assert process.returncode
    assert message in process.stderr


def create_inventory_and_store(folder: Path) -> tuple[ClusterSpec, Store]:
    """Write an inventory with encrypted backups, and create its certificates."""
    identity = pyrage.x25519.Identity.generate()
    (folder / "identity").write_text(str(identity))
    (folder / "inventory.yaml").write_text(
        f"{INVENTORY}backup: {{encrypt: [{identity.to_public()}], identity: {folder}/identity}}\n"
    )
    cluster = reader.load(folder / "inventory.yaml")
    store = Store.beside(cluster)
    store.save(store.prepare(cluster, datetime.now(UTC)))
    return cluster, store


@pytest.mark.parametrize("is_file", [False, True])
def test_no_new_ca_where_another_backup_has_the_certificates(tmp_path: Path, is_file: bool) -> None:
    cluster, _ = create_inventory_and_store(tmp_path)
    place = Folder(tmp_path / "backups")
    # Only the older backup has the certificates. The newer one is restored: a file from elsewhere, or `latest`.
    old = manifest(NOW - timedelta(days=9))
    put_backup(place, replace(old, pki=pki_of(old.name)))
    (place.path / pki_of(old.name)).write_bytes(seal_pki(cluster))
    shutil.rmtree(tmp_path / "certs")
    backup = put_backup(Folder(tmp_path / "from a node") if is_file else place, manifest())
    words = ("restore", "--from", f"from a node/{backup.name}" if is_file else "latest", "--confirm", "demo")

    process = run(*words, folder=tmp_path)
    assert process.returncode == exit_codes.REFUSED, process.stderr
    assert not (tmp_path / "certs").exists()
    command = f"certs.restore --from {place.path}/{pki_of(old.name)}"
    assert f"`{command}`, then run the task again" in process.stderr
    assert run(*command.split(), folder=tmp_path).returncode == 0
    assert "127.0.0.1" in run(*words, folder=tmp_path).stderr, "it goes on to the hosts"


def test_unverified_certificate_backup_is_a_danger(tmp_path: Path) -> None:
    cluster, store = create_inventory_and_store(tmp_path)
    place = Folder(tmp_path / "backups")
    # The key that signs backups is in the store. Once the store is lost, nothing can check the signature.
    signer = store.ensure_backup_signer()
    pki = seal_pki(cluster)
    backup = replace(manifest(), pki=pki_of(manifest().name), pki_sha256=hashlib.sha256(pki).hexdigest())
    backup = put_backup(place, sign_manifest(with_checksums(backup), signer))
    (place.path / backup.pki).write_bytes(pki)
    shutil.rmtree(tmp_path / "certs")

    unproven = (
        f"the origin of {backup.name} is not verified "
        "(it is signed, but this computer has no backups.key to check the signature)"
    )
    for words, code, message in (
        (("--confirm", "demo"), exit_codes.REFUSED, "give --confirm demo --allow unverified-backup"),
        (("-y", "--confirm", "other"), exit_codes.USAGE, "inventory.yaml, which holds the cluster demo"),
        (("--dry-run",), exit_codes.REFUSED, "a dry run writes nothing"),
    ):
        process = run("restore", "--from", "latest", *words, folder=tmp_path)
        assert process.returncode == code, process.stderr
        assert message in process.stderr
        assert not (tmp_path / "certs").exists()
        assert (unproven in process.stderr) is ("--dry-run" not in words)

    # Once that is allowed, the store is restored.
    process = run(
        "restore", "--from", "latest", "--confirm", "demo", "--allow", "unverified-backup", folder=tmp_path
    )
    assert unproven in process.stderr
    assert "certs/demo restored" in process.stderr
    assert "127.0.0.1" in process.stderr, "it goes on to the hosts"
    restored_signer = Store.beside(cluster).ensure_backup_signer()
    assert restored_signer.has_signed(b"x", signer.sign(b"x")), "the key has come back with them"

    again = run("restore", "--from", "latest", "--confirm", "demo", folder=tmp_path)
    assert "is not verified" not in again.stderr


def test_restore_continues_when_no_backup_has_certificates(tmp_path: Path) -> None:
    (tmp_path / "inventory.yaml").write_text(INVENTORY)
    put_backup(Folder(tmp_path / "backups"), manifest())
    (tmp_path / "backups" / pki_of(manifest(cluster="demo-eu").name)).touch()  # another cluster's
    assert "127.0.0.1" in run("restore", "--from", "latest", "--confirm", "demo", folder=tmp_path).stderr


@pytest.mark.parametrize(("settings", "refused"), [("quota-backend-bytes: 1572864", True), ("", False)])
def test_backup_that_fills_the_quota_is_refused(tmp_path: Path, settings: str, refused: bool) -> None:
    """Every member would refuse writes. The refusal comes before any host is contacted, and gives both sizes."""
    (tmp_path / "inventory.yaml").write_text(f"{INVENTORY}settings: {{{settings}}}\n")
    backup = put_backup(Folder(tmp_path / "backups"), manifest())
    process = run("restore", "--from", backup.name, "--confirm", "demo", folder=tmp_path)
    assert (process.returncode == exit_codes.REFUSED) == refused, process.stderr
    assert (f"the database of {backup.name} is " in process.stderr) == refused
    assert ("members with a `quota-backend-bytes` of 1.5 MiB would reject" in process.stderr) == refused


def test_backup_of_another_cluster_needs_the_foreign_flag(tmp_path: Path) -> None:
    (tmp_path / "inventory.yaml").write_text(INVENTORY)
    backup = put_backup(Folder(tmp_path / "there"), manifest(cluster="other"))
    words = ("restore", "--from", f"there/{backup.name}", "--confirm", "demo")
    refused = run(*words, folder=tmp_path)
    assert refused.returncode == exit_codes.REFUSED
    assert "is a backup of other" in refused.stderr
    assert "Add `--foreign`" in refused.stderr
    assert "127.0.0.1" in run(*words, "--foreign", folder=tmp_path).stderr, "it goes on to the hosts"


@pytest.mark.parametrize(
    ("words", "message"),
    [
        (("--undo", "--from", "latest"), "--undo cannot be used with --from"),
        (("--undo", "--foreign"), "--undo cannot be used with --foreign"),
        (("--undo", "--namespace", "shop"), "--undo cannot be used with --prefix, --key, --namespace"),
        (("--outdated", "--key", "a"), "--outdated cannot be used with --prefix, --key, --namespace"),
        ((), "restore needs a backup"),
        (("--from", "latest", "--prefix", ""), "--prefix was given an empty value"),
        (("--from", "latest", "--namespace", "shop/web"), "is not the name of a namespace"),
        (("--from", "latest", "--namespace", "a", "--namespace", "b"), "one --namespace at a time"),
        (("--from", "latest", "--namespace", "a", "--key", "b"), "cannot be used with --prefix or --key"),
    ],
)
def test_invalid_restore_flags_are_refused_before_connecting(
    tmp_path: Path, words: tuple[str, ...], message: str
) -> None:
    process = run("restore", *words, folder=tmp_path)
    assert process.returncode == exit_codes.USAGE
    assert message in process.stderr


def test_unreachable_host_gets_a_hint_to_replace_the_host(tmp_path: Path) -> None:
    nodes = ", ".join(f"n{at}: {{address: 10.0.0.{at}, host: 127.0.0.{at}}}" for at in (1, 2))
    (tmp_path / "inventory.yaml").write_text(INVENTORY.replace("n1: 127.0.0.1", nodes))
    advice = "if {} is lost for good, put a blank host at its address or remove it from the inventory"
    process = run("recover", "--confirm", "demo", folder=tmp_path)
    assert process.returncode == exit_codes.UNREACHABLE
    assert "n2: cannot connect" in process.stderr
    assert f"→ {advice.format('a host')}" in process.stderr

    dry_run = run("recover", "--dry-run", folder=tmp_path)
    assert dry_run.returncode == exit_codes.FAILED
    assert f"n2 is unreachable; {advice.format('it')}" in dry_run.stdout
    assert "nothing to do" not in dry_run.stdout
