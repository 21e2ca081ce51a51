"""The hosts record each change when it begins and when it ends, and `status` names those that did not end.

`terminal` types command lines on simulated hosts. A *moment* is the saved state of a run that was killed there.
"""

import json

import pytest

from etcdctl_remote.desired.layout import Layout
from tests import exit_codes
from tests.simulation.endings import INVENTORY, assert_is_named, commands_in, deployed_site, node_line
from tests.simulation.machine import blank_machines
from tests.simulation.parts.site import ClientHost
from tests.simulation.terminal import open_terminal, site_world

pytestmark = pytest.mark.slow
NEW_PORT = "ports: {client: 2479}\nnodes:\n"
NEW_SETTING = "settings: {heartbeat-interval: 101}\nnodes:\n"


@pytest.fixture
def terminal(tmp_path, monkeypatch):
    return deployed_site(tmp_path, monkeypatch, rolling=True)


def kill_after_restarts(terminal, command, count):
    terminal.kill_after(command, "restart etcd", skip=count - 1)


def advice(terminal):
    status = terminal.must("status -o json").json()
    return dict(zip(status["advice_codes"], status["advice"], strict=True))


def unfinished(terminal):
    return [line for code, line in advice(terminal).items() if code.endswith("unfinished")]


def kill_deploy(terminal, edit=NEW_SETTING, restarts=1):
    terminal.edit("nodes:\n", edit)
    kill_after_restarts(terminal, "deploy", restarts)


def recorded_tasks(terminal, node="n1"):
    text = terminal.world.machines[node].paths[Layout.LAST_CHANGE].text
    return [work["by"]["task"] for work in json.loads(text.splitlines()[1])["work"]["unfinished"]]


def test_a_killed_revocation_is_named_until_deploy_has_finished_it(terminal, tmp_path):
    terminal.must(f"certs.issue --name app --out {tmp_path / 'app'}")
    kill_after_restarts(terminal, "certs.revoke --name app", 1)
    assert commands_in(advice(terminal).values()) == ["deploy"]
    assert recorded_tasks(terminal) == ["certs.revoke"]
    terminal.must("deploy")
    assert (advice(terminal), recorded_tasks(terminal)) == ({}, [])


def test_a_killed_change_of_the_port_is_named_and_its_last_endpoint_stays(terminal):
    kill_deploy(terminal, NEW_PORT, restarts=2)
    found = advice(terminal)
    assert found["change-unfinished"].startswith("deploy, begun by ")
    last = found["last-endpoint"].split()[0]
    assert "tolerates" not in terminal.must("status").out

    steps = len(terminal.world.done)
    for command in (f"restart --node {last}", "restart", f"may --node {last}"):
        refused = terminal.run(command)
        assert refused.code == exit_codes.REFUSED, command
        assert "last member on port 2379" in " ".join((refused.out + refused.err).split())
    assert len(terminal.world.done) == steps

    terminal.must("deploy")
    assert advice(terminal) == {}
    terminal.must(f"restart --node {last}")


def test_a_replacement_is_named_after_its_new_host_has_died(terminal):
    terminal.edit("nodes:\n", f"nodes:\n{node_line('n4')}")
    command = "replace-node --name n3 --with n4"
    terminal.kill_after(command, "promote n4 to a voter")
    terminal.world.site.take_away("n4")
    found = advice(terminal)
    assert commands_in([found["member-change-unfinished"]]) == [command, "remove-node --name n4"]
    assert "even-voters" not in found

    terminal.must("remove-node --name n4")
    assert not unfinished(terminal)


def test_an_unrelated_task_keeps_the_work_and_names_it_in_its_last_lines(terminal):
    kill_deploy(terminal)
    assert "unfinished: deploy, begun by " in terminal.must("restart --node n1").err
    assert recorded_tasks(terminal) == ["deploy"]
    assert "change-unfinished" in advice(terminal)


def test_one_host_that_has_the_end_is_enough(terminal):
    kill_deploy(terminal)
    before = {name: terminal.world.machines[name].paths[Layout.LAST_CHANGE] for name in ("n1", "n2")}
    terminal.must("deploy")
    for name, file in before.items():
        terminal.world.machines[name].paths[Layout.LAST_CHANGE] = file
    terminal.edit("interval: 101", "interval: 102")  # so `plan` is not empty
    assert advice(terminal) == {}


def test_work_of_which_nothing_is_left_is_not_named_and_the_next_task_ends_it(terminal):
    terminal.edit("nodes:\n", NEW_SETTING)
    terminal.return_to(terminal.kill_points("deploy")[-1])
    assert (advice(terminal), recorded_tasks(terminal)) == ({}, ["deploy"])
    terminal.must("restart --node n1")
    assert recorded_tasks(terminal) == []


@pytest.mark.parametrize(
    ("command", "task"),
    [("restart", "restart"), ("rotate-certs --ca", "rotate-certs"), ("upgrade --to 3.6.18", "upgrade")],
)
def test_a_run_that_holds_the_lock_is_not_called_unfinished(terminal, command, task):
    kill_after_restarts(terminal, command, 1)
    terminal.world.site.lock_holder = json.dumps({"who": "ann@laptop", "task": task, "since": "", "run": ""})
    answer = terminal.must("status -o json")
    assert answer.json()["advice_codes"] == ["change-running"]
    assert "unfinished" not in answer.err


def test_a_killed_first_deploy_is_named(tmp_path, monkeypatch):
    world = site_world(blank_machines())
    world.site.clients = {"db1": ClientHost(), "app1": ClientHost()}
    terminal = open_terminal(world, tmp_path / "work", monkeypatch)
    nodes = "".join(map(node_line, world.machines))
    (terminal.folder / "inventory.yaml").write_text(INVENTORY.format(version="3.6.14", auth="true") + nodes)
    start = terminal.save()
    moments = terminal.kill_points("deploy")
    for moment in moments:
        terminal.return_to(moment)
        assert_is_named(terminal, list(advice(terminal).values()), start, "deploy")
    terminal.return_to(next(moment for moment in moments if "after n3: start etcd" in moment.title))
    assert commands_in([advice(terminal)["change-unfinished"]]) == ["deploy"]


def test_a_destroy_records_its_end_on_the_uninstalled_hosts(terminal):
    terminal.must("destroy")
    assert recorded_tasks(terminal) == []


@pytest.mark.parametrize(("command", "title"), [("stop", "before n1: stop"), ("destroy", "after n1: stop")])
def test_start_gives_up_an_outage(terminal, command, title):
    terminal.return_to(next(moment for moment in terminal.kill_points(command) if title in moment.title))
    assert commands_in([advice(terminal)["change-unfinished"]]) == [command, "start"]
    terminal.must("start")
    assert advice(terminal) == {}


@pytest.mark.long
@pytest.mark.parametrize(
    ("edit", "command"),
    [
        (NEW_SETTING, "deploy"),
        (NEW_PORT, "deploy"),
        ("", "certs.revoke --name billing"),
        ("", "rotate-certs --force"),
        ("", "rotate-certs --passwords"),
        ("", "restart"),
        ("", "stop"),
        ("", "destroy"),
        ("", "backup.schedule --every 2h"),
        ("", "backup.schedule --remove"),
    ],
)
def test_status_names_a_killed_task_unless_plan_is_empty(terminal, edit, command):
    if edit:
        terminal.edit("nodes:\n", edit)
    start = terminal.save()
    for moment in terminal.kill_points(command):
        terminal.return_to(moment)
        named = unfinished(terminal)
        assert_is_named(terminal, named, start, command)
        if named:
            terminal.must(commands_in(named)[0])
            assert not unfinished(terminal), moment.title


def test_a_repetition_that_leaves_a_client_out_does_not_end_the_killed_work(terminal):
    kill_deploy(terminal, NEW_PORT)
    terminal.world.site.take_away("app1")
    assert terminal.run("deploy").code == exit_codes.FAILED
    assert recorded_tasks(terminal) == ["deploy"]
    terminal.world.site.bring_back("app1")
    terminal.must("deploy")
    assert recorded_tasks(terminal) == []


def test_a_paused_upgrade_is_named_after_its_last_old_member_was_replaced(terminal):
    """All members then have the new version, which neither the inventory nor the hosts' record has."""
    for _ in range(2):
        terminal.must("upgrade --to 3.6.18 --pause")
    (last,) = (name for name, version in terminal.world.releases.runs.items() if str(version) != "3.6.18")
    terminal.world.stop(last)
    terminal.must(f"replace-node --name {last}")
    (line,) = unfinished(terminal)
    assert "the upgrade has not ended" in line
    assert "run `upgrade --to 3.6.18 -i" in line
    terminal.must("upgrade --to 3.6.18")
    assert unfinished(terminal) == []
