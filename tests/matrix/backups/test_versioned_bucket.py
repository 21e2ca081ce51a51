"""Backups in an S3 bucket with versioning or object lock, where a delete only adds a marker. Needs no nodes.

`moto` is a local server that imitates S3. It starts with two buckets: `backups` is plain, and `LOCKED` locks every new
object. Each backup here has 24 bytes: its own name.
"""

import json
import re
import shlex
from datetime import timedelta
from functools import partial

import boto3
import pytest

from etcdctl_remote.errors import Refused, UsageError
from etcdctl_remote.features.backups.copies import find_latest, find_named
from etcdctl_remote.features.backups.locations.open import open_backup_store
from etcdctl_remote.features.backups.locations.versioned_buckets import hidden_backups
from etcdctl_remote.features.backups.stored.listing import store_manifest
from etcdctl_remote.features.backups.stored.provenance import Provenance
from tests.contract.object_stores import KEYS, moto
from tests.contract.s3_server import LOCKED
from tests.unit import program
from tests.unit.features.backups.stored.manifests import NOW, manifest

BACKUPS = [manifest(NOW - timedelta(hours=hours)) for hours in (2, 1, 0)]
OLDEST, MIDDLE, NEWEST = (backup.name for backup in BACKUPS)
INVENTORY = """
cluster: demo
version: "3.6.14"
nodes: {n1: 127.0.0.1}
ssh: {port: 9, user: nobody}
backup:
  to: ["%s"]
  keep: {last: 1, hourly: 0, daily: 0, weekly: 0, monthly: 0}
"""


@pytest.fixture(scope="module")
def endpoint():
    with moto() as port:
        yield f"http://127.0.0.1:{port}"


@pytest.fixture
def s3(endpoint, no_cloud_credentials, monkeypatch):
    """Return Amazon's own client, with the tester's cloud credentials hidden."""
    for name, value in KEYS.items():
        monkeypatch.setenv(name, value)
    return boto3.Session().client("s3", endpoint_url=endpoint, region_name="us-east-1")


@pytest.fixture
def fill_bucket(s3, endpoint, tmp_path):
    """Return a function that stores three backups in a bucket, and writes the inventory."""

    def fill(bucket):
        url = f"s3://{bucket}/{tmp_path.name}/a%20b?endpoint={endpoint}"
        (tmp_path / "inventory.yaml").write_text(INVENTORY % url)
        store = open_backup_store(url, tmp_path)
        for backup in BACKUPS:
            (tmp_path / "content").write_text(backup.name)
            store.put(backup.name, tmp_path / "content", lambda count: None)  # ignores the progress
            store_manifest(store, backup)
        return store

    return fill


def document(folder, *words):
    done = program.run(*words, "--output", "json", folder=folder, program=program.PROGRAM)
    assert done.returncode == 0, done.stderr
    return json.loads(done.stdout)


def still_stored(folder, *flags):
    """Prune, and tell for each deleted backup whether it still takes space."""
    deleted = document(folder, "backup.prune", *flags)["deleted"]
    return {backup["name"]: backup["still_stored"] for backup in deleted}


def hidden(folder):
    (location,) = document(folder, "backup.list")["stores"]
    return location["hidden"]


def run_advised_delete(s3, text):
    """Send the request of the `aws` command in a message."""
    words = shlex.split(re.search(r"`(aws s3api delete-objects [^`]*)`", text)[1])
    arguments = words[3:]  # after `aws s3api delete-objects`
    flags = dict(zip(arguments[::2], arguments[1::2], strict=True))
    assert flags["--endpoint-url"] == s3.meta.endpoint_url
    assert "Errors" not in s3.delete_objects(Bucket=flags["--bucket"], Delete=json.loads(flags["--delete"]))


def delete(store, *name_prefixes):
    for name in store.sizes():
        if name.startswith(name_prefixes):
            store.remove(name)


def test_pruning_a_plain_bucket_deletes(fill_bucket, tmp_path):
    fill_bucket("backups")
    assert still_stored(tmp_path, "--yes") == {OLDEST: False, MIDDLE: False}
    assert hidden(tmp_path) == []


def test_pruning_a_locked_bucket_frees_nothing(fill_bucket, tmp_path):
    fill_bucket(LOCKED)
    for flag in ("--dry-run", "--yes"):
        assert still_stored(tmp_path, flag) == {OLDEST: True, MIDDLE: True}
    assert [(backup["name"], backup["size"]) for backup in hidden(tmp_path)] == [(MIDDLE, 24), (OLDEST, 24)]


def test_versioning_enabled_after_the_backups_is_noticed(s3, fill_bucket, tmp_path):
    """Objects from before the versioning have no version ID, but a delete only hides them too."""
    s3.create_bucket(Bucket="later")
    fill_bucket("later")
    s3.put_bucket_versioning(Bucket="later", VersioningConfiguration={"Status": "Enabled"})
    assert still_stored(tmp_path, "--yes") == {OLDEST: True, MIDDLE: True}


def test_advice_recovers_a_backup_behind_two_delete_markers(s3, fill_bucket):
    store = fill_bucket(LOCKED)
    delete(store, OLDEST, MIDDLE)
    store.remove(OLDEST)  # adds the second delete marker
    with pytest.raises(UsageError) as caught:
        find_named([store], OLDEST, Provenance())
    run_advised_delete(s3, caught.value.hint)
    assert find_named([store], OLDEST, Provenance()).best_first[0].manifest == BACKUPS[0]
    assert MIDDLE not in store.sizes()


@pytest.mark.parametrize("file", [NEWEST, f"{NEWEST}.json"])
def test_latest_warns_of_a_newer_hidden_backup(s3, fill_bucket, file, tmp_path):
    store = fill_bucket(LOCKED)
    store.remove(file)
    copies = find_latest([store], "demo", NOW, Provenance())
    assert copies.best_first[0].name == MIDDLE
    assert hidden(tmp_path)[0]["undelete"] in copies.notes[0]
    run_advised_delete(s3, copies.notes[0])
    assert find_latest([store], "demo", NOW, Provenance()).best_first[0].name == NEWEST


def test_an_emptied_bucket_gives_its_newest_backup_back(s3, fill_bucket):
    """An intruder has deleted everything. Object lock exists for this case."""
    store = fill_bucket(LOCKED)
    delete(store, "demo")  # every name begins with that of the cluster
    with pytest.raises(Refused) as caught:
        find_latest([store], "demo", NOW, Provenance())
    run_advised_delete(s3, str(caught.value))
    assert find_latest([store], "demo", NOW, Provenance()).best_first[0].name == NEWEST


def test_hidden_backups_are_found_on_later_pages_of_the_list(s3, fill_bucket, monkeypatch):
    store = fill_bucket(LOCKED)
    for backup in BACKUPS:
        store.remove(backup.name)
    on_one_page = hidden_backups(store, "demo")
    assert [backup.name for backup in on_one_page] == [NEWEST, MIDDLE, OLDEST]

    monkeypatch.setattr(store, "query", partial(store.query, MaxKeys=2))
    assert hidden_backups(store, "demo") == on_one_page
