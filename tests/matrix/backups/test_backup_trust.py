"""Restore from a backup store that others can write to, on real nodes."""

from __future__ import annotations

import json
import shutil
from datetime import datetime, timedelta
from pathlib import Path
from typing import Any

import pyrage
import pytest

from etcdctl_remote.backups.manifest import Manifest, name_of
from etcdctl_remote.lab.model import Lab
from tests.cluster import drive, invariants, saved_cluster, secrets, terminal

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]


def forged(lab: Lab, folder: Path) -> str:
    """Forge a backup of the current data in a folder: unencrypted, unsigned, and with a manifest that looks good."""
    mine = folder.with_name("mine")
    drive.edit(lab, backup=f"{{to: {mine}}}")
    document: dict[str, Any] = drive.document(lab, "backup")
    taken = datetime.fromisoformat(document["taken_at"]) + timedelta(seconds=60)
    lie = json.loads((mine / f"{document['name']}.json").read_bytes())
    lie |= {"format": 1, "name": name_of(lab.name, taken), "taken_at": taken.isoformat()}
    del lie["signature"], lie["pki_sha256"]
    shutil.copy(mine / document["name"], folder / lie["name"])
    (folder / f"{lie['name']}.json").write_text(json.dumps(lie))
    assert Manifest.decode(json.dumps(lie).encode(), "x").drilled
    return str(lie["name"])


def test_forged_backup_is_restored_only_by_name_and_with_confirmation(lab3: Lab, tmp_path: Path) -> None:
    saved_cluster.restore(lab3)
    first, _, third = lab3.nodes
    own = pyrage.x25519.Identity.generate()
    secrets.opened_by(own)
    (tmp_path / "identity.txt").write_text(f"{own}\n", "utf-8")
    store = tmp_path / "store"
    drive.put(first, "whose", "ours")
    place = f"{{to: {store}, encrypt: [{own.to_public()}], identity: {tmp_path}/identity.txt}}"
    drive.edit(lab3, backup=place)
    saved = drive.document(lab3, "backup")
    assert (saved["format"], saved["drilled"], saved["problems"]) == (3, True, [])
    drive.put(first, "whose", "theirs")
    other = forged(lab3, store)
    drive.edit(lab3, backup=place)

    listed = drive.run(lab3, "backup.list", "--check")
    assert f"does not count: cannot verify the origin of {other}; `latest` is refused while" in listed.out
    assert listed.code == 0, listed
    with drive.untouched(lab3, "/var/lib/etcd/member"):
        done = drive.run(lab3, "restore", "--from", "latest", "--confirm", lab3.name)
        assert done.code == 4, done
        drive.assert_line(
            done, f"the origin of {other} is not verified, and it is newer than {saved['name']}"
        )
        drive.assert_line(done, f"`restore --from {saved['name']}`", f"`restore --from {other}`")
    drive.must(lab3, "restore", "--from", saved["name"], "--confirm", lab3.name)
    assert drive.get(third, "whose") == "ours"

    unproven = f"the origin of {other} is not verified (it is not signed)"
    with drive.untouched(lab3, "/var/lib/etcd/member"):
        done = drive.run(lab3, "restore", "--from", other, "-y")
        assert done.code == 2, done
        drive.assert_line(done, unproven, "there is no terminal")
        drive.assert_line(done, f"to confirm, give --confirm {lab3.name}")
        done = terminal.run(lab3, "restore", "--from", other, answers=[("Type the name", "no")])
        assert done.code == 4, done
        assert done.out.count(unproven) == 1, "only at the end of the plan"
    done = drive.must(lab3, "restore", "--from", other, "--confirm", lab3.name)
    drive.assert_line(done, unproven)
    assert drive.get(third, "whose") == "theirs"
    invariants.assert_consistent(lab3.nodes)
    drive.assert_converged(lab3)
