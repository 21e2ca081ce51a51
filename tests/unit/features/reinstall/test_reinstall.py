"""`deploy --replace` on the simulator.

Three hosts have an etcd that somebody else has installed, and that has never had a leader. `world.reinstall.old` has that
etcd by host. `terminal.run` runs a command line and types the cluster's name if asked; `terminal.must` also asserts that
it succeeds. `terminal.at_step` is called before and after each step, with a title such as "before n3: stop …".
"""

from dataclasses import replace

import pytest

from etcdctl_remote.errors import Failed
from tests import exit_codes
from tests.simulation.endings import commands_in
from tests.simulation.parts.reinstall import OldInstallation
from tests.simulation.reinstall import failed_site
from tests.simulation.terminal import TYPED

REPLACE = "deploy --replace"


@pytest.fixture
def terminal(tmp_path, monkeypatch):
    return failed_site(tmp_path, monkeypatch)


def assert_replaced(terminal):
    world = terminal.world
    assert world.has_quorum()
    assert len(world.reinstall.old) == 3
    for old in world.reinstall.old.values():
        assert not old.running
        assert not old.has_unit
        assert len(old.aside) == 1  # its data was moved aside
    assert terminal.run("plan").code == 0  # nothing is left to do


def give_key(world, name):
    """Give a host's old etcd a key, so that it counts as used."""
    # `birth=1` means that it has had a leader.
    world.reinstall.old[name].data = replace(world.reinstall.old[name].data, birth=1, keys=("late",))


def test_the_refusal_of_a_plain_deploy_leads_to_a_cluster_once_the_name_is_typed(terminal):
    attach, replace_command, *_ = commands_in(terminal.run("deploy").err.splitlines())
    assert attach.startswith("attach --cluster demo --host 10.0.0.1")
    terminal.must(replace_command)
    assert any(line.startswith(TYPED) for line in terminal.transcript)  # the name was asked for
    assert_replaced(terminal)


def test_a_dry_run_shows_the_whole_plan_and_changes_nothing(terminal):
    stages = terminal.must(f"{REPLACE} -n -o json").json()["stages"]
    titles = [stage["title"] for stage in stages]
    assert (titles[0], titles[-1]) == ("Stop the other installation", "Start all members together")
    assert terminal.world.done == []  # no step has run


@pytest.mark.slow
def test_a_run_that_is_killed_anywhere_is_finished_by_the_next(terminal):
    for moment in terminal.kill_points(REPLACE):
        terminal.return_to(moment)
        terminal.must(REPLACE)
        assert_replaced(terminal)


def test_one_key_on_one_host_is_refused_before_any_member_stops(terminal):
    give_key(terminal.world, "n2")
    error = terminal.run(f"{REPLACE} -o json").json()
    assert (error["error_code"], list(error["hosts"])) == ("not-replaceable", ["n2"])
    assert commands_in([error["hint"]])[0].startswith("attach ")
    assert terminal.world.done == []


@pytest.mark.parametrize(
    ("change", "reason"),
    [({"unmounted": "/var/lib"}, "/var/lib is not mounted"), ({"is_hidden": True}, "cannot be read")],
)
def test_data_that_cannot_be_seen_is_not_taken_for_unused(terminal, change, reason):
    terminal.world.reinstall.old["n2"] = replace(terminal.world.reinstall.old["n2"], **change)
    assert reason in terminal.run(f"{REPLACE} -o json").json()["hosts"]["n2"]
    assert terminal.world.done == []


@pytest.mark.parametrize(
    ("unseen", "birth", "code"),
    [
        pytest.param(["n3"], 1, 0, id="a minority is unseen"),
        pytest.param(["n2", "n3"], 0, 0, id="a majority is unseen, and there was no leader"),
        pytest.param(["n2", "n3"], 1, exit_codes.REFUSED, id="a majority is unseen, and there was a leader"),
    ],
)
def test_members_that_are_not_found_must_not_have_been_able_to_write(terminal, unseen, birth, code):
    """The hosts in `unseen` have no etcd, although n1 lists them. `birth` is 1 if n1 has ever had a leader, and else 0."""
    old = terminal.world.reinstall.old
    old["n1"].data = replace(old["n1"].data, birth=birth)
    old.update({name: OldInstallation(None, running=False, has_unit=False) for name in unseen})
    assert terminal.run(REPLACE).code == code


def test_a_stop_that_fails_on_one_host_starts_the_others_again(terminal):
    def fail(title):
        if title.startswith("before n3: stop"):
            raise Failed("n3: the unit does not stop")

    terminal.at_step = fail
    assert "started again" in terminal.run(REPLACE).err
    assert all(old.running for old in terminal.world.reinstall.old.values())


def test_a_key_that_arrives_before_the_stop_starts_the_units_that_ran(terminal):
    world = terminal.world
    world.reinstall.old["n1"].running = False
    terminal.at_step = lambda title: give_key(world, "n3") if title.startswith("before n3: stop") else None
    assert terminal.run(f"{REPLACE} -o json").json()["error_code"] == "not-replaceable"
    assert [old.running for old in world.reinstall.old.values()] == [False, True, True]
    assert all(old.has_unit and old.aside == [] for old in world.reinstall.old.values())


def test_nothing_is_moved_under_a_unit_that_was_started_again(terminal):
    world = terminal.world

    def start_again(title):
        if title.startswith("after n3: stop"):
            world.reinstall.old["n1"].running = True

    terminal.at_step = start_again
    assert "etcd runs again on n1" in terminal.run(REPLACE).err
    assert not any(old.aside for old in world.reinstall.old.values())


def test_replace_is_a_plain_deploy_on_a_cluster_of_ours(terminal):
    terminal.must(REPLACE)
    terminal.world.write("kept")
    steps = len(terminal.world.done)
    terminal.must(REPLACE)
    assert len(terminal.world.done) == steps
