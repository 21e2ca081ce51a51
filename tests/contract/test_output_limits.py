"""A compromised host may send endless output. That must neither fill this computer's memory nor block a task."""

import os
import socket
import struct
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress

import pytest

from etcdctl_remote.errors import ConnectionLost, Failed, Unreachable
from etcdctl_remote.remote import connection
from etcdctl_remote.remote.exchange import MAX_OUTPUT_BYTES
from etcdctl_remote.remote.fleet import Fleet
from etcdctl_remote.remote.host import Command
from etcdctl_remote.remote.ssh_host import SshHost
from tests.waiting import until

from .connections import PATIENT, Connect
from .processes import still_running
from .sshd import Sshd

MARK = f"endless-answer-{os.getpid()}"
"""A comment in each endless command, by which a test finds its process."""
ENDLESS_SCRIPTS = ["cat /dev/zero", "cat /dev/zero >&2"]


def endless(script: str) -> Command:
    return Command(f"{script} # {MARK}", about="the test", root=False, writes=False, timeout=600.0)


@pytest.mark.parametrize("script", ENDLESS_SCRIPTS)
def test_endless_command_output_is_stopped_at_16_mib(host: SshHost, script: str) -> None:
    with pytest.raises(Failed, match="n1: the test: stopped after more than 16 MiB") as caught:
        host.run(endless(script))
    assert "check the host" in caught.value.hint
    until(lambda: not still_running(MARK))


def test_stream_limits_the_line_length_but_not_the_total(host: SshHost) -> None:
    with pytest.raises(Failed, match="more than 16 MiB"):
        next(host.lines(endless("cat /dev/zero")))

    # Three times the limit, in lines of 1000 bytes.
    count = 3 * MAX_OUTPUT_BYTES // 1000
    lines = host.lines(Command(f"yes {'x' * 999} | head -n {count}", root=False, writes=False))
    assert sum(len(line) == 999 for line in lines) == count


@pytest.mark.parametrize("script", ENDLESS_SCRIPTS)
def test_endless_first_line_of_a_held_command_is_stopped(host: SshHost, script: str) -> None:
    """`hold` reads a command's first line, and leaves the command running."""
    with pytest.raises(Failed, match="more than 16 MiB"):
        host.hold(endless(script))


def test_a_held_command_may_print_without_end_after_its_first_line(host: SshHost) -> None:
    held = host.hold(endless("yes"))
    assert held.first_line == "y"
    held.close()


@contextmanager
def serving(send: Callable[[socket.socket], object]) -> Iterator[int]:
    """Run a server that calls `send` for each client until the client disconnects, and yield its port."""
    with socket.create_server(("127.0.0.1", 0)) as server:

        def serve() -> None:
            with suppress(OSError):
                while True:
                    caller = server.accept()[0]
                    with caller, suppress(OSError):
                        send(caller)

        threading.Thread(target=serve, daemon=True).start()
        yield server.getsockname()[1]


def send_endless_banner(caller: socket.socket) -> None:
    """Begin a first line, and never end it."""
    while True:
        caller.sendall(b"S" * 65536)


def send_huge_packet(caller: socket.socket) -> None:
    """Announce a packet of nearly 4 GiB, and begin to send it."""
    # After the banner, a packet begins with its length in four bytes, and the length of its padding in one.
    caller.sendall(b"SSH-2.0-Test\r\n" + struct.pack(">IB", 0xFFFFFFF4, 4))
    send_endless_banner(caller)


@pytest.mark.parametrize(
    ("send", "message"),
    [
        (send_endless_banner, "the server sends an endless banner"),
        (send_huge_packet, "an oversized packet of 42949672"),  # the first digits of its size
    ],
)
def test_server_that_does_not_speak_ssh_fails_before_the_timeout(
    server: Sshd, send: Callable[[socket.socket], None], message: str
) -> None:
    began = time.monotonic()
    with serving(send) as port, pytest.raises(Unreachable, match=message):
        Fleet.connect(server.cluster(port=port), patience=PATIENT)
    assert time.monotonic() - began < PATIENT.connect


def test_too_much_unread_data_closes_the_connection(
    server: Sshd, connect: Connect, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(connection, "MAX_UNREAD_BYTES", 1 << 20)
    host = connect(server).hosts["n1"]
    assert isinstance(host, SshHost)
    host.sudo = False
    # `hold` returns after the empty line, and nobody reads the zeros that follow.
    held = host.hold(endless("echo; cat /dev/zero"))
    until(lambda: "the host sent more data than was requested" in held.why_ended())
    with pytest.raises(ConnectionLost, match="the host sent more data than was requested"):
        host.run(endless("true"))
