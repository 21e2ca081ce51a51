"""Each kind of backup location is parsed, and an invalid one is refused with the expected form.

A location is a local folder, or the URL of a store: SFTP, S3, Google Cloud Storage (gs) or Azure (az). A `StoreAddress`
has the scheme, the server or bucket, and the path. `check_location` returns valid text unchanged.
"""

import pytest

from etcdctl_remote.desired.inventory.backup_locations import (
    StoreAddress,
    check_location,
    copy_command,
    parse,
)


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("sftp://nas/srv/etcd", StoreAddress("sftp", "nas", "/srv/etcd")),
        (
            "sftp://ops@nas.example:2222/~/a%20b",
            StoreAddress("sftp", "nas.example", "/~/a b", user="ops", port=2222),
        ),
        ("sftp://[fd00::1]:22/x", StoreAddress("sftp", "fd00::1", "/x", user=None, port=22)),
        ("s3://bucket", StoreAddress("s3", "bucket", "")),
        ("S3://bucket/a/b/", StoreAddress("s3", "bucket", "a/b")),
        ("gs://bucket/a", StoreAddress("gs", "bucket", "a")),
        ("az://container/a", StoreAddress("az", "container", "a")),
        (
            "s3://b1/p?endpoint=https://minio:9000&region=eu-1",
            StoreAddress("s3", "b1", "p", options={"endpoint": "https://minio:9000", "region": "eu-1"}),
        ),
    ],
)
def test_backup_url_is_parsed_into_its_parts(text: str, expected: StoreAddress) -> None:
    assert parse(text) == expected
    assert check_location(text) == text


@pytest.mark.parametrize("text", ["backups", "../b", "/srv/etcd backups", "~/b", "C", "a/b:c"])
def test_a_folder_is_left_as_it_is(text: str) -> None:
    assert check_location(text) == text


@pytest.mark.parametrize(
    ("text", "message"),
    [
        (
            "ftp://h/x",
            "ftp:// URLs are not supported; expected a folder, sftp://.*s3://.*gs://.*az://",
        ),
        ("https://h/x", "https:// URLs are not supported"),
        ("nas:/srv/etcd", "uses scp syntax; expected sftp://nas/srv/etcd"),
        ("ops@nas:etcd", "uses scp syntax; expected sftp://ops@nas/~/etcd"),
        ("s3:/b/etcd", "is missing a slash; expected s3://bucket/prefix"),
        ("", "not a backup location"),
        ("sftp://nas", "does not name a folder"),
        ("sftp:///srv", "does not name a server"),
        ("sftp://-oProxyCommand=x/srv", "does not name a server"),  # ssh would take this server for an option
        ("sftp://nas:x/srv", "is not a valid URL"),
        ("s3:///x", "does not name a bucket"),
        ("s3://b@c/x", "does not name a bucket"),
        ("gs://b/x?region=a", "`region` after the `\\?` of gs://…; expected no options"),
        ("s3://b/x?endpoint=minio", "the endpoint 'minio' is not a valid URL; expected https://host"),
    ],
)
def test_invalid_backup_url_is_refused(text: str, message: str) -> None:
    with pytest.raises(ValueError, match=message):
        check_location(text)


@pytest.mark.parametrize(
    "text", ["sftp://ops:hunter2@nas/x", "s3://AKIA:hunter2@b/x", "s3://b/x?key=hunter2"]
)
def test_secrets_are_refused_and_not_repeated(text: str) -> None:
    """Inventories are committed to repositories, and messages end up in logs."""
    with pytest.raises(ValueError, match="expected") as caught:
        check_location(text)
    assert "hunter2" not in str(caught.value)


@pytest.mark.parametrize(
    ("address", "command"),
    [
        ("sftp://ops@nas:2222/srv/etcd/", "scp -P 2222 ops@nas:/srv/etcd/x.age ."),
        ("sftp://nas/~/my%20backups", "scp 'nas:my backups/x.age' ."),
        ("s3://bucket", "aws s3 cp s3://bucket/x.age ."),
        (
            "s3://bucket/etcd?endpoint=https://minio:9000&region=eu-1",
            "aws s3 cp s3://bucket/etcd/x.age . --endpoint-url https://minio:9000 --region eu-1",
        ),
        ("gs://bucket/etcd", "gcloud storage cp gs://bucket/etcd/x.age ."),
        (
            "az://box/etcd",
            "az storage blob download -c box -n etcd/x.age -f x.age --account-name "
            '"$AZURE_STORAGE_ACCOUNT_NAME"',
        ),
    ],
)
def test_each_destination_type_has_a_manual_copy_command(address: str, command: str) -> None:
    """With this command, an operator fetches the backup x.age without our program."""
    assert copy_command(address, "x.age") == command
