"""`maintain` in the checkout of a CI job counts only the backups that outlast the job."""

import pytest

from tests.simulation.passing_time import deployed_calendar
from tests.unit.features.converge.commits import check_out

pytestmark = pytest.mark.slow
NEWEST = "backup_newest_drilled_timestamp_seconds{"


@pytest.mark.parametrize(
    ("locations", "codes", "fresh"), [("backups", ["no-backup"], [False]), ("backups, ../nas", [], [True])]
)
def test_backups_in_the_checkout_do_not_count(tmp_path, monkeypatch, locations, codes, fresh):
    site = deployed_calendar(tmp_path, monkeypatch, f"backup: {{to: [{locations}]}}\n")
    check_out(site.terminal, keep_store=True)
    monkeypatch.setenv("CI", "true")
    metrics = tmp_path / "etcd.prom"
    for _ in range(2):  # a second try in the same job finds a backup, and a journal
        answer = site.cron(f"-o json --metrics {metrics}")
        assert [finding["code"] for finding in answer.json()["findings"]] == codes
        assert answer.code == len(codes)
        samples = [line.split()[-1] for line in metrics.read_text().splitlines() if NEWEST in line]
        assert [float(sample) > 0 for sample in samples] == fresh
