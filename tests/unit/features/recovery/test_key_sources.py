"""A script restores keys beside the backups of a timer, and beside locations that may fail."""

import shutil

import pytest

from tests import exit_codes
from tests.simulation.key_site import deployed_key_site

pytestmark = pytest.mark.slow

CHOOSE = "restore --prefix /app/ -y"
LATEST = "restore --from latest --prefix /app/ -y"


@pytest.fixture
def site(tmp_path, monkeypatch):
    """A site with a signed backup of /app/a and /app/b."""
    (tmp_path / "nas").mkdir()
    site = deployed_key_site(tmp_path, monkeypatch, "backup: {to: [backups, ../nas/etcd]}\n")
    site.put("/app/a", "old")
    site.put("/app/b", "old")
    site.back_up()
    return site


def lose_keys(site):
    site.delete(["/app/a", "/app/b"])
    site.world.keys.etcd.compact()


def refusal(site, line, code=exit_codes.REFUSED):
    before = site.keys
    answer = site.run(line)
    assert (answer.code, site.keys) == (code, before), answer
    return answer.json()


def test_a_timers_newer_backup_counts_only_if_it_differs_in_these_keys(site):
    site.put("/other", "new")
    site.run_timer()
    for line in (CHOOSE, LATEST):
        lose_keys(site)
        assert site.run(line).code == 0
        assert site.keys == {"/app/a": "old", "/app/b": "old", "/other": "new"}

    site.put("/app/a", "new")
    newer = site.run_timer()
    lose_keys(site)
    assert refusal(site, CHOOSE)["error_code"] == "unverified-backup"
    assert f"`restore --from {newer} --prefix /app/" in refusal(site, LATEST)["hint"]


def test_a_timers_backups_count_after_the_schedule_is_removed(site):
    site.put("/app/c", "new")
    site.run_timer()
    assert site.run("backup.schedule --remove -y").code == 0
    site.delete(["/app/c"])
    lose_keys(site)
    assert refusal(site, CHOOSE)["error_code"] == "unverified-backup"


def test_a_host_that_is_down_has_no_backups_if_no_other_had_a_timer(site):
    assert site.run("backup.schedule --remove -y").code == 0
    site.world.site.manifests.clear()
    site.world.site.take_away("n3")
    for line in (CHOOSE, LATEST):
        lose_keys(site)
        assert site.run(line).code == 0


def test_a_host_with_a_timer_that_is_down_matters_only_if_the_keys_come_from_a_backup(site):
    site.world.site.take_away("n3")
    site.world.keys.etcd.compact()
    site.delete(["/app/a", "/app/b"])
    assert site.run(CHOOSE).code == 0
    lose_keys(site)
    for line in (CHOOSE, LATEST):
        assert refusal(site, line)["error_code"] == "unread-backups"


def test_a_location_that_is_not_mounted_matters_only_if_the_history_is_compacted(site, tmp_path):
    shutil.rmtree(tmp_path / "nas/etcd")
    site.delete(["/app/a", "/app/b"])
    assert site.run(CHOOSE).code == 0
    lose_keys(site)
    assert refusal(site, CHOOSE)["error_code"] == "unread-backups"


@pytest.mark.parametrize("lost", ["nas", "nas/etcd", "nas/etcd/*.db", "nas/etcd/*.db.json"])
def test_a_backup_that_is_not_read_may_hide_a_compacted_deletion(site, tmp_path, lost):
    site.delete(["/app/a"])
    site.put("/other", "new")
    site.world.keys.etcd.compact()
    site.delete(["/app/b"])
    shutil.rmtree(site.calendar.terminal.folder / "backups")
    (path,) = tmp_path.glob(lost)
    if path.is_dir():
        shutil.rmtree(path)
    else:
        path.write_bytes(path.read_bytes()[::-1])
    assert refusal(site, CHOOSE)["error_code"] == "unread-backups"


def test_a_prefix_is_not_taken_for_intact_while_a_location_is_missing(site, tmp_path):
    site.put("/other", "new")
    site.world.keys.etcd.compact()
    site.delete(["/other"])
    shutil.rmtree(tmp_path / "nas/etcd")
    report = refusal(site, f"{CHOOSE} --key /other")
    assert report["error_code"] == "keys-not-found"
    assert "may not be mounted" in report["hint"]


def test_overwrite_needs_a_source_so_that_a_deleted_token_stays_deleted(site):
    site.put("/app/token", "secret")
    site.delete(["/app/token"])
    site.put("/app/a", "new")
    intact = site.world.keys.etcd.revision
    site.put("/app/b", "mistake")
    overwrite = "restore --prefix /app/ --overwrite --confirm demo"
    refusal(site, overwrite, exit_codes.USAGE)
    assert site.run(f"{overwrite} --revision {intact}").code == 0
    assert site.keys == {"/app/a": "new", "/app/b": "old"}


def test_a_loss_that_only_a_timers_backup_shows_is_a_doubt_until_it_is_accepted(site):
    keys = [f"/app/{number}" for number in range(30)]
    for key in keys:
        site.put(key, "new")
    full = site.run_timer()
    site.delete(keys)
    site.back_up()
    whole = "restore --from latest --confirm demo"
    assert f"`restore --from {full}" in refusal(site, whole)["hint"]
    assert site.run("backup --accept").code == 0
    assert site.run(whole).code == 0
