"""Whichever advised command the operator runs, a killed change ends either finished or undone.

`terminal.run` runs a command line on simulated hosts, and `terminal.must` also requires its success. A kill point, or
moment, is the saved state of a run that was killed there; `terminal.return_to` loads it.

From each kill point, `assert_ends_well` follows every advice of `status`, optionally after a mishap such as `lose_n1`.
The cluster must then be as it was before the command, or as after an uninterrupted run: `change.outcomes` has both.
A *note* is the file `Layout.PENDING_CHANGE` on a host, which records a member change until it has ended.
"""

from dataclasses import dataclass, replace

import pytest

from etcdctl_remote.desired.layout import Layout
from tests.simulation.absences import assert_ends_well_without
from tests.simulation.endings import Change, advice_of_status, commands_in, deployed_site, node_line, outcome
from tests.simulation.membership import lose_data


@dataclass(frozen=True)
class Case:
    command: str
    size: int = 3
    version: str = "3.6.14"
    new_node: str = ""  # a node that is added to the inventory before the command


CASES = {
    "add": Case("add-node --name n5", size=4, new_node="n5"),
    "remove": Case("remove-node --name n4", size=4),
    "replace": Case("replace-node --name n3", size=5),
    "replace-with": Case("replace-node --name n3 --with n4", new_node="n4"),
    "upgrade": Case("upgrade --to 3.6.18", version="3.5.33"),
    "downgrade": Case("downgrade --to 3.5"),
    "ca": Case("rotate-certs --ca"),
    "passwords": Case("rotate-certs --passwords"),
}
SLOW = ("add",)
"""The cases that `make check` has time for. They are marked `slow`, and the others `long`."""


class PasswordChange(Change):
    def outcome(self):
        """Each change of passwords raises the number in a user's name. A repeated command gives @3, which counts as @2."""
        usual = super().outcome()
        return usual | {"users": [(name.replace("@3", "@2"), roles) for name, roles in usual["users"]]}


def deployed_case(name, folder, monkeypatch):
    case = CASES[name]
    terminal = deployed_site(folder, monkeypatch, size=case.size, version=case.version, rolling=True)
    if case.new_node:
        terminal.edit("nodes:\n", f"nodes:\n{node_line(case.new_node)}")
    return terminal


def prepare_change(name, folder, monkeypatch):
    """Deploy the cluster of a case, run its command once, and return the `Change` with that run's kill points."""
    terminal = deployed_case(name, folder, monkeypatch)
    return (PasswordChange if name == "passwords" else Change)(terminal, CASES[name].command)


def killed_change(name, title, folder, monkeypatch):
    """Return the terminal of a case whose command was killed after the step with this title."""
    terminal = deployed_case(name, folder, monkeypatch)
    terminal.kill_after(CASES[name].command, title)
    return terminal


def lose_n1(terminal):
    lose_data(terminal.world, "n1")


def first_moment(moments, title):
    return next(moment for moment in moments if title in moment.title)


@pytest.mark.slow
def test_advice_ends_a_killed_replacement_whose_learner_is_in_the_way_of_a_repair(tmp_path, monkeypatch):
    change = prepare_change("replace-with", tmp_path, monkeypatch)
    change.assert_ends_well([first_moment(change.kill_points, "after n4: start etcd")], lose_n1)


@pytest.mark.parametrize(
    "name",
    [pytest.param(name, marks=pytest.mark.slow if name in SLOW else pytest.mark.long) for name in CASES],
)
def test_every_advised_command_ends_a_killed_change(name, tmp_path, monkeypatch):
    change = prepare_change(name, tmp_path, monkeypatch)
    change.assert_ends_well(change.kill_points)


@pytest.mark.long
@pytest.mark.parametrize("name", CASES)
def test_advice_ends_a_killed_change_after_a_member_has_lost_its_data(name, tmp_path, monkeypatch):
    change = prepare_change(name, tmp_path, monkeypatch)
    # etcd accepts no new member during a downgrade. A test below covers that case.
    change.assert_ends_well(
        [moment for moment in change.kill_points if not moment.world.releases.downgrade], lose_n1
    )


def hosts_of(case):
    """Return the names of the case's nodes, and of the two hosts of clients."""
    nodes = {f"n{number}" for number in range(1, case.size + 1)}
    if case.new_node:
        nodes.add(case.new_node)
    return [*sorted(nodes), "db1", "app1"]


@pytest.mark.long
@pytest.mark.parametrize(("name", "host"), [(name, host) for name in CASES for host in hosts_of(CASES[name])])
def test_advice_ends_a_killed_change_while_a_host_is_away(name, host, tmp_path, monkeypatch):
    change = prepare_change(name, tmp_path, monkeypatch)
    assert_ends_well_without(host, change, change.kill_points)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "back"),
    [
        ("downgrade", "upgrade --to 3.6.14"),
        ("upgrade", "downgrade --to 3.5.33"),
        ("upgrade", "downgrade --to 3.5"),
    ],
)
def test_going_back_after_a_kill_leaves_no_link_to_the_other_version(name, back, tmp_path, monkeypatch):
    terminal = killed_change(name, "n2: write /usr/local/bin/etcd", tmp_path, monkeypatch)
    terminal.must(back)
    terminal.must("plan")


@pytest.mark.slow
def test_a_member_that_is_lost_during_a_downgrade_is_removed_and_added_afterwards(tmp_path, monkeypatch):
    """During a downgrade, etcd accepts no new member of either version."""
    change = prepare_change("downgrade", tmp_path, monkeypatch)
    terminal = change.terminal
    terminal.return_to(first_moment(change.kill_points, "restart etcd"))
    lose_n1(terminal)
    refused = terminal.run("replace-node --name n1")
    # The refusal advises four commands. The test runs all but the third.
    removal, downgrade, _, addition = commands_in(line for line in refused.err.splitlines() if "n1: " in line)
    terminal.must(removal)
    terminal.must(downgrade)
    terminal.edit("nodes:\n", f"nodes:\n{node_line('n1')}")
    terminal.must(addition)
    assert outcome(terminal, change.first_ca) == change.outcomes[-1]


@pytest.mark.slow
@pytest.mark.parametrize("command", ["promote", "add-node --name n4", "replace-node --name n4"])
def test_a_replacement_is_not_forgotten_when_another_task_makes_its_voter(command, tmp_path, monkeypatch):
    change = prepare_change("replace-with", tmp_path, monkeypatch)
    terminal = change.terminal
    terminal.return_to(first_moment(change.kill_points, "after n4: start etcd"))
    terminal.must(command)
    assert commands_in(advice_of_status(terminal)) == [change.command]
    change.assert_ends_well([terminal.save(f"before {command}")])


@pytest.mark.slow
def test_adding_the_old_node_by_name_gives_up_its_replacement(tmp_path, monkeypatch):
    change = prepare_change("replace-with", tmp_path, monkeypatch)
    terminal = change.terminal
    terminal.return_to(first_moment(change.kill_points, "promote n4 to a voter"))
    terminal.must("add-node --name n3")
    assert terminal.must("status -o json").json()["advice_codes"] == ["even-voters"]


@pytest.mark.long
def test_removing_the_new_node_gives_up_its_addition_at_any_step(tmp_path, monkeypatch):
    change = prepare_change("add", tmp_path, monkeypatch)
    terminal = change.terminal
    for moment in change.kill_points:
        terminal.return_to(moment)
        removed = terminal.must("remove-node --name n5")
        assert "unfinished:" not in removed.err, moment.title
        assert Layout.PENDING_CHANGE not in terminal.world.machines["n5"].paths, moment.title


@pytest.mark.slow
def test_status_has_advice_for_a_learner_that_no_note_explains(tmp_path, monkeypatch):
    """The learner was added by hand, or by a release that wrote no note."""
    terminal = killed_change("add", "n5: start etcd", tmp_path, monkeypatch)
    del terminal.world.machines["n5"].paths[Layout.PENDING_CHANGE]
    status = terminal.must("status -o json").json()
    assert (status["advice_codes"], commands_in(status["advice"])) == (["learner"], [CASES["add"].command])


@pytest.mark.slow
def test_after_an_upgrade_a_colleagues_status_reports_only_the_changed_version(tmp_path, monkeypatch):
    """The default settings differ between the versions, but the inventory does not set them."""
    terminal = deployed_case("upgrade", tmp_path, monkeypatch)
    start = terminal.save()
    terminal.must(CASES["upgrade"].command)
    # The hosts stay upgraded, but the operator's folder is the one from before the upgrade.
    terminal.return_to(replace(terminal.save(), folder=start.folder))
    (line,) = advice_of_status(terminal)
    assert line.startswith("`version` was set to 3.6.18 by ")


@pytest.mark.long
def test_a_removal_stays_ended_when_the_host_with_its_note_returns(tmp_path, monkeypatch):
    change = prepare_change("remove", tmp_path, monkeypatch)
    terminal = change.terminal
    terminal.return_to(first_moment(change.kill_points, "after n1: remove n4"))
    assert Layout.PENDING_CHANGE in terminal.world.machines["n1"].paths
    terminal.world.site.take_away("n1")
    assert "run `deploy" in terminal.must(change.command).err
    terminal.world.site.bring_back("n1")
    assert advice_of_status(terminal) == []
