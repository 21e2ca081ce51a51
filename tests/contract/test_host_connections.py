"""A host's bash opens connections. Each is reported, and stays open until we release it.

`dial` has a host's bash try each connection. It returns "open", bash's error, or an empty text if there was no response.
The connections are released when the `ExitStack` that `dial` gets is closed. The host is an sshd on this machine.
"""

import select
import socket
from contextlib import ExitStack

import pytest

from etcdctl_remote.observed.connectivity import bash_dial
from etcdctl_remote.observed.connectivity.bash_dial import dial, trial_from_bash
from etcdctl_remote.observed.connectivity.connections import Connection, Trial
from tests.ports import free_port

from .connections import Connect
from .sshd import Sshd


def connection_to(port: int, host: str = "127.0.0.1") -> Connection:
    return Connection(source="n1", target="n2", kind="peer", host=host, port=port)


def test_open_refused_and_dropped_connections_are_each_reported(server: Sshd, connect: Connect) -> None:
    fleet = connect(server, "n1")
    with (
        socket.create_server(("127.0.0.1", 0)) as listener,
        # One connection fills the queue of `full`, so the kernel drops later ones, as a firewall would.
        socket.create_server(("127.0.0.1", 0), backlog=0) as full,
        socket.create_connection(full.getsockname()),
    ):
        opened = connection_to(listener.getsockname()[1])
        lost = connection_to(full.getsockname()[1])
        refused = connection_to(free_port())
        unknown = connection_to(2380, "no-such-host.invalid")
        with ExitStack() as stack:
            outcomes = dial(fleet, fleet.hosts, [opened, lost, refused, unknown], stack)
            held, _ = listener.accept()
            # A closed connection would be readable. This one stays open while a task reads the host's socket tables.
            assert not select.select([held], [], [], 0.2)[0], "it is open as long as the tables are read"
        with held:
            assert held.recv(1) == b"", "it is closed with the stack"

    lookup_error = outcomes.pop(unknown)
    assert "not known" in lookup_error or "resolution" in lookup_error
    assert outcomes == {opened: "open", lost: "", refused: "Connection refused"}
    assert [
        trial_from_bash(connection, outcomes.get(connection)) for connection in (opened, lost, refused)
    ] == [
        Trial(opened, "connected"),
        Trial(lost, "lost", "no response in 2 s"),
        Trial(refused, "refused", "Connection refused"),
    ]


def test_open_connection_counts_as_open_after_the_deadline(
    server: Sshd, connect: Connect, monkeypatch: pytest.MonkeyPatch
) -> None:
    # With this limit, the deadline has passed before the first connection is tried.
    monkeypatch.setattr(bash_dial, "DIAL_SECONDS", -1.0)
    fleet = connect(server, "n1")
    with socket.create_server(("127.0.0.1", 0)) as listener, ExitStack() as stack:
        connections = [
            Connection("n1", f"n{number}", "peer", *listener.getsockname()) for number in range(2, 12)
        ]
        assert dial(fleet, fleet.hosts, connections, stack) == dict.fromkeys(connections, "open")
