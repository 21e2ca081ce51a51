"""Progress on a terminal: the live display.

`live(event)` gives the display an event. `StageStarted(1, 3, …)` is the start of stage 1 of 3.

`files()` and `terminals()` return an `Output` with its standard output and error, as buffers. Those of `terminals()` claim
to be a terminal.
"""

import io
import os
import pty
import re
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from itertools import pairwise

import pytest
from rich.console import Console

from etcdctl_remote.console.run import live as live_module
from etcdctl_remote.console.run.live import Live
from etcdctl_remote.console.run.progress import Lines, progress
from etcdctl_remote.console.run.transfer_progress import transfer_progress
from etcdctl_remote.console.terminal.ask import TerminalAsker
from etcdctl_remote.console.terminal.clean import clean
from etcdctl_remote.console.terminal.output import Output
from etcdctl_remote.plan.events import (
    Said,
    StageStarted,
    StepDone,
    StepFailed,
    StepStarted,
    Transferred,
    Waiting,
)
from tests import exit_codes
from tests.unit.console.streams import Terminal, files, terminals
from tests.waiting import PATIENCE, until

HIDE_CURSOR = "\x1b[?25l"
SHOW_CURSOR = "\x1b[?25h"


class Clock:
    """A monotonic clock that the test advances."""

    now = 100.0

    def __call__(self) -> float:
        return self.now


@contextmanager
def display(clock: Clock | None = None) -> Iterator[tuple[Live, Output, Terminal]]:
    """Run a live display on a terminal of 100 cells."""
    output, _, err = terminals(environ={"NO_COLOR": "1"})
    with Live(output, clock or Clock(), width=100) as live:
        yield live, output, err


def frame_lines(live: Live) -> list[str]:
    """Draw the present frame, as lines of plain text."""
    console = Console(file=io.StringIO(), force_terminal=True, no_color=True, width=100)
    with console.capture() as captured:
        console.print(live.frame())
    return [line.rstrip() for line in clean(captured.get()).splitlines()]


def test_display_shows_one_line_per_node() -> None:
    clock = Clock()
    with display(clock) as (live, _, _):
        live(StageStarted(1, 3, "Install on all hosts", ("n1", "n2", "n3", "n4")))
        for node in ("n1", "n2", "n3"):
            live(StepStarted(node, "install etcd"))
        live(StepDone("n1", "install etcd", seconds=0.8))
        live(StepFailed("n3", "install etcd", "no\nspace \x1b[2Jleft"))
        clock.now += 2
        live(Transferred("n2", done=12 * 1024**2, total=24 * 1024**2))
        live(Waiting("n1: etcd does not answer yet"))
        lines = frame_lines(live)

    assert lines[0] == "[1/3] Install on all hosts  2.0 s"
    assert lines[1].split() == ["✓", "n1", "install", "etcd", "0.8", "s"]
    # A spinner, the step, and a bar that is half full. 12 MiB in 2 s give the speed.
    assert re.fullmatch(r"\S n2 install etcd +━{7}╸? *━* *12 MiB of 24 MiB, 6 MiB/s", lines[2])
    assert lines[3] == "✗ n3 install etcd: no space left"
    assert lines[4] == "· n4"
    assert lines[5] == "  waiting: n1: etcd does not answer yet"


def test_long_step_without_progress_stays_animated() -> None:
    clock = Clock()
    with display(clock) as (live, _, _):
        live(StageStarted(1, 1, "Restore", ("n1", "n2")))
        for node in ("n1", "n2"):
            live(StepStarted(node, "restore"))
        assert [line.split()[1:] for line in frame_lines(live)[1:]] == [["n1", "restore"], ["n2", "restore"]]

        # n1 has transferred everything, n2 reports nothing, and only time passes.
        live(Transferred("n1", done=1024, total=1024))
        frames = []
        for _ in range(4):
            clock.now += 5.3
            frames.append(frame_lines(live))

    for earlier, later in pairwise(frames):
        assert earlier[1] != later[1]
        assert earlier[2] != later[2]
    assert frames[-1][1].endswith("1 KiB transferred, working for 21 s")
    assert frames[-1][2].endswith("for 21 s")
    # n2's line must change also between its spinner and its time, where the bar is.
    bars = {frame[2][1:].partition("for")[0] for frame in frames}
    assert len(bars) > 1, "the bar stands still"


def test_download_shows_size_and_speed_only_on_a_terminal(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(live_module, "SHOW_TIME_AFTER_SECONDS", 0.0)
    output, _, err = terminals(environ={"NO_COLOR": "1"})
    with transfer_progress(output, "fetch the backup") as report_progress:
        report_progress(3 << 20)
        until(lambda: re.search(r"laptop fetch the backup .*3 MiB, \S+ [KM]iB/s", clean(err.getvalue())))

    output, _, err = files()
    with transfer_progress(output, "fetch the backup") as report_progress:
        report_progress(3 << 20)
    assert err.getvalue() == ""


def test_successful_run_leaves_one_line_per_stage() -> None:
    clock = Clock()
    with display(clock) as (live, _, err):
        live(StageStarted(1, 2, "Install", ("n1", "n2")))
        live(Said("n1", "not quite"))
        clock.now += 1.5
        live(StageStarted(2, 2, "Start", ("n1", "n2")))
        clock.now += 0.5
    written = err.getvalue()
    assert "n1: not quite\n" in written
    assert "✓ [1/2] Install (n1 n2, 1.5 s)\n" in written
    assert "✓ [2/2] Start (n1 n2, 0.5 s)\n" in written
    # The cursor is visible at the end.
    assert written.rindex(SHOW_CURSOR) > written.rindex(HIDE_CURSOR)


@pytest.mark.parametrize("error", [KeyboardInterrupt, RuntimeError])
def test_failure_or_ctrl_c_leaves_the_last_state_visible(error: type[BaseException]) -> None:
    output, _, err = terminals(environ={"NO_COLOR": "1"})
    live = Live(output, Clock(), width=100)

    def run() -> None:
        with live:
            live(StageStarted(1, 1, "Install", ("n1", "n2")))
            live(StepFailed("n2", "start etcd", "port taken"))
            raise error

    with pytest.raises(error):
        run()
    written = err.getvalue()
    assert written.rindex(SHOW_CURSOR) > written.rindex(HIDE_CURSOR)
    assert "✗ n2 start etcd: port taken" in clean(written[-400:])
    assert "✓ [1/1]" not in written


def test_nothing_is_drawn_before_the_first_stage() -> None:
    """A redraw would erase what the operator is typing."""
    with display() as (live, output, err):
        output.inform("the plan")
        time.sleep(0.25)  # long enough for a redraw
        assert err.getvalue() == "the plan\n"
        live(StageStarted(1, 1, "Install", ("n1",)))
        assert HIDE_CURSOR in err.getvalue()


def test_question_between_stages_is_not_overdrawn() -> None:
    with display() as (live, output, err):
        live(StageStarted(1, 1, "Try it", ("laptop",)))
        live(StepDone("laptop", "try it", seconds=0.1))
        asker = TerminalAsker(output, Terminal("demo\n"))
        assert asker.confirm_by_name("demo", "all is lost")
        assert "✓ [1/1] Try it (laptop, 0.0 s)\n" in err.getvalue()
        time.sleep(0.25)
        assert err.getvalue().endswith("Type the name of the cluster (demo) to continue: ")
        live(StageStarted(1, 1, "Install", ("n1",)))
        # The display has started again.
        assert err.getvalue().endswith(HIDE_CURSOR)


def test_a_run_without_stages_draws_nothing() -> None:
    with display() as (_, _, err):
        pass
    assert err.getvalue() == ""


def test_closing_twice_is_harmless() -> None:
    """A second Ctrl-C closes the display again before the program exits."""
    with display() as (live, output, err):
        live(StageStarted(1, 1, "Install", ("n1",)))
        live.close()
        live.close()
        assert output.print_above is None  # lines are no longer printed through the display
        before = err.getvalue()
    assert err.getvalue() == before


def test_notes_appear_above_the_display_and_markup_is_not_interpreted() -> None:
    with display() as (live, output, err):
        live(StageStarted(1, 1, "Install", ("n1",)))
        output.warn("n1: [bold]clock[/bold] is 0.7 s ahead")
        output.show("a result")
    assert "warning: n1: [bold]clock[/bold] is 0.7 s ahead\n" in err.getvalue()
    assert "a result\n" in err.getvalue()


def test_events_from_five_threads_all_reach_the_display() -> None:
    nodes = tuple(f"n{number}" for number in range(5))
    with display() as (live, output, _):
        live(StageStarted(1, 1, "Install", nodes))

        def work(node: str) -> None:
            for step in range(100):
                live(StepStarted(node, f"step {step}"))
                live(Transferred(node, done=step, total=100))
                live(StepDone(node, f"step {step}", seconds=0.1))
                if step % 25 == 0:
                    output.note(f"{node} at {step}")

        threads = [threading.Thread(target=work, args=(node,)) for node in nodes]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join(PATIENCE)
        assert not any(thread.is_alive() for thread in threads)
        lines = frame_lines(live)
    assert [line.split()[:4] for line in lines[1:]] == [["✓", node, "step", "99"] for node in nodes]


def test_only_a_terminal_gets_the_display() -> None:
    to_files, _, _ = files()
    to_dumb_terminal, _, _ = terminals(environ={"TERM": "dumb"})
    to_terminal, _, _ = terminals()
    for output in (to_files, to_dumb_terminal):
        with progress(output) as listen:
            assert isinstance(listen, Lines)
    assert isinstance(progress(to_terminal), Live)


def test_ctrl_c_on_a_real_terminal_gives_the_cursor_back() -> None:
    script = """
import time
from etcdctl_remote.console.terminal.output import Output
from etcdctl_remote.console.run.progress import progress
from etcdctl_remote.plan.events import StageStarted, StepStarted
try:
    with progress(Output()) as tell:
        tell(StageStarted(1, 1, "Install", ("n1",)))
        tell(StepStarted("n1", "install etcd"))
        time.sleep(600)
except KeyboardInterrupt:
    raise SystemExit(130)
"""
    test_end, program_end = pty.openpty()
    environ = {**os.environ, "TERM": "xterm", "PYTHONPATH": os.pathsep.join(sys.path)}
    environ.pop("NO_COLOR", None)
    process = subprocess.Popen(
        [sys.executable, "-c", script],
        stdin=program_end,
        stdout=program_end,
        stderr=program_end,
        env=environ,
        start_new_session=True,
        preexec_fn=_set_controlling_terminal,
    )
    os.close(program_end)

    drawn = _read_until(test_end, "install etcd")
    os.write(test_end, b"\x03")  # Ctrl-C
    drawn += _read_until(test_end, SHOW_CURSOR)

    assert process.wait(PATIENCE) == exit_codes.INTERRUPTED
    os.close(test_end)
    assert HIDE_CURSOR in drawn
    assert drawn.rindex(SHOW_CURSOR) > drawn.rindex(HIDE_CURSOR)
    assert "install etcd" in clean(drawn[drawn.rindex(HIDE_CURSOR) :])


def _set_controlling_terminal() -> None:
    """Make standard input the controlling terminal, so that Ctrl-C there is a signal."""
    import fcntl
    import termios

    fcntl.ioctl(0, termios.TIOCSCTTY, 0)


def _read_until(descriptor: int, expected: str) -> str:
    """Read the program's output until it contains `expected`."""
    drawn = b""
    end = time.monotonic() + PATIENCE
    while expected.encode() not in drawn:
        assert time.monotonic() < end, drawn
        drawn += os.read(descriptor, 4096)
    return drawn.decode()


def test_progress_of_items_shows_a_count_without_a_speed() -> None:
    with display() as (live, _, _):
        live(StageStarted(1, 3, "Look at the hosts", ("laptop",)))
        live(StepStarted("laptop", "look at the hosts"))
        live(Transferred("laptop", done=12, total=30, things=True))
        lines = frame_lines(live)
    # A spinner, the step, a bar, and the count.
    assert re.fullmatch(r"\S laptop look at the hosts +━+╸? *━* *12 of 30", lines[1])


def test_long_step_title_is_clipped_and_the_host_stays_visible():
    with display(Clock()) as (live, _, _):
        live(StageStarted(0, 0, "Install", ("n1",)))  # 0 of 0: a stage without a number
        live(StepDone("n1", "write " + "/etc/etcd/file, " * 20, seconds=0.8))
        heading, row = frame_lines(live)
    assert heading == "Install  0.0 s"
    assert re.fullmatch(r"✓ n1 write .*… 0.8 s", row)
