"""The journals of several nodes are merged into one.

`follow` collects entries for a short time, a window, and then yields them in time order. `files()` and `terminals()`
return an `Output` with its standard output and error, as buffers. Those of `terminals()` claim to be a terminal.
"""

import json
import queue
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from itertools import count

import pytest

from etcdctl_remote.features.status.views.logs import (
    WINDOW,
    WINDOWS_PER_TICK,
    LogLine,
    ReadableLog,
    follow,
    merge,
    show,
)
from tests.unit.console.streams import files, terminals
from tests.waiting import PATIENCE


def entries(node: str, *times: int) -> list[LogLine]:
    """Return one entry at each time."""
    return [LogLine(at=at, node=node, message=f"{node}@{at}") for at in times]


def fail_on_loss(line: str) -> None:
    """Fail if a lost stream is reported."""
    raise AssertionError(line)


def test_finished_journals_merge_by_time() -> None:
    merged = merge([entries("n1", 1, 4, 9), entries("n2", 2, 3), entries("n3", 5)])
    assert [entry.at for entry in merged] == [1, 2, 3, 4, 5, 9]


class JournalStream:
    """A node's journal stream, which stays open until it is closed."""

    def __init__(self) -> None:
        self._given = queue.Queue[LogLine | None]()

    def __iter__(self) -> Iterator[LogLine]:
        while entry := self._given.get(timeout=PATIENCE):
            yield entry
            self._given.task_done()

    def send(self, entry: LogLine) -> None:
        """Send an entry, and wait until the reader has taken it."""
        self._given.put(entry)
        self._given.join()

    def close(self) -> None:
        self._given.put(None)


def test_following_sorts_what_arrives_within_one_window() -> None:
    slow = JournalStream()
    quick = JournalStream()

    # `follow` calls this instead of sleeping for one window.
    def during_window(seconds: float) -> None:
        quick.send(LogLine(at=3, node="n2", message="later"))
        slow.send(LogLine(at=2, node="n1", message="earlier, but arrived later"))

    stream = follow({"n1": slow, "n2": quick}, fail_on_loss, during_window)
    assert [next(stream).at, next(stream).at] == [2, 3]
    slow.close()
    quick.close()


def test_following_does_not_wait_for_more() -> None:
    journal = JournalStream()
    with ThreadPoolExecutor(1) as pool:
        began = time.monotonic()
        pool.submit(journal.send, LogLine(at=1, node="n1", message="alone"))
        stream = follow({"n1": journal}, fail_on_loss)
        assert next(stream).message == "alone"
        assert WINDOW <= time.monotonic() - began < PATIENCE
    journal.close()
    assert list(stream) == []


def test_a_flood_does_not_hold_entries_back() -> None:
    stop = threading.Event()
    ended = threading.Event()

    def flood() -> Iterator[LogLine]:
        end = time.monotonic() + PATIENCE
        for at in count():
            if stop.wait(0.001) or time.monotonic() > end:
                break
            yield LogLine(at=at, node="n1", message="x")
        ended.set()

    stream = follow({"n1": flood()}, fail_on_loss)
    times = [next(stream).at for _ in range(20)]
    # Entries came out while the flood was still going on.
    assert not ended.is_set()
    assert times == sorted(times)
    stop.set()


def test_a_lost_node_does_not_end_the_others() -> None:
    lost: list[str] = []

    def broken() -> Iterator[LogLine]:
        yield LogLine(at=1, node="n1", message="last words")
        raise ConnectionError("link down")

    merged = list(
        follow(
            {"n1": broken(), "n2": entries("n2", 2, 3)},
            lost.append,
        )
    )
    assert [entry.at for entry in merged] == [1, 2, 3]
    assert lost == ["n1: link down"]


def test_log_line_has_utc_time_padded_node_and_no_escape_codes() -> None:
    output, out, _ = files()
    at = 1795237953_123456  # microseconds
    show(
        output,
        [
            LogLine(at=at, node="n1", message="one\ntwo \x1b[31mred"),
            LogLine(at=at, node="node2", message="x"),
        ],
        ("n1", "node2"),
    )
    assert out.getvalue() == (
        "2026-11-21T05:12:33.123456Z n1    | one\n"
        "                                  | two red\n"
        "2026-11-21T05:12:33.123456Z node2 | x\n"
    )


def test_each_node_has_its_colour() -> None:
    output, out, _ = terminals()
    show(output, [*entries("n1", 0), *entries("n2", 0)], ("n1", "n2"))
    assert out.getvalue() == (
        "1970-01-01T00:00:00.000000Z \x1b[36mn1\x1b[0m | n1@0\n"
        "1970-01-01T00:00:00.000000Z \x1b[33mn2\x1b[0m | n2@0\n"
    )


def warning(second, node, text, **fields):
    """Return a warning in etcd's JSON format, logged this many seconds after midnight."""
    return LogLine(at=second * 10**6, node=node, message=json.dumps({"level": "warn", "msg": text, **fields}))


def readable_lines(*lines):
    """Return what a terminal shows for these entries, without the first line, which has the date."""
    output, out, _ = terminals(environ={"NO_COLOR": "1"})
    ReadableLog(output, ("n1", "n2")).show(lines)
    return out.getvalue().splitlines()[1:]


def test_alternating_repeats_are_counted_and_the_last_event_stays_last():
    # Each text is a node and its message, one second after the previous one. An hour later, "lost" is no longer a repeat.
    logged = ["n1 lost", "n1 back", "n2 lost", "n2 back", "n1 lost", "n1 back", "n2 lost"]
    lines = (warning(second, *line.split()) for second, line in enumerate(logged))
    assert readable_lines(*lines, warning(3600, "n1", "lost")) == [
        "00:00:00.000 n1 warn  lost",
        "00:00:01.000 n1 warn  back",
        "00:00:05.000 n1 n2 2 more times: back (see 00:00:01.000)",
        "00:00:06.000 n1 n2 3 more times: lost (see 00:00:00.000)",
        "01:00:00.000 n1 warn  lost",
    ]


@pytest.mark.parametrize(
    ("name", "values", "repeat"),
    [
        ("error", ("no user k8s", "no user k3s"), False),
        ("error", ("dial 10.0.0.1:2379", "dial 10.0.0.1:2380"), False),
        ("path", ("x" * 99 + "a", "x" * 99 + "b"), False),
        ("remote-addr", ("10.0.0.1:40001", "10.0.0.2:40001"), False),
        ("remote-addr", ("10.0.0.1:40001", "10.0.0.1:40002"), True),  # only a client's port differs
    ],
)
def test_a_distinct_error_is_no_repeat(name, values, repeat):
    lines = readable_lines(*(warning(0, "n1", "failed", **{name: value}) for value in values))
    assert ("more time" in lines[-1]) == repeat


def test_following_reports_a_repeat_although_no_line_comes_after_it():
    output, out, _ = terminals(environ={"NO_COLOR": "1"})
    log = ReadableLog(output, ("n1", "n2"))
    journal = JournalStream()
    screens = []

    # `follow` calls this instead of sleeping for one window. It writes the counts after `WINDOWS_PER_TICK` windows.
    def during_window(seconds):
        screens.append(out.getvalue())
        # n1 logs the warning in the first window, and n2 repeats it in the second.
        if len(screens) <= 2:
            journal.send(warning(0, f"n{len(screens)}", "disk full"))
        if len(screens) == WINDOWS_PER_TICK + 1:
            journal.close()

    log.show(follow({"all": journal}, fail_on_loss, during_window, log.write_counts))
    assert "n1 warn  disk full" in screens[1]
    assert "n2 1 more time: disk full" in screens[WINDOWS_PER_TICK]
