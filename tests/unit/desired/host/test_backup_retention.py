"""Which backups the nodes' backup script keeps, also after a killed run.

A backup is a `.db` file with a *manifest*, `.db.json`. Most tests load only the script's functions into a real shell,
set the variables that these read, and call one of them.
"""

import hashlib
import os
import shutil
import subprocess
from collections.abc import Sequence
from datetime import timedelta
from pathlib import Path

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from etcdctl_remote.desired.host.schedule import Schedule
from tests.unit.desired.host.backup_script import (
    IN_EVERY_SHELL,
    NOW,
    SHELLS,
    STATUS_OUTPUT,
    script_functions,
    sh,
    whole_script,
)


def create_backup(folder: Path, hours: float, size: int = 100, manifest: str = ".json") -> Path:
    """Create a backup that was taken this many hours ago."""
    path = folder / f"demo-{NOW - timedelta(hours=hours):%Y%m%dT%H%M%SZ}.db"
    path.write_bytes(b"x" * size)
    path.with_name(path.name + manifest).write_text("{}")
    return path


def file_names(folder: Path) -> set[str]:
    return {path.name for path in folder.iterdir()}


@pytest.mark.slow
@settings(max_examples=40, suppress_health_check=[HealthCheck.function_scoped_fixture])
@given(
    # The other backups: each one's age in hours, and its size.
    others=st.dictionaries(st.integers(-50, 1500), st.integers(1, 300), max_size=8),
    keep=st.integers(1, 5),
    days=st.integers(1, 60),
    max_size=st.integers(50, 1500),
    free=st.integers(-200, 1500),
)
def test_prune_keeps_the_newest_and_limits_by_count_size_and_age(
    tmp_path: Path, others: dict[int, int], keep: int, days: int, max_size: int, free: int
) -> None:
    folder = tmp_path / "backups"
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir()
    saved = create_backup(folder, hours=0)
    ours = {create_backup(folder, hours, size): (hours, size) for hours, size in others.items() if hours}
    # Files that must stay. The last has our name, but no manifest.
    strangers = {
        "notes.txt",
        "other-20200101T000000Z.db",
        "other-20200101T000000Z.db.json",
        "demo-20200101T000000Z.db",
    }
    for name in strangers:
        (folder / name).write_text("theirs")

    # `prune NEWEST NEXT_SIZE` removes backups. `room`, which prints the free bytes, is replaced.
    script = script_functions(keep=keep, days=days, max_size=max_size)
    sh(SHELLS[0], f"{script}folder={folder}\nroom() {{ echo {free}; }}\nprune {saved} 120")

    # The newest backup takes 100 bytes, and the next one will need 120.
    total = 100
    kept = {saved}
    used = 100 + sum(size for _, size in ours.values())
    room = min(max_size, free + used - 120)
    newest_first = sorted(ours, key=ours.get)
    for path in newest_first:
        hours, size = ours[path]
        total += size
        if len(kept) < keep and total <= room and hours <= days * 24:
            kept.add(path)
    assert file_names(folder) == strangers | {path.name + end for path in kept for end in ("", ".json")}


@IN_EVERY_SHELL
@pytest.mark.parametrize(
    # `keys_before` is the number of keys in the last backup, which is of the cluster a1 at revision 300.
    # `id_revision_keys` describes the cluster now. None and '' mean that the keys were not counted.
    ("keys_before", "id_revision_keys", "lost"),
    [
        pytest.param(200, "a1 301 100", False, id="half of the keys are left"),
        pytest.param(200, "a1 301 99", True, id="fewer than half are left"),
        pytest.param(19, "a1 301 1", False, id="few keys"),  # fewer than 20 keys are too few to judge
        pytest.param(1, "a1 301 0", True, id="no key is left"),
        pytest.param(5, "a1 299 5", True, id="lower revision"),
        pytest.param(5, "b2 299 5", False, id="lower revision of another cluster"),
        pytest.param(200, "a1 '' ''", True, id="counted only before"),
        pytest.param(None, "a1 301 200", True, id="counted only now"),
        pytest.param(None, "a1 '' ''", False, id="never counted"),
    ],
)
def test_a_loss_is_a_lower_revision_or_half_the_keys_or_a_count_on_one_side_only(
    shell, tmp_path, keys_before, id_revision_keys, lost
):
    counted = f'{{"revision": 300, "keys": {keys_before}}}' if keys_before else "null"
    (tmp_path / "db.json").write_text(f' "cluster_id": "a1",\n "counted": {counted},\n')
    # A count on one side only is a loss only if the next backup still fits (`room` >= `need`). Here it does.
    script = f"{script_functions()}folder={tmp_path}\nneed=0\nroom() {{ echo 0; }}\n"
    script += f"if lost_since {tmp_path}/db {id_revision_keys}; then echo True; else echo False; fi"
    assert sh(shell, script) == [str(lost)]


@pytest.mark.parametrize(("days", "stays"), [(30, True), (31, False)])
def test_the_last_backup_before_a_loss_outlives_every_limit_for_30_days(tmp_path, days, stays):
    newest = create_backup(tmp_path, hours=0)
    full = create_backup(tmp_path, hours=1000)  # taken before the loss
    # The file `.keep` protects that backup. Its modification time says when the loss was noticed.
    mark = Path(f"{full}.keep")
    mark.touch()
    os.utime(mark, (0, (NOW - timedelta(days=days)).timestamp()))
    sh(SHELLS[0], f"{script_functions(keep=1, days=1, max_size=1)}folder={tmp_path}\nprune {newest} 120")
    assert (full.exists(), mark.exists()) == (stays, stays)


FAKE_ETCDCTL = """#!/bin/sh
# etcdctl.sh: a cluster that n{leader} leads, whose member here is n1; it saves nothing
case $* in
  *status*) cat <<'END'
{status}END
  ;;
  *member*) printf '"ID" : %s\\n"Name" : "%s"\\n' 1 n1 2 n2 ;;
  *save*) echo "Error: it is asked" >&2; exit 1 ;;
esac
"""


@IN_EVERY_SHELL
@pytest.mark.parametrize(
    # In this firing the follower has the turn. If that is n1, it asks for a snapshot, which FAKE_ETCDCTL refuses.
    ("leader", "message"),
    [(1, "it is the turn of n2"), (2, "no snapshot: it is asked")],
    ids=["n2", "n1"],
)
def test_every_timer_run_prunes_old_and_oversized_backups(
    shell: Sequence[str], tmp_path: Path, leader: int, message: str
) -> None:
    folder = tmp_path / "backups"
    bin = tmp_path / "bin"
    folder.mkdir()
    bin.mkdir()
    newest, _too_much, _too_old = (create_backup(folder, hours, size=20000) for hours in (1, 2, 2000))

    # n1 and n2 are healthy, and the disk has 50,000 bytes.
    status = "".join(
        STATUS_OUTPUT.format(id=id, leader=leader, learner="false", index=9, applied=9) for id in (1, 2)
    )
    (bin / "etcdctl.sh").write_text(FAKE_ETCDCTL.format(leader=leader, status=status))
    (bin / "etcdctl.sh").chmod(0o755)
    # A stand-in for `df`: a heading, then the disk's size (0, so nothing is reserved) and its free bytes.
    df = f"df() {{ echo head; echo 0 $((50000 - $(cat {folder}/*.db | wc -c))); }}"

    # The whole script runs, with the test's folders and clock.
    script = whole_script(Schedule(("n1", "n2", "n3"), every=timedelta(hours=1)))
    for variable, on_node, here in (
        ("folder", "/var/backups/etcd-demo", folder),
        ("bin", "/usr/local/bin", bin),
    ):
        assert f"{variable}={on_node}" in script
        script = script.replace(f"{variable}={on_node}", f"{variable}={here}")
    script = script.replace("now=$(date +%s)", f"now={NOW.timestamp():.0f}")
    process = subprocess.run([*shell, "-c", f"{df}\n{script}"], capture_output=True, text=True, check=False)

    assert message in process.stdout + process.stderr
    assert {name for name in file_names(folder) if name.endswith(".db")} == {newest.name}


@pytest.mark.parametrize(
    # `files` are the endings that the killed run has left after the backup's name. `whole`: the backup is complete.
    ("files", "whole"),
    [
        pytest.param([".part.part"], False, id="while etcdctl downloads"),
        pytest.param([".part"], False, id="after the download"),
        pytest.param([".part", ".json.part"], False, id="after writing the manifest"),
        pytest.param(["", ".json.part"], True, id="between the two renames"),
        pytest.param(["", ".json"], True, id="after the renames"),
    ],
)
def test_backup_of_a_killed_run_is_completed_or_removed(
    tmp_path: Path, files: list[str], whole: bool
) -> None:
    name = "demo-20261121T050000Z.db"
    for end in files:
        (tmp_path / f"{name}{end}").write_text("{}")
    (tmp_path / "theirs.db.part").write_text("")
    sh(SHELLS[0], f"{script_functions()}folder={tmp_path}\ntidy")  # `tidy` cleans up after a killed run
    assert file_names(tmp_path) == {"theirs.db.part"} | ({name, f"{name}.json"} if whole else set())


@IN_EVERY_SHELL
def test_snapshot_is_valid_only_with_a_matching_trailing_checksum(
    shell: Sequence[str], tmp_path: Path
) -> None:
    pages = bytes(range(256)) * 8
    good = pages + hashlib.sha256(pages).digest()
    flipped = bytes([good[0] ^ 1]) + good[1:]
    # This checksum is right, but the size before it is no multiple of 512.
    wrong_size = pages[:-1] + hashlib.sha256(pages[:-1]).digest()
    # `sound` checks a snapshot's size and checksum. Only the first content is valid.
    verdicts = []
    for content in (good, flipped, good[:-512], good[:-1], b"", wrong_size):
        (tmp_path / "db").write_bytes(content)
        verdicts += sh(shell, f"{script_functions()}if sound {tmp_path}/db; then echo yes; else echo no; fi")
    assert verdicts == ["yes", *["no"] * 5]
