"""`status --watch`: one screen that is redrawn, or in a pipe one line for each change."""

import os
import select
import shutil
import termios
import time
import tty
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from datetime import UTC, datetime

from ....console.terminal.clean import one_line
from ....console.terminal.lines import clip_line, wrap_line
from ....console.terminal.output import SIGN_OF_LIFE, Output
from ....console.terminal.style import Paint, plain
from ....console.terminal.tables import Cell, Table
from ....values.quantities import age, size
from ..watch.timeline import GRAPH_POINTS, SECONDS_PER_POINT, MemberNow
from ..watch.watch import Watch
from .reports import STATE_COLOURS, quota_cell

FRAME_SECONDS = 0.5
"""Seconds between two frames. A member that is silent for two seconds is then shown within three."""
MIN_GRAPH_POINTS = 5
BARS = "▁▂▃▄▅▆▇█"
SLOW_FSYNC = 0.01  # the longest fsync that etcd recommends, in seconds
_STDIN = 0
_ENTER_SECOND_SCREEN = "\x1b[?1049h\x1b[?25l"  # also hides the cursor
_LEAVE_SECOND_SCREEN = "\x1b[0m\x1b[?25h\x1b[?1049l"
_CURSOR_HOME = "\x1b[0m\x1b[H"
_ERASE_AND_NEXT_LINE = "\x1b[K\n"
_ERASE_BELOW = "\x1b[J"


def show(out: Output, watch: Watch) -> None:
    """Run until `q` or Ctrl-C."""
    with suppress(KeyboardInterrupt):
        if out.width is None:  # not a terminal
            _print_changes(out, watch)  # never returns
        with SIGN_OF_LIFE.hidden(out.stdout), _whole_screen(out):
            while True:
                watch.advance()
                width, height = shutil.get_terminal_size()
                lines = [clip_line(line, width - 1) for line in frame(watch, out.paint, width)[:height]]
                out.stdout.write(_CURSOR_HOME + _ERASE_AND_NEXT_LINE.join(lines) + _ERASE_BELOW)
                out.stdout.flush()
                if _wait_for_key(FRAME_SECONDS) in (b"q", b"Q"):
                    return


def _print_changes(out: Output, watch: Watch) -> None:
    while True:
        for change in watch.advance():
            out.show(f"{datetime.now(UTC):%Y-%m-%dT%H:%M:%SZ} {watch.cluster}: {one_line(change)}")
        time.sleep(FRAME_SECONDS)


def frame(watch: Watch, paint: Paint, width: int) -> list[str]:
    """Return the lines of the screen. The oldest events come last, so a short screen cuts them off first."""
    current = watch.timeline.view
    state = "cannot be checked" if current.state == "unknown" else f"is {current.state}"
    alarms = f": the alarm {' and '.join(current.alarms)} stops all writes" if current.alarms else ""
    advice = "" if current.state == "healthy" else "; `status` says what helps"
    # Measure the table with the shortest graphs, then lengthen them to fill the screen.
    narrowest_table = _table(current.members, MIN_GRAPH_POINTS).text(plain)
    spare = width - 1 - max(map(len, narrowest_table.splitlines()), default=0)
    points = min(GRAPH_POINTS, MIN_GRAPH_POINTS + max(0, spare // 2))  # two graphs share the spare width
    table = _table(current.members, points).text(paint, width - 1)
    legend = f"TREND draws the column to its left over the last {points * SECONDS_PER_POINT} s; a dot is no reading."
    failing = [member for member in current.members if member.error]
    events = reversed(watch.timeline.events)
    lines = [
        paint(f"{watch.cluster} {state}{alarms}", STATE_COLOURS[current.state]) + advice,
        _summary_line(watch, paint),
        "",
        *table.splitlines(),
        *(paint(f"{member.name}: {one_line(member.error)}", "red") for member in failing),
        "",
        *([paint(legend, "dim")] if "TREND" in table else []),
        paint("FSYNC (a write to disk) and RTT (a round trip to a peer) are 99th percentiles.", "dim"),
        paint(f"q quits. Events until {datetime.now().astimezone():%H:%M:%S}:", "dim"),
        *(f"{paint(f'{at.astimezone():%H:%M:%S}', 'dim')}  {one_line(text)}" for at, text in events),
    ]
    return [part for line in lines for part in wrap_line(line, width - 1, indent=2)]


def _summary_line(watch: Watch, paint: Paint) -> str:
    versions = sorted({member.status.version for member in watch.timeline.view.members if member.status})
    days = watch.certificate_days
    backups = watch.backups
    parts = [f"etcd {one_line(' and '.join(versions))}"] if versions else []
    if days is not None:
        parts.append(paint(f"certificates: {days} days left", "red" if days < 30 else ""))
    if backups and backups.age is not None:
        backup_age = backups.age + (datetime.now(UTC) - backups.read_at)
        late = "" if backups.ok else "; see `backup.list`"
        parts.append(paint(f"last backup: {age(backup_age)} ago{late}", "yellow" if late else ""))
    elif backups:
        parts.append(
            paint("backups cannot be read" if backups.store_errors else "no tested backup", "yellow")
        )
    return ", ".join(parts)


def _table(members: Sequence[MemberNow], points: int) -> Table:
    headings = ("NODE", "ROLE", ">LAG", ">WRITES/S", "TREND", ">FSYNC", "TREND", ">RTT", ">DB SIZE", ">QUOTA")
    return Table(headings, tuple(_row(member, points) for member in members), optional=("TREND",))


def _row(member: MemberNow, points: int) -> tuple[Cell | str, ...]:
    colour = {"leader": "green", "learner": "yellow", "voter": ""}.get(member.role, "red")
    if member.status is None:  # no answer: dashes, and no graphs
        return (member.name, Cell(member.role, colour), "-", "-", "", "-", "", "-", "-", "-")
    writes = member.writes[-1] if member.writes else None
    fsync = member.fsync[-1] if member.fsync else None
    used = member.status.db_size / member.quota if member.quota else None
    return (
        member.name,
        Cell(member.role, colour),
        str(member.lag),
        "-" if writes is None else f"{writes:.0f}",
        Cell(graph(member.writes, points, floor=1), "cyan"),
        Cell(_milliseconds(fsync), "yellow" if (fsync or 0) > SLOW_FSYNC else ""),
        Cell(graph(member.fsync, points, floor=SLOW_FSYNC), "cyan"),
        _milliseconds(member.round_trip),
        size(member.status.db_size),
        quota_cell(used),
    )


def graph(series: Sequence[float | None], points: int, floor: float) -> str:
    """Draw the last `points` of a series. The scale reaches at least to `floor`, so that noise does not look like a peak."""
    recent = series[-points:]
    top = max((floor, *filter(None, recent)))
    bars = ("·" if value is None else BARS[round(max(0, value) / top * (len(BARS) - 1))] for value in recent)
    return "".join(bars).rjust(points, "·")


def _milliseconds(seconds: float | None) -> str:
    if seconds is None:
        return "-"
    decimals = 1 if seconds < 0.01 else 0
    return f"{seconds * 1000:.{decimals}f} ms"


@contextmanager
def _whole_screen(out: Output) -> Iterator[None]:
    """Use the terminal's second screen, and read keys without waiting for Enter. Restore the terminal afterwards."""
    settings = termios.tcgetattr(_STDIN) if os.isatty(_STDIN) else None
    try:
        if settings:
            tty.setcbreak(_STDIN)
        out.stdout.write(_ENTER_SECOND_SCREEN)
        yield
    finally:
        with suppress(OSError, termios.error):  # the terminal may be gone
            out.stdout.write(_LEAVE_SECOND_SCREEN)
            out.stdout.flush()
            if settings:
                termios.tcsetattr(_STDIN, termios.TCSAFLUSH, settings)


def _wait_for_key(seconds: float) -> bytes:
    """Wait for a key; empty if none is pressed."""
    ready, _, _ = select.select([_STDIN] if os.isatty(_STDIN) else [], [], [], seconds)
    return (os.read(_STDIN, 1) or b"q") if ready else b""  # the end of input quits
