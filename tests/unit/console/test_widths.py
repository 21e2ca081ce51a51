"""Every table fits a terminal of 80 columns.

`screens(sample)` draws every view with made-up data, and maps its name to its text and the names that it must show. The
samples SHORT and LONG differ in the length of their names.
"""

import ast
import inspect
import re
from pathlib import Path

import pytest

from etcdctl_remote.console.terminal.style import plain
from etcdctl_remote.console.terminal.tables import Table
from tests.unit.console.sample_screens import LONG, SHORT, WIDTH, screens
from tests.unit.syntax import find_all, name_of, package_sources, tree_of

MOVED_CELL = re.compile(r"  [a-z][a-z0-9/ ]*: ")
"""A cell that was moved below its row. The terminal wraps it, like the prose around a table."""
# The screens that people see most.
COMMON = ("status", "members", "certs", "backup.list", "audit", "usage", "versions", "schedule", "adopt")


@pytest.fixture
def created_tables(monkeypatch):
    """Record each table that the test creates, with the file and line of its `Table(`."""
    tables = {}
    construct = Table.__init__

    def record_table(table, *args, **kwargs):
        construct(table, *args, **kwargs)
        caller = inspect.currentframe().f_back
        tables[table] = f"{Path(caller.f_code.co_filename).name}:{caller.f_lineno}"

    monkeypatch.setattr(Table, "__init__", record_table)
    return tables


def without_prose(text, tables):
    """Return the lines of a screen, except the sentences above and below its tables."""
    prose = {line.text for table in tables for line in (*table.before, *table.after)}
    return [line for line in text.splitlines() if line not in prose]


@pytest.mark.parametrize("sample", [SHORT, LONG], ids=["short names", "long names"])
def test_no_row_is_wider_than_the_terminal(sample, created_tables):
    """Each table is also drawn alone, because `status --watch` would hide a wide row by breaking it."""
    # Each text comes with its origin: a screen's name, or the file and line of a table.
    texts = [(screen, text) for screen, (text, _) in screens(sample).items()]
    texts += [(place, table.text(plain, WIDTH)) for table, place in created_tables.items()]
    rows = [(where, line) for where, text in texts for line in without_prose(text, created_tables)]
    wide = [f"{where}: {line}" for where, line in rows if len(line) > WIDTH and not MOVED_CELL.match(line)]
    assert not wide, "\n".join(wide)


def test_long_names_are_shown_whole(created_tables):
    for screen, (text, names) in screens(LONG).items():
        rows = "\n".join(without_prose(text, created_tables))
        assert [name for name in names if name not in rows] == [], screen


@pytest.mark.parametrize("screen", COMMON)
def test_short_names_move_no_cell_below_its_row(screen):
    text, _ = screens(SHORT)[screen]
    assert not any(map(MOVED_CELL.match, text.splitlines())), text


def test_every_table_has_a_sample(created_tables):
    screens(LONG)
    in_source = {
        f"{Path(path).name}:{call.lineno}"
        for path, source in package_sources().items()
        for call in find_all(tree_of(source), ast.Call)
        if name_of(call.func) == "Table" and ast.unparse(call.func) in ("Table", "tables.Table")
    }
    assert in_source == set(created_tables.values()), "draw each new table in sample_screens.py"
