"""Cron runs in a folder that nobody pulls, while another one deploys. `maintain/test_every_key.py` has the single keys."""

from dataclasses import replace

import pytest

from etcdctl_remote.desired.inventory import reader
from etcdctl_remote.features.backups import first_backup
from etcdctl_remote.pki.store import Store
from tests import exit_codes
from tests.simulation.two_folders import ANN, BOB, differences, readers, two_folders

pytestmark = pytest.mark.slow

N4_FOR_N3 = {"nodes": {"n3": {"remove": True}, "n4": {"address": "10.0.0.4"}}}
NAME = {"pki": {"names": ["etcd.example"]}}
KEEP_ALL = {"backup": {"keep": {"last": 100}}}
PLAIN = {"backup": {"encrypt": None}}
SETTING = {"settings": {"snapshot-count": 7}}


@pytest.fixture
def site(tmp_path, monkeypatch):
    site = two_folders(tmp_path, monkeypatch)
    site.add_hosts("n4")
    return site


def refusal(site, line, folder="cron"):
    """Run a task that must refuse and change nothing, and return its code."""
    before = site.facts(), site.backups()
    answer = site.script(f"{line} -o json", folder)
    assert answer.code == exit_codes.REFUSED, answer
    assert (differences(before[0], site.facts()), site.backups()) == ([], before[1])
    return answer.json()["error_code"]


def test_a_replaced_host_that_returns_is_not_renewed_and_its_successor_stays_in_the_store(site):
    site.world.site.take_away("n3")
    site.deploy(N4_FOR_N3)
    site.world.site.bring_back("n3")
    site.wait(days=300)
    assert "renewal-left" in site.findings()
    assert {name for name in site.world.machines if site.is_renewed(name)} == {"n1", "n2"}
    assert site.store_nodes() == {"n1", "n2", "n4"}

    site.as_lead("rotate-certs")
    assert "renewal-left" not in site.findings()


def test_a_renewal_by_hand_keeps_and_names_a_member_that_its_inventory_lacks(site):
    site.deploy({"nodes": {"n4": {"address": "10.0.0.4"}}})
    answer = site.script("rotate-certs --force")
    assert (answer.code, "left out: n4" in answer.out) == (exit_codes.FAILED, True)
    assert site.store_nodes() == {"n1", "n2", "n3", "n4"}
    assert site.script("rotate-certs --force --node n1").code == 0


@pytest.mark.parametrize("edit", [{}, N4_FOR_N3, {"version": "3.6.18"}])
def test_deploy_issues_the_certificates_of_a_member_that_the_store_has_lost(site, edit, monkeypatch):
    """A renewal by 0.8.0 left such stores."""
    monkeypatch.setattr(first_backup, "_save", lambda *_, with_pki: ())
    store = Store.beside(reader.load(site.root / "lead/inventory.yaml"))
    store.save(replace(store.load().without(["n2"]), unsaved_changes=("n2 is dropped",)))
    site.deploy(edit)
    assert site.store_nodes("lead") == site.world.listed()
    site.as_lead("plan")


@pytest.mark.parametrize("is_away", [False, True])
def test_a_renewal_by_hand_refuses_an_edited_address(site, is_away):
    site.write("cron", {"nodes": {"n1": {"address": "10.1.0.1"}}})
    if is_away:
        site.world.site.take_away("n1")
    assert refusal(site, "rotate-certs") == "refused"
    assert "`readdress" in site.terminal.transcript[-1]
    assert '"n1": "members-differ"' in site.terminal.transcript[-1]


def test_a_renewal_by_hand_applies_a_name_but_takes_back_another_folder_s_only_if_allowed(site):
    site.deploy(NAME, "rotate-certs")
    assert "etcd.example" in str(site.facts()["certificates"]["n1"])
    site.write("cron", {"pki": {"names": ["own.example"]}})
    assert refusal(site, "rotate-certs") == refusal(site, "deploy") == "locks-out"
    assert site.script("rotate-certs --allow locks-out").code == 0
    assert "etcd.example" not in str(site.facts()["certificates"])


def test_a_node_s_own_values_come_and_go_with_it(site):
    n4 = {"address": "10.0.0.4", "names": ["four.example"], "settings": {"log-level": "debug"}}
    site.write("cron", {"nodes": {"n4": n4}})
    for line in ("add-node --name n4", "remove-node --name n4", "rotate-certs --ca"):
        assert site.script(line).code == 0, site.terminal.transcript[-1]


@pytest.mark.parametrize(("name", "is_stray"), [("10.0.0.3", False), ("etcd.example", True)])
def test_the_former_address_that_an_interrupted_readdress_has_kept_is_no_edit(site, name, is_stray):
    site.write("cron", {"nodes": {"n3": {"address": "10.1.0.3", "names": [name]}}})
    answer = site.script("readdress -o json")
    assert answer.json().get("error_code") == ("applies-edits" if is_stray else None), answer


def test_an_edit_stays_undeployed_although_a_new_member_was_allowed_to_get_it(site):
    site.write("cron", SETTING, {"nodes": {"n4": {"address": "10.0.0.4"}}})
    assert refusal(site, "add-node --name n4") == "applies-edits"
    assert site.script("add-node --name n4 --allow applies-edits").code == 0
    assert refusal(site, "rotate-certs --ca") == "applies-edits"
    assert site.script("deploy").code == site.script("rotate-certs --ca").code == 0


def test_a_folder_that_is_behind_on_keep_prunes_nothing_even_if_no_host_answers(site):
    site.deploy(KEEP_ALL)
    site.wait(hours=7)
    assert site.findings("-n") == []
    assert site.findings() == site.findings("-n") == ["inventory-outdated"]
    assert refusal(site, "backup.prune") == "inventory-outdated"
    for name in site.world.listed():
        site.world.site.take_away(name)
    assert refusal(site, "backup.prune") == "inventory-outdated"
    assert len(site.backups()) == 2


def test_cron_applies_no_newer_rule_for_backups_although_it_has_had_the_deployed_one(site):
    site.deploy(KEEP_ALL)
    site.write("cron", KEEP_ALL)
    site.wait(days=300)
    assert site.findings() == []  # a renewal, whose journal notes the runs that the inventory includes
    before = site.backups()
    site.write("cron", PLAIN)
    site.wait(hours=7)
    assert site.findings() == ["inventory-outdated"] * 2
    assert site.backups() == before
    assert site.script("backup").code == 0


def test_a_ci_job_deploys_each_rule_for_backups_although_no_host_changes(site):
    for edit, kept in ((KEEP_ALL, 2), ({}, 1)):
        (site.root / "lead/inventory.journal.jsonl").unlink()
        site.write("lead", edit)
        assert site.script("deploy", "lead").code == 0
        site.write("cron", edit)
        site.wait(hours=7)
        assert (site.findings(), len(site.backups())) == ([], kept)


@pytest.mark.parametrize(("older", "newer"), [(PLAIN, {}), ({}, {"backup": {"encrypt": [ANN]}})])
def test_backups_stop_in_a_folder_that_has_missed_who_may_read_them(site, older, newer):
    site.deploy(older)
    site.write("cron", older)
    site.deploy(newer)
    site.wait(hours=7)
    before = site.backups()
    assert site.findings("-n") == site.findings() == ["inventory-outdated"]
    assert "backups have stopped" in site.terminal.transcript[-1]
    assert site.backups() == before
    for line in ("backup", "upgrade --to 3.6.18", "deploy"):
        assert refusal(site, line) == "exposes-backup"
    assert site.script("backup -n -o json").json()["allow"] == ["exposes-backup"]
    assert site.script("backup --allow exposes-backup").code == 0


def test_a_single_operator_edits_the_rules_for_backups_without_a_deploy(site):
    site.deploy({"backup": {"keep": {"last": 100}, "encrypt": [ANN]}})
    for edit, expected in ((PLAIN, {"anyone"}), ({"backup": {"encrypt": [ANN, BOB]}}, {"ann", "bob"})):
        site.write("lead", edit)
        site.wait(hours=7)
        assert site.script("maintain", "lead").code == 0, site.terminal.transcript[-1]
        assert [readers(backup) for backup in site.backups()] == [expected]
