"""A frozen peer or a broken connection is detected, and distinguished from a failed command.

The peer is an sshd on this machine, and a *link* is the SSH connection to it. Its watchdog sends a keepalive to a silent
peer, and gives the link up if no answer comes. `freeze` stops the sshd's sessions, and has the watchdog give up after 2 s.
"""

import os
import signal
import socket
import threading
import time
from collections.abc import Callable
from dataclasses import replace
from itertools import count

import pytest

from etcdctl_remote.errors import ConnectionLost, Unreachable
from etcdctl_remote.remote.fleet import Fleet
from etcdctl_remote.remote.host import Command
from etcdctl_remote.remote.lock import SILENCE
from etcdctl_remote.remote.ssh_host import SshHost
from etcdctl_remote.remote.wire import Timeouts
from tests.waiting import PATIENCE, until

from .connections import PATIENT, QUICK, Connect, Start, freeze
from .processes import is_sleeping, long_sleep
from .sshd import Sshd

SLEEP = Command(long_sleep(6), about="a long step", root=False, writes=False, timeout=PATIENCE)


NUMBERS = count(10)  # the number in a `long_sleep` tells its process from those of other tests


def command_that_triggers(action: Callable[[], object]) -> Command:
    """Return a long command, and call `action` in the background as soon as it runs."""
    step = replace(SLEEP, script=long_sleep(next(NUMBERS)))

    def wait() -> None:
        until(lambda: is_sleeping(step.script))
        action()

    threading.Thread(target=wait, daemon=True).start()
    return step


@pytest.mark.parametrize("when", ["before the command", "during the command", "while it sends"])
def test_frozen_peer_is_noticed_in_time(server: Sshd, host: SshHost, when: str) -> None:
    """A peer that is stopped with SIGSTOP causes ConnectionLost, which states how long it was silent."""
    if when == "before the command":
        freeze(server, host)
        step = SLEEP
    else:
        step = command_that_triggers(lambda: freeze(server, host))
    began = time.monotonic()
    data = b""
    if when == "while it sends":
        step = replace(step, script=f"{step.script} & cat >/dev/null; wait")
        data = b"x" * 100_000_000

    with pytest.raises(ConnectionLost, match="no response for 2 s"):
        host.run(step, data)
    assert time.monotonic() - began < PATIENCE


def test_default_timeout_detects_a_frozen_peer_before_the_lock_expires() -> None:
    """By default, a frozen peer is detected in about fifteen seconds, long before its lock expires."""
    patience = Timeouts()
    watchdog_tick = patience.ask_after / 3
    # A host frees the lock after SILENCE seconds. The loss must be noticed at least 10 s earlier.
    assert patience.lost_after + watchdog_tick <= SILENCE - 10


class FakeClock(threading.Event):
    """Replaces the event `_over`, on which the watchdog sleeps for each tick until its link is closed.

    A tick takes no time, but waits for the answer to a pending keepalive. The hundredth tick ends the watchdog.
    """

    ticks_left = 100

    def wait(self, timeout=None):
        for thread in threading.enumerate():
            if thread.name == "ssh-ask-watched":  # sends the keepalive for the host "watched"
                thread.join()
        self.ticks_left -= 1
        return self.ticks_left == 0


def test_silent_command_on_a_responsive_peer_completes(host: SshHost, tmp_path) -> None:
    pipe = tmp_path / "pipe"
    os.mkfifo(pipe)
    stream = host.lines(replace(SLEEP, script=f"echo begun; cat {pipe}"))
    assert next(stream) == "begun"

    # Run a second watchdog on the same link, with the fake clock.
    watched = replace(host.link, host="watched", patience=QUICK, _over=FakeClock())
    watched.watch()
    assert (watched.lost, watched._over.ticks_left) == ("", 0)  # not lost after all 100 ticks

    pipe.write_text("done")
    assert list(stream) == ["done"]


def test_cut_link_during_a_command_raises_connection_lost(server: Sshd, host: SshHost) -> None:
    step = command_that_triggers(lambda: server.signal_sessions(signal.SIGKILL))
    with pytest.raises(ConnectionLost, match="during: a long step") as caught:
        host.run(step)
    assert "no response for" not in caught.value.message


def open_sftp(host):
    with host.link.sftp():
        pass


# Every way to use a link.
CALLS = {
    "run": lambda host: host.run(SLEEP),
    "hold": lambda host: host.hold(SLEEP),
    "dial": lambda host: host.dial("127.0.0.1", host.link.server.port, PATIENCE),
    "lines": lambda host: next(host.lines(SLEEP)),
    "stream": lambda host: host.stream(SLEEP, stdin=None, out=print, err=print),
    "relay": lambda host: host.relay("127.0.0.1", host.link.server.port),
    "listen": lambda host: host.listen_back(),
    "sftp": open_sftp,
}


def assert_stays_lost(host):
    for call in CALLS.values():
        with pytest.raises(ConnectionLost):
            call(host)


def test_every_call_after_a_cut_link_raises_connection_lost(server: Sshd, host: SshHost) -> None:
    listener = host.listen_back()
    server.signal_sessions(signal.SIGKILL)
    assert_stays_lost(host)
    with pytest.raises(ConnectionLost):
        listener.accept(0)


@pytest.mark.parametrize("first", CALLS)
def test_a_cut_link_is_lost_before_paramiko_has_marked_it(host, first, request):
    """paramiko's thread closes the channels first, and may be preempted before it marks the transport as closed."""
    preempted = threading.Event()
    resumed = threading.Event()
    request.addfinalizer(resumed.set)

    def preempt():
        if threading.current_thread() is host.link.transport:
            preempted.set()
            resumed.wait()

    # Close the shells that the link has opened in advance, so that they take no part in the test.
    host.link.spares.give_up()
    channel = host.link.session("cat")
    # paramiko's thread calls `_unlink` on each channel when the socket ends. It now stops there.
    channel._unlink = preempt
    host.link.counting_socket.sock.shutdown(socket.SHUT_RDWR)
    assert preempted.wait(PATIENCE)

    with pytest.raises(ConnectionLost):
        CALLS[first](host)
    assert_stays_lost(host)


def test_a_link_that_was_reported_lost_is_not_used_again_although_the_host_answers(host):
    held = host.hold(replace(SLEEP, script="echo held; cat"))
    stream = host.lines(replace(SLEEP, script=f"echo one; {SLEEP.script}"))
    assert next(stream) == "one"

    # paramiko drops the stream's channel, as at a cut. The connection itself still works.
    for channel in host.link.transport._channels.values():
        if channel is not held.channel:
            channel._unlink()
    with pytest.raises(ConnectionLost):
        next(stream)

    assert "the SSH connection was lost" in held.why_ended()
    assert_stays_lost(host)


def test_cut_link_ends_a_stream(server: Sshd, host: SshHost) -> None:
    stream = host.lines(Command("echo one; sleep 600", root=False, writes=False))
    assert next(stream) == "one"
    server.signal_sessions(signal.SIGKILL)
    with pytest.raises(ConnectionLost):
        next(stream)


def test_refused_connection_names_the_port_and_sshd(server: Sshd, connect: Connect) -> None:
    server.stop()
    with pytest.raises(
        Unreachable, match=f"cannot connect to .*:{server.port}: Connection refused"
    ) as caught:
        connect(server)
    assert "sshd" in caught.value.hint
    server.start()  # for the fixture to stop


def test_silent_server_fails_at_the_connect_timeout(server: Sshd, connect: Connect) -> None:
    with socket.create_server(("127.0.0.1", 0)) as silent:
        began = time.monotonic()
        with pytest.raises(Unreachable, match="the port is open, but there was no response for 1 s"):
            connect(server, port=silent.getsockname()[1], patience=Timeouts(connect=1.0))
        assert time.monotonic() - began < PATIENCE


@pytest.mark.parametrize(
    ("banner", "message"),
    [
        (b"", "the connection was accepted, then closed before sshd sent its banner"),
        (b"SSH-2.0-OpenSSH_9.2\r\n", "sshd sent its banner, then did not respond for 2 s"),
    ],
)
def test_stalled_handshake_reports_the_stage_reached(
    server: Sshd, connect: Connect, banner: bytes, message: str
) -> None:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        connections: list[socket.socket] = []

        def serve() -> None:
            """Send the banner and then stay silent. Without a banner, close the connection."""
            while True:
                try:
                    accepted, _ = listener.accept()
                except OSError:
                    return
                accepted.sendall(banner)
                if banner:
                    connections.append(accepted)
                else:
                    accepted.close()

        threading.Thread(target=serve, daemon=True).start()
        with pytest.raises(Unreachable, match=message):
            connect(server, port=listener.getsockname()[1], patience=Timeouts(connect=2.0))
        listener.shutdown(socket.SHUT_RDWR)
    for connection in connections:
        connection.close()


def test_connections_dropped_at_random_are_tried_again(start: Start) -> None:
    """sshd's MaxStartups drops some of twelve simultaneous logins; all of them get in."""
    server = start("busy", "MaxStartups 3:70:8")  # from 3 pending logins it drops 70 %, from 8 all
    fleet, lost = Fleet.connect(server.cluster(*(f"n{number}" for number in range(12))), patience=PATIENT)
    assert (len(fleet.hosts), lost) == (12, {})
    fleet.close()
