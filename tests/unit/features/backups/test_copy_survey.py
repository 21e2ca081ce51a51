"""When tasks compare the copies of the data (members, moved-aside folders, backups), and when they then refuse.

The cluster is simulated. `apply_fates` stops n1, n2 and n3, and gives each its data: a CURRENT member has all 8 writes, a
STALE one the first 4, and an EMPTIED one none. DAMAGED and STALE_DAMAGED members have 8 and 4 writes, and a damaged
database. A ROLLED_BACK member has 4 writes and runs again.

`back_up(writes=N)` stores a backup of the first N writes; more writes give a later date. With `WITHOUT_QUORUM`, it was
taken from one member while there was no quorum. `advised_command` is the first task that `status` advises.
"""

from dataclasses import replace
from datetime import UTC, datetime
from functools import partial

import pytest

from etcdctl_remote.engine.session.cache import work_folder
from etcdctl_remote.errors import Refused
from etcdctl_remote.features.backups import without_quorum
from etcdctl_remote.features.backups.damaged_members import SalvageRequest
from etcdctl_remote.features.backups.list import read_listings
from etcdctl_remote.features.backups.locations.open import open_backup_stores
from etcdctl_remote.features.backups.stored import packed
from etcdctl_remote.features.backups.stored.manifest import Content
from etcdctl_remote.features.backups.stored.marks import BackupMark, store_mark
from etcdctl_remote.features.backups.stored.retention import GIVEN_UP
from etcdctl_remote.features.recovery.better_copies import better_copies, compare_with
from etcdctl_remote.features.recovery.restore import restore
from etcdctl_remote.observed.data.copies import CopyKind, DataCopy, rank
from etcdctl_remote.plan.journal_entries import StrayData
from etcdctl_remote.plan.steps.restore import SwapData
from tests.simulation.damaged_cluster import Fate, time_of
from tests.simulation.disasters import WITHOUT_QUORUM, new_disaster_operator
from tests.simulation.parts.damage import OTHER_DIRECTORY, WRITES
from tests.simulation.rebuilds import RESTORE

CURRENT = Fate.CURRENT
STALE = Fate.STALE
DAMAGED = Fate.DAMAGED
STALE_DAMAGED = Fate.STALE_DAMAGED
EMPTIED = Fate.EMPTIED


@pytest.fixture
def operator(tmp_path, monkeypatch):
    """Return an operator who runs tasks on a simulated cluster that we manage."""
    return new_disaster_operator("ours", tmp_path, monkeypatch)


def test_status_reads_nothing_of_a_healthy_cluster_and_only_the_logs_of_a_stopped_one(operator):
    operator.back_up(writes=3)
    # `copies` is the ranking, if one was made; `sent` is what the hosts have sent, a `log` or all `files`.
    assert (operator.status().copies, operator.world.damage.sent) == (None, [])
    operator.apply_fates(STALE, CURRENT, CURRENT)
    assert (operator.status().copies, operator.world.damage.sent) == (None, ["log"] * 3)


def test_recover_takes_data_that_is_older_than_a_backup_only_from_a_named_member(operator):
    backup = operator.back_up(writes=6)
    operator.apply_fates(STALE, EMPTIED, EMPTIED)
    with pytest.raises(Refused, match="is newer than the data of every member"):
        operator.recover()
    with pytest.raises(Refused, match=f"run `restore --from {backup}`.*--allow gives-up-writes"):
        operator.recover("n1")
    replace(operator, allow="gives-up-writes").recover("n1")
    assert operator.world.holds() == [list(WRITES[: STALE.writes])] * 3
    assert kept_as_given_up(operator) == [backup]


def kept_as_given_up(operator):
    cluster = operator.session().cluster
    (place,) = read_listings(cluster, open_backup_stores(cluster), datetime.now(UTC)).places
    return [decision.manifest.name for decision in place.verdicts if GIVEN_UP in decision.reasons]


def test_a_backup_that_recover_passes_over_stays_also_if_a_timer_has_a_newer_one(operator):
    backup = operator.back_up(writes=6)
    operator.back_up(writes=7, node="n2")
    operator.apply_fates(STALE, EMPTIED, EMPTIED)
    replace(operator, allow="gives-up-writes").recover("n1")
    assert kept_as_given_up(operator) == [backup]


@pytest.mark.parametrize("ahead", [CURRENT, DAMAGED])
def test_a_script_must_allow_the_recovery_from_a_member_that_is_behind_another(operator, ahead):
    operator.apply_fates(STALE, ahead, EMPTIED)
    with pytest.raises(Refused, match=r"run `recover --node n2`.*--allow gives-up-writes"):
        operator.recover("n1")


@pytest.mark.parametrize(
    ("fates", "is_danger"),
    [
        pytest.param((CURRENT, EMPTIED, EMPTIED), True, id="a survivor is newer"),
        pytest.param((CURRENT, STALE, STALE), True, id="a majority is behind"),
        pytest.param((CURRENT, Fate.STARTED_EMPTY, Fate.STARTED_EMPTY), True, id="an empty majority serves"),
        pytest.param((DAMAGED, EMPTIED, EMPTIED), True, id="a damaged survivor has a newer log"),
        pytest.param((EMPTIED, EMPTIED, EMPTIED), False, id="nothing is left"),
        pytest.param((CURRENT, CURRENT, CURRENT), False, id="a stopped cluster goes back"),
    ],
)
def test_latest_is_a_danger_after_a_loss_if_a_better_copy_is_left(operator, fates, is_danger):
    backup = operator.backups[operator.back_up(writes=3)]
    operator.apply_fates(*fates)
    session = operator.session()
    state = session.observe()
    assert better_copies(session, state, backup, named=True).dangers == ()
    dangers = better_copies(session, state, backup, named=False).dangers
    assert [danger.code for danger in dangers] == ["gives-up-writes"] * is_danger


def test_latest_continues_a_restore_that_has_put_its_data_on_one_blank_host(tmp_path, monkeypatch):
    operator = new_disaster_operator("attached", tmp_path, monkeypatch)
    backup = operator.backups[operator.back_up(writes=6, taken_at=time_of(0))]
    operator.apply_fates(EMPTIED, EMPTIED, EMPTIED)

    def restore_latest(operator):
        return operator._run(RESTORE, partial(restore, named=False), backup, operator.folder)

    steps = restore_latest(operator.copy()).steps
    first_swap = next(index for index, step in enumerate(steps) if isinstance(step, SwapData))
    operator.kill(restore_latest, steps=first_swap + 1)
    operator.world.damage.without_leader_yet.add("n1")  # restored data that has never been started
    restore_latest(operator)
    operator.assert_serves(*WRITES[:6])


def test_recover_does_not_prefer_a_member_that_it_cannot_examine_to_a_later_backup(operator, monkeypatch):
    monkeypatch.setattr(packed, "SPARE", 1 << 60)  # no disk has room for the download
    backup = operator.back_up(writes=6)
    operator.apply_fates(STALE, EMPTIED, EMPTIED)
    with pytest.raises(Refused, match="the revision of n1 is unknown") as caught:
        operator.recover()
    assert f"`restore --from {backup}`" in caught.value.hint


def test_recover_does_not_choose_between_a_member_and_a_later_backup_of_another_cluster_id(operator):
    backup = operator.back_up(writes=6, cluster_id=7)
    operator.apply_fates(STALE, EMPTIED, EMPTIED)
    with pytest.raises(Refused, match="may be older than a backup of another history") as caught:
        operator.recover()
    assert f"`restore --from {backup}`" in caught.value.hint
    assert "`recover --node n1`" in caught.value.hint


@pytest.mark.parametrize(
    ("writes_in_backup", "best", "sent"),
    [
        pytest.param(5, "n2:moved-aside.1", ["files"], id="the backup is older"),
        pytest.param(7, "latest", [], id="the backup is newer"),
    ],
)
def test_a_moved_aside_folder_is_examined_only_if_it_is_the_last_written_copy(
    operator, writes_in_backup, best, sent
):
    operator.back_up(writes=writes_in_backup)
    operator.world.snapshots.kept["n2", "1"] = "", list(WRITES[:6])  # moved-aside.1 on n2, with 6 writes
    operator.apply_fates(EMPTIED, EMPTIED, EMPTIED)
    assert operator.advised_command().startswith(f"restore --from {best}")
    assert operator.world.damage.sent == sent


def see_other_directory(operator, writes, cluster_id=None):
    """A task has seen n1 run in another directory, which has this number of writes by now."""
    operator.world.damage.elsewhere["n1"] = list(WRITES[:writes])
    record = StrayData("n1", cluster_id or operator.world.ids("n1")[0], OTHER_DIRECTORY, wal="")
    operator.session().record_sighting("observation", record, "")


def test_a_newer_directory_that_a_task_has_seen_is_the_best_copy(operator):
    see_other_directory(operator, writes=8)
    operator.apply_fates(STALE, EMPTIED, EMPTIED)
    assert operator.advised_command() == "restore --from n1:srv-etcd"
    with pytest.raises(Refused, match=r"n1:srv-etcd \(revision 9\) is newer than the data of every member"):
        operator.recover()


def test_members_are_not_started_while_another_directory_has_newer_writes(operator):
    see_other_directory(operator, writes=8)
    operator.apply_fates(STALE, STALE, STALE)
    assert operator.advised_command() == "restore --from n1:srv-etcd"
    with pytest.raises(Refused, match="n1:srv-etcd has writes that a majority lacks"):
        operator.start()


@pytest.mark.parametrize(
    "sighting",
    [
        pytest.param({"writes": 2}, id="older"),
        pytest.param({"writes": 4}, id="equal"),
        pytest.param({"writes": 8, "cluster_id": 7}, id="before a restore"),
    ],
)
@pytest.mark.parametrize(("others", "command"), [(EMPTIED, "recover"), (STALE, "start")])
def test_another_directory_without_newer_writes_stops_no_task(operator, sighting, others, command):
    see_other_directory(operator, **sighting)
    operator.apply_fates(STALE, others, others)
    assert operator.advised_command() == command
    getattr(operator, command)()
    assert operator.world.damage.served()["n1"] == list(WRITES[:4])


def test_recover_does_not_pass_over_a_directory_that_it_cannot_examine(operator, monkeypatch):
    monkeypatch.setattr(packed, "SPARE", 1 << 60)  # no disk has room for the download
    see_other_directory(operator, writes=8)
    operator.apply_fates(STALE, EMPTIED, EMPTIED)
    with pytest.raises(Refused, match=r"n1:srv-etcd \(in /srv/etcd, not examined\) may be newer"):
        operator.recover()


def test_a_newer_backup_without_a_quorum_is_advised_by_name(operator):
    operator.back_up(writes=5)
    backup = operator.back_up(writes=7, agreement=WITHOUT_QUORUM)
    operator.apply_fates(STALE, EMPTIED, EMPTIED)
    assert operator.advised_command() == f"restore --from {backup}"
    with pytest.raises(Refused, match="is newer than the data of every member"):
        operator.recover()


@pytest.mark.parametrize(
    "flaw",
    [
        pytest.param({"drills": ()}, id="no test restore"),
        pytest.param({"agreement": replace(WITHOUT_QUORUM, others=("n2",))}, id="another member differs"),
        pytest.param(
            {
                "agreement": replace(
                    WITHOUT_QUORUM, why="7 keys were salvaged. The cluster never had this state: keys"
                )
            },
            id="a partial salvage by release 0.6.0",
        ),
    ],
)
def test_a_backup_without_a_quorum_is_not_advised_if_it_has_another_flaw(operator, flaw):
    fields = {"agreement": WITHOUT_QUORUM} | flaw
    operator.back_up(writes=7, **fields)
    operator.apply_fates(STALE, EMPTIED, EMPTIED)
    assert operator.advised_command() == "recover"


def test_a_backup_without_a_quorum_is_advised_if_members_later_serve_older_data(operator, tmp_path):
    operator.apply_fates(STALE, STALE, CURRENT)
    session = operator.session()
    request = SalvageRequest("backup", "n3")
    without_quorum.save_from_remains(session, session.observe(), tmp_path / "b", request, with_log=False)
    backup = operator.back_up(writes=len(WRITES), agreement=WITHOUT_QUORUM)
    operator.apply_fates(*[Fate.ROLLED_BACK] * 3)
    assert operator.advised_command() == f"restore --from {backup}"


@pytest.mark.parametrize("mark", [BackupMark.UNDONE, BackupMark.RESTORE_UNDONE])
def test_status_names_the_backup_that_latest_would_refuse(operator, mark):
    backup = operator.back_up(writes=6)
    operator.apply_fates(EMPTIED, EMPTIED, EMPTIED)
    assert operator.advised_command() == "restore --from latest"
    (store,) = open_backup_stores(operator.session().cluster)
    store_mark(store, backup, mark)
    assert operator.advised_command() == f"restore --from {backup}"


def test_status_advises_a_backup_that_was_passed_over_only_if_no_other_is_left(operator):
    restored = operator.back_up(writes=3)
    garbage = operator.back_up(writes=6)
    (store,) = open_backup_stores(operator.session().cluster)
    store_mark(store, garbage, BackupMark.PASSED_OVER)
    operator.apply_fates(EMPTIED, EMPTIED, EMPTIED)
    assert operator.advised_command() == f"restore --from {restored}"
    store.remove(restored)
    assert operator.advised_command() == f"restore --from {garbage}"


def test_the_ranking_learns_which_backups_were_undone(operator):
    kept = operator.back_up(writes=3)
    undone = operator.back_up(writes=6)
    (store,) = open_backup_stores(operator.session().cluster, None)
    store_mark(store, undone, BackupMark.UNDONE)
    operator.apply_fates(EMPTIED, EMPTIED, EMPTIED)
    backups = [copy for copy in operator.status().copies.copies if copy.kind is CopyKind.BACKUP]
    assert {copy.name: copy.is_undone for copy in backups} == {kept: False, undone: True}


def test_a_later_backup_of_a_stale_member_does_not_outrank_a_backup_with_newer_data(operator):
    operator.back_up(writes=6)
    # This backup has the later date of 7 writes, but its content has only 4.
    operator.back_up(
        writes=7, agreement=WITHOUT_QUORUM, content=Content(revision=5, compacted=0, keys=4, hash=0)
    )
    operator.apply_fates(STALE, EMPTIED, EMPTIED)
    assert operator.advised_command() == "restore --from latest"


@pytest.mark.parametrize(
    ("node", "source", "downloads"),
    [pytest.param("", "n2", 3, id="the best"), pytest.param("n3", "n3", 1, id="the named")],
)
def test_a_backup_without_a_quorum_salvages_the_best_member_or_reads_only_the_named(
    operator, node, source, downloads, monkeypatch
):
    # The simulated files are no real snapshots.
    monkeypatch.setattr(without_quorum.snapshot, "read", lambda path: None)
    operator.apply_fates(STALE, DAMAGED, STALE_DAMAGED)
    session = operator.session()
    request = SalvageRequest("backup", node)
    with work_folder() as folder:
        backup = without_quorum.save_from_remains(
            session, session.observe(), folder / "b", request, with_log=True
        )
    assert (backup.node, operator.world.damage.sent.count("files")) == (source, downloads)


@pytest.mark.parametrize(("keys", "is_advised"), [(1, False), (60, True)])
def test_a_newer_backup_is_not_advised_if_it_has_lost_most_keys(keys, is_advised):
    chosen = DataCopy("a", CopyKind.BACKUP, "drilled", 1, revision=2, proven_revision=2, keys=100)
    newer = replace(chosen, name="b", revision=3, proven_revision=3, keys=keys)
    assert bool(list(compare_with(chosen, rank([chosen, newer])))) is is_advised
