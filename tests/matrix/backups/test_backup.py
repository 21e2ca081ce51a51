"""Back up a cluster while clients write, and restore it, on real nodes.

`saved_cluster.restore` only gives the lab a freshly deployed cluster: it is not the task `restore`. `drive.MAKE_BLANK`
wipes a node. A *drill* is the test restore that follows a backup.
"""

import hashlib
import json
import math
import time
from dataclasses import replace
from pathlib import Path

import pytest

from etcdctl_remote.desired.inventory import reader
from etcdctl_remote.errors import Refused
from etcdctl_remote.features.backups.fetch import Fetcher
from etcdctl_remote.features.backups.locations.folder import Folder
from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import Lab, each
from etcdctl_remote.local.spool import spool
from tests import exit_codes
from tests.cluster import clients, drive, invariants, saved_cluster
from tests.cluster.matrix import WRITE_PAUSE
from tests.matrix.backups.backup_folder import backup_files

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]


def highest_revision(lab: Lab) -> int:
    """Return the highest revision that any member reports."""
    answers = each(lab.nodes, lambda node: invariants.ask_member(node, "endpoint", "status"))
    return max(int(statuses[0]["Status"]["header"]["revision"]) for statuses in answers)


def test_backup_under_load_is_restored_and_the_restore_undone(lab3: Lab, tmp_path: Path) -> None:
    saved_cluster.restore(lab3)
    first, _, third = lab3.nodes
    drive.put(first, "before", "kept")
    clients.equip(lab3, tmp_path)

    # Back up under load.
    with clients.writing(lab3, tmp_path, retry=True, pause=WRITE_PAUSE) as writes:
        backup = drive.document(lab3, "backup")
    assert backup["drilled"]
    assert backup["problems"] == []
    assert backup["node"] != drive.document(lab3, "status")["leader"]
    assert backup["content"]["keys"] >= 2
    assert backup_files(lab3) == {backup["name"], f"{backup['name']}.json"}
    _assert_damaged_copies_are_refused(lab3, backup["name"], tmp_path / "damaged")
    drive.put(first, "after", "the backup")
    old_revision = highest_revision(lab3)

    # A restore needs `--confirm`.
    with drive.assert_untouched(lab3, but="/var/lib/etcd/member"):
        drive.ends(lab3, exit_codes.USAGE, "restore", "--from", "latest", "-y", codes="no-terminal")
        assert "moved-aside" in drive.must(lab3, "restore", "--from", "latest", "-n", "--diff").out

    # Restore.
    drive.must(lab3, "restore", "--from", "latest", "--confirm", lab3.name)
    assert (drive.get(third, "before"), drive.get(third, "after")) == ("kept", "")
    # A restore raises the revision, so that watchers list again.
    assert highest_revision(lab3) > old_revision + 1_000_000
    invariants.assert_consistent(lab3.nodes)
    drive.assert_converged(lab3)
    count = execute(first, "etcdctl.sh get --prefix '' --keys-only | grep -c .").strip()
    assert int(count) == backup["content"]["keys"]

    _assert_old_data_cannot_rejoin(lab3)

    # Undo the restore.
    drive.must(lab3, "restore", "--undo", "--confirm", lab3.name)
    assert (drive.get(third, "before"), drive.get(third, "after")) == ("kept", "the backup")
    assert not clients.lost_writes(lab3, writes)
    invariants.assert_consistent(lab3.nodes)
    drive.assert_converged(lab3)

    # A backup whose restore was undone is no longer `latest`, so the advice for blank hosts names it.
    each(lab3.nodes, lambda node: execute(node, drive.MAKE_BLANK))
    assert f"restore --from {backup['name']}" in drive.ends(lab3, exit_codes.REFUSED, "recover").commands


def _assert_damaged_copies_are_refused(lab: Lab, name: str, folder: Path) -> None:
    """A backup is refused before it reaches a host if it is corrupted, truncated, empty, foreign or has a wrong manifest."""
    folder.mkdir()
    intact = (lab.inventory.parent / "backups" / name).read_bytes()
    document = json.loads((lab.inventory.parent / "backups" / f"{name}.json").read_text("utf-8"))
    cluster = reader.load(lab.inventory)
    path = folder / name
    manifest = folder / f"{name}.json"

    def refusal_of(content: bytes, **false_fields: object) -> Refused:
        """Store a backup with this content and these fields in its manifest, and return the refusal to fetch it."""
        path.write_bytes(content)
        manifest.write_text(json.dumps(document | false_fields), "utf-8")
        with (
            pytest.raises(Refused) as caught,
            spool(folder / "spool") as spool_folder,
        ):
            Fetcher(cluster, [Folder(folder)], spool_folder).take(name)
        return caught.value

    # Flip one bit, in at most 200 places.
    stride = math.ceil(len(intact) / 200)
    for offset in range(0, len(intact), stride):
        refusal_of(intact[:offset] + bytes([intact[offset] ^ 1]) + intact[offset + 1 :])

    # Truncate the file. A snapshot is a multiple of 512 bytes, plus a SHA-256 checksum of 32 bytes.
    for size in (
        0,
        1,
        31,
        32,
        33,
        511,
        512,
        544,
        *(len(intact) * part // 12 for part in range(1, 12)),
        len(intact) - 1,
    ):
        refusal_of(intact[:size])

    # The file is sound, but the manifest describes another one.
    other_database = b"\1" * 4096
    mismatch = refusal_of(other_database + hashlib.sha256(other_database).digest())
    assert document["sha256"] in mismatch.message
    assert "--foreign" in refusal_of(intact, cluster="another").hint
    assert "another.db" in str(refusal_of(intact, name="another.db"))

    # The backup is from a newer etcd.
    newer = _with_newer_cluster_version(intact)
    checksums = dict.fromkeys(("sha256", "stored_sha256"), hashlib.sha256(newer).hexdigest())
    path.write_bytes(newer)
    manifest.write_text(json.dumps(document | checksums | {"version": "3.7.5"}), "utf-8")
    restore = ("restore", "--from", str(path), "--confirm", lab.name)
    assert "3.7.5" in drive.ends(lab, exit_codes.USAGE, *restore).json()["error"]

    # The manifest has a wrong number of keys.
    wrong_content = document["content"] | {"keys": 987654}
    path.write_bytes(intact)
    manifest.write_text(json.dumps(document | {"content": wrong_content}), "utf-8")
    with drive.assert_untouched(lab, but="/var/lib/etcd/member"):
        assert "987654" in drive.ends(lab, exit_codes.REFUSED, *restore).json()["error"]


def _with_newer_cluster_version(snapshot: bytes) -> bytes:
    """Raise the cluster version in the data. The manifest's version is not enough, as the data lags during an upgrade."""
    # The last 32 bytes of a snapshot are its checksum.
    database = snapshot[:-32].replace(b"clusterVersion3.6.0", b"clusterVersion3.7.0")
    assert database != snapshot[:-32]
    return database + hashlib.sha256(database).digest()


def _assert_old_data_cannot_rejoin(lab: Lab) -> None:
    """A member that starts with its data from before the restore is in another cluster, and the others serve without it."""
    last = lab.nodes[-1]
    # Swap the old data in, wait up to 10 s for etcd to log the mismatch, and swap the new data back.
    execute(
        last,
        """set -e; cd /var/lib/etcd; systemctl stop etcd; mv member new; mv moved-aside.*/member .
        systemctl start --no-block etcd; n=0
        until journalctl -u etcd --since -20s | grep -qi 'cluster.id.mismatch'; do
          n=$((n + 1)); [ $n -lt 100 ] || exit 1; sleep 0.1
        done
        systemctl stop etcd; mv member moved-aside.*/; mv new member; systemctl start etcd""",
    )
    invariants.assert_consistent(lab.nodes)


@pytest.mark.parametrize(("version", "members"), [("3.4.23", 1), ("3.5.37", 5), ("3.7.5", 3)])
def test_restore_works_with_other_releases_and_cluster_sizes(
    lab_factory: drive.Factory, tmp_path: Path, version: str, members: int
) -> None:
    lab = lab_factory(nodes=members, version=version)
    first = lab.nodes[0]
    last = lab.nodes[-1]
    drive.deploy(lab)
    clients.equip(lab, tmp_path)
    with clients.writing(lab, tmp_path, retry=True, pause=WRITE_PAUSE) as writes:
        time.sleep(0.5)
        began = time.time()
        backup = drive.document(lab, "backup")
    assert (backup["drilled"], backup["version"]) == (True, version)
    drive.put(first, "after", "the backup")
    old_revision = highest_revision(lab)

    # Restore onto blank hosts.
    each(lab.nodes, lambda node: execute(node, drive.MAKE_BLANK))
    drive.must(lab, "restore", "--from", "latest", "--confirm", lab.name)
    # Only with etcd 3.4 does a restore not raise the revision.
    assert (highest_revision(lab) > old_revision) == (version != "3.4.23")
    early_writes = {
        mode: replace(client, acked=[(number, when) for number, when in client.acked if when < began])
        for mode, client in writes.items()
    }
    assert all(client.acked for client in early_writes.values())
    assert not clients.lost_writes(lab, early_writes), (
        "what was acknowledged before the backup began is in it"
    )
    assert drive.get(last, "after") == ""
    invariants.assert_consistent(lab.nodes)

    # Recover from a minority.
    if members > 1:
        survivors = members // 2  # two of five or one of three: fewer than a quorum
        each(lab.nodes[survivors:], lambda node: execute(node, drive.MAKE_BLANK))
        drive.must(lab, "recover", "--confirm", lab.name)
        assert not clients.lost_writes(lab, early_writes)
        invariants.assert_consistent(lab.nodes)
    drive.assert_converged(lab)
