"""Open SSH connections. This is the only module that uses fabric.

fabric accepts every host key, reads only part of ssh_config, reverses the order of jump hosts and can wait for an hour
on a frozen peer. So everything is given to it explicitly: a connected socket, this program's own login and host key
policy, and a watchdog.

Commands and files use raw SSH channels instead of fabric's `run` and `put`, which would also need SFTP.
"""

import itertools
import random
import socket
import threading
import time
from collections.abc import Sequence
from dataclasses import replace
from functools import partial

import paramiko
from fabric import Config, Connection

from ..errors import HostKeyRefused, LoginFailed, Unreachable
from ..local.background import start_thread
from ..local.debug_log import log, log_work
from .connection import Link, pause
from .host_keys import OfferedKey, verify
from .login import KeyLogin, SshKeys, has_passphrase, unlock
from .openssh import DROPPED, log_in_with_ssh, open_shared_connection
from .private_key_files import may_exist, public_blob, wants_touch
from .ssh_config import Server
from .transport import NoCommonAlgorithm, SharedTransport, transport
from .wire import (
    CountingSocket,
    Timeouts,
    Unanswered,
    connect_unless_lost,
    connection_error,
    dial,
    is_endless_greeting,
    stalled_error,
)

LONGEST_PAUSE = 1.0
"""Seconds between two tries to connect, at most, while sshd drops connections at random (MaxStartups)."""
SSH_RUNS = 5
"""The most tries with ssh while its connection is dropped. A server that never greeted paramiko gets only one."""
_SSH_SLOTS = threading.Semaphore(10)
"""Limits the runs of ssh at a time. Each logs in at the jump hosts again, where sshd drops logins beyond ten."""
PROXY_RUNS = 5
"""How often a ProxyCommand is run at most. Each run may log in somewhere, prompt, or print an error."""


class Policy(paramiko.MissingHostKeyPolicy):
    """Let `host_keys` decide about every key: paramiko is given no known keys of its own."""

    def __init__(self, server: Server, host: str) -> None:
        self.server = server
        self.host = host

    def missing_host_key(self, client: paramiko.SSHClient, hostname: str, key: paramiko.PKey) -> None:
        verify(self.server, OfferedKey(key.get_name(), key.asbytes()), self.host)


def open_link(
    server: Server,
    host: str,
    keyring: SshKeys,
    patience: Timeouts,
    via: Link | None = None,
    hops: Sequence[Server] = (),
) -> Link:
    """Connect and log in; Unreachable, HostKeyRefused or LoginFailed say what was seen.

    Any login that works with the operator's own ssh works here: ssh is tried if paramiko is refused or lacks a feature.
    Only if ssh fails too do we ask for passphrases, except for the key that the inventory names.
    `via` is the link to the last of the jump hosts `hops`.
    """
    login = KeyLogin(server, host, keyring)
    try:
        unlock(server, keyring, host)
        return _connect_by_paramiko(login, patience, via)
    except Unanswered:  # no server responds, so ssh would fail too
        raise
    except (Unreachable, NoCommonAlgorithm) as error:
        key = server.inventory_key
        if key and not may_exist(key) and public_blob(key) is None:
            raise  # neither the inventory's key nor its .pub file exists, so ssh would fail too
        socket_or_error = _fall_back_to_ssh(login, hops, patience, error)
        if not isinstance(socket_or_error, str):  # ssh has logged in
            counting_socket = CountingSocket(socket_or_error)
            return _start_watchdog(
                Link(host, server, patience, SharedTransport(counting_socket), counting_socket)
            )
        if isinstance(error, NoCommonAlgorithm):
            raise no_algorithm_error(error, socket_or_error, server, host) from error
        has_locked_key = any(may_exist(path) and has_passphrase(path) for path in server.identities)
        passphrase_may_help = isinstance(error, LoginFailed) and has_locked_key and keyring.asks
        if server.inventory_key or not passphrase_may_help:  # `unlock` has already asked for that key
            raise
    return _connect_by_paramiko(replace(login, ask=True), patience, via)


def _fall_back_to_ssh(
    login: KeyLogin, hops: Sequence[Server], patience: Timeouts, error: Exception
) -> socket.socket | str:
    """After paramiko's `error`, use a connection that the operator shares, or have ssh log in.

    Returns the socket, or what ssh said when it failed too.
    """
    server = login.server
    shared_socket = open_shared_connection(server, patience) if isinstance(error, LoginFailed) else None
    if shared_socket is not None:
        log(login.host, f"login as {server} by the connection that ssh shares (ControlPath): ok")
        return shared_socket
    if any(map(wants_touch, server.identities)):
        login.keyring.tell(f"{login.host}: logging in with ssh; if your security key blinks, touch it")
    greeted = isinstance(error, LoginFailed | HostKeyRefused | NoCommonAlgorithm)  # an sshd did answer
    way = _describe_route(server, hops[-1] if hops else None)
    with log_work(login.host, f"login as {server} by ssh, {way}") as outcome:
        socket_or_error = _connect_by_ssh(server, hops, patience, SSH_RUNS if greeted else 1)
        outcome.result = "failed" if isinstance(socket_or_error, str) else "ok"
        return socket_or_error


def _describe_route(server: Server, last_hop: Server | None) -> str:
    """Say how a server is reached. A ProxyCommand is not quoted, because it may hold a password."""
    if last_hop:
        return f"through {last_hop}"
    return "through a ProxyCommand" if server.proxy_command else "directly"


def _connect_by_ssh(
    server: Server, hops: Sequence[Server], patience: Timeouts, runs: int
) -> socket.socket | str:
    """Have ssh log in. Retry if the connection was only dropped, at the host or at a jump host."""
    with _SSH_SLOTS:
        socket_or_error = log_in_with_ssh(server, hops, patience)
    was_dropped = isinstance(socket_or_error, str) and DROPPED.search(socket_or_error)
    if runs == 1 or not was_dropped:
        return socket_or_error
    pause(random.uniform(0.3, 1.0))  # noqa: S311 (jitter, no secret)
    return _connect_by_ssh(server, hops, patience, runs - 1)


def _connect_by_paramiko(login: KeyLogin, patience: Timeouts, via: Link | None) -> Link:
    """Connect with paramiko. Retry a dropped connection, but never a refused login.

    sshd drops connections at random when many start at once, and that must not fail a deploy. Retries last as long as the
    connect timeout.
    """
    server = login.server
    host = login.host
    deadline = time.monotonic() + patience.connect
    way = _describe_route(server, via.server if via else None)
    for attempt in itertools.count():
        try:
            with log_work(host, f"login as {server} by paramiko, {way}"):
                return _open(login, patience, via)
        except (ConnectionResetError, BrokenPipeError, EOFError) as error:
            last_error: Exception = error
        except paramiko.AuthenticationException as error:
            raise Unreachable(
                f"{host}: {server}: the login was interrupted: {error}", "run the task again"
            ) from error
        except NoCommonAlgorithm:
            raise
        except paramiko.SSHException as error:
            last_error = error
            # A missing banner means a dropped connection, which is retried. Other errors are final.
            if "banner" not in str(error) or is_endless_greeting(error):
                break
        except OSError as error:
            last_error = error
            break
        if time.monotonic() > deadline or (server.proxy_command and attempt + 1 >= PROXY_RUNS):
            break
        pause(random.uniform(0.3, 1.0) * min(LONGEST_PAUSE, 0.25 * 2**attempt))  # noqa: S311 (jitter, no secret)
    raise connection_error(last_error, server, host) from last_error


def _open(login: KeyLogin, patience: Timeouts, via: Link | None) -> Link:
    """Try once to connect and log in."""
    server = login.server
    host = login.host
    if via:
        through = partial(via.dial, server.host, server.port, patience.connect)
        counting_socket = CountingSocket(connect_unless_lost(through, server, host, patience))
    else:
        counting_socket = CountingSocket(dial(server, host, patience))
    connection = Connection(
        server.host,
        user=server.user,
        port=server.port,
        config=Config(overrides={"load_ssh_configs": False}, lazy=True),
        connect_timeout=max(1, round(patience.connect)),
        connect_kwargs={
            "sock": counting_socket,
            "banner_timeout": patience.connect,
            "auth_timeout": patience.connect,
            "channel_timeout": patience.connect,
            "auth_strategy": login,
            "transport_factory": lambda sock, **options: transport(sock, server, patience, options),
        },
    )
    connection.client.set_missing_host_key_policy(Policy(server, host))
    began = time.monotonic()
    try:
        connection.open()
    except BaseException as error:
        # paramiko raises the same errors for a timeout as for other failures, so the elapsed time decides.
        timed_out = time.monotonic() - began > 0.9 * patience.connect and not counting_socket.ended
        connection.client.close()
        counting_socket.close()
        if timed_out and isinstance(error, (paramiko.SSHException, EOFError)):
            raise stalled_error(server, host, patience, greeted=counting_socket.received_bytes > 0) from error
        raise
    return _start_watchdog(
        Link(host, server, patience, connection.transport, counting_socket, client=connection)
    )


def _start_watchdog(link: Link) -> Link:
    start_thread(f"ssh-watch-{link.host}", link.watch)
    return link


def no_algorithm_error(error: NoCommonAlgorithm, ssh_error: str, server: Server, host: str) -> Unreachable:
    """Say what the server offers, why the fallback to ssh failed, and what to change."""
    if "Host key verification failed" in ssh_error:
        return HostKeyRefused(
            f"{host}: ssh does not trust the host key of {server}: it is unknown, or has changed",
            f"run `{server.ssh_command}` to see which. If the key has changed and the host was not reinstalled, do not "
            "connect. Otherwise check the fingerprint on the host's console before you accept it",
        )
    return Unreachable(
        f"{host}: no common {error.setting} with {server}, which offers {', '.join(error.theirs)}; "
        f"logging in with ssh also failed: {ssh_error}",
        f"make `{server.ssh_command}` log in without a prompt. Or add a supported algorithm to `{error.setting}` in the "
        f"host's sshd_config, then run `sshd -t && systemctl reload ssh` there. Supported: {', '.join(error.ours)}",
    )
