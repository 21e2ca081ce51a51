"""The journals of several nodes as one, in time order."""

from __future__ import annotations

import heapq
import queue
import re
import time
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass
from datetime import UTC, datetime

from ..local.background import start_thread
from ..observed.log_entry import LogEntry
from ..values.quantities import counted
from .clean import clean, one_line
from .lines import wrapped
from .output import Output
from .style import Paint, node_colours, plain

WINDOW = 0.3
"""Seconds for which followed entries are collected before they are sorted; longer would feel like lag."""
REPEATS = 99
"""After so many, a message is shown again: with `--follow`, no other line may come to end its count."""
FIELDS, LONG = 3, 80
_ID = re.compile(r"\b[0-9a-f]{12,16}\b")
_LEVELS = {"debug": "dim", "info": "", "warn": "yellow"}
_NOISE = (
    "ts",
    "caller",
    "logger",
    "stacktrace",
    "local-member-id",
    "cluster-id",
    "start",
    "end",
    "start time",
)


@dataclass(frozen=True)
class LogLine:
    """One line of a node's journal. `at` is microseconds since 1970."""

    at: int
    node: str
    message: str

    def text(self, paint: Paint = plain, colour: str = "", wide: int = 0) -> str:
        """Render `2026-11-21T05:12:33.123456Z n1 | message`; more lines are indented below."""
        when = datetime.fromtimestamp(self.at / 1e6, UTC).isoformat(timespec="microseconds")
        head = f"{when.removesuffix('+00:00')}Z {paint(self.node.ljust(wide), colour)} | "
        below = " " * (len(when) - 5 + max(wide, len(self.node)) + 2) + "| "
        return head + f"\n{below}".join(clean(self.message).splitlines())


_Item = LogLine | str
"""A journal entry, or the end of a journal: the error that ended it, or "" if there was none."""


def merge(streams: Iterable[Iterable[LogLine]]) -> Iterator[LogLine]:
    """Merge journals that end, each in time order already, holding one entry of each."""
    return heapq.merge(*streams, key=lambda entry: entry.at)


def follow(
    streams: Mapping[str, Iterable[LogLine]],
    warn: Callable[[str], None],
    sleep: Callable[[float], None] = time.sleep,
) -> Iterator[LogLine]:
    """Merge followed journals until all have ended. `warn` is called for each one that fails.

    What arrives within one `WINDOW` comes out in time order. The readers are daemon threads: they end with
    their streams, which their owner closes.
    """
    arrived: queue.Queue[_Item] = queue.Queue()
    for node, stream in streams.items():
        start_thread(f"logs-{node}", _read, node, stream, arrived)
    running = len(streams)
    while running:
        sleep(WINDOW)
        batch = [arrived.get() for _ in range(arrived.qsize())]
        yield from sorted((item for item in batch if isinstance(item, LogLine)), key=lambda entry: entry.at)
        ends = [item for item in batch if isinstance(item, str)]
        running -= len(ends)
        for why in filter(None, ends):
            warn(why)


def _read(node: str, stream: Iterable[LogLine], arrived: queue.Queue[_Item]) -> None:
    try:
        for entry in stream:
            arrived.put(entry)
    except Exception as error:  # top of the thread: pass any error on to the reader
        arrived.put(f"{node}: {error}")
    else:
        arrived.put("")


def show(output: Output, entries: Iterable[LogLine], nodes: tuple[str, ...]) -> None:
    """Write entries as they come, each node in its colour."""
    colours = node_colours(nodes)
    wide = max((len(node) for node in nodes), default=0)
    paint = output.paint
    for entry in entries:
        output.emit(entry.text(paint, colours.get(entry.node, ""), wide))


def show_readable(output: Output, entries: Iterable[LogLine], nodes: tuple[str, ...]) -> None:
    """Write time, node, level, message and the fields that matter. A message that repeats on its node is counted."""
    colours, paint, width = node_colours(nodes), output.paint, output.width or 80
    wide, day = max(map(len, nodes), default=0), ""
    last: dict[str, tuple[str, ...]] = {}
    repeats = Counter[str]()
    names: dict[str, str] = {}  # by member id, once a member has logged its own

    def write(when: str, node: str, rest: str) -> None:
        line = f"{paint(when, 'dim')} {paint(node.ljust(wide), colours.get(node, ''))} {rest}"
        output.emit("\n".join(wrapped(line, width, len(when) + wide + 8)))

    def count_repeats(node: str) -> None:
        if count := repeats.pop(node, 0):
            write(" " * 12, node, paint(f"      {counted(count, 'more time')}: {last[node][1]}", "dim"))

    for line in entries:
        entry, when = LogEntry.read(line.message), datetime.fromtimestamp(line.at / 1e6, UTC)
        names.setdefault(str(entry.fields.get("local-member-id")), line.node)
        text, fields = (
            _ID.sub(lambda id: names.get(id[0], id[0]), each) for each in (entry.text, _fields(entry))
        )
        same = (entry.level, one_line(text), re.sub(r"[0-9.]+(?=[µnm]?s\b)", "", fields))
        if last.get(line.node) == same and repeats[line.node] < REPEATS:
            repeats[line.node] += 1
            continue
        count_repeats(line.node)
        if day != f"{when:%Y-%m-%d}":
            output.emit(paint(f"{(day := f'{when:%Y-%m-%d}')}, UTC", "bold"))
        last[line.node], style = same, _LEVELS.get(entry.level, "red")
        said = paint(f"{one_line(entry.level)[:5]:<5} {same[1]}", style)
        write(f"{when:%H:%M:%S.%f}"[:-3], line.node, f"{said}  {paint(fields, 'dim')}".rstrip())
    for node in nodes:
        count_repeats(node)


def _fields(entry: LogEntry) -> str:
    """An error first. A line that is only information gets no more than `FIELDS` others."""
    kept = sorted((name for name in entry.fields if name not in _NOISE), key=lambda name: name != "error")
    values = (
        one_line(f"{name}={entry.fields[name]}") for name in kept[: None if entry.reaches("warn") else FIELDS]
    )
    return " ".join(
        text if len(text) <= LONG or text.startswith("error=") else f"{text[:LONG]}…" for text in values
    )


def document(entries: Iterable[LogLine]) -> dict[str, object]:
    """Return the JSON shape of `logs`; `at` is microseconds since 1970."""
    return {"entries": [{"at": e.at, "node": e.node, "message": clean(e.message)} for e in entries]}
