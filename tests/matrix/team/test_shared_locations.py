"""The shared certificate store on an SFTP server and in an object store.

A second operator or a cron job is imitated by `folders.copy`: the same cluster, run from a copy of the directory with the
inventory.
"""

import json
import os
import shutil

import pytest

from tests import exit_codes
from tests.cluster import drive, folders
from tests.contract.object_stores import KEYS, moto

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]


def test_a_new_laptop_gets_the_store_from_each_location_and_a_dead_one_holds_up_nothing(
    lab_factory, tmp_path, monkeypatch
):
    lab = lab_factory(nodes=1)

    # An `ssh` in the PATH that knows the lab's keys.
    ssh = tmp_path / "ssh"
    ssh.write_text(f'#!/bin/sh\nexec {shutil.which("ssh")} -F {tmp_path}/config "$@"\n')
    ssh.chmod(0o755)
    (tmp_path / "config").write_text(f"IdentityFile {lab.key}\nUserKnownHostsFile {lab.known_hosts}\n")
    for name, value in {**KEYS, "PATH": f"{tmp_path}:{os.environ['PATH']}"}.items():
        monkeypatch.setenv(name, value)
    shared = {"recipients": [folders.new_identity(tmp_path)], "identity": str(tmp_path / "identity")}

    # moto imitates S3 on loopback, and KEYS are the variables with its login.
    with moto() as port:
        bucket = f"s3://backups/etcd?endpoint=http://127.0.0.1:{port}"
        for location in (f"sftp://ops@{lab.nodes[0].address}/~/shared", bucket):
            drive.edit(lab, pki=json.dumps({"shared": {**shared, "at": location}}))
            drive.deploy(lab)
            # A new laptop: a copy without the certificate store and the journal, in a directory named "sf" or "s3".
            drive.assert_converged(folders.copy(lab, tmp_path / location[:2], "certs", "*.jsonl"))

    # The object store is gone now.
    before = drive.certificates(lab)
    assert "deploy" in drive.ends(lab, exit_codes.FAILED, "rotate-certs", "--force", "-y").commands
    assert drive.certificates(lab) != before
    assert "store-not-shared" in drive.document(lab, "status")["advice_codes"]
