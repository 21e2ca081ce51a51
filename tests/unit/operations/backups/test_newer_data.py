"""A member with newer data than the serving members is reported until the operator chooses which data to keep.

In these tests, n1 and n2 were rolled back and serve, while n3 has the newer data. Later writes must not hide that.
"""

from __future__ import annotations

import re
from contextlib import contextmanager
from dataclasses import replace
from datetime import UTC, datetime

import pytest

from etcdctl_remote.errors import ConnectionLost, Failed, Refused
from etcdctl_remote.operations.backups import newer_data, surviving_logs
from etcdctl_remote.operations.backups.newer_records import newer_records
from etcdctl_remote.operations.patroni import old_keys
from etcdctl_remote.plan.journal_entries import Baseline, NewerMember, beside
from etcdctl_remote.values.codes import code_of
from tests.simulation.damaged_cluster import STALE_WRITES, WRITES, Fate, WithFiles
from tests.simulation.disasters import WITHOUT_QUORUM, new_rescuer

LATER = [f"later{number}" for number in range(6)]
SERVING = [*WRITES[:STALE_WRITES], *LATER]  # the keys of n1 and n2 after the later writes
both_installations = pytest.mark.parametrize("rescuer", ["ours", "attached"], indirect=True)


@pytest.fixture
def rescuer(request, tmp_path, monkeypatch):
    rescuer = new_rescuer(getattr(request, "param", "ours"), tmp_path, monkeypatch)
    rescuer.apply_fates(Fate.ROLLED_BACK, Fate.ROLLED_BACK, Fate.CURRENT)
    return rescuer


def write(rescuer, keys=LATER):
    for key in keys:
        rescuer.world.write(key)


def expect_refusal(rescuer, command):
    with pytest.raises(Refused) as caught:
        rescuer.obey(command)
    assert caught.value.code == "newer-data"
    return caught.value


def commands_in(advice):
    return re.findall("`(.+?)`", advice)


def status_while_stopped(rescuer):
    rescuer.world.stop_all()
    rescuer.status()
    for name in ("n1", "n2"):
        rescuer.world.start(name)


# The ways in which a task can see the newer data of n3, and record it in the journal.
SIGHTINGS = {
    "status": lambda rescuer: rescuer.status(),
    "start": lambda rescuer: expect_refusal(rescuer, "start"),
    "backup": lambda rescuer: rescuer.save_backup(),
    "status while stopped": status_while_stopped,
    "health": lambda rescuer: rescuer.health(),
}


@pytest.mark.parametrize("seen_by", SIGHTINGS)
def test_later_writes_do_not_hide_what_a_task_has_seen(rescuer, seen_by):
    SIGHTINGS[seen_by](rescuer)
    write(rescuer)
    for command in ("start", "recover", "replace-node --name n3"):
        advised = commands_in(expect_refusal(rescuer, command).hint)
        assert advised == ["backup", "recover --node n3", "backup --accept", "replace-node --name n3"]


def raise_index(monkeypatch):
    """Give the serving members more entries than n3 has, as elections and leases do."""
    real_endpoint = WithFiles._endpoint
    monkeypatch.setattr(WithFiles, "_endpoint", lambda *args: replace(real_endpoint(*args), raft_index=100))


def break_logs(monkeypatch):
    def fail(host, state):
        raise Failed(f"{host.name}: the log cannot be read")

    monkeypatch.setattr(surviving_logs, "_read_log", fail)


@both_installations
@pytest.mark.parametrize("hide", [raise_index, break_logs])
def test_a_higher_revision_is_remembered_where_the_log_proves_nothing(rescuer, hide, monkeypatch):
    hide(monkeypatch)
    assert rescuer.status().advice[0].code == "newer-data"
    write(rescuer)
    for command in ("start", "replace-node --name n3"):
        assert "recover --node n3" in commands_in(expect_refusal(rescuer, command).hint)


@pytest.mark.parametrize("later", [[], LATER], ids=["idle", "busy"])
def test_a_member_that_was_only_stopped_is_started(rescuer, later):
    rescuer.apply_fates(*[Fate.CURRENT] * 3)
    for name in ("n1", "n2"):
        rescuer.world.start(name)
    write(rescuer, later)
    assert rescuer.advised_command() == "start"
    rescuer.start()
    assert rescuer.world.holds() == [[*WRITES, *later]] * 3  # the keys in each host's data


def test_a_large_database_is_not_downloaded_without_a_sign_of_a_loss(rescuer, monkeypatch):
    raise_index(monkeypatch)
    monkeypatch.setattr(newer_data, "SMALL_DATABASE", 999)  # the simulated hosts report 1000 bytes
    monkeypatch.setattr(old_keys, "on_host", lambda *args: pytest.fail("it was downloaded"))
    rescuer.status()


def test_status_says_that_both_sides_have_writes_even_below_the_newer_revision(rescuer):
    assert "Both sides" not in rescuer.status().advice[0]
    write(rescuer, LATER[:2])
    assert "Both sides have writes of their own" in rescuer.status().advice[0]


@pytest.mark.parametrize("count", [0, 3, len(LATER)])
def test_status_says_whether_both_sides_have_writes_after_the_members_have_stopped(rescuer, count):
    rescuer.status()
    write(rescuer, LATER[:count])
    rescuer.world.stop_all()
    assert ("Both sides have writes of their own" in rescuer.status().advice[0]) == bool(count)


@both_installations
def test_a_plain_backup_keeps_the_advice_and_recover_warns_of_lost_writes(rescuer):
    rescuer.status()
    write(rescuer)
    assert not rescuer.save_backup().manifest.counts  # so `latest` would skip it
    assert rescuer.advised_command() == "recover --node n3"
    assert "loses the writes that only n1 or n2 took" in rescuer.recover("n3").dangers[0]
    assert (rescuer.world.holds(), rescuer.advised_command()) == ([list(WRITES)] * 3, "")


def test_a_timers_backup_of_the_serving_data_is_not_taken_for_the_newer_history(rescuer):
    rescuer.status()
    write(rescuer)
    rescuer.back_up(len(SERVING), "n1", taken_at=datetime.now(UTC).replace(microsecond=0))
    assert rescuer.advised_command() == "recover --node n3"


@pytest.mark.parametrize("source", ["n1", "n3"])
def test_a_later_backup_without_a_quorum_competes_in_the_history_of_its_member(rescuer, source):
    rescuer.status()
    write(rescuer)
    agreement = replace(WITHOUT_QUORUM, members=(source,))
    backup = rescuer.back_up(
        len(WRITES), agreement=agreement, taken_at=datetime.now(UTC).replace(microsecond=0)
    )
    histories = [{copy.name for copy in history.copies} for history in rescuer.status().copies.histories]
    assert any({source, backup} <= names for names in histories)


@both_installations
def test_after_an_accepted_backup_the_member_is_replaced_with_a_danger_and_never_started(rescuer):
    assert rescuer.save_backup(accept=True).manifest.counts
    write(rescuer)
    assert (
        commands_in(expect_refusal(rescuer, "start").hint)
        == [rescuer.advised_command()]
        == ["replace-node --name n3"]
    )
    (danger,) = rescuer.obey("replace-node --name n3").dangers
    assert "only n3 has: its database has 3 keys that n1 lacks" in danger
    assert (rescuer.world.holds(), rescuer.advised_command()) == ([SERVING] * 3, "")


def test_an_accepted_backup_recorded_by_0_6_0_without_a_member_still_counts(rescuer):
    journal = rescuer.session().journal
    journal.start("backup", "demo", {"accept": True})
    journal(Baseline(rescuer.world.ids("n1")[0], 1, "", accepted=True))
    assert rescuer.advised_command() == "replace-node --name n3"


def test_a_stopped_cluster_starts_without_the_member(rescuer):
    rescuer.status()
    write(rescuer)
    rescuer.world.stop_all()
    assert (rescuer.status().advice[0].code, rescuer.advised_command()) == ("newer-data", "start")
    assert rescuer.start().left_out == ("n3",)
    assert rescuer.world.holds() == [SERVING, SERVING, list(WRITES)]


@pytest.mark.parametrize("seen", [True, False], ids=["seen", "unseen"])
def test_recover_keeps_the_longer_log_although_the_majority_agrees_on_other_keys(rescuer, seen):
    if seen:
        rescuer.status()
    write(rescuer, LATER[:3])
    rescuer.world.stop_all()
    assert "loses the writes that only n1 or n2 took" in rescuer.recover().dangers[0]
    assert rescuer.world.holds() == [list(WRITES)] * 3


def test_recover_does_not_choose_a_side_once_the_quorum_is_lost(rescuer):
    rescuer.status()
    write(rescuer)
    rescuer.world.stop_all()
    rescuer.world.machines["n1"].log = None
    assert commands_in(rescuer.status().advice[0]) == ["recover --node n3", "recover --node n2"]
    with pytest.raises(Refused, match="different clusters or histories"):
        rescuer.recover()


def test_a_member_that_systemd_has_started_is_unhealthy_even_at_the_same_revision(rescuer):
    rescuer.status()
    write(rescuer, LATER[: len(WRITES) - STALE_WRITES])  # as many as n1 and n2 have lost
    rescuer.world.start("n3")
    assert [code_of(each.error) for each in rescuer.health().endpoints] == [None, None, "newer-data"]
    assert (rescuer.status().state, rescuer.advised_command()) == ("degraded", "recover --node n3")


def test_an_accepted_backup_ends_the_record_of_a_member_that_agrees_again(rescuer):
    rescuer.status()
    write(rescuer, WRITES[STALE_WRITES:])  # the very keys that n1 and n2 have lost
    rescuer.world.start("n3")
    rescuer.save_backup(accept=True)
    assert (rescuer.health().healthy, rescuer.status().state) == (True, "healthy")


def test_no_recovery_is_advised_once_the_others_have_their_right_disks_again(rescuer):
    rescuer.status()
    write(rescuer, [*WRITES[STALE_WRITES:], *LATER])
    assert commands_in(rescuer.status().advice[0]) == ["backup --accept", "replace-node --name n3"]


@contextmanager
def in_another_folder(rescuer):
    """Work with an empty journal, and the same backups."""
    journal = beside(rescuer.deployment.cluster.source)
    entries = journal.read_text()
    journal.unlink()
    yield
    journal.write_text(entries)


def test_a_backup_accepted_in_another_folder_counts_in_this_folder(rescuer):
    rescuer.save_backup()
    with in_another_folder(rescuer):
        rescuer.save_backup(accept=True)
    assert rescuer.advised_command() == "replace-node --name n3"
    assert rescuer.save_backup().manifest.counts


def test_a_folder_that_knows_only_of_the_fall_asks_before_it_gives_up_the_member(rescuer):
    rescuer.save_backup()
    write(rescuer)
    with in_another_folder(rescuer):
        assert "lost writes that n3 still has" in rescuer.obey("replace-node --name n3").dangers[0]


def test_a_backup_is_stored_although_the_newer_member_cannot_be_read(rescuer, monkeypatch):
    def lose_connection(*args):
        raise ConnectionLost("n3: the link broke")

    monkeypatch.setattr(old_keys, "on_host", lose_connection)
    assert rescuer.save_backup().stored


def test_members_that_were_all_rolled_back_do_not_outrank_the_backup_by_new_writes(rescuer):
    backup = rescuer.back_up(6)
    rescuer.apply_fates(*[Fate.ROLLED_BACK] * 3)
    rescuer.status()
    write(rescuer)
    assert rescuer.advised_command() == f"restore --from {backup}"


def test_the_warning_stays_while_the_host_is_unreachable(rescuer):
    rescuer.status()
    rescuer.deployment.lose("n3")
    assert "To get those writes back, make n3 reachable" in rescuer.status().advice[0]


def test_the_warning_stays_after_the_node_is_deleted_from_the_inventory(rescuer):
    rescuer.status()
    write(rescuer)
    rescuer.deployment.lose("n3")
    cluster = rescuer.deployment.cluster
    rescuer.deployment.cluster = replace(cluster, nodes=cluster.nodes[:2])
    assert "To get those writes back, put n3 back into the inventory" in rescuer.status().advice[0]
    assert not rescuer.save_backup().manifest.counts
    assert rescuer.save_backup(accept=True).manifest.counts
    assert commands_in(rescuer.status().advice[0]) == ["remove-node --name n3"]


@pytest.mark.parametrize("other", [{}, {"log_id": "2-2"}, {"member_id": 7}, {"cluster_id": 7}], ids=str)
def test_a_record_applies_only_to_the_data_that_was_seen(rescuer, other):
    session = rescuer.session()
    state = session.observe()
    state = replace(state, hosts={**state.hosts, "n3": replace(state.hosts["n3"], log_id="1-1")})
    session.journal(
        # The node, its cluster and member IDs, the ID of its log, its revision, and the time.
        replace(NewerMember("n3", *rescuer.world.ids("n3"), "1-1", 9, datetime.now(UTC)), **other)
    )
    assert list(newer_records(session.cluster, state)) == ([] if other else ["n3"])


def test_a_damaged_record_is_skipped(rescuer):
    rescuer.status()
    session = rescuer.session()
    journal = beside(session.cluster.source)
    journal.write_text(journal.read_text().replace('"member_id": "', '"member_id": "?'))
    assert newer_records(session.cluster, session.observe()) == {}
