"""Faults that accumulate over years, on real nodes: damaged manifests, a damaged journal, dates from a wrong clock.

`clocks.run` runs a task on a computer whose clock is ahead by the given time, or behind if that is negative. The key `last`
shows which backup was restored.
"""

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


def write_and_back_up(lab: Lab, ahead: timedelta, value: str, expected_line: str) -> str:
    """Write a value, take a backup with a clock that is `ahead`, and return the backup's name."""
    drive.put(lab.nodes[0], "last", value)
    done = clocks.run(lab, ahead, "backup")
    assert done.code == 0, done
    drive.assert_line(done, expected_line)
    return done.out.partition(":")[0]


def test_newest_backup_is_found_despite_wrong_dates_and_damaged_files(lab3: Lab, tmp_path: Path) -> None:
    lab = lab3
    saved_cluster.restore(lab)
    store = tmp_path / "store"
    other_store = tmp_path / "other"
    keep = "{last: 1, hourly: 0, daily: 0, weekly: 0, monthly: 0}"
    drive.edit(lab, backup=f"{{to: [{store}, {other_store}], keep: {keep}}}")

    first = write_and_back_up(lab, ahead=0 * HOUR, value="first", expected_line="store the backup … done")
    second = write_and_back_up(
        lab, ahead=2 * HOUR, value="second", expected_line="is 2 h ahead of the clocks of the hosts"
    )
    last = write_and_back_up(
        lab, ahead=-3 * YEAR, value="last", expected_line="is 1095 d behind the clocks of the hosts"
    )
    assert last < first < second, "by their dates"  # a backup's name has its date
    damage_manifest_and_journal(lab, store, last)

    pruned = drive.must(lab, "backup.prune", "-y")
    drive.assert_line(pruned, f"keeping {last}: {last}.json is not a backup manifest: it is empty")
    # Pruning has kept the truly newest backup.
    assert {path.name for path in other_store.glob("*.db")} == {last}

    # No certificate is issued with a wrong clock.
    for ahead in (-2 * HOUR, 3 * YEAR):
        refused = clocks.run(lab, ahead, "rotate-certs", "-y")
        assert refused.code == exit_codes.REFUSED, refused
        drive.assert_line(refused, "this computer's clock (", "disagrees with n1, n2, n3")

    # `latest` is the backup that was taken last, whatever its date.
    drive.put(lab.nodes[0], "last", "lost")
    done = clocks.run(lab, -2 * HOUR, "restore", "--from", "latest", "--confirm", lab.name)
    assert done.code == 0, done
    drive.assert_line(done, f"{store}: its copy of {last} was skipped")
    assert drive.get(lab.nodes[1], "last") == "last"

    # An undo that would issue certificates with a wrong clock changes nothing.
    pids = drive.pids(lab)
    # `current` links to the set of certificates that is in use.
    generation = (lab.state / "certs" / lab.name / "current").readlink()
    refused = clocks.run(lab, 3 * YEAR, "restore", "--undo", "--confirm", lab.name)
    assert refused.code == exit_codes.REFUSED, refused
    drive.assert_line(refused, "this computer's clock (", "nothing was issued; nothing was changed")
    assert drive.pids(lab) == pids
    assert (lab.state / "certs" / lab.name / "current").readlink() == generation
    drive.must(lab, "restore", "--undo", "--confirm", lab.name)
    assert drive.get(lab.nodes[1], "last") == "lost"
    assert "restore --undo  done" in drive.must(lab, "audit").out
    drive.assert_converged(lab)


def damage_manifest_and_journal(lab: Lab, store: Path, name: str) -> None:
    """Empty a manifest in one store, and damage the journal. All tasks must still work, and those that read it must warn."""
    (store / f"{name}.json").write_bytes(b"")
    with journal_path(lab.inventory).open("ab") as journal:  # `journal_path` returns the journal's path
        journal.write(DAMAGED_LINES)
    drive.must(lab, "members")
    for words in (("defrag", "-n"), ("audit",)):
        drive.assert_line(drive.must(lab, *words), "skipped a damaged line of the journal")
    expected = f"not a backup: {name}: {name}.json is not a backup manifest: it is empty"
    assert expected in drive.must(lab, "backup.list").out
