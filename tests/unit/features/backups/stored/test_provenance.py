"""What proves a backup's origin: a signature over its whole manifest, or this computer's journal.

`provenance.doubt(backup)` says why a backup's origin is not proven. It is empty if the origin is proven.
"""

import json
from dataclasses import fields, replace
from datetime import timedelta
from pathlib import Path
from typing import Any

import pytest

from etcdctl_remote.features.backups.stored.agreement import Agreement, Confirmation
from etcdctl_remote.features.backups.stored.manifest import Content, Drill, KeyCount, Manifest, pki_of
from etcdctl_remote.features.backups.stored.provenance import Provenance, read_provenance, sign_manifest
from etcdctl_remote.pki import backup_key
from etcdctl_remote.pki.backup_key import Signer
from etcdctl_remote.plan.events import BackedUp
from etcdctl_remote.plan.journal import Journal
from etcdctl_remote.plan.journal_entries import journal_path
from tests.simulation.fake_hosts import cluster_spec
from tests.unit.features.backups.stored.manifests import NOW, manifest, with_signing_key

TO_SIGN = replace(manifest(), pki=pki_of(manifest().name), pki_sha256="ab" * 32)
# For each field of a manifest, a value that differs from TO_SIGN's.
CHANGED_FIELDS: dict[str, Any] = {
    "name": "demo-20261220T101501Z.db",
    "cluster": "other",
    "cluster_id": 1,
    "node": "n2",
    "member_id": 1,
    "version": "3.6.15",
    "taken_at": NOW + timedelta(seconds=1),
    "size": 1,
    "sha256": "0" * 64,
    "stored_size": 1,
    "stored_sha256": "0" * 64,
    "content": Content(revision=1235, compacted=1000, keys=56, hash=0xABCDEF01),
    "drills": (),
    "seconds": 1.0,
    "pki": "",
    "pki_sha256": "0" * 64,
    "signature": "0" * 128,
    "last_change": "{}",
    "counted": KeyCount(revision=7, keys=4),
    "fell_from": 288,
    "agreement": Agreement(Confirmation.DISPUTED, ("n1",), ("n2",), "a long\nreason " * 100),
}


@pytest.fixture
def signer(tmp_path: Path) -> Signer:
    return with_signing_key(tmp_path / "certs" / "demo")


def test_changing_any_manifest_field_invalidates_the_signature(signer: Signer) -> None:
    backup = sign_manifest(TO_SIGN, signer)
    provenance = Provenance(signer)
    assert provenance.doubt(Manifest.decode(backup.encode(), "x.json")) == ""
    assert CHANGED_FIELDS.keys() == {field.name for field in fields(Manifest)}
    for key, value in CHANGED_FIELDS.items():
        assert (
            provenance.doubt(replace(backup, **{key: value})) == "it is not signed with this cluster's key"
        ), key
    assert provenance.doubt(backup.after(Drill(NOW, "n1", ok=True, seconds=1.0)))


def test_agreement_is_signed_and_cannot_be_taken_out(signer):
    """The agreement says whether the other members had the same data. It needs format 3 of the manifest."""
    backup = sign_manifest(replace(TO_SIGN, agreement=CHANGED_FIELDS["agreement"]), signer)
    provenance = Provenance(signer)
    decoded = Manifest.decode(backup.encode(), "x.json")
    assert json.loads(backup.encode())["format"] == 3
    # The origin is proven, but a disputed backup does not count: it cannot be the `latest`.
    assert provenance.doubt(decoded) == ""
    assert decoded.counts is False
    assert provenance.doubt(replace(decoded, agreement=None))
    assert provenance.doubt(
        replace(decoded, agreement=replace(decoded.agreement, verdict=Confirmation.CONFIRMED))
    )


def test_journal_verifies_an_unchanged_manifest_without_the_key(tmp_path: Path, signer: Signer) -> None:
    spec = replace(cluster_spec(), source=tmp_path / "inventory.yaml")
    backup = sign_manifest(TO_SIGN, signer)
    (tmp_path / "certs" / "demo" / backup_key.FILE).unlink()
    assert "this computer has no backups.key" in read_provenance(spec).doubt(backup)

    # Record the backup in the journal beside the inventory. Calling a journal writes an event.
    Journal(journal_path(spec.source))(
        BackedUp(backup.name, sha256=backup.stored_sha256, manifest=backup.sum)
    )
    with journal_path(spec.source).open("a") as file:
        file.write('{"event": "backup"}\n[]\n7\n{"event": "backup", "mani')  # damaged lines

    assert read_provenance(spec).doubt(backup) == ""
    assert read_provenance(spec).doubt(replace(backup, signature="")) == ""
    assert read_provenance(spec).doubt(replace(backup, stored_sha256="0" * 64))


def test_backup_only_verified_here_does_not_count_as_made_here(tmp_path: Path) -> None:
    """`backup.verify` also records a colleague's backup, but that entry does not say when it was made."""
    spec = replace(cluster_spec(), source=tmp_path / "inventory.yaml")
    for task, name in (
        ("backup", "one"),
        ("backup.verify", "theirs"),
        ("backup", "two"),
        ("backup.verify", "one"),
    ):
        run = Journal(journal_path(spec.source))
        run.start(task, "demo", {})
        run(BackedUp(name, sha256="", manifest=f"sum of {name}"))
    provenance = read_provenance(spec)
    assert provenance.journal_order == ("one", "two")
    assert provenance.journal_checksums == {"sum of one", "sum of theirs", "sum of two"}


def test_unverified_manifest_is_reported_with_the_reason(tmp_path: Path, signer: Signer) -> None:
    spec = replace(cluster_spec(), source=tmp_path / "inventory.yaml")
    assert read_provenance(spec).doubt(manifest()) == "it is not signed"

    other = sign_manifest(manifest(), with_signing_key(tmp_path / "other"))
    assert read_provenance(spec).doubt(other) == "it is not signed with this cluster's key"

    # Neither the key nor the journal can be read.
    (tmp_path / "certs" / "demo" / backup_key.FILE).write_text(
        "-----BEGIN PRIVATE KEY-----\nx\n-----END PRIVATE KEY-----"
    )
    journal_path(spec.source).mkdir()
    assert "certs/demo/backups.key cannot be read" in read_provenance(spec).doubt(other)


def test_signed_text_of_format_2_stays_the_same() -> None:
    # `text` is the bytes that are signed. If they changed, the signatures of existing backups would fail.
    assert TO_SIGN.text == (Path(__file__).parent / "data" / "signed.txt").read_bytes().rstrip(b"\n")
    assert json.loads(TO_SIGN.text)["format"] == 2
