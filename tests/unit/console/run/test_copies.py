"""The table of the copies of the data, and its JSON.

A copy is a member's data or a backup; a timer backup is one that a node has made on its schedule. `rank` orders the
copies. Those of one history continue each other, so only they can be compared by revision.
"""

from etcdctl_remote.console.run.copies import copies_document, copies_table
from etcdctl_remote.observed.data.copies import rank
from tests.unit.observed.data_copies import backup, member, timer_backup


def rows(table):
    """Return each row's name, history, revision and remark."""
    return [(*row[:3], row[-1].text) for row in table.rows]


def test_a_stale_member_is_shown_although_older_backups_are_not():
    table = copies_table(
        rank([member("n1", revision=5), *(backup(f"b{n}", revision=10 * n, hour=n) for n in range(1, 6))])
    )
    assert rows(table) == [
        # With one history, its column is empty. Only the best three backups are shown.
        ("b5", "", "50", "best"),
        ("b4", "", "40", ""),
        ("b3", "", "30", ""),
        ("n1", "", "5", ""),
    ]
    assert [cell.text for cell in table.after] == ["Older copies that are not shown: 2."]


def test_no_copy_is_the_best_of_two_histories():
    # The members are on different sides of a split, so each has its own history.
    ranking = rank(
        [member("n1", revision=50, history_label="n1"), member("n2", revision=40, history_label="n2")]
    )
    assert rows(copies_table(ranking)) == [("n1", "A", "50", "best of A"), ("n2", "B", "40", "best of B")]
    assert [(copy["history"], copy["best"]) for copy in copies_document(ranking)] == [(1, False), (2, False)]


def test_the_json_of_a_copy():
    assert copies_document(rank([timer_backup("n3:b", revision=640, hour=5)])) == [
        {
            "name": "n3:b",
            "kind": "timer",
            "history": 1,
            "revision": 640,
            "written_at": "2026-01-01T05:00:00+00:00",
            "condition": "sound",
            "usable": True,
            "best": True,
        }
    ]
