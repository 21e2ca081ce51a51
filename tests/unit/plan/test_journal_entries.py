"""Journal entries are validated when they are read, so no content can stop a task.

Three readers rely on them: the *measurements* of defragmentations, the *marks* that date a revision, and the backups.
"""

import json
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path

import pytest

from etcdctl_remote.engine.session.user_interface import UserInterface
from etcdctl_remote.features.upkeep import defrag_time, revision_times
from etcdctl_remote.plan import journal_entries as module
from etcdctl_remote.plan.journal_entries import Entry, entries, journal_path, read_backwards, recorded_backups
from tests.simulation.fake_hosts import cluster_spec, fake_session

VALID_ENTRIES: list[Entry] = [
    {"run": "a", "at": "2026-12-20T10:00:00+00:00", "event": "start", "task": "remove-node",
     "arguments": {"name": "n1", "node": ["n1"], "dry_run": False}, "clock": 1.5, "pid": 1, "boot": "b"},
    {"run": "a", "event": "plan", "changes": 1, "stages": [{"title": "Stop n1", "kind": "stop-removed",
                                                            "steps": [{"host": "n1", "step": "x"}]}]},
    {"run": "a", "event": "step", "host": "n1", "step": "remove n1 (a1) from the member list"},
    {"run": "a", "at": "2026-12-20T10:00:00+00:00", "event": "revision", "cluster_id": "c1", "revision": 5},
    {"run": "a", "event": "defragmented", "host": "n1", "before": 9, "after": 4, "seconds": 1},
    {"run": "a", "event": "backup", "manifest": "0a"},
    {"run": "a", "at": "2026-12-20T10:00:00+00:00", "event": "reached", "release": "3.6.14"},
    {"run": "a", "event": "canary", "acknowledged": 4, "lost": None, "longest_gap": 0.5, "new": {"in": "a later release"}},
    {"run": "a", "event": "end", "exit": 1, "message": "x"},
]  # fmt: skip
WRONG_VALUES = (None, 7, "x", [1], {"a": {}}, [{"steps": 3}], ["x"])
"""Values of several types. For each field, most of them have the wrong one."""


def damaged_lines() -> list[str]:
    """List every entry with each of its fields removed, or replaced with a value of another type."""
    no_entries = ["", "{}", "\x00", "{", "[" * 100_000, '{"run": "a", "ev']
    lines = [json.dumps(other) for other in WRONG_VALUES] + no_entries
    for sound in VALID_ENTRIES:
        for name in sound:
            lines.append(json.dumps({key: value for key, value in sound.items() if key != name}))
            lines += [json.dumps({**sound, name: other}) for other in WRONG_VALUES]
    return lines


def test_valid_entries_are_read_unchanged() -> None:
    assert list(entries(map(json.dumps, VALID_ENTRIES))) == VALID_ENTRIES


def test_journal_readers_survive_any_damaged_entry() -> None:
    """`defrag`, `compact` and backups rely on the journal. Each reads the sound entries before and after the damage."""
    measurement = defrag_time.Measurement("n1", copied=4, seconds=1.0)
    mark = revision_times.Mark(datetime(2026, 12, 20, 10, tzinfo=UTC), revision=5, recorded_by="the run a")
    sound = [json.dumps(entry) for entry in VALID_ENTRIES]
    for line in damaged_lines():
        lines = [*sound, line, *sound]
        measurements = defrag_time.read_measurements(entries(lines))
        marks = tuple(revision_times._journal_marks(entries(lines), 0xC1))
        names, checksums = recorded_backups(lines)
        # A changed entry whose fields still have the right types is sound, and is read between the two.
        accepted = [entry["event"] for entry in entries([line])]
        assert len(measurements) == 2 + accepted.count("defragmented"), line[:200]
        assert (measurements[0], measurements[-1]) == (measurement, measurement)
        is_our_mark = accepted == ["revision"] and '"c1"' in line  # marks of other clusters are ignored
        assert len(marks) == (3 if is_our_mark else 2), line[:200]
        assert (marks[0], marks[-1]) == (mark, mark)
        assert names == ()  # only a run of the task `backup` adds a name
        assert checksums - {"x"} == {"0a"}  # "x" from WRONG_VALUES has the type of a checksum


@pytest.mark.parametrize("line", ["[1, 2]", '"x"', '{"run": "a", "event": 5}', "no json", '{"run": 1}'])
def test_damage_is_named_once_a_run(tmp_path: Path, line: str) -> None:
    messages: list[str] = []
    path = tmp_path / "inventory.yaml"
    session = replace(
        fake_session(spec=replace(cluster_spec(), source=path)), ui=UserInterface(tell=messages.append)
    )
    # A sound entry, the damaged line, an empty line, the damaged line again, and an unfinished line.
    journal_path(path).write_text(
        f"{json.dumps(VALID_ENTRIES[0])}\n{line}\n\n{line}\n" + '{"run": "a", "at": "20'
    )
    assert list(session.past_entries()) == [VALID_ENTRIES[0]]
    # Neither the empty line nor the unfinished last one counts as damage.
    assert messages == [f"skipped a damaged line of the journal: {line!r}, and 1 more"]


def test_a_journal_that_cannot_be_read_ends_no_task(tmp_path: Path) -> None:
    """For example, the journal belongs to root after a run with sudo. A read-only task only warns."""
    messages: list[str] = []
    path = tmp_path / "inventory.yaml"
    journal_path(path).mkdir()
    session = replace(
        fake_session(spec=replace(cluster_spec(), source=path)), ui=UserInterface(tell=messages.append)
    )
    assert list(session.past_entries()) == []
    assert "cannot be read: Is a directory" in messages[0]


def test_backwards_reads_lines_from_the_end_for_any_block_size(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    path = tmp_path / "journal"
    for size in (1, 3, 4096):
        monkeypatch.setattr(module, "BLOCK", size)
        for text in ("", "a", "a\n", "ä\nbb\n\nccccccc\ndd\n", "\n\n"):
            path.write_text(text, encoding="utf-8")
            assert list(read_backwards(path))[::-1] == text.split("\n")
