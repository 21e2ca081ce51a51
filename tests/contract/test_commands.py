"""Commands: exact bytes, true exit codes, the same in any login shell, nothing left running.

A host has four ways to run a command: `run` returns its result, `lines` yields its output line by line, `stream` passes
the output to callbacks, and `hold` leaves it running. The sshd is on this machine, so a test can see the remote process:
`long_sleep(N)` sleeps for ten minutes, and N tells it from the sleeps of other tests.
"""

import hashlib
import io
import os
import shutil
import signal
import threading
import time
from pathlib import Path

import paramiko
import pytest

from etcdctl_remote.errors import (
    CommandFailed,
    ConnectionLost,
    Failed,
    LoginFailed,
    Refused,
    TimedOut,
    Unreachable,
)
from etcdctl_remote.remote import ssh_host
from etcdctl_remote.remote.host import Command
from etcdctl_remote.remote.ssh_host import SshHost
from tests.contract.processes import is_sleeping, long_sleep
from tests.waiting import PATIENCE, until

from .connections import Connect, Start
from .sshd import Sshd

SHELL_SYNTAX = 'it\'s "odd" $HOME `id` \\n %s !x * \t\n and ünïcode; end'
"""A text that any shell would change if it read it."""


@pytest.fixture
def host(server: Sshd, connect: Connect) -> SshHost:
    """Return a connected host that does not use sudo."""
    connected = connect(server).hosts["n1"]
    assert isinstance(connected, SshHost)
    connected.sudo = False
    return connected


def command(script: str, *args: str, timeout: float = PATIENCE) -> Command:
    return Command(script, args, about="the test", root=False, writes=False, timeout=timeout)


def test_output_of_eight_megabytes_is_exact(host: SshHost, tmp_path: Path) -> None:
    script = 'head -c 8388608 /dev/urandom >"$1"; tee /dev/stderr <"$1"'
    result = host.run(command(script, str(tmp_path / "random")))
    assert len(result.stdout) == 8388608
    assert result.stdout == result.stderr == (tmp_path / "random").read_bytes()


def test_input_is_binary_safe(host: SshHost) -> None:
    for size in (1, 100_000, 3_000_000):
        data = (bytes(range(256)) * (size // 256 + 1))[:size]
        assert host.run(command("cat"), data).stdout == data
        assert host.run(command("cat"), io.BytesIO(data)).stdout == data


def test_progress_callback_counts_every_input_byte(host: SshHost) -> None:
    sizes: list[int] = []
    host.run(command("sha256sum"), b"x" * 1_000_000, sent=sizes.append)
    assert sum(sizes) == 1_000_000
    assert len(sizes) > 2


def test_unread_input_does_not_block_the_command(host: SshHost) -> None:
    result = host.run(command("exit 7"), b"x" * 9_000_000, check=False)
    assert result.exit == 7


def test_input_may_be_closed_once_run_returns(host: SshHost) -> None:
    class Slow(io.BytesIO):
        def read(self, size: int | None = -1, /) -> bytes:
            time.sleep(0.01)
            return super().read(size)

    earlier_threads = threading.enumerate()
    with Slow(b"x" * 50_000_000) as stream:
        host.run(command("exit 7"), stream, check=False)
        # The thread that reads the input has ended, so nothing reads from the closed stream.
        assert "ssh-stdin" not in [
            thread.name for thread in threading.enumerate() if thread not in earlier_threads
        ]


def test_arguments_are_never_read_by_a_shell(host: SshHost) -> None:
    assert host.run(command('printf %s "$1"', SHELL_SYNTAX)).text == SHELL_SYNTAX


@pytest.mark.parametrize("shell", ["sh", "bash", "dash", "zsh", "tcsh", "fish"])
def test_command_runs_the_same_in_every_login_shell(start: Start, connect: Connect, shell: str) -> None:
    path = shutil.which(shell)
    if path is None:
        pytest.skip(f"{shell} is not installed: `scripts/setup test` installs it")
    server = start("shell", f'ForceCommand echo Welcome to this host; {path} -c "$SSH_ORIGINAL_COMMAND"')
    host = connect(server).hosts["n1"]
    result = host.run(command('printf %s "$1"; umask; exit 9', SHELL_SYNTAX), check=False)
    assert (result.exit, result.text) == (9, SHELL_SYNTAX + "0022\n")  # the argument, and the umask


def test_command_does_not_inherit_the_login_environment(start: Start, connect: Connect) -> None:
    server = start("env", "SetEnv http_proxy=http://x LANG=de_DE.UTF-8 LC_ALL=de_DE.UTF-8 PATH=/nowhere")
    text = connect(server).hosts["n1"].run(command("env | sort; umask; pwd")).text
    assert "proxy" not in text
    assert "LC_ALL=C\n" in text
    assert "LANG" not in text
    assert "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:/snap/bin\n" in text
    assert text.endswith("0022\n/\n")


@pytest.mark.parametrize(("signal", "code"), [("KILL", 137), ("TERM", 143), ("SEGV", 139)])
def test_killed_process_exits_with_128_plus_the_signal(host: SshHost, signal: str, code: int) -> None:
    """A process killed by a signal is distinguished from a broken connection, with or without `exec`."""
    assert host.run(command(f"sh -c 'kill -{signal} $$'"), check=False).exit == code
    assert host.run(command(f"exec sh -c 'kill -{signal} $$'"), check=False).exit == code


def test_failure_reports_host_command_code_and_message(host: SshHost) -> None:
    with pytest.raises(CommandFailed) as caught:
        host.run(command("echo alas >&2; exit 5"))
    assert str(caught.value) == "n1: the test: exit 5: alas"


def test_timeout_ends_the_remote_process_too(host: SshHost, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(ssh_host, "GRACE", PATIENCE)
    began = time.monotonic()
    sleep = long_sleep(1)
    with pytest.raises(TimedOut, match="timed out after 1 s"):
        host.run(command(sleep, timeout=1.0))
    assert time.monotonic() - began < PATIENCE
    until(lambda: not is_sleeping(sleep))


@pytest.mark.parametrize("grace", [0.0, PATIENCE], ids=["seen here", "reported by the host"])
def test_timeout_shows_only_what_the_command_said(host, monkeypatch, grace):
    """`GRACE` is how long we wait for the host to report that it has killed the command. With 0, we give up first."""
    monkeypatch.setattr(ssh_host, "GRACE", grace)
    host.run(command("true"))
    with pytest.raises(TimedOut) as caught:
        host.run(command("trap '' TERM; echo slow disk >&2; sleep 4", timeout=2.0))
    assert caught.value.message == "n1: the test: timed out after 2 s: slow disk"


def test_background_child_with_open_output_does_not_block_the_command(host: SshHost) -> None:
    daemon = int(host.run(command(f"{long_sleep(2)} & echo $!")).text)
    until(lambda: is_sleeping(long_sleep(2)))
    os.kill(daemon, signal.SIGKILL)


def test_read_only_refuses_to_write_and_names_the_command(server: Sshd, connect: Connect) -> None:
    host = connect(server, read_only=True).hosts["n1"]
    marker = server.folder / "written"
    touch = Command('touch "$1"', (str(marker),), about="touch the marker", root=False)
    for attempt in (host.run, host.hold, lambda request: list(host.lines(request))):
        with pytest.raises(Refused, match="touch the marker"):
            attempt(touch)
    assert host.run(command("echo reads")).text == "reads\n"
    assert not marker.exists()


# Waits for a file, which a test makes once it has received the output so far.
AWAIT_FILE = 'until [ -e "$1" ]; do sleep 0.05; done'


def test_lines_come_as_they_are_written(host: SshHost, tmp_path: Path) -> None:
    marker = tmp_path / "heard"
    stream = host.lines(command(f"echo a; {AWAIT_FILE}; echo b; printf ü", str(marker)))
    assert next(stream) == "a"
    marker.touch()
    assert list(stream) == ["b", "ü"]


def test_closed_stream_ends_its_command(host: SshHost) -> None:
    stream = host.lines(command(f"echo going; {long_sleep(3)}"))
    assert next(stream) == "going"
    until(lambda: is_sleeping(long_sleep(3)))
    stream.close()  # type: ignore[attr-defined]
    until(lambda: not is_sleeping(long_sleep(3)))


def test_failed_stream_raises_with_the_exit_code(host: SshHost) -> None:
    stream = host.lines(command("echo one; echo alas >&2; exit 4"))
    assert next(stream) == "one"
    with pytest.raises(CommandFailed, match="exit 4: alas"):
        next(stream)


def test_stream_delivers_stdout_and_stderr_as_they_arrive(host: SshHost, tmp_path: Path) -> None:
    out = bytearray()
    err = bytearray()
    marker = tmp_path / "heard"
    script = f"echo a; echo alas >&2; {AWAIT_FILE}; sleep 0.5; cat; exit 7"

    def take(data: bytes) -> None:
        out.extend(data)
        marker.touch()

    request = command(script, str(marker), timeout=0.1)  # a stream outlives its timeout
    assert host.stream(request, io.BytesIO(b"given"), take, err.extend) == 7
    assert (out, err) == (b"a\ngiven", b"alas\n")

    assert host.stream(command("cat; exit 5"), stdin=None, out=take, err=err.extend) == 5


@pytest.mark.parametrize("input_kind", ["nothing", "an end", "no end"])
def test_ctrl_c_during_a_stream_ends_the_remote_command(host: SshHost, input_kind: str) -> None:
    """The command has no input, an input that ends, or a pipe that stays open."""
    reading, writing = os.pipe()
    with os.fdopen(reading, "rb", buffering=0) as pipe, os.fdopen(writing, "wb", buffering=0) as writer:
        stdin = {"nothing": None, "an end": io.BytesIO(b"given"), "no end": pipe}[input_kind]
        writer.write(b"given")

        def press_ctrl_c(data: bytes) -> None:
            raise KeyboardInterrupt

        with pytest.raises(KeyboardInterrupt):
            host.stream(command(f"echo going; exec {long_sleep(4)}"), stdin, press_ctrl_c, press_ctrl_c)
        until(lambda: not is_sleeping(long_sleep(4)))


def test_a_cut_link_ends_a_streamed_command(server: Sshd, host: SshHost) -> None:
    def cut(data: bytes) -> None:
        server.signal_sessions(signal.SIGKILL)

    with pytest.raises(ConnectionLost):
        host.stream(command(f"trap '' TERM; echo going; {long_sleep(5)}"), io.BytesIO(), cut, cut)
    until(lambda: not is_sleeping(long_sleep(5)), pause=0.2)


def test_a_stream_takes_input_of_any_size(host: SshHost) -> None:
    data = os.urandom(3_000_000)
    output = bytearray()
    assert host.stream(command("cat"), io.BytesIO(data), output.extend, output.extend) == 0
    assert output == data

    # A command may end without reading its input.
    assert host.stream(command("exit 7"), io.BytesIO(data), output.extend, output.extend) == 7
    # 137 is 128 + SIGKILL.
    assert host.stream(command("kill -9 $$"), io.BytesIO(data), output.extend, lambda _: None) == 137
    assert output == data


def test_account_without_a_shell_is_a_login_failure(start: Start, connect: Connect) -> None:
    server = start("nologin", "ForceCommand echo This account is not available; exit 1")
    with pytest.raises(LoginFailed, match="This account is not available"):
        connect(server).hosts["n1"].run(command("true"))


def test_channel_refused_without_a_reason_is_retried(host: SshHost, monkeypatch: pytest.MonkeyPatch) -> None:
    """If two channels are refused at once, paramiko gives the reason to only one thread."""
    transport = host.link.transport
    # Spares are shells that the link opens in advance. Stop that, or a new spare would take the refusal.
    for spare in host.link.spares._spares:
        spare.result()
    host.link.spares.give_up()
    for name in ("open_session", "open_channel"):
        real_open = getattr(transport, name)
        refused = [paramiko.SSHException("Unable to open channel.")]

        def refuse_once(*args: object, real_open=real_open, refused=refused, **options: object) -> object:  # type: ignore[no-untyped-def]
            if refused:
                raise refused.pop()
            return real_open(*args, **options)

        monkeypatch.setattr(transport, name, refuse_once)
        if name == "open_session":
            assert host.run(command("echo here")).text == "here\n"
        else:
            host.dial("127.0.0.1", host.link.server.port, PATIENCE).close()
        assert refused == []
        monkeypatch.undo()


def test_parallel_commands_share_one_connection(host: SshHost) -> None:
    from concurrent.futures import ThreadPoolExecutor

    def arrives_intact(number: int) -> bool:
        data = bytes([number]) * 400_000
        return host.run(command("sha256sum"), data).text.split()[0] == hashlib.sha256(data).hexdigest()

    with ThreadPoolExecutor(8) as pool:
        assert all(pool.map(arrives_intact, range(32)))


def test_unreadable_input_fails_the_command_and_keeps_the_connection(host):
    class Unreadable(io.BytesIO):
        def read(self, size=-1, /):
            raise OSError("bad sector")

    with pytest.raises(Failed, match="cannot read the data to send: bad sector"):
        host.run(command("cat"), Unreadable())
    with pytest.raises(Failed, match="cannot read the data to send: bad sector"):
        host.stream(command("cat"), Unreadable(), print, print)
    assert host.run(command("echo on")).text == "on\n"


def test_a_refused_command_keeps_the_connection(host, monkeypatch):
    """sshd refuses a second command in one session, as some SFTP servers refuse any."""
    in_use = host.link.session("cat")
    with monkeypatch.context() as patch:
        patch.setattr(host.link, "_open_session", lambda: in_use)
        with pytest.raises(Unreachable, match="refuses to start a command"):
            host.link.session("true")
    assert host.run(command("echo on")).text == "on\n"
