"""Where backups are stored and restored: full disks, an encrypted folder, SFTP, S3, and other hosts.

`saved_cluster.restore` only gives the lab a freshly deployed cluster: it is not the task `restore`. `drive.MAKE_BLANK`
wipes a node. `moto` is a local server that imitates S3.
"""

import json
import os
import shutil
import subprocess
from dataclasses import replace
from pathlib import Path

import pyrage
import pytest

from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import Lab, each
from tests import exit_codes
from tests.cluster import drive, invariants, saved_cluster, secrets
from tests.contract.object_stores import KEYS, moto
from tests.lab import faults
from tests.matrix.backups.backup_folder import backup_files

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]


def test_full_disks_are_refused_while_the_members_keep_running(
    lab_factory: drive.Factory, tmp_path: Path
) -> None:
    lab = lab_factory(nodes=3, disks={"/var/lib/etcd": 600})  # in MiB
    second = lab.nodes[1]
    drive.deploy(lab)
    drive.put(second, "before", "kept")
    backup = drive.document(lab, "backup")

    # A member's disk is full.
    faults.fill(second, "/var/lib/etcd", leave_kb=100 << 10)  # leaves 100 MiB
    pids = drive.pids(lab)
    refused = drive.ends(lab, exit_codes.REFUSED, "restore", "--from", "latest", "--confirm", lab.name)
    assert list(refused.hosts) == ["n2"]
    assert drive.pids(lab) == pids
    faults.free(second, "/var/lib/etcd")
    drive.must(lab, "restore", "--from", "latest", "--confirm", lab.name)
    assert drive.get(second, "before") == "kept"
    invariants.assert_consistent(lab.nodes)

    # This computer's disk is full.
    small = tmp_path / "small"
    small.mkdir()
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=16k", "none", str(small)], check=True)
    try:
        failed = drive.ends(lab, exit_codes.FAILED, "backup", env={"XDG_CACHE_HOME": str(small)})
    finally:
        subprocess.run(["umount", str(small)], check=True)
    assert str(small) in failed.json()["error"]
    assert "XDG_CACHE_HOME" in failed.json()["hint"]
    # The failed run has left no file beside those of the first backup.
    assert {name for name in backup_files(lab) if not name.startswith(backup["name"])} == set()


def test_cluster_is_rebuilt_from_the_store_after_losing_laptop_and_hosts(lab3: Lab, tmp_path: Path) -> None:
    saved_cluster.restore(lab3)
    age_key = pyrage.x25519.Identity.generate()
    secrets.register_opener(age_key)  # for the harness's search for leaked keys
    identity = tmp_path / "identity.txt"
    identity.write_text(f"{age_key}\n", "utf-8")
    elsewhere = tmp_path / "elsewhere"
    drive.edit(lab3, backup=f"{{to: {elsewhere}, encrypt: [{age_key.to_public()}], identity: {identity}}}")
    drive.put(lab3.nodes[0], "before", "kept")
    backup = drive.document(lab3, "backup", "--with-pki")
    assert sorted(path.name for path in elsewhere.iterdir()) == sorted(
        [".gitignore", backup["name"], backup["pki"], f"{backup['name']}.json"]
    )
    assert all(path.read_bytes().startswith(b"age-encryption.org/v1") for path in elsewhere.glob("*.age"))

    # Lose the hosts and the certificates.
    each(lab3.nodes, lambda node: execute(node, drive.MAKE_BLANK))
    shutil.rmtree(lab3.inventory.parent / "certs")

    dry_run = drive.ends(lab3, exit_codes.REFUSED, "restore", "--from", "latest", "-n")
    assert backup["pki"] in dry_run.json()["error"]
    assert not (lab3.state / "certs" / lab3.name / "current").exists()
    drive.must(lab3, "restore", "--from", "latest", "--confirm", lab3.name)
    assert drive.get(lab3.nodes[2], "before") == "kept"
    invariants.assert_consistent(lab3.nodes)
    drive.assert_converged(lab3)


def test_backup_goes_to_folder_sftp_and_s3_and_restores_from_there(lab3: Lab, tmp_path: Path) -> None:
    saved_cluster.restore(lab3)
    first = lab3.nodes[0]
    nas = lab3.nodes[2]  # also serves as the SFTP server
    # Put an `ssh` first on the PATH that knows the lab's key and hosts.
    ssh = tmp_path / "ssh"
    ssh.write_text(f'#!/bin/sh\nexec {shutil.which("ssh")} -F {tmp_path}/config "$@"\n')
    ssh.chmod(0o755)
    (tmp_path / "config").write_text(f"IdentityFile {lab3.key}\nUserKnownHostsFile {lab3.known_hosts}\n")
    with moto() as port:
        env = {**KEYS, "PATH": f"{tmp_path}:{os.environ['PATH']}"}
        bucket = f"s3://backups/etcd?endpoint=http://127.0.0.1:{port}"
        locations = ("backups", f"sftp://ops@{nas.address}/~/backups", bucket)
        drive.edit(lab3, backup=f"{{to: {json.dumps(locations)}}}")
        drive.put(first, "before", "kept")
        backup = drive.ends(lab3, 0, "backup", env=env).json()
        assert len(backup["stored"]) == 3
        drive.ends(lab3, 0, "backup.list", "--check", env=env)
        verified = drive.ends(lab3, 0, "backup.verify", env=env).json()["backups"]
        assert [copy["problem"] for copy in verified] == [None] * 3

        drive.put(first, "after", "the backup")
        address = f"s3://backups/etcd/{backup['name']}?endpoint=http://127.0.0.1:{port}"
        drive.ends(lab3, 0, "restore", "--from", address, "--confirm", lab3.name, env=env)
    assert (drive.get(nas, "before"), drive.get(nas, "after")) == ("kept", "")

    # The object store has died.
    without_s3 = drive.ends(lab3, exit_codes.FAILED, "backup", env=env).json()
    assert without_s3["problem_codes"] == ["backup-not-stored"]
    assert [place.startswith("s3:") for place in without_s3["stored"]] == [False, False]


def test_backup_is_restored_onto_other_hosts(lab_factory: drive.Factory) -> None:
    lab = lab_factory(nodes=4)
    old = replace(lab, nodes=lab.nodes[:1])
    new = replace(lab, nodes=lab.nodes[1:])
    drive.list_only_nodes(lab, "n1")
    drive.deploy(old)
    drive.put(old.nodes[0], "before", "kept")
    drive.document(old, "backup")
    execute(old.nodes[0], drive.MAKE_BLANK)
    drive.list_only_nodes(lab, "n2", "n3", "n4")
    drive.must(new, "restore", "--from", "latest", "--confirm", lab.name, "--allow", "locks-out")
    assert [drive.get(node, "before") for node in new.nodes] == ["kept"] * 3
    invariants.assert_consistent(new.nodes)
    drive.assert_converged(new)
