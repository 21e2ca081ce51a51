"""Aligned tables.

A `Table` takes its headings and its rows; `after` has the lines below it. `plain` renders it without colours, and `ansi`
with them. On a narrow terminal, a cell that does not fit moves below its row, as `heading: text`.
"""

from etcdctl_remote.console.terminal.style import ansi, plain
from etcdctl_remote.console.terminal.tables import Cell, Table

TABLE = Table(
    ("NODE", ">SIZE", "ALARMS", "MESSAGE"),  # `>` aligns a column to the right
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
    assert table.text(plain, width=32) == (
        "NODE  MESSAGE\nn1    one two three four five\n      six seven\nn2    short"
    )
    # Too narrow to wrap in, so the column moves below.
    assert (
        table.text(plain, width=12)
        == "NODE\nn1\n  message: one two three four five six seven\nn2\n  message: short"
    )


def test_the_widest_column_moves_below_its_row():
    table = Table(("NODE", "URL", ">SIZE"), (("n1", "https://" + "x" * 20, "5"), ("n2", "", "7")))
    assert table.text(plain, width=36).splitlines() == [
        "NODE  SIZE",
        "n1       5",
        "  url: https://" + "x" * 20,
        "n2       7",
    ]


def test_a_command_that_is_too_long_for_its_column_goes_below_in_one_piece():
    table = Table(
        ("NODE", "DO"), (("node-number-one", "`replace-node --name node-number-one`"), ("n2", "wait"))
    )
    assert table.text(plain, width=44).splitlines()[1:] == [
        "node-number-one",
        "  do: `replace-node --name node-number-one`",
        "n2               wait",
    ]


def test_table_without_rows_has_no_headings() -> None:
    assert Table(("NODE",), (), after=(Cell("no runs yet"),)).text(plain) == "no runs yet"


def test_one_long_message_does_not_move_the_short_ones():
    table = Table(("NODE", "SEEN"), (("n1", "ok"), ("n2", "no route to this host"), ("n3", "ok")))
    assert table.text(plain, width=16) == "NODE  SEEN\nn1    ok\nn2\n  seen: no route to this host\nn3    ok"
