"""Data that was moved aside is found, and moved back.

A data directory `etcd` is renamed to `etcd.DATE`. If it has to stay, etcd's files go into `etcd/moved-aside.DATE` instead.

The fixture `host` is this machine. `host.add(name, code)` puts a fake program first in PATH, and `host.calls` lists the
calls of all fakes. `host.run(script, *arguments)` runs a script, and returns its exit code, stdout and stderr.
"""

import pytest

from etcdctl_remote.plan.steps.data import IN_USE
from tests.shells import runs

DATE = "20261121T062927"


def make_member_data(place):
    (place / "member/wal").mkdir(parents=True)
    (place / "etcdctl-remote.identity").write_text("whose\n")  # `deploy/moved` prints this after the date
    return place


@runs("deploy/moved", "data/move_back")
@pytest.mark.parametrize("aside", [f"etcd.{DATE}", f"etcd/moved-aside.{DATE}"])
def test_data_is_moved_back_once_and_data_kept_by_a_restore_is_not_listed(host, tmp_path, aside):
    host.add("systemctl", "echo inactive")
    data = tmp_path / "etcd"
    make_member_data(tmp_path / aside)
    (tmp_path / aside / "moved-aside.20200101T000000/member/wal").mkdir(parents=True)  # still older data
    assert host.run("deploy/moved", data, "").stdout == f"{DATE} whose\n"

    for _ in range(2):
        assert host.run("data/move_back", data, DATE).code == 0
    (data / "moved-aside.20200101T000000/whole").touch()  # marks data that a restore has kept
    assert (data / "member/wal").is_dir()
    assert not (tmp_path / aside).exists()
    assert host.run("deploy/moved", data, "").stdout == ""


@runs("data/move_back.owner")
def test_another_file_of_the_same_name_stays_aside(host, tmp_path):
    aside = make_member_data(tmp_path / f"etcd/moved-aside.{DATE}")
    (aside / "notes").write_text("old")
    (aside.parent / "notes").write_text("new")
    assert host.run("data/move_back.owner", aside).code == 0
    assert (aside.parent / "member/wal").is_dir()
    assert [(folder / "notes").read_text() for folder in (aside, aside.parent)] == ["old", "new"]


@runs("data/move_back")
@pytest.mark.parametrize("aside", [f"etcd.{DATE}", f"etcd/moved-aside.{DATE}"])
# Exit 1: the directory has data already.
@pytest.mark.parametrize(("state", "code"), [("inactive", 1), ("active", IN_USE)])
def test_data_in_place_is_never_replaced(host, tmp_path, aside, state, code):
    host.add("systemctl", f"echo {state}")
    (make_member_data(tmp_path / "etcd") / "member/newer").touch()
    make_member_data(tmp_path / aside)
    assert host.run("data/move_back", tmp_path / "etcd", DATE).code == code
    assert (tmp_path / "etcd/member/newer").exists()
    assert (tmp_path / aside / "member/wal").is_dir()


WAL_FILES = ["0000000000000000-0000000000000000.wal", "0000000000000001-0000000000000009.wal"]


def names(folder):
    return sorted(path.name for path in folder.iterdir())


@pytest.fixture
def home(host, tmp_path):
    """A data directory with an adopted `wal-dir`. Both also hold files that are not etcd's."""
    host.add("systemctl", "echo inactive")
    data = tmp_path / "etcd"
    for name in (
        ".bashrc",
        "default/member/snap/db",
        "member/snap/db",
        "wal/notes",
        *(f"wal/{each}" for each in WAL_FILES),
    ):
        (data / name).parent.mkdir(parents=True, exist_ok=True)
        (data / name).write_text("old")
    (data / "wal/wal").symlink_to(".")  # how an adoption makes the log reachable as wal/wal
    return data


@runs("data/move_aside", "data/move_back")
def test_only_etcds_files_move_aside_and_back(host, home):
    wal = home / "wal"
    aside = f"moved-aside.{DATE}"
    for place, holds in ((home, "member"), (wal, "wal")):
        # The directory, its new name, the place for etcd's files alone, no identity, and what the directory holds.
        assert host.run("data/move_aside", place, f"{place}.{DATE}", place / aside, "", holds).code == 0
    assert (names(home), names(wal)) == ([".bashrc", "default", aside, "wal"], [aside, "notes"])
    assert host.run("deploy/moved", home, wal).stdout.split() == [DATE]

    for place in (wal, home):
        assert host.run("data/move_back", place, DATE).code == 0
    assert names(home) == [".bashrc", "default", "member", "wal"]
    assert names(wal / "wal") == [*WAL_FILES, "notes", "wal"]


@runs("data/delete", "data/delete.owner")
def test_only_etcds_files_are_deleted(host, home):
    for place, holds in ((home, "member"), (home / "wal", "wal")):
        assert host.run("data/delete", place, holds).code == 0
    assert (names(home), names(home / "wal")) == ([".bashrc", "default", "wal"], ["notes"])


@runs("data/delete.owner")
def test_the_members_data_stays_until_its_old_copies_are_deleted(host, home):
    make_member_data(home / f"moved-aside.{DATE}")
    host.add("rm", 'case $3 in */moved-aside.*) exit 1 ;; esac; exec /bin/rm "$@"')  # fails for old copies
    assert host.run("data/delete.owner", home, "member").code == 1
    assert (home / "member").is_dir()


@runs()
@pytest.mark.parametrize("moves", range(8))
def test_an_adopted_log_comes_back_whole_wherever_a_swap_ended(host, home, tmp_path, moves):
    wal = home / "wal"
    (home / "etcdctl-remote.restored/member").mkdir(parents=True)
    (wal / "etcdctl-remote.restored/wal").mkdir(parents=True)
    (wal / "etcdctl-remote.restored/wal" / WAL_FILES[0]).write_text("new")
    # Both directories, the marker, the names for the old and for the restored data, and the identity's file.
    words = (home, wal, tmp_path / "member", "moved-aside.1", "moved-aside.2", tmp_path / "identity")

    # Only the first `moves` renames succeed. A whole swap needs seven.
    host.add("mv", f'[ "$(grep -c ^mv {host.folder}/calls)" -le {moves} ] && exec /bin/mv "$@"')
    assert (host.run("restore/swap", *words, "whose").code == 0) is (moves == 7)

    (host.folder / "mv").unlink()
    assert host.run("restore/put_back", *words).code == 0
    paths = (home / "member/snap/db", *wal.glob("wal/*.wal"), wal / "notes")
    assert [path.read_text() for path in paths] == ["old"] * 4
