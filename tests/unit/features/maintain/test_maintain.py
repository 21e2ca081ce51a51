"""A cluster with two clients lives on one line in cron, on the simulator with a moved clock."""

import errno
import re
import shutil
from datetime import UTC, datetime, timedelta

import pyrage
import pytest
from cryptography import x509

from etcdctl_remote.errors import Locked
from etcdctl_remote.features.backups.locations import folder
from etcdctl_remote.pki import backup_key
from etcdctl_remote.tasks.runner import checked_session
from tests import exit_codes
from tests.simulation.passing_time import deployed_calendar
from tests.simulation.terminal import Answer
from tests.unit.features.converge.commits import check_out, share

pytestmark = pytest.mark.slow

SILENCE = Answer(0, "", "")
RECIPIENT = pyrage.x25519.Identity.generate().to_public()
WITH_PKI = f"backup: {{encrypt: [{RECIPIENT}], with_pki: true}}\n"


@pytest.fixture
def site(tmp_path, monkeypatch):
    return deployed_calendar(tmp_path, monkeypatch)


def backup_times(location):
    names = (path.name for path in location.glob("*.json"))
    stamps = (re.search(r"\d{8}T\d{6}Z", name)[0] for name in names)
    return sorted(datetime.strptime(stamp, "%Y%m%dT%H%M%SZ").replace(tzinfo=UTC) for stamp in stamps)


def backups(site):
    return backup_times(site.terminal.folder / "backups")


def expiries(site):
    """Return the ends of the certificates that the members have, and that the clients use."""
    world = site.terminal.world
    names = ("server.crt", "peer.crt", "etcdctl.crt")
    pems = [machine.file(name).encode() for machine in world.machines.values() for name in names]
    pems.append(world.site.clients["db1"].files("loaded")["client.crt"].data)
    pems.append(world.site.clients["app1"].files("current")["client.crt"].data)
    return [x509.load_pem_x509_certificate(pem).not_valid_after_utc for pem in pems]


def stops(site):
    return [step for _, step in site.terminal.world.done if re.match("(restart|stop) etcd", step)]


def codes(site, flags=""):
    answer = site.cron(f"-o json {flags}")
    found = [finding["code"] for finding in answer.json()["findings"]]
    assert answer.code == (exit_codes.FAILED if found else 0), answer
    return found


def fill(full, monkeypatch):
    put = folder.Folder.put

    def put_unless_full(location, name, source, sent):
        if location.path.resolve() == full.resolve():
            raise folder.write_error(location.path / name, OSError(errno.ENOSPC, "No space left on device"))
        put(location, name, source, sent)

    monkeypatch.setattr(folder.Folder, "put", put_unless_full)


def newest_of_periods(times, period, count):
    newest = {period(time): time for time in times}
    return list(newest.values())[-count:]


@pytest.mark.timeout(1800)
@pytest.mark.parametrize("hours", [239, pytest.param(23, marks=pytest.mark.long)])
def test_a_cluster_lives_for_13_months_and_nothing_is_printed(tmp_path, monkeypatch, hours):
    """Cron runs every hour. Skipping most of its runs only makes the task's work harder."""
    site = deployed_calendar(tmp_path, monkeypatch, WITH_PKI)
    stops_of_deploy = stops(site)
    taken = set()
    while site.ahead < timedelta(days=397):
        assert min(expiries(site)) - site.now > timedelta(days=100)
        assert site.cron() == SILENCE, site.ahead
        taken.update(backups(site))
        site.terminal.world.write(str(site.ahead))
        site.wait(hours=hours)

    times = sorted(taken)
    assert backups(site) == sorted(
        {
            *times[-7:],
            *newest_of_periods(times, datetime.date, 7),
            *newest_of_periods(times, lambda time: time.isocalendar()[:2], 5),
            *newest_of_periods(times, lambda time: (time.year, time.month), 12),
        }
    )
    assert len(list(site.terminal.folder.glob("backups/*.pki.age"))) == len(backups(site))
    assert stops(site) == stops_of_deploy
    assert site.terminal.must("status -o json").json()["advice"] == []


def test_a_backup_is_due_after_a_quarter_of_max_age_and_other_hours_write_nothing(site):
    assert site.cron() == SILENCE
    journal = site.terminal.folder / "inventory.journal.jsonl"
    before = journal.read_text()
    site.wait(hours=5.9)
    assert site.cron() == SILENCE
    assert (len(backups(site)), journal.read_text()) == (1, before)

    site.wait(hours=0.2)
    assert site.cron() == SILENCE
    assert len(backups(site)) == 2


def test_a_dry_run_names_the_work_and_does_none(site, tmp_path):
    site.wait(days=300)
    before = expiries(site)
    answer = site.terminal.must(f"maintain -n --metrics {tmp_path}/etcd.prom")
    assert "a backup would be taken" in answer.out
    assert "certificates would be renewed" in answer.out
    assert (backups(site), expiries(site)) == ([], before)
    assert not (tmp_path / "etcd.prom").exists()


def test_without_yes_a_script_gets_its_backup_but_no_renewal(site):
    site.wait(days=300)
    before = expiries(site)
    answer = site.terminal.run_as_script("maintain -o json")
    assert [finding["code"] for finding in answer.json()["findings"]] == ["no-terminal"]
    assert (len(backups(site)), expiries(site)) == (1, before)


def test_a_dead_member_is_named_at_once_and_gets_its_certificates_when_it_is_back(site):
    site.terminal.world.site.take_away("n3")
    answer = site.cron()
    assert answer.code == exit_codes.FAILED
    assert "n3" in answer.out
    assert len(backups(site)) == 1

    site.wait(days=300)
    assert "renewal-incomplete" in codes(site)
    assert sum(end - site.now < timedelta(days=100) for end in expiries(site)) == 3, "only those of n3"

    site.terminal.world.site.bring_back("n3")
    site.wait(hours=1)
    assert site.cron() == SILENCE
    assert min(expiries(site)) - site.now > timedelta(days=300)


def test_if_no_host_answers_it_exits_1_and_the_metrics_say_so(site, tmp_path):
    assert site.cron() == SILENCE
    for name in ("n1", "n2", "n3"):
        site.terminal.world.site.take_away(name)
    assert codes(site, f"--metrics {tmp_path}/etcd.prom") == ["unreachable"]
    metrics = (tmp_path / "etcd.prom").read_text()
    assert 'etcdctl_remote_certs_unreachable_hosts{cluster="demo"} 3' in metrics
    assert re.search(r"^etcdctl_remote_backup_count\{.*\} 1$", metrics, re.M)


def test_a_full_location_is_named_at_once_and_stops_nothing_else(tmp_path, monkeypatch):
    full = tmp_path / "full"
    site = deployed_calendar(tmp_path, monkeypatch, f"backup: {{to: [{full}, backups], keep: {{last: 1}}}}\n")
    assert site.cron() == SILENCE
    fill(full, monkeypatch)
    site.wait(hours=7)
    answer = site.cron()
    assert answer.code == exit_codes.FAILED
    assert f"could not be stored in {full}" in answer.out

    site.wait(days=300)
    assert codes(site) == ["backup-not-stored", "backup-late"]
    assert site.now - backups(site)[-1] < timedelta(hours=1)
    assert min(expiries(site)) - site.now > timedelta(days=300)


def test_an_expiring_ca_is_named_30_days_ahead_and_an_expired_one_stops_no_member(tmp_path, monkeypatch):
    site = deployed_calendar(tmp_path, monkeypatch, "pki: {ca_days: 400}\n")
    for days in (300, 69):
        site.wait(days=days)
        assert site.cron() == SILENCE
    assert site.terminal.must("status -o json").json()["advice"] == []

    site.wait(days=2)
    answer = site.cron()
    assert answer.code == exit_codes.FAILED
    assert re.search(r"the client CA.*expires on .*, in 2[89] days", answer.out), answer.out
    assert "`rotate-certs --ca -i" in answer.out
    assert "`rotate-certs -i" not in answer.out

    site.wait(days=30)
    before = list(site.terminal.world.done)
    answer = site.terminal.run("maintain -y")  # even a person at a terminal is not asked
    assert "the renewal failed: it needs a person" in answer.out
    assert site.terminal.world.done == before


def test_renewal_waits_silently_for_a_lock_until_the_certificates_near_their_end(site, monkeypatch):
    def refuse(session, policy):
        raise Locked("n1: the cluster is locked: ann has been running upgrade")

    before = expiries(site)
    with monkeypatch.context() as patch:
        patch.setattr(checked_session, "_hold_lock", refuse)
        site.wait(days=300)
        assert site.cron() == SILENCE
        assert (len(backups(site)), expiries(site)) == (1, before)
        site.wait(days=40)
        assert set(codes(site)) == {"certificate-expiring"}
    assert site.cron() == SILENCE


def test_lost_keys_are_named_until_the_backup_is_accepted(site):
    assert site.cron() == SILENCE
    site.keys = 3
    for _ in range(2):
        site.wait(hours=7)
        assert codes(site) == ["fewer-keys"]
    assert "fewer-keys" in site.terminal.must("status -o json").json()["warning_codes"]

    site.wait(minutes=1)
    site.terminal.must("backup --accept")
    assert site.cron() == SILENCE
    assert "fewer-keys" not in site.terminal.must("status -o json").json()["warning_codes"]


def test_a_folder_without_a_store_is_silent_until_a_renewal_is_due(site):
    shutil.rmtree(site.terminal.folder / "certs")
    assert site.cron() == SILENCE
    assert len(backups(site)) == 1

    site.wait(days=300)
    answer = site.cron()
    assert answer.code == exit_codes.FAILED
    assert "the renewal failed" in answer.out
    assert "certs.restore" in answer.out


@pytest.mark.parametrize("line", ["maintain -y", "backup"])
def test_with_pki_in_a_folder_without_a_store_saves_the_data_and_exits_1(tmp_path, monkeypatch, line):
    site = deployed_calendar(tmp_path, monkeypatch, WITH_PKI)
    shutil.rmtree(site.terminal.folder / "certs")
    answer = site.terminal.run_as_script(line)
    assert answer.code == exit_codes.FAILED
    assert "the backup lacks the certificate store" in answer.out + answer.err
    assert len(backups(site)) == 1


def test_metrics_that_cannot_be_written_do_not_stop_the_backup(site, tmp_path):
    assert codes(site, f"--metrics {tmp_path}/missing/etcd.prom") == ["usage"]
    assert len(backups(site)) == 1


def test_a_store_that_may_be_thrown_away_is_renewed_only_once_the_folder_has_lasted(site):
    site.wait(days=300)
    before = expiries(site)
    for flags in ("-n", "", ""):
        check_out(site.terminal, keep_store=True)
        assert codes(site, flags) == ["renewal-left"]
        assert expiries(site) == before
        site.wait(hours=7)
    assert site.cron() == SILENCE
    assert min(expiries(site)) - site.now > timedelta(days=300)


def test_a_new_checkout_renews_only_what_it_can_share(site, monkeypatch):
    share(site.terminal)
    site.wait(days=300)
    before = expiries(site)
    with monkeypatch.context() as patch:
        fill(site.terminal.folder.parent / "shared", patch)
        check_out(site.terminal)
        assert "renewal-left" in codes(site)
    assert expiries(site) == before

    site.wait(hours=1)
    check_out(site.terminal)
    assert site.cron() == SILENCE
    assert min(expiries(site)) - site.now > timedelta(days=300)


def test_a_store_with_replaced_cas_does_not_push_out_the_copy_of_the_new_keys(tmp_path, monkeypatch):
    keep_one = "keep: {last: 1, daily: 0, weekly: 0, monthly: 0}"
    site = deployed_calendar(tmp_path, monkeypatch, WITH_PKI.replace("true", f"true, {keep_one}"))
    store = site.terminal.folder / "certs"
    old_store = shutil.copytree(store, tmp_path / "old", symlinks=True)
    site.terminal.must("rotate-certs --ca")
    assert site.cron() == SILENCE
    with_new_keys = list(site.terminal.folder.glob("backups/*.pki.age"))

    shutil.rmtree(store)
    old_store.rename(store)
    site.wait(hours=7)
    assert "store-outdated" in codes(site)
    assert list(site.terminal.folder.glob("backups/*.pki.age")) == with_new_keys
    assert len(backups(site)) == 2


def test_a_share_that_is_no_longer_mounted_is_named(tmp_path, monkeypatch):
    location = tmp_path / "mounted"
    site = deployed_calendar(tmp_path, monkeypatch, f"backup: {{to: [{location}]}}\n")
    assert site.cron() == SILENCE
    location.rename(tmp_path / "away")
    site.wait(hours=1)
    answer = site.cron()
    assert answer.code == exit_codes.FAILED
    assert "not mounted" in answer.out


def test_lost_keys_are_named_although_each_checkout_makes_its_own_signing_key(site):
    """That is so for an attached cluster, whose store has nothing else."""
    assert site.cron() == SILENCE
    site.keys = 3
    for _ in range(2):
        site.wait(hours=7)
        check_out(site.terminal, keep_store=True)
        (site.terminal.folder / "certs/demo" / backup_key.FILE).unlink()
        assert codes(site) == ["fewer-keys"]
