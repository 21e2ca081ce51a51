"""Tunnels carry real bytes both ways. If sshd forbids forwarding, the error says so.

`dial` connects from the host to an address (as `ssh -L` does), and `listen_back` opens a port on the host that leads to us
(as `ssh -R` does). Where sshd forbids both, `relay` connects through bash's /dev/tcp. The host is an sshd on this machine.
"""

import errno
import os
import shutil
import socket
import ssl
import subprocess
import threading
from collections.abc import Iterator
from contextlib import closing, contextmanager

import pytest

from etcdctl_remote.observed.connectivity.attempt import open_tunnel
from etcdctl_remote.remote.host import Command, Tunnel
from etcdctl_remote.remote.ssh_host import SshHost
from tests.ports import free_port
from tests.waiting import PATIENCE, until

from .connections import Connect, Start

BYTES = bytes(range(256)) * 2000


@pytest.fixture
def echo() -> Iterator[int]:
    """Yield the port of a TCP server that sends back what it gets."""
    with socket.create_server(("127.0.0.1", 0)) as server:

        def serve() -> None:
            while True:
                try:
                    dialled, _ = server.accept()
                except OSError:
                    return
                with dialled:
                    while data := dialled.recv(65536):
                        dialled.sendall(data)

        threading.Thread(target=serve, daemon=True).start()
        port: int = server.getsockname()[1]
        yield port
        server.shutdown(socket.SHUT_RDWR)


def read(tunnel: Tunnel, size: int) -> bytes:
    data = b""
    while len(data) < size:
        piece = tunnel.recv(65536)
        assert piece, "the tunnel ended early"
        data += piece
    return data


def refuses(port: int) -> bool:
    with socket.socket() as probe:
        probe.settimeout(PATIENCE)
        return probe.connect_ex(("127.0.0.1", port)) == errno.ECONNREFUSED


def test_dial_carries_bytes_both_ways(host: SshHost, echo: int) -> None:
    tunnel = host.dial("127.0.0.1", echo, PATIENCE)
    tunnel.settimeout(PATIENCE)
    sender = threading.Thread(target=tunnel.send, args=(BYTES,))
    sender.start()
    assert read(tunnel, len(BYTES)) == BYTES
    sender.join()

    tunnel.settimeout(0.1)
    with pytest.raises(TimeoutError):
        tunnel.recv(1)
    tunnel.close()


def test_dial_to_a_closed_port_raises_connection_refused(host: SshHost) -> None:
    port = free_port()
    with pytest.raises(ConnectionRefusedError, match=f"to 127.0.0.1 port {port}"):
        host.dial("127.0.0.1", port, PATIENCE)


def test_tunnel_carries_tls_records_through_memory_bio(host: SshHost, echo: int) -> None:
    """A tunnel feeds ssl.MemoryBIO: it needs no file descriptor."""
    tunnel = host.dial("127.0.0.1", echo, PATIENCE)
    tunnel.settimeout(PATIENCE)
    incoming = ssl.MemoryBIO()
    outgoing = ssl.MemoryBIO()
    client = ssl.create_default_context().wrap_bio(incoming, outgoing, server_hostname="x")
    with pytest.raises(ssl.SSLWantReadError):
        client.do_handshake()
    tunnel.send(outgoing.read())
    incoming.write(tunnel.recv(65536))
    with pytest.raises(ssl.SSLError):  # the echo of our own hello is no valid answer
        client.do_handshake()
    tunnel.close()


def test_listen_back_carries_bytes_both_ways(host: SshHost) -> None:
    listeners = [host.listen_back(), host.listen_back()]
    assert listeners[0].port != listeners[1].port
    for number, listener in enumerate(listeners):
        with socket.create_connection(("127.0.0.1", listener.port), PATIENCE) as dialled:
            tunnel = listener.accept(PATIENCE)
            tunnel.settimeout(PATIENCE)
            dialled.sendall(b"to us %d" % number)
            assert read(tunnel, size=7) == b"to us %d" % number
            tunnel.send(b"back")
            assert dialled.recv(10) == b"back"
            tunnel.close()
            assert dialled.recv(10) == b""

    # Closing one listener leaves the other open.
    listeners[0].close()
    # A session that sshd has just forked, such as a spare shell, holds the socket until its exec.
    until(lambda: refuses(listeners[0].port), "the closed listener still accepts connections")
    with socket.create_connection(("127.0.0.1", listeners[1].port), PATIENCE):
        listeners[1].accept(PATIENCE).close()
    listeners[1].close()


def test_accept_times_out_without_a_connection(host: SshHost) -> None:
    listener = host.listen_back()
    with pytest.raises(TimeoutError, match="no connection arrived"):
        listener.accept(0.1)
    listener.close()


def test_forbidden_forwarding_is_named(start: Start, connect: Connect) -> None:
    host = connect(start("strict", "AllowTcpForwarding no")).hosts["n1"]
    with pytest.raises(PermissionError, match=r"to .*sshd forbids forwarding"):
        host.dial("127.0.0.1", 22, PATIENCE)
    with pytest.raises(PermissionError, match="n1: sshd forbids remote forwarding"):
        host.listen_back()
    assert host.run(Command("echo on", root=False, writes=False)).text == "on\n"


@pytest.mark.parametrize("shell", ["bash", "zsh", "tcsh", "fish"])
def test_relay_carries_bytes_when_sshd_forbids_forwarding(
    start: Start, connect: Connect, echo: int, shell: str
) -> None:
    path = shutil.which(shell)
    if path is None:
        pytest.skip(f"{shell} is not installed: `scripts/setup test` installs it")
    login = f'ForceCommand echo Welcome to this host; exec {path} -c "$SSH_ORIGINAL_COMMAND"'
    host = connect(start("strict", f"AllowTcpForwarding no\n{login}")).hosts["n1"]
    tunnel = host.relay("127.0.0.1", echo)
    tunnel.settimeout(PATIENCE)
    tunnel.send(b"\x00binary\xff")
    assert read(tunnel, size=8) == b"\x00binary\xff"
    tunnel.close()

    # A relay to a closed port just ends.
    to_closed_port = host.relay("127.0.0.1", free_port())
    to_closed_port.settimeout(PATIENCE)
    assert to_closed_port.recv(1) == b""
    to_closed_port.close()

    # Succeeds once no relay is left. The brackets keep pgrep from finding this command.
    no_relay_runs = Command("! pgrep -f [d]ev/tcp.*$1", (str(echo),), root=False, writes=False)
    until(lambda: host.run(no_relay_runs, check=False).exit == 0, "the relay lives on")


@contextmanager
def failing_connects(host: SshHost, how: str) -> Iterator[None]:
    """Fail `connect` in the connection's sshd, but not in its commands. SELinux does that with EACCES.

    `how` is strace's syntax: "error=EACCES" fails every call, and ":when=1" only the first.
    """
    if os.geteuid():
        pytest.skip("only root may trace sshd")
    # Walks up the command's parents to the nearest sshd, and prints its process ID.
    find_own_sshd = (
        'p=$$; until grep -q ^sshd /proc/$p/comm; do p=$(ps -o ppid= -p $p | tr -d " "); done; echo $p'
    )
    pid = host.run(Command(find_own_sshd, root=False, writes=False)).text.strip()
    words = ["strace", "-o", os.devnull, "-e", "trace=connect", "-e", f"inject=connect:{how}", "-p", pid]
    with subprocess.Popen(words, stderr=subprocess.PIPE, text=True) as tracer:
        try:
            assert "attached" in tracer.stderr.readline()
            yield
        finally:
            tracer.terminate()


@pytest.mark.parametrize("address", ["127.0.0.1", "127.0.0.2"])
def test_sshd_that_may_not_connect_counts_as_forbidding_and_not_as_a_closed_port(start, connect, address):
    host = connect(start("confined")).hosts["n1"]
    with socket.create_server((address, 0)) as server, failing_connects(host, "error=EACCES"):
        port = server.getsockname()[1]
        with pytest.raises(PermissionError, match="sshd may not connect"):
            host.dial(address, port, PATIENCE)
        # `open_tunnel` then falls back to a relay.
        with closing(open_tunnel(host, address, port)) as tunnel:
            tunnel.send(b"hello")
            server.settimeout(PATIENCE)
            with server.accept()[0] as accepted:
                assert accepted.recv(5) == b"hello"


def test_address_without_a_route_is_not_blamed_on_sshd(start, connect):
    """sshd reports a missing route and a forbidden connection with the same message."""
    host = connect(start("unrouted")).hosts["n1"]
    with failing_connects(host, "error=ENETUNREACH:when=1"), pytest.raises(ConnectionRefusedError):
        host.dial("127.0.0.2", free_port(), PATIENCE)
