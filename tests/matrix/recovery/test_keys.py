"""Restore some keys while the cluster serves, and let `usage` show what fills it."""

import gzip
import re
import tarfile
import zipfile

import pytest

from etcdctl_remote.features.lab.hosts import execute
from tests import exit_codes
from tests.cluster import database_load, drive, full_database
from tests.cluster.killing import KILLED, PROGRAM_KILLED_AT
from tests.cluster.slow_line import slow_line

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]


def all_keys(lab):
    words = execute(lab.nodes[0], "etcdctl.sh get --prefix /").split()
    return dict(zip(words[::2], words[1::2], strict=True))


@pytest.mark.parametrize("auth", ["false", "true"])
def test_deleted_keys_come_back_and_newer_writes_stay(lab3, auth):
    drive.edit(lab3, auth=auth)
    drive.deploy(lab3)
    node = lab3.nodes[0]
    for key in ("/app/a", "/app/b", "/app/c", "/app/changed", "/other"):
        drive.put(node, key, "old")
    execute(node, "etcdctl.sh put --lease $(etcdctl.sh lease grant 600 | cut -d' ' -f2) /app/lock me")
    drive.must(lab3, "backup")
    drive.put(node, "/other", "recent")
    revision = drive.document(lab3, "usage")["revision"]
    execute(node, "etcdctl.sh del --prefix /")
    newer = {"/app/changed": "new", "/app/new": "new"}
    for key, value in newer.items():
        drive.put(node, key, value)
    pids = drive.pids(lab3)
    restore_app = ("restore", "--from", "latest", "--prefix", "/app/")

    # A dry run, and `--overwrite` without `--confirm`, change nothing.
    output = drive.must(lab3, *restore_app, "-n").out
    assert re.findall(r"^ *\+(/\S+)$", output, re.M) == ["/app/a", "/app/b", "/app/c"]
    assert "/app/lock" in output  # a note names it: it had a lease, so it is left out
    assert all_keys(lab3) == newer
    assert drive.run(lab3, *restore_app, "--overwrite", "-y").code == exit_codes.USAGE  # not confirmed

    forced = (*restore_app, "--overwrite", "--confirm", lab3.name)
    # Kill the run after its first step: the missing keys are back, and none is overwritten yet.
    kill_point = ("any", "0", "after")
    assert drive.run(lab3, *kill_point, *forced, program=PROGRAM_KILLED_AT).code == KILLED
    assert all_keys(lab3) == {"/app/a": "old", "/app/b": "old", "/app/c": "old", **newer}
    # Without `--overwrite`, nothing is left to restore.
    assert drive.document(lab3, *restore_app)["stages"] == []
    drive.must(lab3, *forced)

    # A key also comes back from the cluster's own history.
    drive.must(lab3, "restore", "--key", "/other", "-y")
    old = dict.fromkeys(("/app/a", "/app/b", "/app/c", "/app/changed"), "old")
    assert all_keys(lab3) == {**old, "/app/new": "new", "/other": "recent"}
    assert drive.pids(lab3) == pids

    # After a compaction, that revision is gone.
    execute(node, 'etcdctl.sh compact "$1"', str(revision + 1))
    refused = drive.ends(
        lab3, exit_codes.USAGE, "restore", "--revision", str(revision), "--key", "/other", "-y"
    )
    assert str(revision) in refused.json()["error"].split()
    # The task then chooses the backup.
    execute(node, "etcdctl.sh del /other")
    drive.put(node, "/later", "new")
    execute(node, 'etcdctl.sh compact "$1"', str(drive.document(lab3, "usage")["revision"]))
    drive.must(lab3, "restore", "--key", "/other", "-y")
    assert all_keys(lab3)["/other"] == "old"


def test_usage_works_during_nospace_and_no_key_is_written(lab3, tmp_path):
    drive.edit(lab3, settings=f"{{quota-backend-bytes: {full_database.QUOTA}MB}}")
    drive.deploy(lab3)
    gateway = database_load.GatewayClient(lab3.nodes[0], database_load.tls_context(lab3.nodes[0], tmp_path))
    drive.put(lab3.nodes[0], "gone", "a secret value")
    drive.must(lab3, "backup")
    execute(lab3.nodes[0], "etcdctl.sh del gone")
    # Rewrite the same megabyte, which is 100 keys, until the database is full.
    full_database.overfill(gateway, prefix="again", megabytes=1)
    gateway.close()

    assert "`usage`" in drive.must(lab3, "status").out
    usage = drive.document(lab3, "usage", "--node", "n2")
    size_by_etcd, _ = database_load.sizes(lab3)["n2"]
    assert usage["size"] == pytest.approx(size_by_etcd, rel=0.02)
    assert usage["history"] > 20 * usage["live"]
    assert [(prefix["name"], prefix["keys"]) for prefix in usage["tree"]["below"]] == [("again/", 100)]
    output = drive.must(lab3, "usage", "--from", "latest").out
    assert "gone" in output
    assert "secret" not in output
    # The full database takes no write, so the key cannot be restored.
    assert drive.run(lab3, "restore", "--from", "latest", "--key", "gone", "-y").code == exit_codes.REFUSED


def test_packed_snapshots_are_restored_and_a_large_value_passes_a_slow_line(lab3, tmp_path):
    """On the slow line, the value takes 35 s to reach the member, and 19 s to be read back."""
    drive.deploy(lab3)
    node = lab3.nodes[0]
    digest = "etcdctl.sh get /large | sha256sum"
    execute(node, "head -c 1400000 /dev/urandom | etcdctl.sh put /large")
    expected_digest = execute(node, digest)
    drive.edit(lab3, backup=f"{{to: [{tmp_path}/plain]}}")
    drive.must(lab3, "backup")
    (snapshot,) = (tmp_path / "plain").glob("*.db")

    # Pack the snapshot in three ways.
    (tmp_path / "etcd.gz").write_bytes(gzip.compress(snapshot.read_bytes()))
    with zipfile.ZipFile(tmp_path / "etcd.zip", "w", zipfile.ZIP_DEFLATED) as archive:
        archive.write(snapshot, "on-demand-n1-1643147887")
    with tarfile.open(tmp_path / "etcd.tgz", "w:gz") as archive:
        archive.add(snapshot.parent, "backups")
    assert "/large" in drive.must(lab3, "usage", "--from", str(tmp_path / "etcd.tgz")).out

    without_manifest = ("--confirm", lab3.name, "--allow", "unverified-backup")
    execute(node, "etcdctl.sh del /large")
    drive.must(lab3, "restore", "--from", str(tmp_path / "etcd.zip"), *without_manifest)
    assert execute(node, digest) == expected_digest

    execute(node, "etcdctl.sh del /large")
    with slow_line(lab3, down=600e3, up=320e3):  # bits a second
        drive.must(lab3, "restore", "--from", str(tmp_path / "etcd.gz"), "--prefix", "/", *without_manifest)
    assert execute(node, digest) == expected_digest
