"""The nodes' backup script decides whose turn it is, whatever the other members answer.

A timer runs the script (templates/etcd-backup.sh.j2) on all nodes at once, and each node decides for itself.
A *firing* is the number of the timer's run. The tests load only the script's functions into a real shell, set the
variables that these read, and call one of them.
"""

import itertools
import subprocess
from collections import Counter
from collections.abc import Collection, Iterable, Sequence
from pathlib import Path

import pytest
from hypothesis import HealthCheck, example, given, settings
from hypothesis import strategies as st

from tests.unit.desired.host.backup_script import (
    IN_EVERY_SHELL,
    SHELLS,
    STATUS_OUTPUT,
    script_functions,
    sh,
)


def turns(
    shell: Sequence[str], nodes: Sequence[str], cases: Iterable[tuple[str, Collection[str], int]]
) -> list[str]:
    """Return the node whose turn it is for each case: (leader, healthy members, number of the timer's run)."""
    # `turn` prints one name or nothing, so a dot is printed after each call to separate the answers.
    calls = (f"turn '{leader}' '{' '.join(healthy)}' {firing}; echo ." for leader, healthy, firing in cases)
    answers = "\n".join(sh(shell, script_functions(nodes) + "\n".join(calls))).split(".")
    return [answer.strip() for answer in answers[:-1]]


@IN_EVERY_SHELL
@pytest.mark.parametrize("size", [1, 2, 3, 4])
def test_exactly_one_healthy_node_takes_each_backup(shell: Sequence[str], size: int) -> None:
    nodes = [f"n{number}" for number in range(1, size + 1)]
    groups = [group for count in range(1, size + 1) for group in itertools.combinations(nodes, count)]
    cases = [
        (leader, healthy, firing)
        for leader in ("", *nodes)
        for healthy in groups
        for firing in range(4 * size)
    ]
    turn_of = dict(zip(cases, turns(shell, nodes, cases), strict=True))
    assert all(chosen in healthy for (_, healthy, _), chosen in turn_of.items())
    for (leader, healthy, firing), chosen in turn_of.items():
        # The chosen node must choose itself also if it sees only some of the healthy nodes.
        partial_views = [group for group in groups if chosen in group and set(group) <= set(healthy)]
        assert {turn_of[leader, group, firing] for group in partial_views} == {chosen}

    # Without a healthy node, it is nobody's turn.
    assert turns(shell, nodes, [("n1", (), 0)]) == [""]


# n1 is the leader, and `by_leader` is the number of backups that it takes.
@pytest.mark.parametrize(("size", "by_leader"), [(1, 48), (2, 24), (3, 4), (4, 3)])
def test_backups_rotate_evenly_among_followers(size: int, by_leader: int) -> None:
    nodes = [f"n{number}" for number in range(1, size + 1)]
    # Of these 48 runs, 12 rotate among all nodes, so the leader takes 12 / size. With one or two nodes, all 48 do.
    counts = Counter(turns(SHELLS[0], nodes, [("n1", nodes, firing) for firing in range(480, 528)]))
    others = {name: times for name, times in counts.items() if name != "n1"}
    assert counts["n1"] == by_leader
    assert sorted(others) == nodes[1:]
    assert max(others.values(), default=0) - min(others.values(), default=0) <= 1


IDS = {"n1": 17166044842257055393, "n2": 6037316537599810404, "n3": 6435166941914040736, "n4": 1}


@IN_EVERY_SHELL
def test_only_caught_up_voters_with_a_leader_count_as_healthy(shell: Sequence[str]) -> None:
    healthy: dict[str, object] = {"leader": IDS["n1"], "learner": "false", "index": 5000, "applied": 4990}
    deviations: dict[str, dict[str, object]] = {
        "n1": {},
        "n2": {"leader": 0},  # has no leader
        "n3": {"applied": 3000},  # lags by more than 1000 entries
        "n4": {"learner": "true"},
    }
    # A log line, then what `endpoint status` prints for each member. `members` is what `member list` prints.
    response = '{"level":"warn","msg":"retrying"}\n' + "".join(
        STATUS_OUTPUT.format(**(healthy | changed), id=IDS[name]) for name, changed in deviations.items()
    )
    members = "".join(f'"ID" : {id}\n"Name" : "{name}"\n"PeerURL" : "x"\n\n' for name, id in IDS.items())
    functions = script_functions(tuple(IDS))
    script = (
        f"{functions}self={IDS['n1']}\nmembers='{members}'\nwell '{response}'\nvalue '{response}' Version"
    )
    # `well` prints the healthy members, and `value` the first value of a key.
    assert sh(shell, script) == ["n1", "3.6.14"]


# Two lists, separated by `|`. If the shell ran an injection, it would create the file `owned`.
INJECTIONS = "/e touch owned #|nodes[$(touch owned)]|$(touch owned)|`touch owned`|x'; touch owned; '"
NONSENSE = (
    r"""|0|1|2|3|-1|010|0x1|1+1|true|"n1"|"n2"|n3|*|%s%n|-n|\033[2J|\|$(|${|"|'|9999999999999999999999999"""
)
VALUES = (*INJECTIONS.split("|"), *NONSENSE.split("|"), "\x1b[2J", "a" * 3000)
"""Hostile texts that a member may send in place of a number or a name."""
KEYS = ("ID", "Name", "MemberID", "Leader", "IsLearner", "RaftIndex", "RaftAppliedIndex", "Errors")
LINES = st.tuples(st.sampled_from(KEYS), st.sampled_from(VALUES)).map(lambda pair: f'"{pair[0]}" : {pair[1]}')
ANY_TEXT = st.text(st.characters(codec="utf-8", exclude_characters="\0"), max_size=40)
# `LINES` is named twice, to favour lines that look like real ones.
RESPONSES = st.lists(LINES | LINES | ANY_TEXT, max_size=15).map(lambda lines: "\n".join(lines))
# Print whose turn it is in 12 firings. This node is n1, has the ID 1, and is healthy. $1 is what the others answered,
# and $2 the member list. `called` gives the name of a member ID, and `well` the names of the healthy members.
TWELVE_TURNS = """self=1 members=$2
own='"MemberID" : 1
"Leader" : 2
"RaftIndex" : 9
"RaftAppliedIndex" : 9'
leader=$(called 2) well=$(well "$own
$1")
for firing in 0 1 2 3 4 5 6 7 8 9 10 11; do turn "$leader" "$well" $firing; done"""


@pytest.mark.slow
@IN_EVERY_SHELL
@settings(
    max_examples=25,
    derandomize=True,
    deadline=None,
    suppress_health_check=[HealthCheck.function_scoped_fixture],
)
@given(response=RESPONSES, members=RESPONSES)
@example(response="\n".join(f'"{key}" : {VALUES[0]}' for key in KEYS), members='"ID" : 1\n"Name" : "n1"')
@example(response="\n".join(f'"{key}" : {VALUES[1]}' for key in KEYS), members='"ID" : 1\n"Name" : "n1"')
@example(response='"RaftIndex" : 1\n' + '"RaftAppliedIndex" : 1\n' * 200, members='"ID" : 2\n"Name" : "n2"')
def test_responses_of_other_members_are_never_executed(
    shell: Sequence[str], tmp_path: Path, response: str, members: str
) -> None:
    script = script_functions(("n1", "n2", "n3")) + TWELVE_TURNS
    process = subprocess.run(
        [*shell, "-c", script, "sh", response, members],
        cwd=tmp_path,
        capture_output=True,
        text=True,
        check=True,
    )
    assert not list(tmp_path.iterdir())  # no injection has created the file `owned`
    assert process.stderr == ""
    assert len(chosen := process.stdout.splitlines()) == 12
    assert {"n1"} <= set(chosen) <= {"n1", "n2", "n3"}  # n1 gets a turn, and no stranger does


@IN_EVERY_SHELL
@pytest.mark.parametrize(
    ("text", "is_number", "release"),
    [
        ("18446744073709551615", True, ""),
        ("0", True, ""),
        ("3.6.14", False, "3.6.14"),
        ("3.7.0-rc.1+dfsg", False, "3.7.0"),
        ("12345.6.7", False, ""),
        ("", False, ""),
        ("08", False, ""),
        ("-1", False, ""),
        ("9" * 21, False, ""),
        ("1\n2", False, ""),
        ("3.6", False, ""),
        ('3.6.14", "node": "n2', False, ""),
        ("3.6.14-" + "a" * 65, False, ""),
    ],
)
def test_invalid_number_or_version_becomes_empty(
    shell: Sequence[str], text: str, is_number: bool, release: str
) -> None:
    # `number` prints its argument if that is a whole number. `release` prints the X.Y.Z of a version.
    script = script_functions() + 'echo "[$(number "$1")][$(release "$1")]"'
    process = subprocess.run([*shell, "-c", script, "sh", text], capture_output=True, text=True, check=True)
    expected_number = text if is_number else ""
    assert process.stdout == f"[{expected_number}][{release}]\n"


@IN_EVERY_SHELL
def test_error_is_logged_as_one_short_line_without_control_characters(shell: Sequence[str]) -> None:
    message = "first\n" + '{"level":"warn"}' + "\nError: no \x1b[2J\\033[31m\r" + "x" * 9999
    # `plain` keeps the last line that is no JSON log, and replaces control characters. `fail` prints it and exits.
    script = script_functions() + 'fail "no snapshot: $(plain "$1")"'
    process = subprocess.run(
        [*shell, "-c", script, "sh", message], capture_output=True, text=True, check=False
    )
    # The escape and the carriage return have become spaces, and the message is cut at 500 characters.
    assert process.stderr == "no snapshot: " + r"no  [2J\033[31m ".ljust(500, "x") + "\n"
