"""Cron's inventory has an older value of a key, or one that was never deployed. `maintain` applies neither."""

from datetime import timedelta

import pytest

from etcdctl_remote.features.backups import first_backup
from tests.simulation.two_folders import differences, readers, two_folders
from tests.unit.features.team.edits import EDITS, KEYS, OF_ATTACHED, schema_keys
from tests.unit.memory_folders import in_memory


@pytest.fixture(scope="module")
def deployed(tmp_path_factory):
    with pytest.MonkeyPatch.context() as patch, in_memory(tmp_path_factory.mktemp("site")) as folder:
        patch.setattr(first_backup, "_save", lambda *_, with_pki: ())
        site = two_folders(folder, patch)
        site.add_hosts("n4")
        yield site, site.terminal.save()


@pytest.fixture
def site(deployed):
    site, moment = deployed
    site.terminal.return_to(moment)
    site.calendar.ahead = timedelta(0)
    return site


def test_every_key_has_an_edit():
    assert {key for key in schema_keys() if not key.startswith(OF_ATTACHED)} == EDITS.keys()


def case(key):
    """`make check` has time for one key of each section, and the matrix runs the others."""
    return pytest.param(
        key, marks=pytest.mark.slow if key in (*KEYS, "backup.keep.last") else pytest.mark.long
    )


@pytest.mark.parametrize("key", [case(key) for key, edit in EDITS.items() if edit.by])
def test_an_older_value_is_not_applied(site, key):
    edit = EDITS[key]
    site.deploy(edit.changes, edit.by)
    assert_keeps_what_is_deployed(site, edit.old_copy_holds_back)


@pytest.mark.parametrize("key", [case(key) for key in EDITS])
def test_an_undeployed_value_is_not_applied(site, key):
    edit = EDITS[key]
    site.write("cron", edit.changes)
    assert_keeps_what_is_deployed(site, edit.holds_back)


def assert_keeps_what_is_deployed(site, held_back):
    """Let all of cron's work fall due. It is done without a mail, except what is `held_back`."""
    before = site.facts()
    (old_backup,) = site.backups()
    readers_before = readers(old_backup)
    site.wait(days=300)
    findings = site.findings()
    log = site.terminal.transcript[-1]

    assert differences(before, site.facts()) == []
    assert site.store_nodes() == site.world.listed()
    assert bool(findings) == bool(held_back), log
    assert {name for name in site.world.listed() if not site.is_renewed(name)} == set(
        held_back
    ) & site.world.listed(), log
    new_backups = [readers(backup) for backup in site.backups() if backup != old_backup]
    assert [each <= readers_before for each in new_backups] == ([] if "backup" in held_back else [True]), log
    assert old_backup in site.backups() or "pruning" not in held_back
