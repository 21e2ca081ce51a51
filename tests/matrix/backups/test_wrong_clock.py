"""Faults that accumulate over years, on real nodes: damaged manifests, a damaged journal, dates from a wrong clock.

`clocks.run` runs a task on a computer whose clock is ahead by the given time, or behind if that is negative. The key `last`
shows which backup was restored.
"""

import re
from datetime import timedelta
from pathlib import Path

import pytest

from etcdctl_remote.features.lab.model import Lab
from etcdctl_remote.plan.journal_entries import journal_path
from tests import exit_codes
from tests.cluster import clocks, drive, saved_cluster

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]

HOUR = timedelta(hours=1)
YEAR = timedelta(days=365)
# For the journal: JSON that is no object, an entry with a wrong type, zero bytes, and UTF-16.
DAMAGED_LINES = (
    b'[1]\nnull\n{"run": 5, "event": "start"}\n' + b"\0" * 5000 + b"\n" + '{"run": "x"}\n'.encode("utf-16")
)


def write_and_back_up(lab: Lab, ahead: timedelta, value: str) -> str:
    """Write a value, take a backup with a clock that is `ahead`, and return the backup's name."""
    drive.put(lab.nodes[0], "last", value)
    done = clocks.run(lab, ahead, "backup", "-o", "json")
    assert done.code == 0, done
    assert ("date" in done.commands) == bool(ahead), done  # the warning about a wrong clock advises it
    return done.json()["name"]


def assert_clock_is_refused(lab: Lab, ahead: timedelta, *words: str) -> None:
    refused = clocks.run(lab, ahead, *words, "-o", "json")
    assert refused.code == exit_codes.REFUSED, refused
    assert list(refused.hosts) == ["n1", "n2", "n3"]
    assert "sudo timedatectl set-ntp true" in refused.commands


def test_newest_backup_is_found_despite_wrong_dates_and_damaged_files(lab3: Lab, tmp_path: Path) -> None:
    lab = lab3
    saved_cluster.restore(lab)
    store = tmp_path / "store"
    other_store = tmp_path / "other"
    keep = "{last: 1, hourly: 0, daily: 0, weekly: 0, monthly: 0}"
    drive.edit(lab, backup=f"{{to: [{store}, {other_store}], keep: {keep}}}")

    first = write_and_back_up(lab, ahead=0 * HOUR, value="first")
    second = write_and_back_up(lab, ahead=2 * HOUR, value="second")
    last = write_and_back_up(lab, ahead=-3 * YEAR, value="last")
    assert last < first < second, "by their dates"  # a backup's name has its date
    damage_manifest_and_journal(lab, store, last)

    assert f"{last}.json" in drive.must(lab, "backup.prune", "-y").err
    assert (store / last).exists()
    # Pruning has kept the truly newest backup.
    assert {path.name for path in other_store.glob("*.db")} == {last}

    # No certificate is issued with a wrong clock.
    for ahead in (-2 * HOUR, 3 * YEAR):
        assert_clock_is_refused(lab, ahead, "rotate-certs", "-y")

    # `latest` is the backup that was taken last, whatever its date.
    drive.put(lab.nodes[0], "last", "lost")
    done = clocks.run(lab, -2 * HOUR, "restore", "--from", "latest", "--confirm", lab.name)
    assert done.code == 0, done
    drive.assert_line(done, str(store), last)  # the copy that was skipped
    assert drive.get(lab.nodes[1], "last") == "last"

    # An undo that would issue certificates with a wrong clock changes nothing.
    pids = drive.pids(lab)
    # `current` links to the set of certificates that is in use.
    generation = (lab.state / "certs" / lab.name / "current").readlink()
    assert_clock_is_refused(lab, 3 * YEAR, "restore", "--undo", "--confirm", lab.name)
    assert drive.pids(lab) == pids
    assert (lab.state / "certs" / lab.name / "current").readlink() == generation
    drive.must(lab, "restore", "--undo", "--confirm", lab.name)
    assert drive.get(lab.nodes[1], "last") == "lost"
    assert ("restore --undo", "done") in [
        (run["asked"], run["outcome"]) for run in drive.document(lab, "audit")["runs"]
    ]
    drive.assert_converged(lab)


def damage_manifest_and_journal(lab: Lab, store: Path, name: str) -> None:
    """Empty a manifest in one store, and damage the journal. All tasks must still work, and those that read it must warn."""
    (store / f"{name}.json").write_bytes(b"")
    with journal_path(lab.inventory).open("ab") as journal:  # `journal_path` returns the journal's path
        journal.write(DAMAGED_LINES)
    drive.must(lab, "members")
    for words in (("defrag", "-n"), ("audit",)):
        assert re.search(r"\[1\]|\\x00", drive.must(lab, *words).err)  # the first or the last damaged line
    assert [list(location["unknown"]) for location in drive.document(lab, "backup.list")["stores"]] == [
        [name],
        [],
    ]
