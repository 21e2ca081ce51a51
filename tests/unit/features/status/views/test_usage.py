"""The tables of `usage` keep their columns, however long the keys are.

`usage` shows what takes the space in a database. Here it prints three tables, separated by blank lines: the parts of
the file, the key prefixes, and the largest keys. A `Share` is the space that one key or prefix takes.
"""

import pytest
from rich.cells import cell_len

from etcdctl_remote.console.terminal.style import plain
from etcdctl_remote.features.status.usage import Share, Usage
from etcdctl_remote.features.status.views.usage import UsageView
from etcdctl_remote.values import untrusted

LONG_KUBERNETES_KEY = (
    b"/registry/apiextensions.k8s.io/customresourcedefinitions/prometheuses.monitoring.coreos.com"
)


def render_usage(name, width):
    """Render the usage of two keys, `name` and /a, on a terminal of this width. None stands for a pipe."""
    keys = tuple(Share(key, keys=1, live=1 << 20, history=1 << 30, writes=12_345) for key in (name, b"/a"))
    tree = Share(b"", keys=2, live=2 << 20, history=2 << 30, writes=24_690, below=keys)
    usage = Usage(
        size=3 << 30,
        live=tree.live,
        history=tree.history,
        free=0,
        revision=1,
        tree=tree,
        largest=keys,
        rewritten=(),
    )
    return UsageView("db", usage, live=False).text(plain, width)


@pytest.mark.parametrize("width", [60, 80, 100])
@pytest.mark.parametrize(
    "name", [LONG_KUBERNETES_KEY, b"k" * 200, b"/\xff" * 40], ids=["path", "word", "binary"]
)
def test_a_long_key_continues_within_its_column(name, width):
    text = render_usage(name, width)
    assert max(map(len, text.splitlines())) <= width
    _, prefixes, largest = text.split("\n\n")
    assert prefixes.split()[:4] == ["PREFIX", "KEYS", "LIVE", "HISTORY"]
    headings, *rows = largest.splitlines()
    start = headings.index("LARGEST KEYS")
    # Read from top to bottom, that column spells both keys in full. `untrusted.key` makes a key printable.
    assert "".join(row[start:].strip() for row in rows) == f"{untrusted.key(name)}/a"


@pytest.mark.parametrize("width", [60, 80])
@pytest.mark.parametrize("word", ["日本語", "e\u0301"], ids=["wide", "combining"])
def test_columns_are_aligned_by_cells_instead_of_characters(word, width):
    """On a terminal, a Japanese character takes two cells, and a combining accent none."""
    text = render_usage(f"/{word * 20}".encode(), width)
    assert max(map(cell_len, text.splitlines())) <= width
    _, prefixes, _ = text.split("\n\n")
    rows = [row for row in prefixes.splitlines() if "MiB" in row]
    assert len(rows) == 3  # the total and the two keys
    # In every row, "MiB" starts in the same cell.
    assert len({cell_len(row.partition("MiB")[0]) for row in rows}) == 1


def test_a_name_is_not_cut_inside_a_character():
    assert untrusted.key("/日本".encode(), most=5) == "/日…"  # 5 bytes end inside the second character
    assert untrusted.key("/日本".encode()[:5]) == "/日\\xe6"


def test_a_pipe_gets_a_long_key_on_one_line():
    assert LONG_KUBERNETES_KEY.decode() in render_usage(LONG_KUBERNETES_KEY, width=None)
