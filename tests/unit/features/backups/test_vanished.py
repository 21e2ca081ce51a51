"""`maintain` reports, once, the backups that have gone without a pruning."""

import shutil
from datetime import timedelta

import pytest
from hypothesis import given
from hypothesis import strategies as st

from etcdctl_remote.desired.inventory.model import KeepSpec
from etcdctl_remote.features.backups.stored.retention import decide_retention
from etcdctl_remote.features.backups.vanished import would_keep
from tests.simulation.passing_time import deployed_calendar
from tests.unit.features.backups.stored.manifests import NOW, manifest

pytestmark = pytest.mark.slow

COUNTS = st.integers(0, 3)


@given(
    hours=st.sets(st.integers(0, 24 * 100) | st.integers(0, 50), min_size=1, max_size=15),
    keep=st.builds(
        KeepSpec, last=st.integers(1, 3), hourly=COUNTS, daily=COUNTS, weekly=COUNTS, monthly=COUNTS
    ),
)
def test_a_pruned_backup_has_not_vanished_and_a_kept_one_that_is_alone_in_its_month_has(hours, keep):
    decisions = decide_retention([manifest(NOW - timedelta(hours=ago)) for ago in hours], keep, NOW)
    left = {decision.manifest.taken_at for decision in decisions if decision.reasons}
    for decision in decisions:
        time = decision.manifest.taken_at
        others = left - {time}
        is_alone = all(other.month != time.month and abs(other - time).days > 7 for other in others)
        if is_alone or not decision.reasons:
            assert would_keep(time, others, keep) is bool(decision.reasons)


def test_a_deleted_backup_is_reported_once_and_a_colleagues_pruning_never(tmp_path, monkeypatch):
    location = tmp_path / "nas"
    keep = "{last: 2, daily: 0, weekly: 0, monthly: 0}"
    site = deployed_calendar(tmp_path, monkeypatch, f"backup: {{to: [{location}], keep: {keep}}}\n")
    journal = site.terminal.folder / "inventory.journal.jsonl"

    def run(line):
        site.wait(minutes=1)
        return site.terminal.run_as_script(f"{line} -o json").json()

    def findings(flags="-y"):
        return {finding["code"]: finding["problem"] for finding in run(f"maintain {flags}")["findings"]}

    def delete(name):
        for file in location.glob(f"{name}*"):
            file.unlink()

    own, _ = (run("backup")["name"] for _ in range(2))
    delete(own)
    assert own in findings("-n")["backups-vanished"]
    assert own in findings()["backups-vanished"]
    assert findings() == {}

    shutil.copy(journal, tmp_path / "journal")  # what follows happens in another folder
    colleagues, _ = (run("backup")["name"] for _ in range(2))
    assert run("backup.prune -y")["deleted"]
    shutil.copy(tmp_path / "journal", journal)
    assert findings() == {}

    site.terminal.edit("last: 2", "last: 100")
    delete(colleagues)
    assert findings()["backups-vanished"].endswith(f"1 backup that `backup.keep` keeps: {colleagues}")
