"""`status` says what is missing: a recent backup, a copy of the CA keys, a renewal."""

import re
import shutil

import pyrage
import pytest

from etcdctl_remote.features.backups.locations import open as locations
from etcdctl_remote.features.backups.locations.folder import Folder
from tests.simulation.passing_time import deployed_calendar

pytestmark = pytest.mark.slow

RECIPIENT = pyrage.x25519.Identity.generate().to_public()


def warnings(site):
    status = site.terminal.must("status -o json").json()
    assert (status["state"], status["advice"]) == ("healthy", [])
    return status["warning_codes"]


def test_status_follows_the_backups_and_the_copies_of_the_ca_keys(tmp_path, monkeypatch):
    site = deployed_calendar(tmp_path, monkeypatch)
    terminal = site.terminal
    assert "newest backup: none is known\n" in terminal.must("status").out
    assert warnings(site) == ["backup-late", "ca-keys-not-copied"]

    terminal.must("backup")
    terminal.must(f"certs.backup --recipient {RECIPIENT}")
    site.wait(hours=23)
    assert "newest backup: 23 h old\n" in terminal.must("status").out
    assert warnings(site) == []

    site.wait(hours=2)
    assert warnings(site) == ["backup-late"]
    terminal.must("backup")
    terminal.must("rotate-certs --ca")
    assert warnings(site) == ["ca-keys-not-copied"]

    shutil.rmtree(terminal.folder / "backups")  # the journal still has them
    assert "backup-late" in warnings(site)
    terminal.must("backup.schedule")
    assert ", on n" in terminal.must("status").out
    assert "backup-late" not in warnings(site)


def test_status_overview_and_backup_list_show_the_same_backups(tmp_path, monkeypatch):
    site = deployed_calendar(tmp_path, monkeypatch)
    terminal = site.terminal
    overview = f"overview --file {terminal.folder}/inventory.yaml"
    stored = terminal.must("backup -o json").json()["name"]
    site.wait(hours=3)
    terminal.must("backup.schedule")
    site.wait(hours=1)

    backups = terminal.must("status -o json").json()["backups"]
    *of_timers, last = backups
    assert (last["name"], last["drilled"]) == (stored, True)
    assert (
        {(backup["name"].partition(":")[0], backup["drilled"]) for backup in of_timers}
        == {(node, False) for node in terminal.world.site.manifests}
        != set()
    )
    assert terminal.must("backup.list -o json").json()["backups"] == backups
    assert terminal.must(f"{overview} -o json").json()["clusters"][0]["backups"] == backups

    newest = f"newest backup: 60 min old, on {backups[0]['host']}, not drilled; newest drilled: 4 h old"
    assert newest in terminal.must("status").out
    assert all(text in terminal.must("backup.list").out for text in (newest, backups[0]["name"], stored))
    assert re.search("60 min +the backup is not drilled", terminal.must(overview).out)

    for node in ("n1", "n2", "n3"):
        terminal.world.site.take_away(node)
    listed = terminal.must("backup.list -o json").json()
    assert (listed["backups"], list(listed["unread_hosts"])) == ([last], ["n1", "n2", "n3"])
    assert terminal.must("backup.list --check -o json").json()["unread_hosts"] == {}


def test_no_warning_stands_between_a_fault_and_its_repair(tmp_path, monkeypatch):
    terminal = deployed_calendar(tmp_path, monkeypatch).terminal
    assert "warning: no backup of the last" in terminal.must("status").out
    terminal.world.stop("n3")
    text = terminal.must("status").out
    assert "newest backup: none is known" in text
    assert "warning:" not in text


@pytest.mark.parametrize(("location", "expected"), [("backups", ["ca-keys-not-copied"]), ("../nas", [])])
def test_a_backup_copies_the_ca_keys_only_outside_the_folder(tmp_path, monkeypatch, location, expected):
    section = f"backup: {{to: [{location}], encrypt: [{RECIPIENT}], with_pki: true}}\n"
    site = deployed_calendar(tmp_path, monkeypatch, section)
    site.terminal.must("backup")
    assert warnings(site) == expected


def test_the_journal_stands_in_for_a_remote_location(tmp_path, monkeypatch):
    url = "sftp://nas.invalid/etcd"
    section = f"backup: {{to: ['{url}'], encrypt: [{RECIPIENT}], with_pki: true}}\n"
    site = deployed_calendar(tmp_path, monkeypatch, section)
    opened = []

    def open_folder(text, *_):
        opened.append(text)
        return Folder(tmp_path / "nas")

    monkeypatch.setattr(locations, "open_backup_store", open_folder)
    site.terminal.must("backup")
    opened.clear()
    assert (warnings(site), opened) == ([], [])

    site.keys = 3
    site.wait(hours=1)
    site.terminal.must("backup")
    assert warnings(site) == ["fewer-keys"]


@pytest.mark.parametrize(("leaf_days", "last_quiet_day"), [(10, 6), (365, 243)])
def test_status_and_rotate_certs_agree_on_what_is_due(tmp_path, monkeypatch, leaf_days, last_quiet_day):
    site = deployed_calendar(tmp_path, monkeypatch, f"pki: {{leaf_days: {leaf_days}}}\n")

    def advised_and_planned():
        advice = site.terminal.must("status -o json").json()["advice"]
        plan = site.terminal.must("rotate-certs -n -o json").json()
        return {line.partition(":")[0] for line in advice}, bool(plan["changes"])

    site.wait(days=last_quiet_day)
    assert advised_and_planned() == (set(), False)
    site.wait(days=1)
    assert advised_and_planned() == ({"n1", "n2", "n3", "client billing", "client pg"}, True)
    site.terminal.must("rotate-certs")
    assert advised_and_planned() == (set(), False)
