"""When the copies of the data are read, and which tasks they stop."""

from __future__ import annotations

import pytest

from etcdctl_remote.backups import packed
from etcdctl_remote.engine.session.cache import work_folder
from etcdctl_remote.errors import Refused
from etcdctl_remote.operations.backups import without_quorum
from etcdctl_remote.operations.backups.damaged_members import SalvageRequest
from etcdctl_remote.plan.journal_entries import Baseline
from tests.simulation.disasters import WRITES, Fate, new_rescuer

CURRENT, STALE, DAMAGED, STALE_DAMAGED, WITHOUT_LOG, EMPTIED, GONE, STARTED_EMPTY = Fate
attached = pytest.mark.parametrize("rescuer", ["attached"], indirect=True)


@pytest.fixture
def rescuer(request, tmp_path, monkeypatch):
    return new_rescuer(getattr(request, "param", "ours"), tmp_path, monkeypatch)


def test_status_reads_nothing_of_a_healthy_cluster_and_only_the_logs_of_a_stopped_one(rescuer):
    rescuer.back_up(3)
    assert (rescuer.status().copies, rescuer.world.sent) == (None, [])
    rescuer.befall(STALE, CURRENT, CURRENT)
    assert (rescuer.status().copies, rescuer.world.sent) == (None, ["log"] * 3)


def test_recover_takes_data_that_is_older_than_a_backup_only_from_a_named_member(rescuer):
    backup = rescuer.back_up(6)
    rescuer.befall(STALE, EMPTIED, EMPTIED)
    with pytest.raises(Refused, match="is newer than the data of every member"):
        rescuer.recover()
    assert f"is newer: to use it, run `restore --from {backup}`" in str(rescuer.recover("n1").notes)


def test_recover_does_not_prefer_a_member_that_it_cannot_examine_to_a_later_backup(rescuer, monkeypatch):
    monkeypatch.setattr(packed, "SPARE", 1 << 60)  # no disk has room for the download
    backup = rescuer.back_up(6)
    rescuer.befall(STALE, EMPTIED, EMPTIED)
    with pytest.raises(Refused, match="the revision of n1 is unknown") as caught:
        rescuer.recover()
    assert f"`restore --from {backup}`" in caught.value.hint


def test_recover_does_not_choose_between_a_member_and_a_later_backup_of_another_cluster_id(rescuer):
    backup = rescuer.back_up(6, cluster_id=7)
    rescuer.befall(STALE, EMPTIED, EMPTIED)
    with pytest.raises(Refused, match="may be older than a backup of another history") as caught:
        rescuer.recover()
    assert f"`restore --from {backup}`" in caught.value.hint
    assert "`recover --node n1`" in caught.value.hint


@pytest.mark.parametrize(("stored", "best", "sent"), [(5, "n2:moved-aside.1", ["files"]), (7, "latest", [])])
def test_a_moved_aside_folder_is_examined_only_if_it_is_the_last_written_copy(rescuer, stored, best, sent):
    rescuer.back_up(stored)
    rescuer.world.kept["n2", "1"] = "", list(WRITES[:6])
    rescuer.befall(EMPTIED, EMPTIED, EMPTIED)
    assert rescuer.advised().startswith(f"restore --from {best}")
    assert rescuer.world.sent == sent


@attached
def test_a_member_ahead_of_the_quorum_is_replaced_only_after_an_accepted_backup(rescuer):
    def back_up(*, accept):
        journal = rescuer.session().journal
        journal.start("backup", "demo", {"accept": accept})
        journal(Baseline(rescuer.world.ids("n1")[0], 1, "", accepted=True))

    rescuer.befall(STARTED_EMPTY, STARTED_EMPTY, CURRENT)
    back_up(accept=False)
    with pytest.raises(Refused, match="n3 has writes that the serving members lack") as caught:
        rescuer.obey("replace-node --name n3")
    assert "`backup --accept`" in caught.value.hint
    back_up(accept=True)
    rescuer.obey("replace-node --name n3")
    assert rescuer.world.holds() == [[]] * 3


@pytest.mark.parametrize(("node", "saved", "downloads"), [("", "n2", 3), ("n3", "n3", 1)])
def test_a_backup_without_a_quorum_salvages_the_best_member_or_reads_only_the_named(
    rescuer, node, saved, downloads, monkeypatch
):
    monkeypatch.setattr(without_quorum.snapshot, "read", lambda path: None)
    rescuer.befall(STALE, DAMAGED, STALE_DAMAGED)
    session = rescuer.session()
    request = SalvageRequest("backup", node)
    with work_folder() as folder:
        result = without_quorum.save_from_remains(
            session, session.observe(), folder / "b", request, with_log=True
        )
    assert (result.node, rescuer.world.sent.count("files")) == (saved, downloads)
