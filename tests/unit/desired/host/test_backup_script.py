"""The nodes' backup script in real shells: whose turn it is, which backups stay, and what a killed run leaves.

A timer runs the script (templates/etcd-backup.sh.j2) on all nodes at once, and each node works out for itself whose
turn it is. A *firing* is the number of the timer's run. A backup is a `.db` file with a *manifest*, `.db.json`.
Most tests load only the script's functions, set the variables that these read, and call one of them.
"""

from __future__ import annotations

import hashlib
import itertools
import os
import shutil
import subprocess
from collections import Counter
from collections.abc import Collection, Iterable, Sequence
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
from hypothesis import HealthCheck, example, given, settings
from hypothesis import strategies as st

from etcdctl_remote.desired.host import schedule
from etcdctl_remote.desired.host.schedule import Schedule
from tests.unit.desired.inventories import parse_inventory

CLUSTER = parse_inventory()
NOW = datetime(2026, 11, 21, 6, 0, 0, tzinfo=UTC)
CANDIDATE_SHELLS = (("dash",), ("bash", "--posix"), ("busybox", "sh"), ("mksh",))
SHELLS = [shell for shell in CANDIDATE_SHELLS if shutil.which(shell[0])]
IN_EVERY_SHELL = pytest.mark.parametrize("shell", SHELLS, ids=lambda shell: shell[0])


def whole_script(plan: Schedule) -> str:
    """Return n1's backup script."""
    script, _, _ = schedule.files(CLUSTER, plan, "n1")
    return script.data.decode()


def script_functions(
    nodes: Sequence[str] = ("n1",), keep: int = 3, days: int = 30, max_size: int = 1 << 40
) -> str:
    """Return the script without its last part, which queries etcd. Its functions are in templates/etcd-backup.sh.j2."""
    plan = Schedule(tuple(nodes), timedelta(hours=1), keep, days, max_size)
    head, separator, _ = whole_script(plan).partition("\nnow=$(date")
    assert separator
    return f"{head}\nnow={NOW.timestamp():.0f}\n"


def sh(shell: Sequence[str], script: str) -> list[str]:
    """Run a script, and return the lines of its standard output. Standard error is not captured."""
    process = subprocess.run([*shell, "-c", script], stdout=subprocess.PIPE, text=True, check=True)
    return process.stdout.splitlines()


# -- whose turn it is ------------------------------------------------------------------------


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


STATUS_OUTPUT = """"ClusterID" : 16512874659652467634
"MemberID" : {id}
"Revision" : 1
"Version" : "3.6.14"
"DBSize" : 20480
"Leader" : {leader}
"IsLearner" : {learner}
"RaftIndex" : {index}
"RaftTerm" : 2
"RaftAppliedIndex" : {applied}
"Errors" : []
"Endpoint" : "https://10.0.0.11:2379"

"""
"""The output of etcdctl 3.4 to 3.7 with `-w fields`. The IDs are too large for a shell's arithmetic."""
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


# -- what stays ------------------------------------------------------------------------------


def create_backup(folder: Path, hours: float, size: int = 100, manifest: str = ".json") -> Path:
    """Create a backup that was taken this many hours ago."""
    path = folder / f"demo-{NOW - timedelta(hours=hours):%Y%m%dT%H%M%SZ}.db"
    path.write_bytes(b"x" * size)
    path.with_name(path.name + manifest).write_text("{}")
    return path


def file_names(folder: Path) -> set[str]:
    return {path.name for path in folder.iterdir()}


@pytest.mark.slow
@settings(max_examples=40, suppress_health_check=[HealthCheck.function_scoped_fixture])
@given(
    # The other backups: each one's age in hours, and its size.
    others=st.dictionaries(st.integers(-50, 1500), st.integers(1, 300), max_size=8),
    keep=st.integers(1, 5),
    days=st.integers(1, 60),
    max_size=st.integers(50, 1500),
    free=st.integers(-200, 1500),
)
def test_prune_keeps_the_newest_and_limits_by_count_size_and_age(
    tmp_path: Path, others: dict[int, int], keep: int, days: int, max_size: int, free: int
) -> None:
    folder = tmp_path / "backups"
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir()
    saved = create_backup(folder, hours=0)
    ours = {create_backup(folder, hours, size): (hours, size) for hours, size in others.items() if hours}
    # Files that must stay. The last has our name, but no manifest.
    strangers = {
        "notes.txt",
        "other-20200101T000000Z.db",
        "other-20200101T000000Z.db.json",
        "demo-20200101T000000Z.db",
    }
    for name in strangers:
        (folder / name).write_text("theirs")

    # `prune NEWEST NEXT_SIZE` removes backups. `room`, which prints the free bytes, is replaced.
    script = script_functions(keep=keep, days=days, max_size=max_size)
    sh(SHELLS[0], f"{script}folder={folder}\nroom() {{ echo {free}; }}\nprune {saved} 120")

    # The newest backup takes 100 bytes, and the next one will need 120.
    total = 100
    kept = {saved}
    used = 100 + sum(size for _, size in ours.values())
    room = min(max_size, free + used - 120)
    newest_first = sorted(ours, key=ours.get)
    for path in newest_first:
        hours, size = ours[path]
        total += size
        if len(kept) < keep and total <= room and hours <= days * 24:
            kept.add(path)
    assert file_names(folder) == strangers | {path.name + end for path in kept for end in ("", ".json")}


@IN_EVERY_SHELL
@pytest.mark.parametrize(
    # `keys_before` is the number of keys in the last backup, which is of the cluster a1 at revision 300.
    # `id_revision_keys` describes the cluster now. None and '' mean that the keys were not counted.
    ("keys_before", "id_revision_keys", "lost"),
    [
        pytest.param(200, "a1 301 100", False, id="half of the keys are left"),
        pytest.param(200, "a1 301 99", True, id="fewer than half are left"),
        pytest.param(19, "a1 301 0", False, id="few keys"),  # fewer than 20 keys are too few to judge
        pytest.param(5, "a1 299 5", True, id="lower revision"),
        pytest.param(5, "b2 299 5", False, id="lower revision of another cluster"),
        pytest.param(200, "a1 '' ''", True, id="counted only before"),
        pytest.param(None, "a1 301 200", True, id="counted only now"),
        pytest.param(None, "a1 '' ''", False, id="never counted"),
    ],
)
def test_a_loss_is_a_lower_revision_or_half_the_keys_or_a_count_on_one_side_only(
    shell, tmp_path, keys_before, id_revision_keys, lost
):
    counted = f'{{"revision": 300, "keys": {keys_before}}}' if keys_before else "null"
    (tmp_path / "db.json").write_text(f' "cluster_id": "a1",\n "counted": {counted},\n')
    # A count on one side only is a loss only if the next backup still fits (`room` >= `need`). Here it does.
    script = f"{script_functions()}folder={tmp_path}\nneed=0\nroom() {{ echo 0; }}\n"
    script += f"if lost_since {tmp_path}/db {id_revision_keys}; then echo True; else echo False; fi"
    assert sh(shell, script) == [str(lost)]


@pytest.mark.parametrize(("days", "stays"), [(30, True), (31, False)])
def test_the_last_backup_before_a_loss_outlives_every_limit_for_30_days(tmp_path, days, stays):
    newest = create_backup(tmp_path, hours=0)
    full = create_backup(tmp_path, hours=1000)  # taken before the loss
    # The file `.keep` protects that backup. Its modification time says when the loss was noticed.
    mark = Path(f"{full}.keep")
    mark.touch()
    os.utime(mark, (0, (NOW - timedelta(days=days)).timestamp()))
    sh(SHELLS[0], f"{script_functions(keep=1, days=1, max_size=1)}folder={tmp_path}\nprune {newest} 120")
    assert (full.exists(), mark.exists()) == (stays, stays)


FAKE_ETCDCTL = """#!/bin/sh
# etcdctl.sh: a cluster that n{leader} leads, whose member here is n1; it saves nothing
case $* in
  *status*) cat <<'END'
{status}END
  ;;
  *member*) printf '"ID" : %s\\n"Name" : "%s"\\n' 1 n1 2 n2 ;;
  *save*) echo "Error: it is asked" >&2; exit 1 ;;
esac
"""


@IN_EVERY_SHELL
@pytest.mark.parametrize(
    # In this firing the follower has the turn. If that is n1, it asks for a snapshot, which FAKE_ETCDCTL refuses.
    ("leader", "message"),
    [(1, "it is the turn of n2"), (2, "no snapshot: it is asked")],
    ids=["n2", "n1"],
)
def test_every_timer_run_prunes_old_and_oversized_backups(
    shell: Sequence[str], tmp_path: Path, leader: int, message: str
) -> None:
    folder = tmp_path / "backups"
    bin = tmp_path / "bin"
    folder.mkdir()
    bin.mkdir()
    newest, _too_much, _too_old = (create_backup(folder, hours, size=20000) for hours in (1, 2, 2000))

    # n1 and n2 are healthy, and the disk has 50,000 bytes.
    status = "".join(
        STATUS_OUTPUT.format(id=id, leader=leader, learner="false", index=9, applied=9) for id in (1, 2)
    )
    (bin / "etcdctl.sh").write_text(FAKE_ETCDCTL.format(leader=leader, status=status))
    (bin / "etcdctl.sh").chmod(0o755)
    # A stand-in for `df`: a heading, then the disk's size (0, so nothing is reserved) and its free bytes.
    df = f"df() {{ echo head; echo 0 $((50000 - $(cat {folder}/*.db | wc -c))); }}"

    # The whole script runs, with the test's folders and clock.
    script = whole_script(Schedule(("n1", "n2", "n3"), every=timedelta(hours=1)))
    for variable, on_node, here in (
        ("folder", "/var/backups/etcd-demo", folder),
        ("bin", "/usr/local/bin", bin),
    ):
        assert f"{variable}={on_node}" in script
        script = script.replace(f"{variable}={on_node}", f"{variable}={here}")
    script = script.replace("now=$(date +%s)", f"now={NOW.timestamp():.0f}")
    process = subprocess.run([*shell, "-c", f"{df}\n{script}"], capture_output=True, text=True, check=False)

    assert message in process.stdout + process.stderr
    assert {name for name in file_names(folder) if name.endswith(".db")} == {newest.name}


@pytest.mark.parametrize(
    # `files` are the endings that the killed run has left after the backup's name. `whole`: the backup is complete.
    ("files", "whole"),
    [
        pytest.param([".part.part"], False, id="while etcdctl downloads"),
        pytest.param([".part"], False, id="after the download"),
        pytest.param([".part", ".json.part"], False, id="after writing the manifest"),
        pytest.param(["", ".json.part"], True, id="between the two renames"),
        pytest.param(["", ".json"], True, id="after the renames"),
    ],
)
def test_backup_of_a_killed_run_is_completed_or_removed(
    tmp_path: Path, files: list[str], whole: bool
) -> None:
    name = "demo-20261121T050000Z.db"
    for end in files:
        (tmp_path / f"{name}{end}").write_text("{}")
    (tmp_path / "theirs.db.part").write_text("")
    sh(SHELLS[0], f"{script_functions()}folder={tmp_path}\ntidy")  # `tidy` cleans up after a killed run
    assert file_names(tmp_path) == {"theirs.db.part"} | ({name, f"{name}.json"} if whole else set())


@IN_EVERY_SHELL
def test_snapshot_is_valid_only_with_a_matching_trailing_checksum(
    shell: Sequence[str], tmp_path: Path
) -> None:
    pages = bytes(range(256)) * 8
    good = pages + hashlib.sha256(pages).digest()
    flipped = bytes([good[0] ^ 1]) + good[1:]
    # This checksum is right, but the size before it is no multiple of 512.
    wrong_size = pages[:-1] + hashlib.sha256(pages[:-1]).digest()
    # `sound` checks a snapshot's size and checksum. Only the first content is valid.
    verdicts = []
    for content in (good, flipped, good[:-512], good[:-1], b"", wrong_size):
        (tmp_path / "db").write_bytes(content)
        verdicts += sh(shell, f"{script_functions()}if sound {tmp_path}/db; then echo yes; else echo no; fi")
    assert verdicts == ["yes", *["no"] * 5]
