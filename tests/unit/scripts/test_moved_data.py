"""Data that was moved aside is found, and moved back."""

from __future__ import annotations

import pytest

from tests.shells import runs

DATE = "20261121T062927"


def member(place):
    (place / "member/wal").mkdir(parents=True)
    (place / "etcdctl-remote.identity").write_text("whose\n")
    return place


@runs("data/moved", "data/move_back")
@pytest.mark.parametrize("aside", [f"etcd.{DATE}", f"etcd/moved-aside.{DATE}"])
def test_data_comes_back_once_and_that_of_a_restore_is_not_listed(host, tmp_path, aside):
    host.add("systemctl", "echo inactive")
    data = tmp_path / "etcd"
    (member(tmp_path / aside) / "moved-aside.20200101T000000/member/wal").mkdir(parents=True)
    assert host.run("data/moved", data, "")[1] == f"{DATE} whose\n"
    for _ in range(2):
        assert host.run("data/move_back", data, DATE)[0] == 0
    (data / "moved-aside.20200101T000000/whole").touch()
    assert (data / "member/wal").is_dir()
    assert not (tmp_path / aside).exists()
    assert host.run("data/moved", data, "")[1] == ""


@runs("data/move_back.owner")
def test_another_file_of_the_same_name_stays_aside(host, tmp_path):
    aside = member(tmp_path / f"etcd/moved-aside.{DATE}")
    (aside / "notes").write_text("old")
    (aside.parent / "notes").write_text("new")
    assert host.run("data/move_back.owner", aside)[0] == 0
    assert (aside.parent / "member/wal").is_dir()
    assert [(folder / "notes").read_text() for folder in (aside, aside.parent)] == ["old", "new"]


@runs("data/move_back")
@pytest.mark.parametrize("aside", [f"etcd.{DATE}", f"etcd/moved-aside.{DATE}"])
@pytest.mark.parametrize(("state", "code"), [("inactive", 1), ("active", 73)])
def test_data_in_place_is_never_replaced(host, tmp_path, aside, state, code):
    host.add("systemctl", f"echo {state}")
    (member(tmp_path / "etcd") / "member/newer").touch()
    member(tmp_path / aside)
    assert host.run("data/move_back", tmp_path / "etcd", DATE)[0] == code
    assert (tmp_path / "etcd/member/newer").exists()
    assert (tmp_path / aside / "member/wal").is_dir()
