"""A deploy of members or versions from new checkouts, whose commit may be outdated or revert one that failed."""

import pytest

from etcdctl_remote.desired.inventory.init import DEFAULT_VERSION
from tests.simulation.endings import deployed_site
from tests.simulation.parts.releases import Releases
from tests.simulation.terminal import site_world
from tests.unit.features.converge.commits import (
    NEW,
    OLD,
    add,
    check_out,
    deploy,
    inventory_of,
    make_due,
    refusal,
    retire,
    share,
    versions,
)

NODES = ("n1", "n2", "n3")
WITH_RELOAD = "billing: {reload: systemctl reload billing, "


def test_unreachable_marked_members_do_not_give_way_to_an_empty_cluster(site):
    share(site)
    add(site, "n4", "n5", "n6")
    retire(site, "n1", "n2", "n3")
    site.world.site.away |= {"n1", "n2", "n3"}  # only SSH fails
    check_out(site)
    assert "may be running on hosts with `remove: true`" in refusal(site, code=3)


@pytest.mark.parametrize(
    "mark",
    [lambda site: retire(site, "n4"), lambda site: site.edit("billing: {", "billing: {remove: true, ")],
    ids=["node", "client"],
)
def test_an_old_mark_does_not_remove_what_has_come_back(tmp_path, monkeypatch, mark):
    site = deployed_site(tmp_path, monkeypatch, size=4, rolling=True)
    unmarked = inventory_of(site)
    mark(site)
    marked = inventory_of(site)
    site.must("deploy")
    check_out(site, unmarked, keep_store=True)
    site.must("deploy")
    check_out(site, marked, keep_store=True)
    assert "reverts-access" in refusal(site)


def test_the_commit_of_a_failed_upgrade_can_be_reverted(site):
    before = inventory_of(site)
    site.world.releases.broken |= {(name, NEW) for name in ("n1", "n2", "n3")}
    site.edit(OLD, NEW)
    check_out(site, keep_store=True)
    assert site.run_as_script("deploy -y").code == 1
    assert set(versions(site).values()) == {OLD}
    check_out(site, before, keep_store=True)
    answer = site.run_as_script("deploy -y")
    assert (answer.code, "REVERT" in answer.err) == (0, False), answer.err


def test_a_removal_that_never_began_can_be_reverted(site):
    add(site, "n4")
    unmarked = inventory_of(site)
    retire(site, "n3")
    site.kill_after("deploy", "n4: write")
    check_out(site, unmarked, keep_store=True)
    deploy(site)
    assert site.world.listed() == {"n1", "n2", "n3", "n4"}


@pytest.mark.slow
@pytest.mark.parametrize("step", ["remove n1 ", "restart etcd"])
def test_a_killed_move_of_all_members_continues_from_a_new_checkout(site, step):
    share(site)
    site.edit("billing: {", WITH_RELOAD)
    add(site, "n4", "n5", "n6")
    retire(site, "n1", "n2", "n3")
    site.edit(OLD, NEW)
    check_out(site)
    site.kill_after("deploy", step)
    check_out(site)
    deploy(site)
    assert versions(site) == dict.fromkeys(["n4", "n5", "n6"], NEW)


def test_a_single_member_vouches_for_the_store_and_grows_before_it_restarts(tmp_path, monkeypatch):
    site = deployed_site(tmp_path, monkeypatch, size=1, version=OLD, rolling=True)
    share(site)
    add(site, "n2", "n3")
    site.edit(OLD, NEW)
    check_out(site)
    deploy(site)  # `-y` would not accept an outage
    assert versions(site) == dict.fromkeys(NODES, NEW)


def test_a_store_that_may_be_thrown_away_is_not_renewed(site, monkeypatch):
    make_due(monkeypatch)
    check_out(site, keep_store=True)
    steps = list(site.world.done)
    assert "its store may be thrown away" in site.run_as_script("deploy -y").err
    assert site.world.done == steps


@pytest.mark.parametrize("line", ["deploy", f"upgrade --to {NEW}"])
def test_a_backup_that_ends_with_the_job_is_none(site, monkeypatch, line):
    if line == "deploy":
        site.edit(OLD, NEW)
    check_out(site, keep_store=True)
    monkeypatch.setenv("CI", "true")
    assert "--allow no-backup" in refusal(site, f"{line} -y")
    site.edit("nodes:\n", "backup: {to: [backups, ../nas]}\nnodes:\n")
    assert site.run_as_script(f"{line} -y").code == 0, site.transcript[-1]
    assert set(versions(site).values()) == {NEW}


def test_a_new_checkout_deploys_again_after_a_destroy(site):
    """The hosts vouch only for the store from before the destroy, which has the clients' secrets and records a cluster."""
    share(site)
    site.must("destroy")
    old = site.world
    site.world = site_world({name: old.machines[name] for name in NODES})
    site.world.site.clients = old.site.clients
    site.world.releases = Releases(site.world)
    check_out(site)
    assert site.run_as_script("deploy -y").code == 0, site.transcript[-1]
    site.must("plan")


def with_version_of_init(site):
    """Write the line that `init` writes on a day when NEW is the newest version."""
    site.edit(f'version: "{OLD}"', f'version: "{NEW}"  {DEFAULT_VERSION.format(NEW)}')


def test_the_default_of_init_is_no_wish_to_upgrade(site):
    with_version_of_init(site)
    error = refusal(site, "deploy --confirm demo")
    assert "--allow unchosen-upgrade" in error
    assert f'`version: "{OLD}"`' in error
    site.edit(f'version: "{NEW}"', f'version: "{OLD}"')
    site.must("plan")


@pytest.mark.parametrize("line", [f"upgrade --to {NEW} -y", "deploy --confirm demo --allow unchosen-upgrade"])
def test_the_default_of_init_can_be_chosen(site, line):
    with_version_of_init(site)
    assert site.run_as_script(line).code == 0, site.transcript[-1]
    assert set(versions(site).values()) == {NEW}


def test_an_edit_of_the_default_is_a_choice(site):
    site.edit(f'version: "{OLD}"', f'version: "{NEW}"  {DEFAULT_VERSION.format(OLD)}')
    assert site.run_as_script("deploy -n -o json").json()["allow"] == []
