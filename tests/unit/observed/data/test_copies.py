"""Copies of the data are sorted into histories, and ranked only within one.

A *history* is one line of writes; a restore or a split begins another. `best` is None if the operator must choose between
histories. A copy has the cluster ID `OLD_ID` unless it names `NEW_ID`, the ID after a restore. `hour` is when it was last
written, and `last_id` is the cluster ID that the hosts last had.
"""

from dataclasses import replace

import pytest

from etcdctl_remote.observed.data.copies import AFTER_LOSS, CopyKind, rank
from etcdctl_remote.observed.diagnosis.best_copy import advise_rebuild
from tests.unit.observed.data_copies import NEW_ID, OLD_ID, backup, member, timer_backup


def names(ranking):
    """Return the names of the copies in each history, the best first."""
    return [[copy.name for copy in history.copies] for history in ranking.histories]


def test_a_member_beats_a_backup_of_its_own_revision_and_loses_to_a_higher_one():
    """The member's log may have changes of users and leases, which raise no revision."""
    assert rank([backup("b", revision=50), member("n1", revision=50)]).best.name == "n1"
    assert rank([backup("b", revision=51), member("n1", revision=50)]).best.name == "b"


def test_the_later_term_beats_a_longer_log_that_was_never_committed():
    cut_off = replace(member("n1", revision=50), position=(2, 90), revision=80)  # term 2, index 90
    assert names(rank([cut_off, member("n2", revision=55, term=3)])) == [["n2", "n1"]]


def test_a_later_term_that_lacks_committed_entries_is_another_history():
    ranking = rank([member("n1", revision=50), member("n2", revision=5, term=3)])
    assert ranking.best is None
    assert "`recover --node n1`" in str(advise_rebuild(ranking))
    assert "`recover --node n2`" in str(advise_rebuild(ranking))


def test_the_sides_of_a_split_are_not_ranked_against_each_other():
    ranking = rank(
        [member("n1", revision=50, history_label="n1"), member("n2", revision=40, history_label="n2")]
    )
    assert (names(ranking), ranking.best) == ([["n1"], ["n2"]], None)


def test_a_backup_from_before_a_restore_is_listed_but_is_no_choice():
    ranking = rank(
        [backup("before", revision=900, hour=1), member("n1", revision=50, hour=2, cluster_id=NEW_ID)],
        last_id=NEW_ID,
    )
    assert (names(ranking), ranking.best.name) == ([["n1"], ["before"]], "n1")


def test_without_members_the_id_that_the_hosts_last_had_decides():
    copies = [backup("before", revision=900, hour=1), backup("after", revision=50, hour=2, cluster_id=NEW_ID)]
    assert rank(copies, last_id=NEW_ID).best.name == "after"
    assert rank(copies).best is None


def test_a_host_that_has_missed_a_restore_does_not_hide_the_backups_since():
    """Whether n3 stopped writing before or after the backup, the operator must choose between the two."""
    since = backup("since", revision=900, hour=2, cluster_id=NEW_ID)
    for last_written, last_id in ((1, OLD_ID), (3, NEW_ID)):
        ranking = rank([member("n3", revision=50, hour=last_written), since], last_id)
        assert ranking.best is None
        assert "`restore --from since`" in str(advise_rebuild(ranking))


@pytest.mark.parametrize(
    "members",
    [[member("n1", revision=1, hour=3, history_label=AFTER_LOSS)], []],
    ids=["started empty", "blank"],
)
def test_the_old_id_on_hosts_without_their_data_does_not_hide_the_backups_since_a_restore(members):
    """An empty start gives the first ID again, and an outdated inventory has it too."""
    since = backup("since", revision=900, hour=2, cluster_id=NEW_ID)
    advice = str(advise_rebuild(rank([*members, backup("before", revision=3, hour=1), since], OLD_ID)))
    assert advice.index("`restore --from since`") < advice.index("`restore --from before`")


@pytest.mark.parametrize("hour", [1, 3], ids=["stopped", "serving"])
def test_the_last_backup_is_advised_if_only_an_empty_member_has_the_old_id(hour):
    empty = member("n1", revision=1, hour=hour, history_label=AFTER_LOSS)
    since = backup("since", revision=900, hour=2, cluster_id=NEW_ID)
    assert "`restore --from since`" in str(advise_rebuild(rank([empty, since], OLD_ID)))


def test_a_later_backup_of_an_undone_restore_is_no_choice():
    undone = backup("undone", revision=3, hour=2, cluster_id=NEW_ID, is_undone=True)
    assert rank([backup("kept", revision=900, hour=1), undone], OLD_ID).best.name == "kept"


def test_an_accepted_drop_of_the_revision_begins_a_new_history():
    """A later backup with a lower revision means that the operator has accepted the loss.

    A timer's backup is one that a host took on its own schedule.
    """
    ranking = rank(
        [
            backup("before", revision=900, hour=1),
            timer_backup("n1:before", revision=950, hour=2),
            backup("accepted", revision=9, hour=3),
        ]
    )
    assert (names(ranking), ranking.best.name) == ([["accepted"], ["n1:before", "before"]], "accepted")


def test_an_unaccepted_drop_of_the_revision_leaves_the_older_backup_best():
    # This backup was taken from members that had lost the cluster's history.
    fallen = backup("fallen", revision=9, hour=3, history_label=AFTER_LOSS, usable=False)
    assert rank([backup("before", revision=900, hour=1), fallen]).best.name == "before"


def test_a_timer_backup_stays_best_although_its_hosts_clock_is_slightly_behind():
    assert (
        rank([timer_backup("n1:b", revision=51, hour=0.99), backup("b", revision=50, hour=1)]).best.name
        == "n1:b"
    )


def test_data_that_an_undo_has_moved_aside_is_no_rival_of_the_members():
    """The undo of a restore has moved the restored data aside on purpose, and brought the old ID back."""
    undone = replace(
        member("n1:moved-aside.1-undone", revision=900, hour=5, cluster_id=NEW_ID), kind=CopyKind.MOVED_ASIDE
    )
    assert rank([member("n1", revision=10), undone], last_id=OLD_ID).best.name == "n1"


def test_among_equal_damaged_members_the_one_with_a_whole_log_is_the_best():
    copies = [
        member("n1", revision=10, damaged=True),
        member("n3", revision=10, damaged=True, complete=False),
    ]
    assert rank(copies).best.name == "n1"
