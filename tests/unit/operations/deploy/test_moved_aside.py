"""What earlier days left behind is told where somebody looks: with the room it takes, and the way out."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import pytest

from etcdctl_remote.backups.folder import Folder
from etcdctl_remote.desired.inventory.model import BackupSpec
from etcdctl_remote.errors import Failed
from etcdctl_remote.observed.state import ClusterState
from etcdctl_remote.operations.deploy import moved_aside
from etcdctl_remote.operations.status.status import status
from tests.shells import runs
from tests.unit.backups.stored import manifest, store
from tests.unit.operations.here import Canned, Local, cluster, said, session

UNIT = "\n@@told\ndata=/var/lib/etcd\nwal=\nconfig=/etc/etcd\n@@end\n"


@runs("data/old_leftovers")
def test_what_lies_beside_the_data(tmp_path: Path) -> None:
    """What tasks moved aside, and what a restore prepared; never the member's own, nor another's files."""
    for name in ("member", "moved-aside.20261220T101500", "restored", "lost+found"):
        (tmp_path / name / "snap").mkdir(parents=True)
        (tmp_path / name / "snap/db").write_bytes(bytes(100_000))
    (tmp_path / "moved-aside.txt").touch()
    (tmp_path / "moved-aside.$(reboot)").mkdir()
    host = session(Local("n1")).fleet.hosts["n1"]
    places = str(tmp_path), str(tmp_path / "no wal")
    assert moved_aside.look(host, places) == {}, "what was moved aside just now may be wanted back"
    found = moved_aside.look(host, places, days=0)
    assert set(found) == {f"{tmp_path}/moved-aside.20261220T101500", f"{tmp_path}/restored"}
    assert all(100_000 <= taken < 130_000 for taken in found.values())
    host = session(Canned("n1", {"look for": said("du: cannot\n")})).fleet.hosts["n1"]
    with pytest.raises(Failed, match="was not understood"):
        moved_aside.look(host, ("/var/lib/etcd",))


def test_room_is_told_once_for_all_nodes() -> None:
    """And once for each kind of place, with what makes room: by name, as younger ones lie beside."""
    aside = {f"/data/moved-aside.{day}": 1 << 20 for day in (1, 2)}
    moved, prepared = moved_aside.advise({"n1": aside, "n2": aside, "n3": {"/data/restored": 1024}})
    assert moved.startswith("2 MiB on n1, 2 MiB on n2: data that was moved aside over a week ago")
    assert "`sudo rm -r /data/moved-aside.1 /data/moved-aside.2` there" in moved
    assert prepared.startswith("1 KiB on n3: data that was made ready by a restore")
    assert list(moved_aside.advise({"n1": {}, "n2": {}})) == []


@pytest.mark.parametrize("serves", [True, False])
def test_status_tells_of_it(monkeypatch: pytest.MonkeyPatch, serves: bool) -> None:
    """A host that does not tell spoils nothing. Without a quorum it may be all that is left: nobody is to remove it."""
    monkeypatch.setattr(ClusterState, "has_quorum", serves)
    beside = said("2048\t/var/lib/etcd/moved-aside.20261220T101500\n")
    hosts = (
        Canned("n1", {"observe": said(UNIT), "look for what was moved aside": beside}),
        Canned("n2", {"observe": said(UNIT), "look for what was moved aside": said(exit=1)}),
    )
    advice = status(session(*hosts, spec=cluster(2))).advice
    assert any(line.startswith("2 MiB on n1: data") for line in advice) is serves


def test_blank_hosts_of_a_cluster_with_backups(tmp_path: Path) -> None:
    """`deploy` is not the first thing that is advised; no store elsewhere is asked, and a silent one is passed over."""
    blank = Canned("n1", {"observe": said("\n@@data\nabsent\n@@end\n")})
    places = ("s3://bucket/etcd", str(tmp_path / "not mounted/backups"), str(tmp_path / "backups"))
    spec = replace(cluster(1), backup=BackupSpec(to=places))
    assert not any("restore" in line for line in status(session(blank, spec=spec)).advice)
    store(Folder(tmp_path / "backups"), manifest())
    first = status(session(blank, spec=spec)).advice[0]
    assert f"{tmp_path}/backups has backups of demo, the newest of 2026-12-20 10:15 UTC: `restore" in first
