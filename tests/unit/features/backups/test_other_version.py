"""Cron's inventory has an older version of etcd than its newest backup."""

from dataclasses import replace

import pytest

from etcdctl_remote.desired.inventory.model import Version
from etcdctl_remote.features.backups import save
from tests.simulation.passing_time import deployed_calendar

pytestmark = pytest.mark.slow


def test_after_an_upgrade_elsewhere_the_backup_counts(tmp_path, monkeypatch):
    site = deployed_calendar(tmp_path, monkeypatch)
    site.terminal.edit('"3.6.14"', '"3.5.37"')
    for is_due in (True, False):
        report = site.cron(f"-o json --metrics {tmp_path}/etcd.prom").json()
        assert bool(report["backup"]) is is_due
        assert "backup-late" not in [finding["code"] for finding in report["findings"]]
        (metric,) = (
            line
            for line in (tmp_path / "etcd.prom").read_text().splitlines()
            if "drilled_timestamp_seconds{" in line
        )
        assert float(metric.split()[-1]) > 0
        site.wait(hours=1)


def test_after_a_downgrade_a_backup_is_due(tmp_path, monkeypatch):
    site = deployed_calendar(tmp_path, monkeypatch)
    download = save.save_from_majority
    with monkeypatch.context() as patch:
        patch.setattr(
            save, "save_from_majority", lambda *args: replace(download(*args), version=Version(3, 7, 5))
        )
        site.terminal.must("backup")
    site.wait(hours=1)
    assert site.cron("-o json").json()["backup"]
