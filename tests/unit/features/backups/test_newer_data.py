"""A member with newer data than the serving members is reported until the operator chooses which data to keep.

In these tests, n1 and n2 were rolled back to the first 4 (`STALE_WRITES`) of the 8 `WRITES` and serve, while the stopped
n3 has all 8. Later writes must not hide that. So a task that sees it writes a *record* into the journal, which is why
many tests begin with `operator.status()`.

`recover --node n3` chooses n3's data, and an *accepted* backup (`backup --accept`) chooses the serving data.
`advised_command` is the first task that `status` advises, and `world.holds()` lists the keys in each host's data.
"""

import re
from contextlib import contextmanager
from dataclasses import replace
from datetime import UTC, datetime

import pytest

from etcdctl_remote.errors import ConnectionLost, Failed, Refused
from etcdctl_remote.features.backups import newer_data, surviving_logs
from etcdctl_remote.features.backups.newer_records import newer_records
from etcdctl_remote.features.patroni import old_keys
from etcdctl_remote.plan.journal_entries import Baseline, NewerMember, journal_path
from etcdctl_remote.values.codes import code_of
from tests.simulation.damaged_cluster import STALE_WRITES, Fate
from tests.simulation.disasters import WITHOUT_QUORUM, new_disaster_operator
from tests.simulation.parts.damage import WRITES, Damage

LATER = [f"later{number}" for number in range(6)]
SERVING = [*WRITES[:STALE_WRITES], *LATER]  # the keys of n1 and n2 after the later writes
both_installations = pytest.mark.parametrize("operator", ["ours", "attached"], indirect=True)


@pytest.fixture
def operator(request, tmp_path, monkeypatch):
    """Return an operator who runs tasks on the simulated cluster. It is one that we manage, unless a test asks otherwise."""
    operator = new_disaster_operator(getattr(request, "param", "ours"), tmp_path, monkeypatch)
    operator.apply_fates(Fate.ROLLED_BACK, Fate.ROLLED_BACK, Fate.CURRENT)
    return operator


def write_keys(operator, keys=LATER):
    for key in keys:
        operator.world.write(key)


def expect_refusal(operator, command, code="newer-data"):
    with pytest.raises(Refused) as caught:
        operator.run_advised(command)
    assert caught.value.code == code
    return caught.value


def commands_in(advice):
    """Return the commands that the advice has in backticks."""
    return re.findall("`(.+?)`", advice)


def status_while_stopped(operator):
    """Run `status` while all members are stopped, and then start n1 and n2 again."""
    operator.world.stop_all()
    operator.status()
    for name in ("n1", "n2"):
        operator.world.start(name)


# The ways in which a task can see the newer data of n3, and record it in the journal.
SIGHTINGS = {
    "status": lambda operator: operator.status(),
    "start": lambda operator: expect_refusal(operator, "start"),
    "backup": lambda operator: operator.save_backup(),
    "status while stopped": status_while_stopped,
    "health": lambda operator: operator.health(),
}


@pytest.mark.parametrize("seen_by", SIGHTINGS)
def test_later_writes_do_not_hide_what_a_task_has_seen(operator, seen_by):
    SIGHTINGS[seen_by](operator)
    write_keys(operator)
    for command in ("start", "recover", "replace-node --name n3"):
        advised = commands_in(expect_refusal(operator, command).hint)
        assert advised == ["backup", "recover --node n3", "backup --accept", "replace-node --name n3"]


def raise_index(monkeypatch):
    """Give the serving members more entries than n3 has, as elections and leases do."""
    real_endpoint = Damage.with_progress
    monkeypatch.setattr(Damage, "with_progress", lambda *args: replace(real_endpoint(*args), raft_index=100))


def break_logs(monkeypatch):
    """Make every member's log unreadable."""

    def fail(host, state):
        raise Failed(f"{host.name}: the log cannot be read")

    monkeypatch.setattr(surviving_logs, "_read_log", fail)


@both_installations
@pytest.mark.parametrize("hide", [raise_index, break_logs])
def test_a_higher_revision_is_remembered_where_the_log_proves_nothing(operator, hide, monkeypatch):
    hide(monkeypatch)
    assert operator.status().advice[0].code == "newer-data"
    write_keys(operator)
    for command in ("start", "replace-node --name n3"):
        assert "recover --node n3" in commands_in(expect_refusal(operator, command).hint)


@pytest.mark.parametrize("later", [[], LATER], ids=["idle", "busy"])
def test_a_member_that_was_only_stopped_is_started(operator, later):
    operator.apply_fates(*[Fate.CURRENT] * 3)
    for name in ("n1", "n2"):
        operator.world.start(name)
    write_keys(operator, later)
    assert operator.advised_command() == "start"
    operator.start()
    assert operator.world.holds() == [[*WRITES, *later]] * 3  # the keys in each host's data


def test_a_large_database_is_not_downloaded_without_a_sign_of_a_loss(operator, monkeypatch):
    raise_index(monkeypatch)
    monkeypatch.setattr(newer_data, "SMALL_DATABASE", 999)  # the simulated hosts report 1000 bytes
    monkeypatch.setattr(old_keys, "read_from_host", lambda *args: pytest.fail("it was downloaded"))
    operator.status()


def test_status_says_that_both_sides_have_writes_even_below_the_newer_revision(operator):
    assert "Both sides" not in operator.status().advice[0]
    write_keys(operator, LATER[:2])
    assert "Both sides have writes of their own" in operator.status().advice[0]


@pytest.mark.parametrize("count", [0, 3, len(LATER)])
def test_status_says_whether_both_sides_have_writes_after_the_members_have_stopped(operator, count):
    operator.status()
    write_keys(operator, LATER[:count])
    operator.world.stop_all()
    assert ("Both sides have writes of their own" in operator.status().advice[0]) == bool(count)


@both_installations
def test_a_plain_backup_keeps_the_advice_and_recover_warns_of_lost_writes(operator):
    operator.status()
    write_keys(operator)
    assert not operator.save_backup().manifest.counts  # so `latest` would skip it
    assert operator.advised_command() == "recover --node n3"
    assert "loses the writes that only n1 or n2 took" in operator.recover("n3").dangers[0]
    assert (operator.world.holds(), operator.advised_command()) == ([list(WRITES)] * 3, "")


def test_a_timers_backup_of_the_serving_data_is_not_taken_for_the_newer_history(operator):
    operator.status()
    write_keys(operator)
    operator.back_up(len(SERVING), node="n1", taken_at=datetime.now(UTC).replace(microsecond=0))
    assert operator.advised_command() == "recover --node n3"


@pytest.mark.parametrize("source", ["n1", "n3"])
def test_a_later_backup_without_a_quorum_competes_in_the_history_of_its_member(operator, source):
    operator.status()
    write_keys(operator)
    agreement = replace(WITHOUT_QUORUM, members=(source,))
    backup = operator.back_up(
        len(WRITES), agreement=agreement, taken_at=datetime.now(UTC).replace(microsecond=0)
    )
    histories = [{copy.name for copy in history.copies} for history in operator.status().copies.histories]
    assert any({source, backup} <= names for names in histories)


@both_installations
def test_after_an_accepted_backup_the_member_is_replaced_with_a_danger_and_never_started(operator):
    assert operator.save_backup(accept=True).manifest.counts
    write_keys(operator)

    assert commands_in(expect_refusal(operator, "start").hint) == ["replace-node --name n3"]
    assert operator.advised_command() == "replace-node --name n3"

    expect_refusal(operator, "replace-node --name n3", "gives-up-writes")
    operator.allow = "gives-up-writes"
    (danger,) = operator.run_advised("replace-node --name n3").dangers
    assert "only n3 has: its database has 3 keys that n1 lacks" in danger
    assert (operator.world.holds(), operator.advised_command()) == ([SERVING] * 3, "")


def test_an_accepted_backup_recorded_by_0_6_0_without_a_member_still_counts(operator):
    """Release 0.6.0 recorded only the accepted revision, and no decision about the member."""
    journal = operator.session().journal
    journal.start("backup", "demo", {"accept": True})
    cluster_id, _ = operator.world.ids("n1")
    journal(Baseline(cluster_id, revision=1, name="", accepted=True))
    assert operator.advised_command() == "replace-node --name n3"


def test_a_stopped_cluster_starts_without_the_member(operator):
    operator.status()
    write_keys(operator)
    operator.world.stop_all()
    assert (operator.status().advice[0].code, operator.advised_command()) == ("newer-data", "start")
    assert operator.start().left_out == ("n3",)
    assert operator.world.holds() == [SERVING, SERVING, list(WRITES)]


@pytest.mark.parametrize("seen", [True, False], ids=["seen", "unseen"])
def test_recover_keeps_the_longer_log_although_the_majority_agrees_on_other_keys(operator, seen):
    if seen:
        operator.status()
    write_keys(operator, LATER[:3])
    operator.world.stop_all()
    assert "loses the writes that only n1 or n2 took" in operator.recover().dangers[0]
    assert operator.world.holds() == [list(WRITES)] * 3


def test_recover_does_not_choose_a_side_once_the_quorum_is_lost(operator):
    """With n1's data gone, n2 and n3 are left with one history each."""
    operator.status()
    write_keys(operator)
    operator.world.stop_all()
    operator.world.machines["n1"].log = None  # n1 loses its data
    assert commands_in(operator.status().advice[0]) == ["recover --node n3", "recover --node n2"]
    with pytest.raises(Refused, match="different clusters or histories"):
        operator.recover()


def test_a_member_that_systemd_has_started_is_unhealthy_even_at_the_same_revision(operator):
    operator.status()
    write_keys(operator, LATER[: len(WRITES) - STALE_WRITES])  # as many as n1 and n2 have lost
    operator.world.start("n3")
    assert [code_of(each.error) for each in operator.health().endpoints] == [None, None, "newer-data"]
    assert (operator.status().state, operator.advised_command()) == ("degraded", "recover --node n3")


def test_an_accepted_backup_ends_the_record_of_a_member_that_agrees_again(operator):
    operator.status()
    write_keys(operator, WRITES[STALE_WRITES:])  # the very keys that n1 and n2 have lost
    operator.world.start("n3")
    operator.save_backup(accept=True)
    assert (operator.health().healthy, operator.status().state) == (True, "healthy")


def test_no_recovery_is_advised_once_the_others_have_their_right_disks_again(operator):
    operator.status()
    write_keys(operator, [*WRITES[STALE_WRITES:], *LATER])
    assert commands_in(operator.status().advice[0]) == ["backup --accept", "replace-node --name n3"]


@contextmanager
def in_another_folder(operator):
    """Work with an empty journal, and the same backups."""
    journal = journal_path(operator.deployment.cluster.source)
    entries = journal.read_text()
    journal.unlink()
    yield
    journal.write_text(entries)


def test_a_backup_accepted_in_another_folder_counts_in_this_folder(operator):
    operator.save_backup()
    with in_another_folder(operator):
        operator.save_backup(accept=True)
    assert operator.advised_command() == "replace-node --name n3"
    assert operator.save_backup().manifest.counts


def test_a_folder_that_knows_only_of_the_fall_asks_before_it_gives_up_the_member(operator):
    """The *fall* is the drop of the cluster's revision. The backup's manifest records it, so other folders see it too."""
    operator.save_backup()
    write_keys(operator)
    with in_another_folder(operator):
        expect_refusal(operator, "start", "gives-up-writes")
        operator.allow = "gives-up-writes"
        assert "lost writes that n3 still has" in operator.run_advised("replace-node --name n3").dangers[0]


def test_a_backup_is_stored_although_the_newer_member_cannot_be_read(operator, monkeypatch):
    def lose_connection(*args):
        raise ConnectionLost("n3: the link broke")

    monkeypatch.setattr(old_keys, "read_from_host", lose_connection)
    assert operator.save_backup().stored_in


def test_members_that_were_all_rolled_back_do_not_outrank_the_backup_by_new_writes(operator):
    backup = operator.back_up(writes=6)
    operator.apply_fates(*[Fate.ROLLED_BACK] * 3)
    operator.status()
    write_keys(operator)
    assert operator.advised_command() == f"restore --from {backup}"


def test_the_warning_stays_while_the_host_is_unreachable(operator):
    operator.status()
    operator.deployment.lose("n3")
    assert "; to get those writes back, make n3 reachable" in operator.status().advice[0]


def test_the_warning_stays_after_the_node_is_deleted_from_the_inventory(operator):
    operator.status()
    write_keys(operator)
    operator.deployment.lose("n3")
    cluster = operator.deployment.cluster
    operator.deployment.cluster = replace(cluster, nodes=cluster.nodes[:2])

    assert "; to get those writes back, put n3 back into the inventory" in operator.status().advice[0]

    # Only an accepted backup gives those writes up.
    assert not operator.save_backup().manifest.counts
    assert operator.save_backup(accept=True).manifest.counts
    assert commands_in(operator.status().advice[0]) == ["remove: true", "deploy", "remove-node --name n3"]


@pytest.mark.parametrize("other", [{}, {"log_id": "2-2"}, {"member_id": 7}, {"cluster_id": 7}], ids=str)
def test_a_record_applies_only_to_the_data_that_was_seen(operator, other):
    """`other` changes one field of the record, so that it describes other data than n3 has now."""
    session = operator.session()
    state = session.observe()
    state = replace(state, hosts={**state.hosts, "n3": replace(state.hosts["n3"], log_id="1-1")})
    cluster_id, member_id = operator.world.ids("n3")
    record = NewerMember("n3", cluster_id, member_id, log_id="1-1", revision=9, at=datetime.now(UTC))
    session.journal(replace(record, **other))

    assert list(newer_records(session.cluster, state)) == ([] if other else ["n3"])


def test_a_damaged_record_is_skipped(operator):
    operator.status()
    session = operator.session()
    journal = journal_path(session.cluster.source)
    journal.write_text(journal.read_text().replace('"member_id": "', '"member_id": "?'))
    assert newer_records(session.cluster, session.observe()) == {}
