"""Standard output and standard error.

`files()` and `terminals()` return an `Output` with its standard output and error, as buffers. Those of `terminals()` claim
to be a terminal. `output.result` takes a result twice: as text, and as the document for JSON.
"""

import io
import json
import subprocess
import sys
import threading

from etcdctl_remote.console.terminal.output import Output
from etcdctl_remote.console.terminal.tables import Cell, Table
from tests.unit.console.streams import files, terminals
from tests.waiting import PATIENCE


def coloured_line(line: str, style: str) -> Table:
    """Return a table that has only one line above it, as the simplest thing to show in colour."""
    return Table(headings=(), rows=(), before=(Cell(line, style),))


def test_results_go_to_stdout_and_notes_to_stderr() -> None:
    output, out, err = files()
    output.show("a line")
    output.note("a note")
    output.warn("mind this")
    output.result("the result", {"never": "shown"})
    assert out.getvalue() == "a line\nthe result\n"
    assert err.getvalue() == "a note\nwarning: mind this\n"


def test_json_is_one_document_on_standard_output() -> None:
    output, out, err = files("json")
    output.show("a line")
    output.show("a plan")
    output.result("text of the first", {"changes": 1, "name": "größer"})
    # Only the first result becomes the document. A later one goes to standard error as text.
    output.result("text of the second", {"changes": 2})
    assert json.loads(out.getvalue()) == {"changes": 1, "name": "größer"}
    assert err.getvalue() == "a line\na plan\ntext of the second\n"


def test_remote_text_cannot_steer_the_terminal() -> None:
    output, out, err = terminals()
    output.show(coloured_line("from \x1b[2J\x1b]0;title\x07the host", "red"))
    output.note("[red]not markup[/red]")
    assert out.getvalue() == "\x1b[31mfrom the host\x1b[0m\n"
    assert err.getvalue() == "[red]not markup[/red]\n"


def test_no_color_and_dumb_terminals_are_honoured() -> None:
    for environ in ({"NO_COLOR": "1"}, {"TERM": "dumb"}):
        output, out, err = terminals(environ=environ)
        output.show(coloured_line("green", "green"))
        output.warn("plain")
        assert (out.getvalue(), err.getvalue()) == ("green\n", "warning: plain\n")

    # A file gets no colours either.
    output, file, _ = files()
    output.show(coloured_line("green", "green"))
    assert file.getvalue() == "green\n"


def test_each_stream_has_its_own_colours() -> None:
    _, _, terminal = terminals()
    out = io.StringIO()
    output = Output("text", out, terminal, {"TERM": "xterm"})
    output.result(Table(headings=(), rows=(), before=(Cell("healthy", "green"),)), {})
    output.warn("old")
    assert out.getvalue() == "healthy\n"
    assert terminal.getvalue() == "\x1b[33mwarning: old\x1b[0m\n"


def test_a_terminal_without_unicode_still_gets_the_line() -> None:
    raw = io.BytesIO()
    stream = io.TextIOWrapper(raw, encoding="ascii")
    Output("text", stream, io.StringIO(), {}).show("✓ größer")
    assert raw.getvalue() == b"? gr??er\n"


def test_lines_of_many_threads_do_not_mix() -> None:
    output, _, err = files()
    lines = [f"{number} " + "x" * 200 for number in range(5)]

    def work(line: str) -> None:
        for _ in range(100):
            output.note(line)

    threads = [threading.Thread(target=work, args=(line,)) for line in lines]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    written = err.getvalue().splitlines()
    assert len(written) == 5 * 100
    assert set(written) == set(lines)


def test_closed_stdout_pipe_exits_141_without_a_traceback() -> None:
    script = (
        "from etcdctl_remote.console.terminal.output import Output\n"
        "for i in range(100000): Output().show(f'line {i}')\n"
    )
    with subprocess.Popen(
        [sys.executable, "-c", script], stdout=subprocess.PIPE, stderr=subprocess.PIPE
    ) as process:
        assert process.stdout is not None
        assert process.stderr is not None
        assert process.stdout.readline() == b"line 0\n"
        process.stdout.close()
        assert process.stderr.read() == b""
        assert process.wait(PATIENCE) == 141  # 128 + SIGPIPE


def test_closed_stderr_does_not_stop_the_run() -> None:
    class ClosedPipe(io.StringIO):
        def write(self, text: str) -> int:
            raise BrokenPipeError

    out = io.StringIO()
    output = Output("text", out, ClosedPipe(), {})
    output.note("n1 | start etcd … done")
    output.show("deployed")
    assert out.getvalue() == "deployed\n"
