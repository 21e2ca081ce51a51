"""`restore --from latest` refuses after a loss of most keys, and after an undo.

A *mark* is a file beside a backup. `cron` takes backups an hour apart, and prunes with the smallest policy after each.
"""

import re
import shlex
from dataclasses import replace
from datetime import timedelta

import pytest

from etcdctl_remote.console.terminal.style import plain
from etcdctl_remote.desired.inventory.model import BackupSpec
from etcdctl_remote.engine.rollout.restore_state import RestoreNote
from etcdctl_remote.engine.session.user_interface import UserInterface
from etcdctl_remote.errors import Refused
from etcdctl_remote.features.backups.copies import find_latest
from etcdctl_remote.features.backups.latest_doubts import BackupUse
from etcdctl_remote.features.backups.list import read_listings
from etcdctl_remote.features.backups.locations.folder import Folder
from etcdctl_remote.features.backups.marking import mark_passed_over, mark_undone
from etcdctl_remote.features.backups.prune import prune
from etcdctl_remote.features.backups.stored.marks import BackupMark, store_mark
from etcdctl_remote.features.backups.stored.provenance import Provenance
from etcdctl_remote.features.backups.views.backup_list import BackupsView
from tests import exit_codes
from tests.simulation.fake_hosts import fake_session
from tests.unit.features.backups.retention_specs import KEEP_ONE, retention_spec
from tests.unit.features.backups.stored.manifests import NOW, backup_with_keys, store
from tests.unit.program import run

RESTORED = 2
"""The cluster ID after a restore."""


@pytest.fixture
def folder(tmp_path):
    return Folder(tmp_path / "backups")


def take(folder, keys, hour, **fields):
    """Store a backup that was taken at this hour of a day in the past, and return its name."""
    backup = backup_with_keys(keys, revision=10_000 + hour, hours_ago=24 - hour, **fields)
    store(folder, backup)
    return backup.name


def cron(folder, keys, hours):
    for hour in hours:
        name = take(folder, keys, hour)
        report = read_listings(retention_spec(KEEP_ONE), [folder], NOW + timedelta(hours=hour))
        prune(report, [folder], agreed=lambda: True, tell=lambda event: None)
    return name


def latest(*folders, now=NOW):
    return find_latest(folders, "demo", now, Provenance()).best_first[0].name


def refusal(*folders, now=NOW):
    """Return the refusal's code, and the commands that it prints."""
    with pytest.raises(Refused, match="nothing was changed") as caught:
        latest(*folders, now=now)
    return caught.value.code, re.findall("`(.+?)`", caught.value.hint)


def undo(backup, *places):
    """Record the undo of a restore of this backup, and return the warnings."""
    warnings = []
    session = fake_session()
    cluster = replace(session.cluster, backup=BackupSpec(to=tuple(map(str, places))))
    session = replace(session, cluster=cluster, ui=UserInterface(warn=warnings.append))
    mark_undone(session, RestoreNote("20261220T000000", ("n1",), True, cluster_id=RESTORED, backup=backup))
    return warnings


@pytest.mark.parametrize("runs", [1, 9])
def test_latest_is_refused_after_most_keys_were_deleted_however_often_cron_has_run(folder, runs):
    full = take(folder, keys=100, hour=0)
    newest = cron(folder, keys=1, hours=range(1, 1 + runs))
    commands = [f"restore --from {full}", f"restore --from {newest}", "backup --accept"]
    assert refusal(folder) == ("fewer-keys", commands)
    assert refusal(folder, now=NOW + timedelta(days=90)) == ("fewer-keys", commands), "cron has stopped"


def test_two_losses_name_both_fuller_backups(folder):
    first, second, _ = (take(folder, keys, hour) for hour, keys in enumerate((100, 40, 1)))
    assert refusal(folder)[1][:2] == [f"restore --from {second}", f"restore --from {first}"]


def test_latest_is_taken_once_the_keys_are_back(folder):
    names = [take(folder, keys, hour) for hour, keys in enumerate((100, 1, 100))]
    assert latest(folder) == names[-1]


def test_an_accepted_backup_ends_the_doubt_for_good_but_not_that_of_a_later_loss(folder):
    take(folder, keys=200, hour=0)
    take(folder, keys=30, hour=1)
    store_mark(folder, take(folder, keys=30, hour=2), BackupMark.ACCEPTED)
    before_second_loss = cron(folder, keys=30, hours=range(3, 9))
    assert latest(folder) == before_second_loss
    listed = BackupsView(read_listings(retention_spec(KEEP_ONE), [folder], NOW)).text(plain)
    assert "less than half" not in listed
    newest = take(folder, keys=1, hour=9)
    assert refusal(folder)[1][:2] == [f"restore --from {before_second_loss}", f"restore --from {newest}"]


def test_an_accepted_backup_stays_as_long_as_a_fuller_one(folder):
    monthly = replace(KEEP_ONE, monthly=12)
    take(folder, keys=200, hour=-24 * 70)
    accepted = take(folder, keys=30, hour=-24 * 39)
    store_mark(folder, accepted, BackupMark.ACCEPTED)
    take(folder, keys=30, hour=-24 * 39 + 1)
    take(folder, keys=30, hour=0)
    (place,) = read_listings(retention_spec(monthly), [folder], NOW).places
    assert accepted not in [backup.name for backup in place.to_delete]


def test_after_an_undo_the_refusal_also_names_the_backup_from_before_a_loss(folder):
    full = take(folder, keys=100, hour=0)
    after_loss = take(folder, keys=1, hour=1)
    undone = take(folder, keys=100, hour=2, cluster_id=RESTORED)
    undo(full, folder.path)
    assert refusal(folder)[1][:3] == [f"restore --from {name}" for name in (after_loss, full, undone)]


def test_a_task_that_only_reads_gets_the_newest_backup(folder):
    take(folder, keys=100, hour=0)
    newest = take(folder, keys=1, hour=1)
    copies = find_latest([folder], "demo", NOW, Provenance(), BackupUse(only_reads=True))
    assert copies.best_first[0].name == newest


@pytest.mark.parametrize(
    "flags", ["", "--prefix /app/ --prefix '/a b/' --overwrite", "--key /app/1", "--namespace shop"]
)
def test_the_printed_commands_restore_no_more_than_the_operator_asked_for(folder, tmp_path, flags):
    inventory = 'cluster: demo\nversion: "3.6.14"\nnodes: {n1: 127.0.0.1}\nssh: {port: 9, user: nobody}\n'
    (tmp_path / "inventory.yaml").write_text(inventory)
    names = take(folder, keys=100, hour=0), take(folder, keys=1, hour=1)
    done = run("restore", "--from", "latest", *shlex.split(flags), "--confirm", "demo", folder=tmp_path)
    assert done.returncode == exit_codes.REFUSED
    commands = [f"restore --from {name} {flags}".strip() for name in names]
    assert re.findall("`(restore .+?)`", done.stderr) == commands


def test_after_an_undo_latest_is_refused_until_the_next_backup(folder):
    restored = take(folder, keys=100, hour=0)
    before_restore = take(folder, keys=110, hour=1)
    take(folder, keys=100, hour=2, cluster_id=RESTORED)
    undone = take(folder, keys=100, hour=3, cluster_id=RESTORED)
    assert undo(restored, folder.path) == []
    commands = [f"restore --from {before_restore}", f"restore --from {undone}", "backup"]
    assert refusal(folder) == ("backup-undone", commands)
    listed = BackupsView(read_listings(retention_spec(KEEP_ONE), [folder], NOW)).text(plain)
    assert f"{undone} has data that an undo has replaced" in listed

    newest = cron(folder, keys=110, hours=[4])
    assert latest(folder) == newest
    assert set(folder.sizes()) == {newest, f"{newest}.json"}, "marks are pruned with their backups"


def test_the_backup_whose_restore_was_undone_is_not_the_latest(folder):
    restored = take(folder, keys=100, hour=0)
    undo(restored, folder.path)
    assert refusal(folder) == ("backup-undone", [f"restore --from {restored}", "backup"])


def test_the_undo_of_an_older_backups_restore_leaves_the_newest_alone(folder):
    older, newest = take(folder, keys=100, hour=0), take(folder, keys=100, hour=1)
    undo(older, folder.path)
    assert latest(folder) == newest


@pytest.mark.parametrize("is_stored", [True, False])
def test_a_restore_of_a_file_passes_over_every_backup_but_its_own_copy(folder, is_stored):
    backups = [backup_with_keys(100, revision=10_000 + hour, hours_ago=24 - hour) for hour in range(2)]
    for backup in backups:
        store(folder, backup)
    session = fake_session()
    session = replace(session, cluster=replace(session.cluster, backup=BackupSpec(to=(folder.url,))))
    checksum = backups[-1].sha256[:12] if is_stored else "0" * 12
    mark_passed_over(session, RestoreNote("20261220T000000", ("n1",), False, source=checksum), restored=None)
    if is_stored:
        assert latest(folder) == backups[-1].name
    else:
        assert refusal(folder) == ("backup-passed-over", [f"restore --from {backups[-1].name}", "backup"])


def test_a_location_that_is_away_during_the_undo_only_warns_and_one_mark_is_enough(folder, tmp_path):
    away = Folder(tmp_path / "nas/backups")
    restored = take(folder, keys=100, hour=0)
    (warning,) = undo(restored, away.path, folder.path)
    assert "Afterwards, run `backup`" in warning
    away.path.parent.mkdir()
    take(away, keys=100, hour=0)
    assert refusal(away, folder)[0] == "backup-undone"
