"""The plan of a restore names the copies that may be better than its backup.

A copy is a backup, a backup that a host's timer has taken, or a member's data. `hour` is when it was taken. Copies share
a history if one continues the other; another `cluster_id` means another history.
"""

from etcdctl_remote.features.recovery.better_copies import compare_with
from etcdctl_remote.observed.data.copies import rank
from tests.unit.observed.data_copies import NEW_ID, backup, member, timer_backup

CHOSEN = backup("chosen", revision=50, hour=2, keys=10)


def notes(*others):
    """Return the notes of a restore from `CHOSEN`, if these other copies exist."""
    return [note.text for note in compare_with(CHOSEN, rank([CHOSEN, *others]))]


def test_only_the_best_of_the_newer_copies_is_named():
    assert notes(timer_backup("n1:b", revision=60, hour=3), member("n2", revision=70, hour=4)) == [
        "the data of n2 (revision 70) is newer than chosen (revision 50): to use it, run `recover --node n2`"
    ]


def test_a_backup_that_does_not_count_is_not_called_newer():
    assert notes(backup("other", revision=900, hour=3, usable=False)) == []


def test_a_copy_of_another_history_is_named_only_if_it_was_taken_later():
    assert notes(backup("other", revision=900, hour=1, cluster_id=NEW_ID)) == []
    assert notes(backup("other", revision=5, hour=3, cluster_id=NEW_ID)) == [
        "other is a later copy, from another history: to use it, run `restore --from other`"
    ]


def test_a_backup_from_before_an_accepted_fall_is_not_called_newer():
    # `CHOSEN` is a later, usable backup with a lower revision. So the operator has accepted that the revision fell.
    assert notes(backup("before", revision=900, hour=1)) == []


def test_an_older_copy_is_named_if_it_has_more_than_twice_the_keys():
    assert notes(backup("full", revision=40, hour=1, keys=20)) == []
    (note,) = notes(backup("full", revision=40, hour=1, keys=21))
    assert note.endswith("has 21 keys, and this backup only 10: to use that copy, run `restore --from full`")
