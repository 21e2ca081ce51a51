"""Open the backup stores that an inventory names."""

from pathlib import Path

import pytest

from etcdctl_remote.desired.inventory import reader
from etcdctl_remote.errors import UsageError
from etcdctl_remote.features.backups.locations.cloud import Bucket
from etcdctl_remote.features.backups.locations.folder import Folder
from etcdctl_remote.features.backups.locations.open import (
    open_backup_file,
    open_backup_store,
    open_backup_stores,
)
from etcdctl_remote.features.backups.locations.sftp import SftpFolder

# An inventory. `%s` is the list of backup locations, in which a plain `b` is a folder beside the inventory.
HEAD = 'cluster: demo\nversion: "3.6.14"\nnodes: {n1: 10.0.0.1}\nbackup: {to: [%s]}\n'

pytestmark = pytest.mark.usefixtures("no_cloud_credentials")


def test_each_destination_opens_the_matching_store_type(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    for name in ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"):
        monkeypatch.setenv(name, "test")
    cluster = reader.parse(HEAD % "b, sftp://nas/~/b, s3://b1/etcd", tmp_path / "inventory.yaml")
    stores = open_backup_stores(cluster)
    assert [type(store) for store in stores] == [Folder, SftpFolder, Bucket]
    assert [store.url for store in stores] == [str(tmp_path / "b"), "sftp://nas/~/b", "s3://b1/etcd"]


def test_missing_credentials_of_all_stores_are_reported_together(tmp_path: Path) -> None:
    cluster = reader.parse(HEAD % "b, s3://b1/etcd, gs://b2/etcd", tmp_path / "inventory.yaml")
    with pytest.raises(UsageError, match=r"s3://b1.*; gs://b2") as caught:
        open_backup_stores(cluster)
    assert "AWS_ACCESS_KEY_ID" in caught.value.hint
    assert "gcloud" in caught.value.hint


@pytest.mark.parametrize(
    # What the user types, and the store that it names. A relative path starts at the inventory's folder.
    ("text", "where"),
    [
        ("x.db", "."),
        ("b/x.db", "b"),
        ("/x.db", "/"),
        ("sftp://nas/b/x.db", "sftp://nas/b"),
        ("s3://b1/x.db?region=a/b", "s3://b1?region=a/b"),
    ],
)
def test_backup_url_is_split_into_store_and_file_name(
    text: str, where: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    for name in ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"):
        monkeypatch.setenv(name, "test")
    store, name = open_backup_file(text, tmp_path / "inventory.yaml")
    assert name == "x.db"
    assert store.url == (where if "://" in where else str((tmp_path / where).resolve()))
    with pytest.raises(UsageError, match="has no file name"):
        open_backup_file("s3://b1/", tmp_path)


def test_unsupported_url_scheme_is_a_usage_error(tmp_path: Path) -> None:
    with pytest.raises(UsageError, match="ftp:// URLs are not supported"):
        open_backup_store("ftp://nas/x", tmp_path / "inventory.yaml")
