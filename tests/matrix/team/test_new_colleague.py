"""Two operators keep one cluster through a shared certificate store.

A folder is an operator's directory, with the inventory, the certificate store and the journal. `first` and `second` are
the same cluster, as run from each operator's folder. The shared store is an encrypted copy in a directory beside both.
"""

import json
import shutil
import subprocess

import pytest

from tests import exit_codes
from tests.cluster import drive, folders, saved_cluster

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]


def test_a_colleague_needs_only_the_inventory_and_a_key_and_both_catch_up(lab3, tmp_path):
    saved_cluster.restore(lab3)
    first = folders.copy(lab3, tmp_path / "a")
    # A copy without the certificate store and the journal.
    second = folders.copy(lab3, tmp_path / "b", "certs", "*.jsonl")
    # Each operator gets an age key, in the file `identity` of the folder.
    recipients = [folders.new_identity(folder.state) for folder in (first, second)]
    shared = {"at": "../shared", "recipients": recipients[:1], "identity": "identity"}
    drive.edit(first, pki=json.dumps({"shared": shared}))
    drive.deploy(first)

    # The colleague's key opens nothing that was written before a yes to the plan that names it.
    drive.edit(first, pki=json.dumps({"shared": {**shared, "recipients": recipients}}))
    shutil.copy(first.inventory, second.inventory)
    drive.must(first, "certs.issue", "--name", "app", "--out", str(tmp_path / "app"))
    assert recipients[1] in drive.run(first, "plan").out
    assert drive.run(first, "deploy").code == exit_codes.USAGE  # not confirmed
    drive.ends(second, exit_codes.USAGE, "certs.restore", "--from-shared")
    assert not (second.state / "certs" / lab3.name / "current").exists()
    drive.deploy(first)

    # The colleague fetches the store, and renews the certificates. The first operator's cron job follows silently.
    drive.must(second, "rotate-certs", "--force", "-y")
    renewed_hashes = folders.installed_hashes(lab3)
    cron = drive.must(first, "rotate-certs", "--if-needed", "-y")
    assert cron.out + cron.err == ""
    assert folders.installed_hashes(lab3) == renewed_hashes
    status = drive.document(first, "status")
    assert (status["last_change"]["task"], status["advice"]) == ("rotate-certs", [])

    # The lab's own inventory has no `pki.shared`, so its store stays behind.
    folders.assert_refused(lab3, "store-outdated", "rotate-certs", "--if-needed", "-y")

    # Git would commit the shared store, and no private key.
    script = "git init -q . && git add -A && git ls-files"
    staged = subprocess.check_output(["sh", "-c", script], cwd=tmp_path, text=True).split()
    assert [name for name in staged if name.endswith(".key")] == []
    assert len([name for name in staged if name.startswith("shared/")]) == 4
