"""A script's restore locks out no application unless it allows that, and needs no code for what it only takes back."""

import shutil
from dataclasses import replace

import pytest

from etcdctl_remote.features.backups.fetch import FetchedBackup
from etcdctl_remote.features.patroni import old_keys
from etcdctl_remote.tasks import recovery
from tests import exit_codes
from tests.simulation.accounts import accounts_in
from tests.simulation.endings import deployed_site, fetched_backup, take_simulated_backups
from tests.simulation.machine import Machine
from tests.simulation.parts.snapshots import Snapshots
from tests.unit.features.backups.stored.manifests import manifest

RESTORE = "restore --from old --confirm demo"


def site_with_backup(tmp_path, monkeypatch, **options):
    terminal = deployed_site(tmp_path, monkeypatch, **options)
    terminal.world.snapshots = Snapshots(terminal.world)
    take_simulated_backups(terminal, tmp_path, monkeypatch)("old")
    return terminal


def assert_needs_allow(terminal, reason):
    refused = terminal.run_as_script(RESTORE)
    assert refused.code == exit_codes.REFUSED, refused
    assert f"locks-out: {reason}" in refused.err
    allowed = terminal.run_as_script(f"{RESTORE} --allow locks-out")
    assert allowed.code == 0, allowed


def test_clients_that_would_hang_with_simple_tokens_are_a_danger(tmp_path, monkeypatch):
    terminal = site_with_backup(tmp_path, monkeypatch)
    assert terminal.must(f"{RESTORE} -n -o json").json()["allow"] == []
    terminal.edit("auth: true\n", "settings: {auth-token: simple}\n")
    terminal.must("deploy")
    monkeypatch.setattr(old_keys, "read_from_file", lambda *_: old_keys.OldKeys())  # it may have auth on
    assert_needs_allow(terminal, "etcd's auth uses simple tokens")


@pytest.mark.parametrize("with_auth", [True, False])
@pytest.mark.parametrize("is_blank", [True, False])
def test_the_store_tells_that_auth_would_end_if_no_member_can(tmp_path, monkeypatch, with_auth, is_blank):
    terminal = site_with_backup(tmp_path, monkeypatch, with_auth=with_auth)
    terminal.edit(f"auth: {str(with_auth).lower()}\n", "")
    read = old_keys.read_from_file

    def read_without_auth(*arguments):
        old = read(*arguments)
        return replace(old, revision=1, cluster=replace(old.cluster, auth=False))

    monkeypatch.setattr(old_keys, "read_from_file", read_without_auth)
    for name, machine in terminal.world.machines.items():
        terminal.world.stop(name)
        if is_blank:
            terminal.world.machines[name] = Machine(name, machine.peer)
    assert ("lets-in" in terminal.must(f"{RESTORE} -n -o json").json()["allow"]) is with_auth


def test_a_new_ca_for_the_clusters_own_backup_is_a_danger(tmp_path, monkeypatch):
    terminal = site_with_backup(tmp_path, monkeypatch)
    backup = FetchedBackup(fetched_backup(terminal, tmp_path, "old").path, "old", manifest())
    monkeypatch.setattr(recovery, "choose_backup", lambda *_, **__: backup)
    machines = terminal.world.machines
    machines |= {name: Machine(name, machine.peer) for name, machine in machines.items()}
    shutil.rmtree(terminal.folder / "certs")
    assert_needs_allow(terminal, "every application is locked out")


def test_the_end_of_a_killed_restore_deletes_a_former_client_without_allow(tmp_path, monkeypatch):
    terminal = site_with_backup(tmp_path, monkeypatch)
    terminal.edit("  billing: {prefix: /billing/, hosts: [app1]}\n", "")
    terminal.must("deploy")
    moments = terminal.kill_points(RESTORE)
    with_billing = [moment for moment in moments if "billing" in accounts_in(moment.world.acknowledged).users]
    terminal.return_to(with_billing[-1])  # the backup has brought its user back

    assert terminal.run_as_script("start -y").code == 0
    assert "billing" not in accounts_in(terminal.world.acknowledged).users
