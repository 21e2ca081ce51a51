"""`logs`: merge the journals of several nodes in time order, and show them."""

import heapq
import queue
import re
import time
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta

from ....console.terminal.clean import clean, one_line
from ....console.terminal.lines import wrap_line
from ....console.terminal.output import Output
from ....console.terminal.style import Paint, node_colours, plain
from ....local.background import start_thread
from ....observed.member.log_entry import LogEntry
from ....values.quantities import pluralize

WINDOW = 0.3
"""Seconds for which followed entries are collected before they are sorted; longer would feel like lag."""
WINDOWS_PER_TICK = 16
"""A *tick* is this many periods of `WINDOW`: about five seconds. At each, `--follow` writes its counts of repeats."""
REPEAT_AFTER_MESSAGES = 100
REPEAT_AFTER_MINUTES = 10
"""A message is shown in full again after so many other messages, or so many minutes."""
_VARYING = re.compile(r"\b[0-9.]+(?=[µnm]?s\b)|(remote-addr=\S+:)\d+")
"""What may differ between repeats: the 1.5 of "1.5ms", and a client's port. The group keeps the text before that port."""
MAX_INFO_FIELDS = 3
MAX_FIELD_LENGTH = 80
_MEMBER_ID = re.compile(r"\b[0-9a-f]{12,16}\b")
_LEVEL_STYLES = {"debug": "dim", "info": "", "warn": "yellow"}
_NOISE = (  # fields of an entry that are neither shown nor compared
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

    def text(self, paint: Paint = plain, colour: str = "", name_width: int = 0) -> str:
        """Render `2026-11-21T05:12:33.123456Z n1 | message`; more lines are indented below."""
        when = f"{datetime.fromtimestamp(self.at / 1e6, UTC):%Y-%m-%dT%H:%M:%S.%fZ}"
        name = self.node.ljust(name_width)
        below = " " * len(f"{when} {name} ") + "| "
        return f"{when} {paint(name, colour)} | " + f"\n{below}".join(clean(self.message).splitlines())


_Item = LogLine | str
"""A journal entry, or the end of a journal: the error that ended it, or "" if there was none."""


def merge(streams: Iterable[Iterable[LogLine]]) -> Iterator[LogLine]:
    """Merge finite journals that are each in time order. Only one entry of each is held in memory."""
    return heapq.merge(*streams, key=lambda entry: entry.at)


def follow(
    streams: Mapping[str, Iterable[LogLine]],
    warn: Callable[[str], None],
    sleep: Callable[[float], None] = time.sleep,
    tick: Callable[[], None] = lambda: None,
) -> Iterator[LogLine]:
    """Merge followed journals until all have ended. `warn` is called for each one that fails.

    What arrives within one `WINDOW` comes out in time order. The readers are daemon threads: they end with
    their streams, which their owner closes. `tick` is called every `WINDOWS_PER_TICK` windows, also when nothing arrives.
    """
    arrived: queue.Queue[_Item] = queue.Queue()
    for node, stream in streams.items():
        start_thread(f"logs-{node}", _read_into_queue, node, stream, arrived)
    running = len(streams)
    windows = 0
    while running:
        sleep(WINDOW)
        batch = [arrived.get() for _ in range(arrived.qsize())]
        yield from sorted((item for item in batch if isinstance(item, LogLine)), key=lambda entry: entry.at)
        ends = [item for item in batch if isinstance(item, str)]
        running -= len(ends)
        for why in filter(None, ends):
            warn(why)
        windows += 1
        if windows % WINDOWS_PER_TICK == 0:
            tick()


def _read_into_queue(node: str, stream: Iterable[LogLine], arrived: queue.Queue[_Item]) -> None:
    try:
        for entry in stream:
            arrived.put(entry)
    except Exception as error:  # top of the thread: pass any error on to the reader
        arrived.put(f"{node}: {error}")
    else:
        arrived.put("")


def show(output: Output, entries: Iterable[LogLine], nodes: tuple[str, ...]) -> None:
    colours = node_colours(nodes)
    name_width = max((len(node) for node in nodes), default=0)
    paint = output.paint
    for entry in entries:
        output.emit(entry.text(paint, colours.get(entry.node, ""), name_width))


@dataclass
class _Message:
    """A message that was shown in full, and the node of each repeat that has not been reported yet."""

    text: str
    style: str
    shown_at: datetime
    last_at: datetime
    repeats: list[str] = field(default_factory=list)


class ReadableLog:
    """Writes time, node, level, message and the fields that matter. A repeat, on any node, is only counted."""

    def __init__(self, output: Output, nodes: tuple[str, ...]) -> None:
        self._output = output
        self._paint = output.paint
        self._colours = node_colours(nodes)
        self._name_width = max(map(len, nodes), default=0)
        self._day = ""
        self._recent: dict[tuple[str, ...], _Message] = {}
        self._node_by_id: dict[str, str] = {}  # filled when a member logs its own id

    def show(self, lines: Iterable[LogLine]) -> None:
        """Write each new message at once, after the counts of earlier repeats, so that the log stays in time order."""
        try:
            for line in lines:
                self._add(line)
        finally:
            self.write_counts()

    def write_counts(self) -> None:
        """Write one line for each message that was repeated, with the time of its last repeat."""
        repeated = [message for message in self._recent.values() if message.repeats]
        for message in sorted(repeated, key=lambda message: message.last_at):
            how_often = pluralize(len(message.repeats), "more time")
            text = f"{how_often}: {message.text} (see {_time(message.shown_at)})"
            nodes = " ".join(sorted(set(message.repeats)))
            self._write(message.last_at, nodes, self._paint(text, message.style or "dim"))
            message.repeats.clear()

    def _add(self, line: LogLine) -> None:
        entry = LogEntry.read(line.message)
        when = datetime.fromtimestamp(line.at / 1e6, UTC)
        self._node_by_id.setdefault(str(entry.fields.get("local-member-id")), line.node)
        key = _repeat_key(entry)
        earlier = self._recent.get(key)
        if earlier and when - earlier.shown_at < timedelta(minutes=REPEAT_AFTER_MINUTES):
            earlier.repeats.append(line.node)
            earlier.last_at = when
            return
        self.write_counts()
        text = self._with_node_names(one_line(entry.text))
        fields = self._with_node_names(_fields(entry))
        style = _LEVEL_STYLES.get(entry.level, "red")
        self._recent[key] = _Message(text, style, shown_at=when, last_at=when)
        if len(self._recent) > REPEAT_AFTER_MESSAGES:
            del self._recent[next(iter(self._recent))]  # the oldest
        headline = self._paint(f"{one_line(entry.level)[:5]:<5} {text}", style)
        self._write(when, line.node, f"{headline}  {self._paint(fields, 'dim')}".rstrip())

    def _with_node_names(self, text: str) -> str:
        return _MEMBER_ID.sub(lambda match: self._node_by_id.get(match.group(), match.group()), text)

    def _write(self, when: datetime, node: str, rest: str) -> None:
        if self._day != (day := f"{when:%Y-%m-%d}, UTC"):
            self._day = day
            self._output.emit(self._paint(day, "bold"))
        name = self._paint(node.ljust(self._name_width), self._colours.get(node, ""))
        line = f"{self._paint(_time(when), 'dim')} {name} {rest}"
        # Later lines begin under the message: time, level and gaps take 20 cells.
        self._output.emit("\n".join(wrap_line(line, self._output.width or 80, self._name_width + 20)))


def _time(when: datetime) -> str:
    return f"{when:%H:%M:%S.%f}"[:-3]  # to the millisecond


def _repeat_key(entry: LogEntry) -> tuple[str, ...]:
    """Return a key that all repeats of a message share. It has the fields in full, not shortened as on the screen."""
    fields = (f"{name}={value}" for name, value in entry.fields.items() if name not in _NOISE)
    return entry.level, entry.text, *(_VARYING.sub(r"\1", text) for text in fields)


def _fields(entry: LogEntry) -> str:
    """Render the fields of an entry, an error first. Below the level `warn`, show at most `MAX_INFO_FIELDS`."""
    names = sorted((name for name in entry.fields if name not in _NOISE), key=lambda name: name != "error")
    if not entry.reaches("warn"):
        names = names[:MAX_INFO_FIELDS]
    values = (one_line(f"{name}={entry.fields[name]}") for name in names)
    return " ".join(
        text if len(text) <= MAX_FIELD_LENGTH or text.startswith("error=") else f"{text[:MAX_FIELD_LENGTH]}…"
        for text in values
    )


def document(entries: Iterable[LogLine]) -> dict[str, object]:
    """Return the JSON shape of `logs`; `at` is microseconds since 1970."""
    return {
        "entries": [
            {"at": entry.at, "node": entry.node, "message": clean(entry.message)} for entry in entries
        ]
    }
