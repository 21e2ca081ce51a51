"""Output for terminals only: wrapped lines, diffs summarised in words, a readable log, a grid of checks.

`terminals()` returns an `Output` with its standard output and error, as buffers that claim to be a terminal. A `width` of
None means a pipe.
"""

import json
import shlex

import pytest
from hypothesis import given
from hypothesis import strategies as st

from etcdctl_remote.console.run.diff_words import in_words
from etcdctl_remote.console.run.plans import PlanView
from etcdctl_remote.console.terminal.lines import cell_width, clip_line, soft_wrap
from etcdctl_remote.console.terminal.style import ansi, plain
from etcdctl_remote.console.terminal.tables import Table
from etcdctl_remote.features.status.views.logs import LogLine, ReadableLog
from etcdctl_remote.features.status.views.reports import findings_grid
from etcdctl_remote.observed.host.findings import CheckResult, Grade
from etcdctl_remote.observed.member.log_entry import LogEntry
from etcdctl_remote.plan.step import Plan, Stage
from etcdctl_remote.plan.steps.node import RestartEtcd
from tests.unit.console.streams import terminals


def test_the_terminal_wraps_between_words_and_never_inside_backticks():
    line = soft_wrap("  → if it stays down, run `restart --node n2` again", width=32)
    # No line break is added: spaces fill the first row up to the terminal's width.
    assert (line[:32].rstrip(), line[32:]) == ("  → if it stays down, run", "    `restart --node n2` again")


@given(st.text("ab '\"", max_size=60), st.integers(4, 20))
def test_wrapped_line_keeps_its_words_and_gets_no_newline(text, width):
    assert "\n" not in soft_wrap(text, width)
    assert soft_wrap(text, width).split() == text.split()


def test_no_gap_is_widened_inside_quotes():
    # `soft_wrap` pads with spaces. Inside quotes, those would change the command when it is copied.
    command = """sudo sh -c 'echo a b c >file' && rule add family="ip v4" accept"""
    for width in range(8, 60):
        assert shlex.split(soft_wrap(command, width)) == shlex.split(command), width


@pytest.mark.parametrize(
    ("line", "width", "clipped"),
    [
        ("日本語のログ", 6, "日本語"),
        ("日本語のログ", 5, "日本"),
        ("日本", 9, "日本"),
        ("e\u0301te\u0301!", 3, "e\u0301te\u0301"),  # an accent takes no cell
        (f"{ansi('日本', 'red')}ab", 3, ansi("日", "red")),
    ],
)
def test_clipping_counts_cells(line, width, clipped):
    assert clip_line(line, width) == clipped


def test_clipping_keeps_the_colours():
    line = clip_line(f"ab{ansi('cde', 'red')}f", width=3)
    assert (line, cell_width(line)) == (f"ab{ansi('c', 'red')}", 3)


def test_a_narrow_terminal_leaves_out_optional_columns():
    table = Table(("A", "B", "C", "D"), (("1", "2" * 10, "3" * 10, "4"),), optional=("C", "B"))

    def first_headings(width):
        return table.text(plain, width).split()[:3]

    assert first_headings(width=None) == ["A", "B", "C"]
    assert first_headings(width=28) == ["A", "B", "C"]
    assert first_headings(width=20) == ["A", "B", "D"]  # C is the first optional column


# The unit has a digest of all that etcd reads at its start. If that changes, the member restarts.
DIGEST = "@@ -9,3 +9,3 @@\n-Environment=ETCDCTL_REMOTE_DIGEST=a\n+Environment=ETCDCTL_REMOTE_DIGEST=b\n"


@pytest.mark.parametrize(
    ("diff", "words"),
    [
        (
            # `--initial-cluster` is not named: it matters only at the first start.
            f"{DIGEST}-  --snapshot-count=1 \\\n+  --snapshot-count=2 \\\n+Nice=5\n-  --initial-cluster=a \\",
            ["snapshot-count: 1 → 2", "Nice: not set → 5"],
        ),
        (DIGEST, ["the restart loads a changed file, such as a drop-in"]),
        # Of a long list, only the added and the removed items are named.
        (f"{DIGEST}-  --urls={'a' * 60},b\n+  --urls={'a' * 60},c", ["urls: +c −b"]),
        ("@@ -0,0 +1,2 @@\n+Nice=5", []),  # a new file changes no setting
    ],
)
def test_diff_is_summarised_in_words(diff, words):
    assert list(in_words(diff)) == words


def test_notes_come_last_on_a_terminal_and_first_in_a_pipe():
    view = PlanView(Plan("title", (Stage("Restart", (RestartEtcd("n1"),)),), notes=("careful",)))
    assert view.text(plain, width=80).split("1 change on 1 host\n")[1].startswith("note: careful")
    assert view.text(plain, width=None).startswith("title\nnote: careful")


def test_checks_are_a_grid_and_each_finding_is_shown_once():
    findings = [
        CheckResult(node, check, grade, message)
        for node in ("n1", "n2")
        for check, grade, message in (("ports", Grade.PASS, "free"), ("swap", Grade.WARN, "turn it off"))
    ]
    assert findings_grid(findings).text(plain, width=80).splitlines() == [
        "CHECK  n1    n2",
        "ports  ✓     ✓",
        "swap   warn  warn",
        "",
        "warn: swap on n1 n2: turn it off",
        "2 passed, 2 warned, 0 failed",
    ]


def test_the_log_shows_what_matters_and_counts_repeats():
    def line(level, text, **fields):
        return LogLine(
            at=0,
            node="n1",
            message=json.dumps({"level": level, "ts": "x", "caller": "a.go", "msg": text, **fields}),
        )

    output, out, _ = terminals(environ={"NO_COLOR": "1"})
    slow = [line("warn", "slow", took=f"{number}.5ms") for number in range(3)]
    ReadableLog(output, ("n1",)).show(
        [*slow, line("fatal", "\x1b[2Jcannot start", path="/a", error="disk full")]
    )
    assert out.getvalue().splitlines() == [
        "1970-01-01, UTC",
        "00:00:00.000 n1 warn  slow  took=0.5ms",
        "00:00:00.000 n1 2 more times: slow (see 00:00:00.000)",
        "00:00:00.000 n1 fatal cannot start  error=disk full path=/a",
    ]


def test_the_log_names_members_that_have_logged_their_id():
    own = {"level": "info", "msg": "ready", "local-member-id": "bed3466fd43340b"}
    other = {"level": "info", "msg": "bed3466fd43340b leads", "peer-id": "4d451d34bd30806d"}
    output, out, _ = terminals(environ={"NO_COLOR": "1"})
    ReadableLog(output, ("n1", "n2")).show(
        [
            LogLine(at=0, node="n1", message=json.dumps(own)),
            LogLine(at=0, node="n2", message=json.dumps(other)),
        ]
    )
    # n1's ID is replaced by its name. No member has logged the other ID as its own, so it stays.
    assert out.getvalue().endswith("n2 info  n1 leads  peer-id=4d451d34bd30806d\n")


@pytest.mark.parametrize(
    ("message", "level"),
    [
        ('{"level":"panic","msg":"x"}', "panic"),
        ("2026-12-20 18:59:28.582254 C | etcdmain: crc mismatch", "fatal"),
        ("etcd.service: Failed with result 'exit-code'.", "error"),
        ("panic: runtime error", "error"),
        ("Started etcd.service.", "info"),
        ("[1]", "info"),
    ],
)
def test_every_form_of_line_has_a_level(message, level):
    entry = LogEntry.read(message)
    assert (entry.level, entry.reaches("warn")) == (level, level != "info")
