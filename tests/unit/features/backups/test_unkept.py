"""In the checkout of a CI job, only the backups that outlast the job count."""

import pytest

from tests.simulation.passing_time import deployed_calendar
from tests.unit.features.converge.commits import check_out

pytestmark = pytest.mark.slow
NEWEST = "backup_newest_drilled_timestamp_seconds{"


def freshness(metrics):
    return [float(line.split()[-1]) > 0 for line in metrics.read_text().splitlines() if NEWEST in line]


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
        assert freshness(metrics) == fresh

    metrics.unlink()
    site.wait(minutes=10)
    saved = site.terminal.must("backup")
    listed = site.terminal.run(f"backup.list --check --metrics {metrics}")
    assert (listed.code, freshness(metrics)) == (len(codes), fresh)
    assert [("no backup is kept" in answer.err) for answer in (saved, listed)] == [bool(codes)] * 2
