"""Log in with the operator's own ssh when paramiko cannot, and use the connection that ssh shares.

ssh supports tokens, smart cards, host and user certificates, algorithms and settings that no library does. Through it, we
can do whatever `ssh HOST` can. ssh shares its connection on a socket (`ControlMaster`), which carries the packets of
SSH's connection protocol unchanged: see PROTOCOL.mux in OpenSSH's source, "proxy" mode, since OpenSSH 7.4.
We require OpenSSH 7.6, which added `StrictHostKeyChecking=accept-new`.
"""

import re
import shlex
import socket
import struct
import subprocess
import tempfile
from collections.abc import Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path

from ..values import untrusted
from .ssh_config import Server, literal
from .wire import SocketWithCleanup, Timeouts

QUIET = (
    "-o",
    "BatchMode=yes",
    "-o",
    "LogLevel=INFO",
    "-o",
    "PermitLocalCommand=no",
    "-o",
    "UpdateHostKeys=no",
)
"""ssh options that turn off prompts, local commands and writes.

The log level must be INFO, because ssh does not log "no common algorithm" as an ERROR.
"""
HELLO = 1  # the first message of each side; this and the next four are numbers of PROTOCOL.mux
VERSION = 4  # of that protocol
PROXY = 0x1000000F  # our request to pass packets on
PROXIED = 0x8000000F  # ssh's consent
TERMINATE = 0x10000005  # our request to exit
SOCKET_PARENT = "/tmp"  # noqa: S108 (we make a private directory inside it)
"""The directory of the control socket. Its path is limited to about 100 characters, and macOS's TMPDIR takes 50."""
PERSIST_SECONDS = 5
"""Seconds that ssh stays once its connection is unused. So it exits by itself, even if we were killed."""
DROPPED = re.compile(
    "kex_exchange_identification|banner exchange|Connection (closed|reset) by|Disconnected from"
)
"""ssh's messages for a dropped connection. They give no cause: sshd drops some while many log in (MaxStartups)."""
MAX_LOGIN_SECONDS = 120.0
"""Seconds for a login: a person may have to touch a token; a server hangs up after that time."""


def log_in_with_ssh(server: Server, hops: Sequence[Server], patience: Timeouts) -> socket.socket | str:
    """Return a socket that carries SSH's connection protocol to a server, or ssh's error message."""
    with (
        tempfile.TemporaryDirectory(prefix="etcdctl-remote-", dir=SOCKET_PARENT) as folder,
        tempfile.TemporaryFile() as stderr,
    ):
        path = Path(folder) / "ssh"
        proxy = ("-o", f"ProxyCommand={proxy_command_through(hops, folder)}") if hops else ()
        argv = [
            "ssh",
            *_sharing_options(path, server, patience),
            *host_key_options(server, folder),
            *proxy,
            *server.ssh_arguments,
        ]
        try:
            subprocess.run(  # noqa: S603 (arguments are a list, and `--` ends the options)
                argv,
                stdin=subprocess.DEVNULL,
                stdout=subprocess.DEVNULL,
                stderr=stderr,
                timeout=MAX_LOGIN_SECONDS,
                start_new_session=True,  # no terminal, so neither ssh nor its proxies can prompt
            )
            connection = _open_proxy(path, patience)  # if the login failed, there is no socket: OSError
            # Closing the connection ends ssh, by a second control socket that is opened while `path` still exists.
            connection.ending = partial(_terminate, _connect_control(path, patience))
            return connection
        except (OSError, subprocess.TimeoutExpired) as error:
            stderr.seek(0)
            lines = stderr.read().decode("utf-8", "replace").splitlines()
            useful = [line for line in lines if not DROPPED.search(line)] or lines
            return untrusted.line(useful[-1], 200) if useful else str(error)


def open_shared_connection(server: Server, patience: Timeouts) -> socket.socket | None:
    """Return a connection that the operator opened by hand and shares (ControlMaster), perhaps after typing a code.

    A path that does not name the host is ignored: it could lead to any host.
    """
    path = server.control_path
    if path is None:
        return None
    names = (server.host, server.name_for_ssh)
    has_host_hash = re.search("[0-9a-f]{40}", path.name)  # ssh's token %C
    if not has_host_hash and not any(name in path.name for name in names):
        return None
    try:
        return _open_proxy(path, patience)
    except OSError:
        return None


def proxy_command_through(hops: Sequence[Server], folder: str) -> str:
    """Return the ProxyCommand that goes through all hops, with the inventory's settings for each."""
    *before, last = hops
    proxy = ("-o", f"ProxyCommand={proxy_command_through(before, folder)}") if before else ()
    argv = ("ssh", *QUIET, *host_key_options(last, folder), *proxy, "-W", "[HOST]:PORT", *last.ssh_arguments)
    # ssh expands % in a ProxyCommand. So escape each one, and only then write the tokens for host and port.
    return shlex.join(argv).replace("%", "%%").replace("[HOST]:PORT", "[%h]:%p")


def _sharing_options(path: Path, server: Server, patience: Timeouts) -> tuple[str, ...]:
    """Have ssh log in, share the connection, go to the background, and notice a peer that is silent."""
    keepalive_interval = max(1, round(patience.ask_after))
    connect_timeout = {} if server.proxy_command else {"ConnectTimeout": max(1, round(patience.connect))}
    options = {
        "ControlPath": path,
        "ControlMaster": "yes",
        "ControlPersist": PERSIST_SECONDS,
        "ClearAllForwardings": "yes",
        "ServerAliveInterval": keepalive_interval,
        "ServerAliveCountMax": max(1, round(patience.lost_after / keepalive_interval)),
        **connect_timeout,
    }
    arguments = ["-N", "-f", *QUIET]
    for name, value in options.items():
        arguments += ["-o", f"{name}={value}"]
    return tuple(arguments)


def host_key_options(server: Server, folder: str) -> tuple[str, ...]:
    """Make ssh trust host keys as we do. In a read-only run, ssh records new keys in a temporary file."""
    if not server.accept_new:
        return ("-o", "StrictHostKeyChecking=yes")
    accept_new = ("-o", "StrictHostKeyChecking=accept-new")
    if server.keys_in_memory is None:  # not a read-only run
        return accept_new
    files = " ".join(literal(file) for file in (Path(folder) / "known_hosts", *server.known_hosts))
    return (*accept_new, "-o", f"UserKnownHostsFile={files}")


def _open_proxy(path: Path, patience: Timeouts) -> SocketWithCleanup:
    """Ask the ssh behind a control socket to pass packets on."""
    control = _connect_control(path, patience)
    try:
        _send_request(control, PROXY)
        if _read_answer(control) != PROXIED:
            raise ConnectionError("ssh does not share its connection: OpenSSH 7.6 or newer is needed")
    except BaseException:
        control.close()
        raise
    return control


def _connect_control(path: Path, patience: Timeouts) -> SocketWithCleanup:
    control = SocketWithCleanup(socket.AF_UNIX)
    try:
        control.settimeout(patience.connect)
        control.connect(str(path))
        _send_request(control, HELLO, VERSION)
        if _read_answer(control) != HELLO:
            raise ConnectionError("the program on the control socket is not ssh")
    except BaseException:
        control.close()
        raise
    return control


def _terminate(control: socket.socket) -> None:
    """Have ssh hang up at once. Otherwise ssh would wait for the running commands."""
    with control, suppress(OSError):
        control.settimeout(1)
        _send_request(control, TERMINATE)
        _read_answer(control)


def _send_request(control: socket.socket, kind: int, id_or_version: int = 0) -> None:
    control.sendall(struct.pack(">III", 8, kind, id_or_version))  # 8: the bytes that follow


def _read_answer(control: socket.socket) -> int:
    """Read one answer from the control socket, and return its kind."""
    size = int.from_bytes(_read_exactly(control, 4), "big")
    return int.from_bytes(_read_exactly(control, size)[:4], "big")


def _read_exactly(control: socket.socket, size: int) -> bytes:
    data = control.recv(size, socket.MSG_WAITALL)
    if len(data) < size:
        raise ConnectionError("ssh exited")
    return data
