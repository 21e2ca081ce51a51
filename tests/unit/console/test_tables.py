"""Aligned tables."""

from etcdctl_remote.console.style import ansi, plain
from etcdctl_remote.console.tables import Cell, Table

TABLE = Table(
    ("NODE", ">SIZE", "ALARMS", "MESSAGE"),
    (("n1", "5", "", "fine"), ("node-22", "1234", "", Cell("a longer text\nof two lines", "red"))),
    after=(Cell("two nodes", "green"),),
)


def test_columns_are_aligned_and_empty_ones_left_out() -> None:
    assert TABLE.text(plain) == (
        "NODE     SIZE  MESSAGE\nn1          5  fine\nnode-22  1234  a longer text of two lines\ntwo nodes"
    )


def test_colours_do_not_move_columns() -> None:
    coloured = TABLE.text(ansi)
    assert "\x1b[1mNODE\x1b[0m     \x1b[1mSIZE\x1b[0m  \x1b[1mMESSAGE\x1b[0m\n" in coloured
    assert coloured.endswith(
        "node-22  1234  \x1b[31ma longer text of two lines\x1b[0m\n\x1b[32mtwo nodes\x1b[0m"
    )


def test_the_last_column_wraps_on_a_narrow_terminal() -> None:
    table = Table(("NODE", "MESSAGE"), (("n1", "one two three four five six seven"), ("n2", "short")))
    assert table.text(plain, 32) == (
        "NODE  MESSAGE\nn1    one two three four five\n      six seven\nn2    short"
    )
    assert table.text(plain, 12) == "NODE  MESSAGE\nn1    one two three four five six seven\nn2    short"


def test_table_without_rows_has_no_headings() -> None:
    assert Table(("NODE",), (), after=(Cell("no runs yet"),)).text(plain) == "no runs yet"
