"""Spare shells wait for commands on a real sshd. Commands use them, and they block nothing and leave nothing behind.

A *spare shell* is started in advance, so that a command costs one round trip instead of three. A connection keeps `SPARES`.
"""

import signal
import threading

import pytest

from etcdctl_remote.errors import ConnectionLost
from etcdctl_remote.remote.host import Command
from etcdctl_remote.remote.spare_shells import SPARES
from etcdctl_remote.remote.ssh_host import SshHost
from tests.contract.connections import Connect, Start
from tests.contract.processes import children, command_line
from tests.contract.sshd import Sshd, signal_all
from tests.waiting import until

ECHO = Command('echo "$1"; cat', ("word",), root=False)


def await_spare_shells(server: Sshd) -> list[int]:
    """Wait until all spare shells have started, and return their processes."""

    def descendants(parents: list[int]) -> list[int]:
        pids = children(*parents)
        if not pids:
            return []
        return pids + descendants(pids)

    def shells() -> list[int]:
        """A waiting shell runs `sh -c 'IFS= read …'`, and /proc separates arguments with NUL."""
        return [
            pid
            for pid in descendants(server.sessions())
            if command_line(pid).startswith(b"sh\0-c\0IFS= read")
        ]

    until(lambda: len(shells()) == SPARES, lambda: f"waiting shells: {shells()}")
    return shells()


def test_commands_open_no_session_of_their_own(host: SshHost, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(host.link, "session", lambda line: pytest.fail("a session was opened"))
    assert [host.run(ECHO, b"%d" % n).text for n in range(5)] == [f"word\n{n}" for n in range(5)]


@pytest.mark.parametrize("most", [1, 2, 3])
def test_commands_get_every_session_that_a_server_allows(start: Start, connect: Connect, most: int) -> None:
    host = connect(start("few", f"MaxSessions {most}")).hosts["n1"]
    # Take all sessions but one. Spare shells must not keep the other commands from using that one.
    held = [host.hold(Command("echo held; cat", root=False)) for _ in range(most - 1)]
    assert [host.run(ECHO).text for _ in range(3)] == ["word\n"] * 3
    assert [command.why_ended() for command in held] == [""] * (most - 1)  # none has ended


def test_a_shell_that_was_killed_is_not_used(server: Sshd, host: SshHost) -> None:
    host.run(ECHO)
    for pid in await_spare_shells(server):
        signal_all(pid, signal.SIGKILL)
    shells = [spare.result() for spare in host.link.spares._spares]
    until(lambda: all(shell.closed for shell in shells), lambda: "a session is still open")
    assert [host.run(ECHO).text for _ in range(SPARES + 1)] == ["word\n"] * (SPARES + 1)


def test_a_write_that_finds_the_connection_dead_is_reported_as_lost(host: SshHost, monkeypatch) -> None:
    """A spare shell is written to at once, perhaps before the reading thread has seen the connection close."""
    assert all(spare.result() for spare in host.link.spares._spares)  # waits until they have started

    def failing_write(data: bytes) -> None:
        """Fail now, and let the link be seen as closed only a moment later."""
        threading.Timer(0.2, host.link.close).start()
        raise EOFError

    monkeypatch.setattr(host.link.transport.packetizer, "write_all", failing_write)
    with pytest.raises(ConnectionLost):
        host.run(ECHO)


def test_waiting_shells_end_with_the_connection(server: Sshd, host: SshHost) -> None:
    host.run(ECHO)
    shells = await_spare_shells(server)
    host.close()
    until(lambda: not any(map(command_line, shells)), lambda: "a shell is still there")
