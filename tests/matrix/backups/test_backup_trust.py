"""Restore from a backup store that others can write to, on real nodes.

The key `whose` shows which backup was restored: it is "ours" in the genuine one, and "theirs" in the forged one.
`saved_cluster.restore` only gives the lab a freshly deployed cluster: it is not the task `restore`.
"""

import json
import shutil
from datetime import datetime, timedelta
from pathlib import Path
from typing import Any

import pyrage
import pytest

from etcdctl_remote.features.backups.stored.manifest import Manifest, name_of
from etcdctl_remote.features.lab.model import Lab
from tests import exit_codes
from tests.cluster import drive, invariants, saved_cluster, secrets

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]


def forge_backup(lab: Lab, folder: Path) -> str:
    """Forge a backup of the current data in a folder: unencrypted, unsigned, and with a manifest that looks good."""
    scratch = folder.with_name("mine")
    drive.edit(lab, backup=f"{{to: {scratch}}}")
    genuine: dict[str, Any] = drive.document(lab, "backup")
    taken_at = datetime.fromisoformat(genuine["taken_at"]) + timedelta(seconds=60)
    manifest = json.loads((scratch / f"{genuine['name']}.json").read_bytes())
    # Format 1 is the manifest from before signatures.
    manifest |= {"format": 1, "name": name_of(lab.name, taken_at), "taken_at": taken_at.isoformat()}
    del manifest["signature"], manifest["pki_sha256"]
    shutil.copy(scratch / genuine["name"], folder / manifest["name"])
    (folder / f"{manifest['name']}.json").write_text(json.dumps(manifest))
    # The forged manifest is valid, and claims that the backup passed a test restore.
    assert Manifest.decode(json.dumps(manifest).encode(), "x").drilled
    return str(manifest["name"])


def test_forged_backup_is_restored_only_by_name_and_with_allow(lab3: Lab, tmp_path: Path) -> None:
    saved_cluster.restore(lab3)
    first, _, third = lab3.nodes
    age_key = pyrage.x25519.Identity.generate()
    secrets.register_opener(age_key)  # for the harness's search for leaked keys
    (tmp_path / "identity.txt").write_text(f"{age_key}\n", "utf-8")
    store = tmp_path / "store"
    drive.put(first, "whose", "ours")
    backup_settings = f"{{to: {store}, encrypt: [{age_key.to_public()}], identity: {tmp_path}/identity.txt}}"
    drive.edit(lab3, backup=backup_settings)
    genuine = drive.document(lab3, "backup")
    # Format 3 is a signed manifest.
    assert (genuine["format"], genuine["drilled"], genuine["problems"]) == (3, True, [])

    drive.put(first, "whose", "theirs")
    forged = forge_backup(lab3, store)
    drive.edit(lab3, backup=backup_settings)  # `forge_backup` has changed them

    # `latest` is refused, and the genuine backup is restored by its name.
    (location,) = drive.document(lab3, "backup.list", "--check")["stores"]
    assert [backup["name"] for backup in location["backups"] if backup["doubt"]] == [forged]
    with drive.assert_untouched(lab3, but="/var/lib/etcd/member"):
        refused = drive.ends(lab3, exit_codes.REFUSED, "restore", "--from", "latest", "--confirm", lab3.name)
    assert {f"restore --from {genuine['name']}", f"restore --from {forged}"} <= set(refused.commands)
    drive.must(lab3, "restore", "--from", genuine["name"], "--confirm", lab3.name)
    assert drive.get(third, "whose") == "ours"

    # The forged backup is restored only with the danger's code.
    restore = ("restore", "--from", forged, "--confirm", lab3.name)
    with drive.assert_untouched(lab3, but="/var/lib/etcd/member"):
        drive.ends(lab3, exit_codes.REFUSED, *restore, codes="unverified-backup")
    drive.must(lab3, *restore, "--allow", "unverified-backup")
    assert drive.get(third, "whose") == "theirs"
    invariants.assert_consistent(lab3.nodes)
    drive.assert_converged(lab3)
