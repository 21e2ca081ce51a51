"""The error messages for a failed connection to a host."""

import errno
import os
import sys

import pytest

from etcdctl_remote.remote.ssh_config import Server
from etcdctl_remote.remote.wire import connection_error


def server(proxy: str | None = None) -> Server:
    return Server("10.0.0.1", 22, "ops", proxy_command=proxy)


@pytest.mark.parametrize("error", [EOFError(), ConnectionResetError(104, "Connection reset by peer")])
def test_failed_proxy_command_is_not_blamed_on_sshd(error: Exception) -> None:
    """The hint does not repeat the ProxyCommand, which may contain a password. Without a proxy, sshd is blamed."""
    problem = connection_error(error, server("nc -x gate %h %p"), "n1")
    assert "ProxyCommand did not connect" in problem.message
    assert problem.hint == "run `ssh -p 22 ops@10.0.0.1` to see why"
    assert "closed before sshd sent its banner" in connection_error(error, server(), "n1").message


@pytest.mark.parametrize(
    ("system", "number", "named"),
    [
        ("darwin", errno.EHOSTUNREACH, True),
        ("darwin", errno.ENETUNREACH, False),
        ("linux", errno.EHOSTUNREACH, False),
    ],
)
def test_only_no_route_on_macos_names_the_local_network_permission(system, number, named, monkeypatch):
    monkeypatch.setattr(sys, "platform", system)
    hint = connection_error(OSError(number, os.strerror(number)), server(), "n1").hint
    assert "check that the host is up" in hint
    assert ("Privacy & Security > Local Network" in hint) == named
