"""The live display: the stage, one line for each node, and what the task waits for.

Finished stages scroll away above it as plain lines. If the run ends well the display
vanishes; if it does not, its last state stays on the screen. This is the only module that
imports rich, and it is loaded only for a terminal.
"""

import threading
import time
from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import dataclass
from types import TracebackType

from rich.console import Console, Group, RenderableType
from rich.live import Live as Screen
from rich.progress_bar import ProgressBar
from rich.spinner import Spinner
from rich.table import Table
from rich.text import Text

from ...plan.events import Event, Said, StageStarted, StepDone, StepFailed, StepStarted, Transferred, Waiting
from ...values.quantities import seconds, size
from ..terminal.clean import one_line
from ..terminal.lines import soft_wrap
from ..terminal.output import SIGN_OF_LIFE, Output
from ..terminal.style import ansi

FRAMES_PER_SECOND = 10
"""Redraws a second: smooth enough for a spinner, and about 1 % of a core."""

BAR_WIDTH = 14
"""Width of the progress bar. On 80 columns, the step and the numbers need the rest."""

SHOW_TIME_AFTER_SECONDS = 2.0  # for a step without a transfer

_MARKS = {"idle": ("·", "dim"), "done": ("✓", "green"), "failed": ("✗", "red")}


@dataclass
class NodeProgress:
    name: str
    state: str = "idle"  # or "running", "done" or "failed"
    step: str = ""
    began: float = 0.0
    took: float = 0.0
    done: int = 0
    total: int = 0
    transferred_at: float = 0.0
    """When the transfer finished; 0 before that, or if there is no transfer."""
    counts_items: bool = False  # in `done` and `total`, instead of bytes

    def speed(self, now: float) -> float:
        """Bytes a second since the step began."""
        return self.done / max(now - self.began, 1e-3)


class Live:
    """Draws the events of a running plan, with which it is called. Safe to call from several threads.

    It takes the terminal when a stage starts, and releases it for each question: a redraw would
    erase the line that the user types on.
    """

    def __init__(
        self,
        output: Output,
        monotonic: Callable[[], float] = time.monotonic,
        width: int | None = None,
    ) -> None:
        self._output = output
        self._monotonic = monotonic
        self._lock = threading.Lock()
        self._stage: StageStarted | None = None
        self._began = 0.0
        self._nodes: dict[str, NodeProgress] = {}
        self._waiting_reason = ""
        self._spinner = Spinner("dots", style="cyan")
        self._console = Console(
            file=output.stderr,
            force_terminal=True,
            no_color=bool(output.environ.get("NO_COLOR")),
            highlight=False,
            markup=False,
            emoji=False,
            width=width,
        )
        self._screen = self._new_screen()
        self._while_open = ExitStack()  # hides the "running for 5 s" line while we draw

    def _new_screen(self) -> Screen:
        """Create a new display. Restarting an old one would erase what was printed since it stopped."""
        return Screen(
            console=self._console,
            get_renderable=self.frame,
            refresh_per_second=FRAMES_PER_SECOND,
            redirect_stdout=False,
            redirect_stderr=False,
        )

    def __enter__(self) -> Live:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.close(keep_on_screen=kind is not None)

    def close(self, *, keep_on_screen: bool = True) -> None:
        """Stop drawing and give the cursor back; a second call does nothing."""
        if not self._screen.is_started:
            return
        if not keep_on_screen:
            self._finish_stage()
        self._screen.transient = not keep_on_screen  # rich erases a transient display when it stops
        self._output.print_above = None
        self._output.release_terminal = None
        self._screen.stop()
        self._while_open.close()
        self._screen = self._new_screen()

    def leave(self) -> None:
        """Give the terminal to a question; the next stage takes it again. Running steps stay on the screen."""
        with self._lock:
            is_busy = any(node.state == "running" for node in self._nodes.values())
        self.close(keep_on_screen=is_busy)

    def __call__(self, event: Event) -> None:
        """Record an event; the next frame shows it."""
        if isinstance(event, StageStarted):
            self._finish_stage()
        with self._lock:
            self._record(event)
        if isinstance(event, StageStarted):
            self._open()
        if isinstance(event, Said):
            self._output.note(f"{event.host}: {one_line(event.text)}")

    def _open(self) -> None:
        if not self._screen.is_started:
            self._while_open.enter_context(SIGN_OF_LIFE.hidden(self._output.stderr))
        self._screen.start()
        self._output.print_above = self._print_above
        self._output.release_terminal = self.leave

    def _record(self, event: Event) -> None:
        now = self._monotonic()
        match event:
            case StageStarted():
                self._stage = event
                self._began = now
                self._waiting_reason = ""
                self._nodes = {host: NodeProgress(host) for host in event.hosts}
            case StepStarted(host, step):
                self._nodes[host] = NodeProgress(host, "running", one_line(step), began=now)
            case StepDone(host, step, took):
                self._nodes[host] = NodeProgress(host, "done", one_line(step), took=took)
            case StepFailed(host, step, error):
                self._nodes[host] = NodeProgress(host, "failed", one_line(f"{step}: {error}"))
            case Transferred(host, done, total, counts_items):
                node = self._nodes.setdefault(host, NodeProgress(host, "running", began=now))
                is_complete = 0 < total <= done
                node.transferred_at = (node.transferred_at or now) if is_complete else 0.0
                node.done = done
                node.total = total
                node.counts_items = counts_items
            case Waiting(reason):
                self._waiting_reason = one_line(reason)

    def _finish_stage(self) -> None:
        """Move the finished stage above the display, as one line."""
        with self._lock:
            stage = self._stage
            self._stage = None
            nodes = tuple(self._nodes)
            self._nodes = {}
            self._waiting_reason = ""
            took = self._monotonic() - self._began
        if stage and nodes:
            line = f"{ansi('✓', 'green')} {_title(stage)} ({' '.join(nodes)}, {seconds(took)})"
            self._print_above(soft_wrap(line, self._console.width))

    def _print_above(self, text: str) -> None:
        self._console.print(Text.from_ansi(text), soft_wrap=True)

    def frame(self) -> RenderableType:
        with self._lock:
            if self._stage is None:
                return Text("")
            now = self._monotonic()
            elapsed = (f"  {seconds(now - self._began)}", "dim")
            heading = Text.assemble((_title(self._stage), "bold"), elapsed)
            parts: list[RenderableType] = [heading, self._table(now)]
            if self._waiting_reason:
                parts.append(Text(f"  waiting: {self._waiting_reason}", "yellow"))
            return Group(*parts)

    def _table(self, now: float) -> Table:
        has_bars = any(_has_bar(node, now) for node in self._nodes.values())
        table = Table.grid(padding=(0, 1))
        # Columns: mark, node, step, bar, figures. rich narrows only the one that may wrap, so a step never hides its node.
        table.add_column(width=1, no_wrap=True)
        table.add_column(no_wrap=True)
        table.add_column()
        if has_bars:
            table.add_column(width=BAR_WIDTH, no_wrap=True)
        table.add_column(no_wrap=True)
        for node in self._nodes.values():
            mark = self._spinner if node.state == "running" else Text(*_MARKS[node.state])
            step = Text(node.step, no_wrap=True, overflow="ellipsis")
            bar = (_bar(node, now),) if has_bars else ()
            table.add_row(mark, Text(node.name, "cyan"), step, *bar, _figures(node, now))
        return table


def _title(stage: StageStarted) -> str:
    count = f"[{stage.number}/{stage.total}] " if stage.total else ""
    return count + one_line(stage.title)


def _has_bar(node: NodeProgress, now: float) -> bool:
    """Whether a running step transfers something, or has run long enough to show its time."""
    return node.state == "running" and (node.total > 0 or now - node.began >= SHOW_TIME_AFTER_SECONDS)


def _bar(node: NodeProgress, now: float) -> RenderableType:
    """Draw a transfer's progress, or a pulsing bar if the progress is unknown."""
    if not _has_bar(node, now):
        return ""
    if node.transferred_at or not node.total:
        return ProgressBar(pulse=True, animation_time=now, width=BAR_WIDTH)
    return ProgressBar(total=node.total, completed=node.done, width=BAR_WIDTH)


def _figures(node: NodeProgress, now: float) -> Text:
    """Show a transfer's progress and speed, a running step's time so far, or a finished step's duration."""
    if node.state == "done":
        return Text(seconds(node.took), "dim")
    if not _has_bar(node, now):
        return Text("")
    if node.counts_items:
        return Text(f"{node.done} of {node.total}", "dim")
    if node.transferred_at:
        return Text(f"{size(node.done)} transferred, working for {seconds(now - node.transferred_at)}", "dim")
    if not node.done:
        return Text(f"for {seconds(now - node.began)}", "dim")
    of_total = f" of {size(node.total)}" if node.total else ""
    return Text(f"{size(node.done)}{of_total}, {size(node.speed(now))}/s", "dim")
