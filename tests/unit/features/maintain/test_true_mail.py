"""`maintain` mails about the cluster's faults, and not about its own inventory or a colleague's running change."""

import json
from dataclasses import replace
from datetime import timedelta

import pytest

from etcdctl_remote.desired.layout import Layout
from etcdctl_remote.errors import Locked
from etcdctl_remote.features.backups import first_backup
from etcdctl_remote.tasks.runner import checked_session
from tests.simulation.endings import INVENTORY, commands_in, node_line
from tests.simulation.parts.releases import Releases
from tests.simulation.parts.site import ClientHost
from tests.simulation.passing_time import blank_calendar
from tests.unit.features.converge.commits import add, check_out, inventory_of, retire

pytestmark = pytest.mark.slow


@pytest.fixture
def site(tmp_path, monkeypatch):
    monkeypatch.setattr(first_backup, "_save", lambda *_, with_pki: ())
    site = blank_calendar(tmp_path, monkeypatch)
    terminal = site.terminal

    def deploy():
        terminal.world.releases = Releases(terminal.world)
        nodes = "".join(map(node_line, terminal.world.machines))
        inventory = INVENTORY.format(version="3.6.14", auth="false").replace("prefix: /billing/, ", "")
        (terminal.folder / "inventory.yaml").write_text(inventory + nodes)
        terminal.must("deploy")
        terminal.world.membership.list_founders()

    terminal.prepare_once("no auth and no timers", deploy)
    return site


def mail(site):
    return [finding["code"] for finding in site.cron("-o json").json()["findings"]]


def advice(terminal):
    status = terminal.must("status -o json").json()
    return set(status["advice_codes"]), commands_in(status["advice"])


def add_two(terminal):
    add(terminal, "n4", "n5")


def add_absent(terminal):
    add(terminal, "n4")
    terminal.world.site.take_away("n4")


def replace_n3(terminal):
    add(terminal, "n4")
    retire(terminal, "n3")


def delete_n3(terminal):
    terminal.edit(node_line("n3"), "")


def move_n3(terminal):
    terminal.edit("n3: 10.0.0.3", "n3: {host: 10.0.0.3, address: 10.0.1.3}")


def upgrade(terminal):
    terminal.edit("3.6.14", "3.6.18")


def turn_auth_on(terminal):
    terminal.edit("auth: false", "auth: true")
    terminal.edit("{hosts: [app1]}", "{prefix: /billing/, hosts: [app1]}")


def add_client(terminal):
    terminal.world.site.clients["app2"] = ClientHost()
    terminal.edit("clients:\n", "clients:\n  new: {hosts: [app2]}\n")


def delete_client(terminal):
    terminal.edit("  billing: {hosts: [app1]}\n", "")


@pytest.mark.parametrize(
    "edit", [add_two, add_absent, replace_n3, delete_n3, move_n3, upgrade, turn_auth_on, delete_client]
)
def test_an_undeployed_edit_causes_no_mail_and_hides_no_dead_member(site, edit):
    edit(site.terminal)
    assert mail(site) == []
    site.terminal.world.stop("n3")
    assert mail(site)


@pytest.mark.parametrize("edit", [add_two, replace_n3, upgrade, add_client])
def test_an_old_inventory_gets_no_mail_and_no_advice_that_would_undo_the_change(site, edit):
    terminal = site.terminal
    old = inventory_of(terminal)
    edit(terminal)
    terminal.must("deploy")
    check_out(terminal, old, keep_store=True)

    codes, commands = advice(terminal)
    assert codes == {"inventory-outdated"}
    assert set(commands) <= {"deploy"}
    assert mail(site) == []
    terminal.world.stop("n4" if "n4" in terminal.world.listed() else "n2")
    assert mail(site)


def test_a_node_that_was_ejected_by_hand_is_a_fault(site):
    world = site.terminal.world
    del world.membership.roster[world.membership.member_id_on["n3"]]
    world.stop("n3")
    assert "not-a-member" in mail(site)


def hold_lock(site, task, since):
    holder = {"who": "ci@runner", "task": task, "since": since.isoformat(timespec="seconds"), "run": ""}
    site.terminal.world.site.lock_holder = json.dumps(holder)


def test_no_moment_of_a_running_deploy_is_a_finding(site):
    terminal = site.terminal
    replace_n3(terminal)
    moments = [moment for moment in terminal.kill_points("deploy") if moment.title.startswith("after")]
    for moment in moments[::2]:
        terminal.return_to(moment)
        hold_lock(site, "deploy", site.now)
        assert mail(site) == [], moment.title
        answer = terminal.must("status -o json")
        assert "has not finished" not in answer.out + answer.err, moment.title
        assert not [line for line in commands_in(answer.json()["advice"]) if "-node" in line], moment.title


def test_the_clients_of_a_running_renewal_are_no_finding(site, monkeypatch):
    def refuse(session, policy):
        raise Locked("n1: the cluster is locked")

    moments = site.terminal.kill_points("rotate-certs --force")
    monkeypatch.setattr(checked_session, "_hold_lock", refuse)
    for moment in moments[-5:]:
        site.terminal.return_to(moment)
        hold_lock(site, "rotate-certs", site.now)
        assert mail(site) == [], moment.title


def test_a_lock_hides_no_dead_host_and_no_fault_for_long(site):
    world = site.terminal.world
    world.stop("n2")
    hold_lock(site, "restart", site.now)
    assert mail(site) == []
    hold_lock(site, "restart", site.now - timedelta(hours=4))
    assert "unhealthy" in mail(site)

    world.site.take_away("n2")
    hold_lock(site, "restart", site.now)
    assert mail(site) == ["unreachable"]
    hold_lock(site, "reboot", site.now)
    assert mail(site) == []


def test_a_failed_reboot_with_a_command_causes_no_mail_and_start_gives_it_up(site):
    """The simulator cannot reboot, so the record of a killed `restart` is made that of a `reboot --run`."""
    terminal = site.terminal
    terminal.return_to(next(each for each in terminal.kill_points("restart") if "before" in each.title))
    for machine in terminal.world.machines.values():
        file = machine.paths[Layout.LAST_CHANGE]
        text = file.text.replace('"flags": [], "task": "restart"', '"flags": [["run", ""]], "task": "reboot"')
        machine.paths[Layout.LAST_CHANGE] = replace(file, text=text)
    assert advice(terminal) == ({"change-unfinished"}, ["reboot", "start"])
    assert mail(site) == []
    terminal.must("start")
    assert advice(terminal) == (set(), [])
