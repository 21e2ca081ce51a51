"""The task `usage` adds up a database's keys in a tree of prefixes, and shows their names safely.

A `Share` is what one key or prefix takes: `live` bytes for its newest values, and `history` bytes for older ones.
"""

from etcdctl_remote.console.terminal.style import plain
from etcdctl_remote.features.status.usage import BRANCHES, Share, Usage, tree
from etcdctl_remote.features.status.views.usage import UsageView
from etcdctl_remote.values import untrusted


def tree_of(live_sizes, prefix=b"", depth=2):
    """Return the tree of the keys in {name: live size}. Each also has 1 byte of history and 2 writes."""
    keys = [Share(name, keys=1, live=size, history=1, writes=2) for name, size in sorted(live_sizes.items())]
    return tree(prefix, keys, depth)


def shape(share):
    """Return a prefix, its live size, and the same for the prefixes below it."""
    return share.name, share.live, [shape(each) for each in share.below]


def test_keys_count_for_each_prefix_down_to_the_depth():
    # The sizes are powers of two, so a sum shows which keys are in it. `/a.` and `plain` count only for the root.
    live_sizes = {b"/a/x/deep/1": 1, b"/a/y": 2, b"/a.": 4, b"/b/1": 8, b"plain": 16, b"c/1": 32}
    below = [(b"c/", 32, []), (b"/b/", 8, []), (b"/a/", 3, [(b"/a/x/", 1, [])])]
    assert shape(tree_of(live_sizes)) == (b"", sum(live_sizes.values()), below)
    assert shape(tree_of({b"/a/x/deep/1": 1, b"/a/y": 2}, prefix=b"/a/", depth=1)) == (
        b"/a/",
        3,
        [(b"/a/x/", 1, [])],
    )


def test_only_the_largest_prefixes_are_kept_but_all_are_counted():
    # The keys /0/k to /99/k, of 0 to 99 bytes. The tree keeps the `BRANCHES` largest prefixes.
    root = tree_of({b"/%d/k" % size: size for size in range(100)})
    assert [each.live for each in root.below] == list(range(99, 99 - BRANCHES, -1))
    assert (root.keys, root.live, root.history, root.writes) == (100, sum(range(100)), 100, 200)


def test_a_hostile_name_is_shown_as_text():
    # A terminal's escape sequence, backticks, a right-to-left override, and a byte that is no UTF-8.
    name = "/\x1b]0;title\x07 `destroy`\u202e/é".encode() + b"\xff"
    key = Share(name, keys=1, live=10, history=0, writes=1)
    shown = UsageView(
        "db",
        Usage(
            size=10,
            live=10,
            history=0,
            free=0,
            revision=1,
            tree=tree_of({name: 10}),
            largest=(key,),
            rewritten=(),
        ),
    ).text(plain)
    assert r"/\x1b]0;title\x07\x20\x60destroy\x60\xe2\x80\xae/é\xff" in shown
    # A name that is typed as it was shown gives the same bytes, even if it contains a backslash.
    assert untrusted.typed_key(untrusted.key(name + b"\\x41")) == name + b"\\x41"


def test_the_canary_is_explained_only_where_it_shows():
    """The canary is our own writer of test keys, below /etcdctl-remote/."""
    for name, explained in ((b"/etcdctl-remote/canary/a/1", True), (b"/app/canary/1", False)):
        shown = UsageView(
            "db",
            Usage(
                size=10,
                live=10,
                history=0,
                free=0,
                revision=1,
                tree=tree_of({name: 10}, depth=1),
                largest=(),
                rewritten=(),
            ),
        ).text(plain)
        assert ("test keys" in shown) == explained


def test_a_long_history_names_the_automatic_compaction_only_if_that_is_off():
    size = 8 << 20
    usage = Usage(size, live=0, history=size, free=0, revision=9, tree=tree_of({}), largest=(), rewritten=())
    assert "auto-compaction-retention: 1h" in UsageView("db", usage).text(plain)
    assert "auto-compaction-retention" not in UsageView("db", usage, retention="8h").text(plain)
