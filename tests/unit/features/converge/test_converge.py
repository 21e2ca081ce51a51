"""`deploy` makes a simulated cluster match the whole inventory, with one question, and never edits that file."""

import os
import re

import pytest

from etcdctl_remote.engine.rollout import apply
from etcdctl_remote.errors import Refused, UsageError
from etcdctl_remote.features.backups import first_backup
from etcdctl_remote.plan.steps.trial_start import TrialStart
from tests.simulation.accounts import accounts_in
from tests.simulation.endings import Change, advice_of_status, deployed_site, node_line
from tests.simulation.parts.releases import Releases
from tests.simulation.site import has_timer
from tests.unit.features.converge.commits import (
    NEW,
    OLD,
    add,
    change_everything,
    deploy,
    make_due,
    place,
    refusal,
    retire,
    versions,
)


def test_one_deploy_joins_removes_and_upgrades(site):
    change_everything(site)
    plan, done = deploy(site)
    assert plan.splitlines()[0] == f"deploy demo: 1 new node, 1 node to remove, etcd {OLD} → {NEW}, 1 setting"
    assert versions(site) == dict.fromkeys(["n1", "n2", "n4"], NEW)
    assert place(done, "promote") < place(done, "remove n3 ") < place(done, "restart etcd")
    assert sorted(step for step in done if "restart etcd" in step) == [
        f"n{n}: restart etcd" for n in (1, 2, 4)
    ]
    removed = site.world.machines["n3"]
    assert (removed.unit, removed.log, has_timer(removed)) == ("", None, False)
    assert has_timer(site.world.machines["n4"])
    assert "10.0.0.3" not in site.world.site.clients["db1"].files("loaded")["endpoints"].data.decode()
    assert "odd number" not in plan, "four voters are only a passing state"


def test_a_dead_member_leaves_before_the_new_one_joins_and_is_ignored_afterwards(site):
    site.world.site.take_away("n3")
    change_everything(site)
    _, done = deploy(site, "--confirm demo")
    assert place(done, "remove n3 ") < place(done, "learner")
    assert versions(site) == dict.fromkeys(["n1", "n2", "n4"], NEW)
    assert "leaving host" not in site.must("restart").err  # which would refuse an absent member
    site.edit("  n3: {address: 10.0.0.3, remove: true}\n", "")
    assert "warning" not in site.must("plan").err


def test_the_whole_cluster_moves_to_other_hosts(site):
    add(site, "n4", "n5", "n6")
    retire(site, "n1", "n2", "n3")
    assert "billing knows no endpoint that stays" in refusal(site)
    site.edit("billing: {", "billing: {reload: systemctl reload billing, ")
    _, done = deploy(site)
    assert site.world.listed() == {"n4", "n5", "n6"}
    assert place(done, "reload billing") < place(done, "remove n3 ")


def test_a_single_member_moves_to_another_host_and_its_clients_follow_first(tmp_path, monkeypatch):
    site = deployed_site(tmp_path, monkeypatch, size=1, rolling=True)
    add(site, "n2")
    retire(site, "n1")
    site.edit("billing: {", "billing: {reload: systemctl reload billing, ")
    _, done = deploy(site, "--confirm demo")
    assert place(done, "reload patroni") < place(done, "remove n1 ")


def test_the_risk_of_a_later_removal_is_shown_before_the_first(tmp_path, monkeypatch):
    site = deployed_site(tmp_path, monkeypatch, size=4, rolling=True)
    retire(site, "n3", "n4")
    assert "--confirm demo" in refusal(site, code=2)
    deploy(site, "--confirm demo")
    assert site.world.listed() == {"n1", "n2"}


def test_auth_is_turned_on_after_the_upgrade(tmp_path, monkeypatch):
    site = deployed_site(tmp_path, monkeypatch, version=OLD, with_auth=False, rolling=True)
    change_everything(site)
    site.edit("auth: false", "auth: true\npki: {names: [etcd.example.org]}")
    deploy(site)
    assert accounts_in(site.world.acknowledged).enabled


def test_other_tasks_treat_a_marked_node_as_a_member_until_it_is_removed(site):
    retire(site, "n3")
    site.must("restart")
    assert ("n3", "restart etcd") in site.world.done
    assert "n3 has `remove: true`" in advice_of_status(site)[0]


def test_remove_node_leaves_a_marked_entry_in_the_inventory(site):
    retire(site, "n3")
    site.must("remove-node --name n3")
    assert "remove: true" in (site.folder / "inventory.yaml").read_text()
    site.must("plan")


def test_a_marked_client_loses_its_files_its_user_and_its_certificate(site):
    site.edit("billing: {", "billing: {remove: true, ")
    plan, _ = deploy(site)
    assert plan.splitlines()[0] == "deploy demo: 1 client to remove"
    assert site.world.site.clients["app1"].sets == {}
    assert "billing" not in accounts_in(site.world.acknowledged).users
    site.world.site.take_away("app1")
    assert "billing" not in site.must("deploy").err


@pytest.mark.parametrize(
    ("old", "new", "advice"),
    [
        (OLD, "3.5.33", "`downgrade --to 3.5.33`"),
        (node_line("n3"), "", "`remove: true`"),
        (node_line("n3"), "  n3: 10.0.0.9\n", "`readdress`"),
        ("nodes:", "ports: {client: 4001}\nnodes:", "make one of these changes"),
    ],
)
def test_a_new_node_does_not_join_with_an_inventory_that_is_refused(site, old, new, advice):
    add(site, "n4")
    site.edit(old, new)
    assert advice in refusal(site)


def test_a_version_that_cannot_be_had_is_refused_before_a_node_joins(site, monkeypatch):
    acquire = apply.acquire_for_hosts

    def only_the_old(release, version, *rest):
        if str(version) != OLD:
            raise UsageError(f"etcd {version} does not exist")
        return acquire(release, version, *rest)

    monkeypatch.setattr(apply, "acquire_for_hosts", only_the_old)
    change_everything(site)
    assert "does not exist" in refusal(site, code=2)


def test_a_stopped_member_is_refused_before_a_marked_one_leaves_for_an_upgrade(tmp_path, monkeypatch):
    site = deployed_site(tmp_path, monkeypatch, size=5, version=OLD, rolling=True)
    site.world.stop("n1")
    retire(site, "n5")
    site.edit(OLD, NEW)
    assert "`start`" in refusal(site)


@pytest.mark.parametrize(
    ("command", "step"),
    [("remove-node --name n3", "n1: remove n3"), ("downgrade --to 3.5", "n3: restart etcd")],
)
def test_deploy_does_not_undo_the_unfinished_work_of_another_task(tmp_path, monkeypatch, command, step):
    site = deployed_site(tmp_path, monkeypatch, rolling=True)
    site.kill_after(command, step)
    refusal(site)


def test_due_certificates_are_renewed_without_a_restart(site, monkeypatch):
    make_due(monkeypatch)
    site.edit("nodes:", "pki: {leaf_days: 730}\nnodes:")
    before = site.world.site.clients["app1"].files("current")["client.crt"]
    plan, done = deploy(site)
    assert plan.splitlines()[0] == "deploy demo: 9 certificates due"
    assert not any("restart etcd" in step for step in done)
    assert site.world.site.clients["app1"].files("current")["client.crt"] != before
    assert "no node's certificate is due" in site.must("rotate-certs").err


def test_an_upgrade_by_two_releases_with_due_certificates_is_one_plan(tmp_path, monkeypatch):
    """The intermediate version is not written into the inventory, as `deploy` asserts."""
    site = deployed_site(tmp_path, monkeypatch, version="3.5.21", rolling=True)
    make_due(monkeypatch)
    site.edit("nodes:", "pki: {leaf_days: 730}\nnodes:")
    site.edit("3.5.21", NEW)
    plan, done = deploy(site)
    assert plan.splitlines()[0] == f"deploy demo: etcd 3.5.21 → {NEW}, 9 certificates due"
    assert done.count("n1: restart etcd") == 2


@pytest.mark.parametrize("obstacle", ["key", "read-only"])
def test_a_computer_that_cannot_sign_warns_and_does_the_rest(site, monkeypatch, obstacle):
    make_due(monkeypatch)
    if obstacle == "key":
        for key in site.folder.glob("certs/demo/ca/*/*.key"):
            key.unlink()
    else:  # root can write anywhere
        monkeypatch.setattr(os, "access", lambda path, mode: mode != os.W_OK)
    site.edit(OLD, NEW)
    plan, _ = deploy(site)
    assert "11 certificates due, and not renewed" in plan
    assert set(versions(site).values()) == {NEW}


def kill_everywhere(site, every):
    change_everything(site)
    change = Change(site, "deploy")
    finished = change.outcomes[-1]
    for moment in change.kill_points[::every]:
        site.return_to(moment)
        site.world.write("second")
        answer = site.run_as_script("deploy --confirm demo")
        assert answer.code == 0, f"killed {moment.title}\n{site.transcript[-1]}"
        assert not re.search("REVERTS|unfinished", answer.err), site.transcript[-1]
        assert site.run("plan").code == 0, f"killed {moment.title}\n{site.transcript[-1]}"
        data = {name: (*keys, "second") for name, keys in finished["data"].items()}
        assert change.outcome() == finished | {"data": data}, moment.title


@pytest.mark.slow
def test_deploy_continues_after_a_kill(site):
    kill_everywhere(site, every=7)


@pytest.mark.long
def test_deploy_continues_after_a_kill_at_every_step(site):
    kill_everywhere(site, every=1)


@pytest.mark.long
def test_every_advised_command_leads_to_the_end_of_a_killed_deploy(site):
    change_everything(site)
    change = Change(site, "deploy")
    downgraded = {"serving": dict.fromkeys(["n1", "n2", "n4"], OLD), "inventory's version": OLD}
    change.outcomes.insert(
        1, change.outcomes[-1] | downgraded
    )  # for mixed versions, `status` offers that too
    change.assert_ends_well(change.kill_points[::5])  # the advice branches, so each point takes many runs


def test_a_phase_that_needs_more_than_was_confirmed_is_not_run_by_a_script(site, monkeypatch):
    monkeypatch.setattr(first_backup, "_save", lambda *_, with_pki: ["the disk is full"])
    change_everything(site)
    answer = site.run_as_script("deploy -y")
    assert answer.code == 1
    assert "these are done: add n4 to demo; remove n3 from demo" in answer.err
    assert "add-node" not in answer.err.partition("error:")[2], "only `deploy` is left to run"
    assert set(versions(site).values()) == {OLD}


def test_an_inventory_needs_a_node_that_stays(site):
    retire(site, "n1", "n2", "n3")
    assert "every node has `remove: true`" in refusal(site, code=2)


def test_a_version_that_fails_its_trial_changes_no_member(site, monkeypatch):
    do_step = Releases.do

    def refuse_new(releases, step):
        if isinstance(step, TrialStart) and step.version == NEW:
            raise Refused(f"{step.host}: etcd {NEW} would not start with these settings")
        return do_step(releases, step)

    monkeypatch.setattr(Releases, "do", refuse_new)
    change_everything(site)
    assert "would not start" in site.run_as_script("deploy -y").err
    assert site.world.listed() == {"n1", "n2", "n3"}


def test_no_member_leaves_if_its_successor_could_not_get_a_certificate(site, monkeypatch):
    monkeypatch.setenv("CA_PASS", "a long and correct passphrase")
    site.edit("nodes:\n", "pki: {ca_key: {protect: passphrase, passphrase: 'env:CA_PASS'}}\nnodes:\n")
    site.must("certs.init")
    monkeypatch.delenv("CA_PASS")
    site.world.site.take_away("n3")
    retire(site, "n3")
    add(site, "n4")
    assert "$CA_PASS is not set" in refusal(site, "deploy --confirm demo", code=2)


def test_no_member_leaves_if_the_store_could_not_forget_it(site, monkeypatch):
    monkeypatch.setattr(os, "access", lambda path, mode: mode != os.W_OK)
    retire(site, "n3")
    assert "is read-only" in refusal(site, "deploy --confirm demo", code=2)


def test_a_marked_client_that_cannot_be_revoked_still_loses_its_files_and_its_user(site):
    for key in site.folder.glob("certs/demo/ca/*/*.key"):
        key.unlink()
    site.edit("billing: {", "billing: {remove: true, ")
    plan, _ = deploy(site)
    assert "the CA's key is not on this computer" in plan
    assert site.world.site.clients["app1"].sets == {}
    assert "billing" not in accounts_in(site.world.acknowledged).users


def test_a_marked_client_cannot_redirect_the_host_of_another(site):
    site.edit(
        "hosts: [app1]}",
        "hosts: {app1: 10.0.0.50}, remove: true}\n  shop: {prefix: /s/, hosts: {app1: 10.0.0.60}}",
    )
    assert "describes the host app1 differently" in refusal(site, code=2)


def test_add_node_does_not_bring_back_a_half_removed_node(site):
    add(site, "n4")
    retire(site, "n3")
    site.return_to([moment for moment in site.kill_points("deploy") if "n3: " in moment.title][-1])
    site.must("add-node")
    assert site.world.listed() == {"n1", "n2", "n4"}
