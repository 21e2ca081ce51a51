"""Hosts that are no members, but still have something of the cluster: after a join that was given up, or a removal."""

import pytest

from etcdctl_remote.desired.layout import Layout
from etcdctl_remote.features.backups import first_backup
from tests.simulation.endings import advice_of_status, commands_in, deployed_site, node_line
from tests.simulation.folder_copies import FolderCopy
from tests.unit.features.converge.commits import add, check_out, inventory_of, retire

pytestmark = pytest.mark.slow


@pytest.fixture
def terminal(tmp_path, monkeypatch):
    monkeypatch.setattr(first_backup, "_save", lambda *_, with_pki: ())
    return deployed_site(tmp_path, monkeypatch, rolling=True)


def advice(terminal):
    return " ".join(advice_of_status(terminal))


def remains(terminal, node):
    paths = terminal.world.machines[node].paths
    return [path for path in paths if path.endswith(".key") or path == Layout.UNIT]


def kill_join_and_revert(terminal, title):
    before = inventory_of(terminal)
    add(terminal, "n4")
    terminal.kill_after("deploy", title)
    (terminal.folder / "inventory.yaml").write_text(before)


def assert_the_mark_cleans_n4(terminal):
    assert remains(terminal, "n4")
    assert "`remove: true`" in advice(terminal)
    add(terminal, "n4")
    retire(terminal, "n4")
    assert commands_in(advice_of_status(terminal)) == ["deploy"]
    terminal.must("deploy")
    assert (remains(terminal, "n4"), advice(terminal)) == ([], "")
    assert terminal.world.listed() == {"n1", "n2", "n3"}


@pytest.mark.parametrize("step", ["write certificates", "write the systemd unit", "add n4", "start etcd"])
def test_status_advises_the_mark_after_a_reverted_join_and_deploy_cleans_the_host(terminal, step):
    kill_join_and_revert(terminal, f"n4: {step}")
    assert_the_mark_cleans_n4(terminal)


@pytest.mark.parametrize("is_new_checkout", [False, True])
def test_the_keys_are_named_until_the_host_is_clean_whatever_runs_meanwhile(terminal, is_new_checkout):
    kill_join_and_revert(terminal, "n4: add n4")
    if is_new_checkout:
        check_out(terminal, keep_store=True)
    (member,) = (entry.id for entry in terminal.world.membership.roster.values() if entry.learner)
    for command in (f"remove-node --name {member:x}", "deploy", "rotate-certs --force"):
        terminal.must(command)
        assert "token.key" in advice(terminal), command
    terminal.edit("nodes:\n", "pki: {names: [etcd.internal]}\nnodes:\n")
    terminal.must("deploy")
    assert_the_mark_cleans_n4(terminal)


@pytest.mark.parametrize("is_marked", [False, True])
def test_a_removed_host_with_an_old_etcd_is_no_change_of_version(terminal, is_marked):
    terminal.world.site.take_away("n3")
    old_store = FolderCopy.of(terminal.folder / "certs")
    add(terminal, "n4")
    retire(terminal, "n3")
    terminal.edit("3.6.14", "3.6.18")
    terminal.must("deploy")
    terminal.world.site.bring_back("n3")
    if is_marked:  # a folder whose store still has n3 visits its host
        (terminal.folder / "certs").rename(terminal.folder / "newer")
        old_store.write_to(terminal.folder / "certs")
    else:
        terminal.edit("  n3: {address: 10.0.0.3, remove: true}\n", node_line("n3"))

    lines = advice_of_status(terminal)
    assert "n3" in " ".join(lines)
    assert not [line for line in lines if "version" in line or "unfinished" in line]
    assert not (is_marked and [command for command in commands_in(lines) if "-node" in command])
