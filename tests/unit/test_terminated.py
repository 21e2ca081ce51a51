"""SIGTERM, as `timeout`, systemd or a cron job sends it: the task ends as it does at Ctrl-C."""

import json
import shutil
import signal
import socket
import threading
import time
import weakref
from collections.abc import Iterator
from pathlib import Path

import pytest

from etcdctl_remote.local.spool import spool
from etcdctl_remote.tasks.runner.signals import RESEND_SECONDS, SAME_SIGNAL_SECONDS, interrupt_on_sigterm
from tests import exit_codes
from tests.unit.program import PROGRAM, finish, start
from tests.waiting import PATIENCE

pytestmark = pytest.mark.slow

INVENTORY = """cluster: demo
version: "3.6.14"
nodes:
  n1: {{address: 127.0.0.1, ssh: {{port: {port}, user: nobody, timeout: 600}}}}
"""


@pytest.fixture
def silent_server() -> Iterator[socket.socket]:
    """Yield a server that accepts connections and never answers."""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        listener.settimeout(PATIENCE)
        yield listener


@pytest.fixture
def folder(silent_server: socket.socket, tmp_path: Path) -> Path:
    """A folder with an inventory whose only host is the silent server."""
    (tmp_path / "inventory.yaml").write_text(INVENTORY.format(port=silent_server.getsockname()[1]))
    return tmp_path


needs_ssh = pytest.mark.skipif(not shutil.which("ssh"), reason="there is no OpenSSH client here")


def journal_entries(folder: Path) -> list[dict[str, object]]:
    lines = (folder / "inventory.journal.jsonl").read_text().splitlines()
    return [json.loads(line) for line in lines]


@needs_ssh
@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT, signal.SIGHUP])
def test_terminated_task_exits_130_and_is_journaled(
    number: signal.Signals, silent_server: socket.socket, folder: Path
) -> None:
    """The task runs in a new interpreter, so that it is still loading modules when the signal arrives."""
    process = start("check", "-o", "json", folder=folder, program=PROGRAM)
    with silent_server.accept()[0]:
        process.send_signal(number)
        ended = finish(process)
    assert ended.returncode == exit_codes.INTERRUPTED, ended.stderr
    assert json.loads(ended.stdout)["error"] == "interrupted"
    assert "error: interrupted" in ended.stderr
    assert "Traceback" not in ended.stderr
    last = journal_entries(folder)[-1]
    assert (last["exit"], last["message"]) == (exit_codes.INTERRUPTED, "interrupted")


@needs_ssh
def test_double_sigterm_from_timeout_gives_one_json_document(
    silent_server: socket.socket, folder: Path
) -> None:
    """`timeout` sends the signal twice in quick succession: to the process and to its group."""
    process = start("check", "-o", "json", folder=folder)
    with silent_server.accept()[0]:
        process.send_signal(signal.SIGTERM)
        process.send_signal(signal.SIGTERM)
        ended = finish(process)
    assert ended.returncode == exit_codes.INTERRUPTED, ended.stderr
    assert json.loads(ended.stdout)["error"] == "interrupted"
    assert journal_entries(folder)[-1]["exit"] == exit_codes.INTERRUPTED


def test_repeated_sigterm_counts_only_after_a_pause(monkeypatch: pytest.MonkeyPatch) -> None:
    now = [100.0]
    interrupts = list[str]()
    monkeypatch.setattr("time.monotonic", lambda: now[0])
    old_handler = signal.signal(signal.SIGINT, lambda *_: interrupts.append("pressed"))
    try:
        with interrupt_on_sigterm():
            for at in (100.0, 100.0 + SAME_SIGNAL_SECONDS / 2, 100.0 + 2 * SAME_SIGNAL_SECONDS):
                now[0] = at
                signal.raise_signal(signal.SIGTERM)
        assert interrupts == ["pressed", "pressed"]  # the second signal came too soon to count
        assert signal.getsignal(signal.SIGTERM) is signal.SIG_DFL
    finally:
        signal.signal(signal.SIGINT, old_handler)


@pytest.mark.parametrize("stall", [0, 5 * RESEND_SECONDS])
@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT])
def test_signal_that_arrives_in_a_finalizer_is_not_lost(number, stall, monkeypatch):
    """Python drops an exception in a finalizer, so a timer sends the signal again. `stall` makes its `start` slow."""
    monkeypatch.setattr(
        threading.Timer, "start", lambda timer: (threading.Thread.start(timer), time.sleep(stall))
    )

    def work():
        weakref.finalize(threading.Event(), signal.raise_signal, number)  # the Event is dropped at once
        time.sleep(PATIENCE)

    with pytest.raises(KeyboardInterrupt), interrupt_on_sigterm():
        work()


def test_a_closed_terminal_removes_the_spool_unless_the_run_is_under_nohup(tmp_path: Path) -> None:
    def hang_up_during_backup() -> None:
        with interrupt_on_sigterm(), spool(tmp_path) as folder:
            (folder / "snapshot.db").write_text("plain")
            signal.raise_signal(signal.SIGHUP)

    former_handler = signal.signal(signal.SIGHUP, signal.SIG_IGN)
    try:
        hang_up_during_backup()
        signal.signal(signal.SIGHUP, signal.SIG_DFL)
        with pytest.raises(KeyboardInterrupt):
            hang_up_during_backup()
    finally:
        signal.signal(signal.SIGHUP, former_handler)
    assert list(tmp_path.iterdir()) == []


def test_sigterm_interrupts_even_when_sigint_is_ignored() -> None:
    """A shell starts background jobs with SIGINT ignored, but SIGTERM must still interrupt them."""
    old_handler = signal.signal(signal.SIGINT, signal.SIG_IGN)
    try:
        with pytest.raises(KeyboardInterrupt), interrupt_on_sigterm():
            signal.raise_signal(signal.SIGTERM)
    finally:
        signal.signal(signal.SIGINT, old_handler)


def test_handler_is_not_installed_if_sigterm_is_ignored_or_in_a_thread() -> None:
    old_handler = signal.signal(signal.SIGTERM, signal.SIG_IGN)
    try:
        with interrupt_on_sigterm():
            assert signal.getsignal(signal.SIGTERM) is signal.SIG_IGN
    finally:
        signal.signal(signal.SIGTERM, old_handler)

    handlers: list[object] = []

    def work() -> None:
        with interrupt_on_sigterm():
            handlers.append(signal.getsignal(signal.SIGTERM))

    thread = threading.Thread(target=work)
    thread.start()
    thread.join()
    assert handlers == [old_handler]
