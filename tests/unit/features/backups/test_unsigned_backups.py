"""Files of releases that did not sign backups yet still work. Their backups are reported as unverified.

`data/unsigned.*` was written by such a release, with a snapshot of 544 bytes; only names and dates were changed.
"""

import hashlib
import json
from datetime import UTC, datetime
from pathlib import Path

import pyrage
import pytest

from etcdctl_remote.desired.inventory import reader
from etcdctl_remote.features.backups.fetch import Fetcher
from etcdctl_remote.features.backups.locations.folder import Folder
from etcdctl_remote.features.backups.stored.provenance import Provenance, read_provenance
from etcdctl_remote.pki.store import Store
from etcdctl_remote.plan.journal_entries import journal_path
from tests.unit.features.backups.stored import manifests
from tests.unit.program import run

DATA = Path(manifests.__file__).parent / "data"
SNAPSHOT = b"x" * 512 + hashlib.sha256(b"x" * 512).digest()  # a snapshot ends with its own SHA-256
INVENTORY = 'cluster: demo\nversion: "3.6.14"\nnodes: {n1: 127.0.0.1}\nssh: {port: 9, user: nobody}\n'


@pytest.fixture
def laptop(tmp_path: Path) -> Path:
    """Return a folder as such a release left it: an inventory, its journal, a plain backup and a later encrypted one."""
    identity = pyrage.x25519.Identity.generate()
    (tmp_path / "identity").write_text(str(identity))
    backup = f"backup: {{encrypt: [{identity.to_public()}], identity: {tmp_path}/identity}}\n"
    (tmp_path / "inventory.yaml").write_text(INVENTORY + backup)
    (tmp_path / "backups").mkdir()
    journal_path(tmp_path / "inventory.yaml").write_bytes((DATA / "unsigned.journal").read_bytes())
    for file in ("unsigned.json", "unsigned.age.json"):
        document = json.loads((DATA / file).read_bytes())
        path = tmp_path / "backups" / document["name"]
        path.write_bytes(SNAPSHOT)
        if ".age" in file:  # the identity is new, so encrypt again and correct the manifest
            sealed = pyrage.encrypt(SNAPSHOT, [identity.to_public()])
            path.write_bytes(sealed)
            document |= {"stored_size": len(sealed), "stored_sha256": hashlib.sha256(sealed).hexdigest()}
        path.with_name(f"{path.name}.json").write_text(json.dumps(document, indent=1))
    return tmp_path


def test_unsigned_backups_are_fetched_and_marked_as_unverified(laptop: Path) -> None:
    cluster = reader.load(laptop / "inventory.yaml")
    store = Store.beside(cluster)
    store.save(store.prepare(cluster, datetime.now(UTC)))
    assert read_provenance(cluster) == Provenance()  # no signing key, and no checksums in the journal

    folder = Folder(laptop / "backups")
    plain, sealed = sorted(name for name in folder.sizes() if not name.endswith(".json"))
    # Each pair is the name that is asked for, and the backup that is fetched.
    for number, (name, expected) in enumerate((("latest", sealed), (sealed, sealed), (plain, plain))):
        spool = laptop / f"own{number}"
        spool.mkdir()
        fetched = Fetcher(cluster, [folder], spool).take(name)
        assert (fetched.name, fetched.doubt, fetched.notes) == (expected, "it is not signed", ())
        assert fetched.path.read_bytes() == SNAPSHOT

    process = run("backup.list", "--check", folder=laptop)
    assert f"cannot verify the origin of {sealed}, {plain}\n" in process.stdout
