"""A host's bash opens connections. Each is reported, and stays open until we release it."""

from __future__ import annotations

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


def way(port: int, host: str = "127.0.0.1") -> Connection:
    return Connection("n1", "n2", "peer", host, port)


def test_open_refused_and_dropped_connections_are_each_reported(server: Sshd, connect: Connect) -> None:
    fleet = connect(server, "n1")
    with (
        socket.create_server(("127.0.0.1", 0)) as there,
        socket.create_server(("127.0.0.1", 0), backlog=0) as full,
        socket.create_connection(full.getsockname()),
    ):
        opened = way(there.getsockname()[1])
        lost = way(full.getsockname()[1])
        refused = way(free_port())
        unknown = way(2380, "no-such-host.invalid")
        with ExitStack() as stack:
            said = dial(fleet, fleet.hosts, [opened, lost, refused, unknown], stack)
            held, _ = there.accept()
            assert not select.select([held], [], [], 0.2)[0], "it is open as long as the tables are read"
        with held:
            assert held.recv(1) == b"", "and no longer"
    name_of_nobody = said.pop(unknown)
    assert "not known" in name_of_nobody or "resolution" in name_of_nobody
    assert said == {opened: "open", lost: "", refused: "Connection refused"}
    assert [trial_from_bash(each, said.get(each)) for each in (opened, lost, refused)] == [
        Trial(opened, "connected"),
        Trial(lost, "lost", "no response in 2 s"),
        Trial(refused, "refused", "Connection refused"),
    ]


def test_open_connection_counts_as_open_after_the_deadline(
    server: Sshd, connect: Connect, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(bash_dial, "DIAL_SECONDS", -1.0)
    fleet = connect(server, "n1")
    with socket.create_server(("127.0.0.1", 0)) as there, ExitStack() as stack:
        wanted = [Connection("n1", f"n{number}", "peer", *there.getsockname()) for number in range(2, 12)]
        assert dial(fleet, fleet.hosts, wanted, stack) == dict.fromkeys(wanted, "open")
