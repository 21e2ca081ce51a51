"""The first script that runs on a host, which finds out which cluster it belongs to.

A host shows its owner by the cluster token in its unit, and by the cluster's name in the marker, the file `member`.
"""

import pytest

from etcdctl_remote.desired.host.identity import Identity
from etcdctl_remote.desired.layout import Layout
from etcdctl_remote.engine.connect.ownership_checks import shows_owner
from tests.shells import runs


@pytest.fixture
def run_script(host, tmp_path):
    """Set up the files of a member, and return a function that runs the script and returns its output."""
    unit = "ExecStart=/bin/etcd \\\n  --initial-cluster-token=demo-1 \\\n# --initial-cluster-token=old\n"
    (tmp_path / "unit").write_text(unit)
    (tmp_path / "member").write_bytes(
        Identity(cluster="demo", cluster_id="a", member_id="b", name="n1").encode()
    )
    host.path = str(host.folder)  # it needs no program
    (tmp_path / "release").mkdir()
    (tmp_path / "release/etcd").touch()
    (tmp_path / "etcd").symlink_to("release/etcd")
    (tmp_path / "restore").write_text("20260101T000000 restore done\n")
    # The paths of the binaries, the config, the data, the log, the certificates, the marker, the unit, the releases
    # and our own records.
    layout = (tmp_path, tmp_path, "", "", Layout.CURRENT, "member", tmp_path / "unit", "", tmp_path)
    # The notes of a member change and of a restore, and the release to which `etcd` must link.
    own_arguments = (tmp_path / "member-change", tmp_path / "restore", tmp_path / "release")
    return lambda: host.run("observe/owner", *layout, *own_arguments).stdout


@runs("observe/owner")
def test_a_member_shows_its_token_and_its_cluster(run_script):
    output = run_script()
    assert shows_owner(output, "demo", "demo-1")
    assert not shows_owner(output, "demo", "old")
    assert not shows_owner(output, "other", "demo-1")


@runs("observe/owner")
@pytest.mark.parametrize("file", ["unit", "member"])
def test_a_later_token_or_a_damaged_marker_proves_nothing(run_script, tmp_path, file):
    path = tmp_path / file
    path.write_text(f"{path.read_text()}--initial-cluster-token=other\n")
    assert not shows_owner(run_script(), "demo", "demo-1")


@runs("observe/owner")
@pytest.mark.parametrize("missing", ["unit", "member"])
def test_an_incomplete_installation_shows_nothing(run_script, tmp_path, missing):
    (tmp_path / missing).unlink()
    assert run_script() == ""


@runs("observe/owner")
@pytest.mark.parametrize("trace", ["adoption/staged.service", "member-change", "restore", "etcd"])
def test_an_unfinished_change_shows_nothing(run_script, tmp_path, trace):
    (tmp_path / "adoption").mkdir()
    (tmp_path / trace).unlink(missing_ok=True)
    # For `restore`, this text lacks the word `done`. For `etcd`, a plain file replaces the link to the release.
    # The other two files count by their existence.
    (tmp_path / trace).write_text("20260101T000000 restore undone=1f\n")
    assert run_script() == ""
