"""Fixtures for tests against a real sshd: a server, a fleet, and an OpenSSH without the tester's own config."""

import os
import shutil
from collections.abc import Iterator
from contextlib import AbstractContextManager, ExitStack
from functools import cache, partial
from pathlib import Path

import pytest

from etcdctl_remote.etcd.api import gateway
from etcdctl_remote.etcd.api.gateway import Gateway
from etcdctl_remote.remote import ssh_config as openssh_config
from etcdctl_remote.remote.fleet import Fleet
from etcdctl_remote.remote.ssh_config import ask_openssh
from etcdctl_remote.remote.ssh_host import SshHost
from tests.contract.connections import PATIENT, Connect, Start
from tests.waiting import PATIENCE

from .sshd import SSHD, Sshd, running

_defaults_of_openssh = cache(ask_openssh)


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Mark the tests that start an sshd, and skip them where there is none."""
    for item in items:
        if "start" in getattr(item, "fixturenames", ()):
            item.add_marker(pytest.mark.contract)
            if not SSHD:
                item.add_marker(
                    pytest.mark.skip(reason="there is no sshd here: apt-get install openssh-server")
                )


@pytest.fixture(autouse=True)
def ssh_config(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Have OpenSSH's client read this file instead of the tester's own. It is empty unless a test fills it."""
    config = tmp_path / "ssh_config"
    config.touch()
    folder = tmp_path / "bin"
    folder.mkdir()
    (folder / "ssh").write_text(f'#!/bin/sh\nexec {shutil.which("ssh")} -F {config} "$@"\n')
    (folder / "ssh").chmod(0o755)
    monkeypatch.setenv("PATH", str(folder), prepend=":")
    monkeypatch.delenv("SSH_AUTH_SOCK", raising=False)
    monkeypatch.setattr(openssh_config, "ask_openssh", partial(_ask_openssh, config, os.environ["PATH"]))
    return config


def _ask_openssh(config: Path, path: str, host: str, user: str | None, port: int | None, *options: str):
    """Spare most logins their `ssh -G`: without a configuration, its answers differ only in the given port."""
    if config.read_text() or os.environ["PATH"] != path or not port:
        return ask_openssh(host, user, port, *options)
    return _defaults_of_openssh(host, user, None, *options) | {"port": [str(port)]}


@pytest.fixture(autouse=True, scope="module")
def lazy_garbage_collection() -> Iterator[None]:
    """Let etcd and etcdctl start without collecting garbage, which takes a third of their time."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("GOGC", "400")
        yield


@pytest.fixture
def long_timeouts(monkeypatch: pytest.MonkeyPatch) -> None:
    """Raise the gateway's timeouts, so that a slow member does not count as hanging."""
    monkeypatch.setattr(gateway, "DIAL_SECONDS", PATIENCE)
    monkeypatch.setattr(Gateway, "_patience", PATIENCE)


@pytest.fixture
def start(tmp_path: Path) -> Iterator[Start]:
    """Yield a function that starts servers: `start("name", "Option value")`."""
    with ExitStack() as stack:

        def start_server(name: str = "sshd", *options: str) -> Sshd:
            server: AbstractContextManager[Sshd] = running(tmp_path / name, *options)
            return stack.enter_context(server)

        yield start_server


@pytest.fixture
def server(start: Start) -> Sshd:
    return start()


@pytest.fixture
def connect() -> Iterator[Connect]:
    """Yield a function that connects to all nodes of a server's cluster. The connections are closed after the test."""
    fleets: list[Fleet] = []

    def connect_to(server: Sshd, *names: str, **ssh_settings: object) -> Fleet:
        options = {
            name: ssh_settings.pop(name)
            for name in ("read_only", "password", "patience", "tell")
            if name in ssh_settings
        }
        options.setdefault("patience", PATIENT)
        fleet, _ = Fleet.connect(server.cluster(*names, **ssh_settings), **options)  # type: ignore[arg-type]
        fleets.append(fleet)
        return fleet

    yield connect_to
    for fleet in fleets:
        fleet.close()


@pytest.fixture
def host(server: Sshd, connect: Connect) -> SshHost:
    """Return a host that is connected to `server`, without sudo."""
    ssh_host = connect(server).hosts["n1"]
    assert isinstance(ssh_host, SshHost)
    ssh_host.sudo = False
    return ssh_host
