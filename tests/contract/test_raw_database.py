"""A member's raw database file is used when no snapshot is left. A real etcd restores it, or it is found to be torn.

A file is *torn* if it was copied while etcd wrote to it, so that its pages are from different moments.
"""

import http.client
import json
from base64 import b64encode
from pathlib import Path

import pytest

from etcdctl_remote.errors import Damaged, UsageError
from etcdctl_remote.features.backups.fetch import FetchedBackup, Fetcher, locate_backup
from etcdctl_remote.features.backups.locations.folder import Folder
from etcdctl_remote.features.backups.trial_member import Unrestorable, drill_locally
from tests.contract.plain_member import running_etcd, wait_for_leader
from tests.lab.fixture_types import NEWEST, Release
from tests.simulation.fake_hosts import cluster_spec
from tests.waiting import PATIENCE

pytestmark = [pytest.mark.contract, pytest.mark.slow]

KEYS = 300
TEAR_OFFSET = 50 * 4096
"""The offset at which a torn file changes from one copy to the other. Both have about 100 pages in use."""


def write(client: str, value: str) -> None:
    """Rewrite all keys with this value, which allocates new pages."""
    connection = http.client.HTTPConnection(client, timeout=PATIENCE)
    for number in range(KEYS):
        pair = {"key": f"k{number}".encode(), "value": (value * 1000).encode()}
        body = json.dumps({name: b64encode(text).decode() for name, text in pair.items()})
        connection.request("POST", "/v3/kv/put", body)
        assert "revision" in connection.getresponse().read().decode()


def test_raw_database_file_is_restored_when_intact_and_refused_when_torn(
    programs: Release, tmp_path: Path
) -> None:
    release = programs(NEWEST)
    data = tmp_path / "data"
    spool = tmp_path / "spool"
    for folder in (data, spool, tmp_path / "drills"):
        folder.mkdir(mode=0o700)

    # Keep the database file as it is after a first run of etcd, and after a second.
    copies = []
    for value in "ab":
        with running_etcd(release, data) as (process, client):
            assert wait_for_leader(process, client)
            write(client, value)
            process.terminate()
            process.wait()
        copies.append((data / "member/snap/db").read_bytes())
    early, late = copies

    def fetch(path: Path) -> FetchedBackup:
        """Fetch the path into `spool`, as a task does when the operator names it as the backup."""
        stores, name = locate_backup(cluster_spec(), str(path))
        return Fetcher(cluster_spec(), stores, spool).take(name)

    # A data directory is refused, but its database file is restored.
    with pytest.raises(UsageError, match="is a folder") as caught:
        fetch(data)
    assert f"`salvage --from {data} --out saved.db`" in caught.value.hint

    backup = fetch(data / "member/snap/db")
    assert backup.raw
    content = drill_locally(release, backup.path, tmp_path / "drills").content
    # Each key was written twice, from revision 1.
    assert (content.keys, content.revision) == (KEYS, 2 * KEYS + 1)
    assert (data / "member/snap/db").read_bytes() == late, "the file itself stays as it is"

    # A file with parts of both copies cannot be restored.
    backup.path.unlink()
    (tmp_path / "torn").mkdir()
    (tmp_path / "torn/db").write_bytes(late[:TEAR_OFFSET] + early[TEAR_OFFSET:])
    with pytest.raises(Unrestorable, match=r"db cannot be restored \(this computer\): \S+"):
        drill_locally(release, fetch(tmp_path / "torn/db").path, tmp_path / "drills")

    # A file that is no database at all is refused at once.
    (tmp_path / "torn/none").write_bytes(b"\1" * 4096)
    with pytest.raises(Damaged, match="not a complete snapshot"):
        Fetcher(cluster_spec(), [Folder(tmp_path / "torn")], spool).take("none")
