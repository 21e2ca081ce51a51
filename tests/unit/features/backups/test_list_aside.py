"""The folders of old data are found wherever a task, or its advice, has moved them.

The data directory is `etcd`, and `log` is the separate directory of the write-ahead log, if there is one. Old data lies
beside them (`etcd.DATE`), or in them (`etcd/moved-aside.DATE`).
"""

import os

import pytest

from etcdctl_remote.features.backups.host_copies import parse_folders
from tests.shells import runs

DATE = "20270101T000000"
LATER = "20270202T000000"


def touch_files(root, *files):
    for name in files:
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).touch()


def list_folders(host, root, wal=""):
    data_dir = str(root / "etcd")
    wal_dir = str(root / wal) if wal else ""
    code, text, *_ = host.run("backups/list_aside", data_dir, wal_dir)
    assert code == 0
    return parse_folders("n1", text, data_dir, wal_dir)


@runs("backups/list_aside")
@pytest.mark.parametrize(
    # Where the old data is, where its log is, and the name under which they are listed.
    ("member", "log", "name"),
    [
        (f"etcd.{DATE}/member", f"log.{DATE}", f"etcd.{DATE}"),
        (f"etcd.{DATE}/member", f"log/moved-aside.{DATE}", f"etcd.{DATE}"),
        (f"etcd/moved-aside.{DATE}/member", f"log.{DATE}", f"moved-aside.{DATE}"),
        (f"etcd.{LATER}/moved-aside.{DATE}/member", f"log.{LATER}/moved-aside.{DATE}", f"moved-aside.{DATE}"),
        ("etcd/moved-aside.first-start", "log/moved-aside.first-start", "moved-aside.first-start"),
    ],
)
def test_a_folder_is_found_with_its_own_log_and_never_with_the_one_in_use(host, tmp_path, member, log, name):
    touch_files(tmp_path, "etcd/member/snap/db", "log/wal/0.wal", f"{member}/snap/db")
    assert [(str(folder), folder.wal) for folder in list_folders(host, tmp_path, "log")] == [
        (f"n1:{name}", "")
    ]
    touch_files(tmp_path, f"{log}/wal/0.wal")
    assert [folder.wal for folder in list_folders(host, tmp_path, "log")] == [str(tmp_path / log)]


@runs("backups/list_aside")
def test_the_newest_folder_comes_first_and_a_folder_without_data_is_left_out(host, tmp_path):
    # Besides these two, one folder has no database, and one has a line break in its name.
    undone = f"etcd/moved-aside.{DATE}-undone/member/snap/db"
    older = f"etcd.{LATER}/member/snap/db"
    touch_files(
        tmp_path, undone, older, f"etcd/moved-aside.{DATE}/whole", "etcd/moved-aside.a\nb/member/snap/db"
    )
    # The time of the database counts, not the date in the name.
    os.utime(tmp_path / older, (1000, 1000))
    first, second = list_folders(host, tmp_path)
    assert (first.name, second.name) == (f"moved-aside.{DATE}-undone", f"etcd.{LATER}")
    assert second.written.timestamp() == 1000


@runs("backups/list_aside")
def test_another_directory_is_listed_unless_it_is_gone_or_is_the_data_directory(host, tmp_path):
    touch_files(tmp_path, "etcd/member/snap/db", "other/member/snap/db")
    os.utime(tmp_path / "other/member/snap/db", (1000, 1000))
    (tmp_path / "link").symlink_to("etcd")
    others = (str(tmp_path / name) for name in ("gone", "link", "other"))
    _, text, *_ = host.run("backups/list_aside", str(tmp_path / "etcd"), "", *others)
    assert text == f"{tmp_path}/other\t1000\t\n"


@pytest.mark.parametrize(
    "row",
    [
        "/etc/ssh\t1\t",
        "/data/moved-aside.x/../../etc\t1\t",
        "/data/moved-aside.`x`\t1\t",
        "/data/moved-aside.x\t1\t/etc/ssh",
    ],
)
def test_a_host_cannot_name_another_path(row):
    # A row is FOLDER, its Unix time and its log's folder, with tabs between. The second row has an impossible time.
    folders = parse_folders("n1", f"{row}\n/data/moved-aside.old\t{'9' * 30}\t\n", "/data", "/log")
    assert [(folder.path, folder.written) for folder in folders] == [("/data/moved-aside.old", None)]
