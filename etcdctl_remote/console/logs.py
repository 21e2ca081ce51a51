"""The journals of several nodes as one, in time order."""

from __future__ import annotations

import heapq
import queue
import threading
import time
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass
from datetime import UTC, datetime

from .clean import clean
from .output import Output
from .style import Paint, node_colours, plain

WINDOW = 0.3
"""Seconds for which followed entries are collected before they are sorted; longer would feel like lag."""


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
        threading.Thread(target=_read, args=(node, stream, arrived), daemon=True).start()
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


def document(entries: Iterable[LogLine]) -> dict[str, object]:
    """Return the JSON shape of `logs`; `at` is microseconds since 1970."""
    return {"entries": [{"at": e.at, "node": e.node, "message": clean(e.message)} for e in entries]}
