"""A deploy of members or versions from new checkouts, whose commit may be outdated or revert one that failed."""

import pytest

from tests.simulation.endings import deployed_site
from tests.unit.features.converge.commits import (
    NEW,
    OLD,
    World,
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

WITH_RELOAD = "billing: {reload: systemctl reload billing, "


def test_unreachable_marked_members_do_not_give_way_to_an_empty_cluster(site):
    share(site)
    add(site, "n4", "n5", "n6")
    retire(site, "n1", "n2", "n3")
    site.world.away |= {"n1", "n2", "n3"}  # only SSH fails
    check_out(site)
    assert "may be running on hosts with `remove: true`" in refusal(site, code=3)


@pytest.mark.parametrize(
    "mark",
    [lambda site: retire(site, "n4"), lambda site: site.edit("billing: {", "billing: {remove: true, ")],
    ids=["node", "client"],
)
def test_an_old_mark_does_not_remove_what_has_come_back(tmp_path, monkeypatch, mark):
    site = deployed_site(World, tmp_path, monkeypatch, size=4)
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
    site.world.broken |= {(name, NEW) for name in ("n1", "n2", "n3")}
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
    site.return_to(next(moment for moment in site.kill_points("deploy") if "after n4: write" in moment.title))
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
    moments = []
    site.at_step = lambda title: (
        step in title and title.startswith("after") and moments.append(site.save(title))
    )
    site.must("deploy")
    site.at_step = lambda title: None
    site.return_to(moments[0])
    check_out(site)
    deploy(site)
    assert versions(site) == dict.fromkeys(["n4", "n5", "n6"], NEW)


def test_a_single_member_vouches_for_the_store_while_it_grows(tmp_path, monkeypatch):
    site = deployed_site(World, tmp_path, monkeypatch, size=1)
    share(site)
    add(site, "n2", "n3")
    check_out(site)
    deploy(site)
    assert site.world.listed() == {"n1", "n2", "n3"}


def test_a_store_that_may_be_thrown_away_is_not_renewed(site, monkeypatch):
    make_due(monkeypatch)
    check_out(site, keep_store=True)
    steps = list(site.world.done)
    assert "its store may be thrown away" in site.run_as_script("deploy -y").err
    assert site.world.done == steps
