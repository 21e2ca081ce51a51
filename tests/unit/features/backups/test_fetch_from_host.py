"""Parse `--from NODE:NAME`, and fetch a backup that a node's timer has taken.

A *host copy* is data that stays on a node: a timer's backup, or a moved-aside data folder. `fetch(tmp_path, NAME)`
fetches `n1:NAME` from a host whose files are in `tmp_path`.
"""

from dataclasses import replace

import pytest

from etcdctl_remote.desired.inventory.model import BackupSpec
from etcdctl_remote.errors import Damaged, Failed, Refused, Unreachable, UsageError
from etcdctl_remote.features.backups.fetch_from_host import local_snapshot, parse_host_copy
from etcdctl_remote.features.backups.locations.folder import Folder
from etcdctl_remote.features.backups.locations.timer_folder import read_timer_folder
from etcdctl_remote.features.recovery.backup_checks import dangers
from etcdctl_remote.features.recovery.restore import accept
from tests.shells import runs
from tests.simulation.consent import unattended_consent
from tests.simulation.fake_hosts import cluster_spec, fake_session
from tests.simulation.host_copies import fetch, session_with_files
from tests.unit.features.backups.backup_files import flip_bit, put_backup, snapshot_bytes
from tests.unit.features.backups.stored.manifests import manifest


@pytest.fixture
def timer_folder(tmp_path):
    """Return the folder in which the timer of n1 keeps its backups."""
    return Folder(tmp_path / "timer")


def parse_source(text, tmp_path, **changes):
    cluster = replace(cluster_spec(), source=tmp_path / "inventory.yaml", **changes)
    return parse_host_copy(cluster, text, tmp_path, foreign=False)


@pytest.mark.parametrize("text", ["latest", "n1", "n9:a.db", "./n1:a.db", "at-10:00.db", "sftp://n1:22/a.db"])
def test_source_without_a_node_prefix_is_not_a_host_copy(text, tmp_path):
    """The inventory has only the nodes n1 to n3."""
    assert parse_source(text, tmp_path) is None


def test_an_existing_file_or_a_url_is_not_taken_for_a_host_copy(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "kept").mkdir()
    backup = BackupSpec(to=("kept",))
    # Each name means a host copy until a file of that name exists here, or in the backup location.
    for file in (tmp_path / "n1:a.db", tmp_path / "kept/n1:b.db"):
        assert parse_source(file.name, tmp_path, backup=backup).name == file.name
        file.touch()
        assert parse_source(file.name, tmp_path, backup=backup) is None
    # A URL stays a URL, even if a node is named like its scheme.
    node = replace(cluster_spec().nodes[0], name="s3")
    assert parse_source("s3://bucket/a.db", tmp_path, nodes=(node,)) is None


@pytest.mark.parametrize("name", ["", "../member", "/var/lib/etcd.old", "moved-aside.*", "a\nb", "x" * 300])
def test_a_name_that_no_copy_can_have_is_refused_before_any_connection(name, tmp_path):
    with pytest.raises(UsageError, match="expected only the name"):
        parse_source(f"n1:{name}", tmp_path)


def test_a_path_on_a_host_gets_the_advice_to_copy_the_file_here(tmp_path):
    with pytest.raises(UsageError) as error:
        parse_source("n1:/root/snap.db", tmp_path)
    assert "copy it to this computer" in error.value.hint


@runs("backups/sizes", "backups/send")
def test_a_timers_backup_comes_with_its_manifest_and_is_confirmed_as_unsigned(tmp_path, timer_folder):
    stored = put_backup(timer_folder, manifest(drilled=None))
    fetched = fetch(tmp_path, stored.name)
    assert (fetched.manifest, fetched.path.read_bytes()) == (stored, snapshot_bytes(stored))
    unsigned = f"the origin of n1:{stored.name} is not verified (it is not signed)"
    _, danger = dangers(cluster_spec(), fetched)
    assert (danger.code, unsigned in danger) == ("unverified-backup", True)


def test_a_damaged_backup_is_refused_and_a_damaged_manifest_is_not_needed(tmp_path, timer_folder):
    stored = put_backup(timer_folder, manifest())
    (timer_folder.path / f"{stored.name}.json").write_text("{")
    assert fetch(tmp_path, stored.name).doubt == "it has no manifest"
    flip_bit(timer_folder.path / stored.name)
    with pytest.raises(Damaged):
        fetch(tmp_path, stored.name)


def test_an_unknown_name_lists_what_the_host_has(tmp_path, timer_folder):
    stored = put_backup(timer_folder, manifest())
    (tmp_path / "etcd.20270101T000000/member/snap").mkdir(parents=True)
    with pytest.raises(UsageError, match=r"n1 has no copy named \.\.;") as caught:
        fetch(tmp_path, "..")
    assert caught.value.hosts == {
        "backups of its timer": f"n1:{stored.name}",
        "moved-aside folders": "n1:etcd.20270101T000000",
    }


def test_a_file_that_became_a_link_after_the_listing_is_not_followed(tmp_path, timer_folder):
    stored = put_backup(timer_folder, manifest())
    listed = read_timer_folder(session_with_files(tmp_path).fleet.hosts["n1"], str(timer_folder.path))
    (timer_folder.path / stored.name).rename(tmp_path / "elsewhere")
    (timer_folder.path / stored.name).symlink_to(tmp_path / "elsewhere")
    with pytest.raises(Failed, match=f"n1: .*/{stored.name} cannot be read"):
        listed.get(stored.name, tmp_path / "fetched", lambda size: None)
    assert not (tmp_path / "fetched").exists()


def test_an_unreachable_host_says_why(tmp_path):
    session = fake_session(unreachable={"n1": Unreachable("n1: no route")})
    with pytest.raises(Unreachable, match="n1: no route; nothing was changed"):
        local_snapshot(session, parse_source("n1:a.db", tmp_path))


def test_a_computer_without_certificates_makes_no_new_ca_while_a_location_has_them(tmp_path):
    (tmp_path / "kept").mkdir()
    (tmp_path / "kept/demo-20270101T000000Z.db.pki.age").touch()  # an archive of certificates
    cluster = replace(cluster_spec(), source=tmp_path / "inventory.yaml", backup=BackupSpec(to=("kept",)))
    with pytest.raises(Refused, match=r"no certificates of demo on this computer or next to n1:a\.db"):
        accept(cluster, parse_source("n1:a.db", tmp_path), unattended_consent([]))
