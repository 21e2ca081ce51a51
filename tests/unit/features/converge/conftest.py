"""A simulated cluster for the tests of a whole deploy."""

import pytest

from etcdctl_remote.features.backups import first_backup
from tests.simulation.endings import deployed_site
from tests.unit.features.converge.commits import OLD


@pytest.fixture(autouse=True)
def backups_work(monkeypatch):
    """Simulated hosts have no database to save. `tests/matrix/team/test_ci_job.py` takes a real backup."""
    monkeypatch.setattr(first_backup, "_save", lambda *_, with_pki: ())


@pytest.fixture
def site(tmp_path, monkeypatch):
    """Three members of the old version, with clients, auth and a timer. The host n4 is blank."""
    return deployed_site(tmp_path, monkeypatch, version=OLD, rolling=True)
