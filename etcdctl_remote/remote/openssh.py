"""Log in by the operator's own ssh, where paramiko cannot, and speak through the connection that it shares.

ssh knows tokens, smart cards, certificates of hosts and users, algorithms and habits that no library does. So what
`ssh HOST` can, we can. It shares its connection on a socket (`ControlMaster`); the packets of SSH's connection
protocol go over that as they are: PROTOCOL.mux in OpenSSH's source, "proxy" mode, since OpenSSH 7.4.
"""

from __future__ import annotations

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

from .. import untrusted
from .ssh_config import Endpoint, literal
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
"""Ask nobody, run nothing, write nothing; say why, which is no ERROR to ssh where both sides have nothing in common."""
HELLO, VERSION, PROXY, PROXIED, TERMINATE = 1, 4, 0x1000000F, 0x8000000F, 0x10000005
SHORT = "/tmp"  # noqa: S108 (a directory of our own in it)
"""Where the control socket lies: its path may have some 100 characters, and macOS has a TMPDIR of 50."""
LINGERS = 5
"""Seconds that ssh stays once nobody uses its connection: so it ends by itself, whatever became of us."""
DROPPED = re.compile(
    "kex_exchange_identification|banner exchange|Connection (closed|reset) by|Disconnected from"
)
"""What ssh says of an end, and no cause: sshd drops connections while many log in at once (MaxStartups)."""
LONGEST = 120.0
"""Seconds for a login: a person may have to touch a token; a server hangs up after that time."""


def logged_in(server: Endpoint, hops: Sequence[Endpoint], patience: Timeouts) -> socket.socket | str:
    """Return a socket that speaks the connection protocol with a server, or what ssh said when it could not."""
    with (
        tempfile.TemporaryDirectory(prefix="etcdctl-remote-", dir=SHORT) as folder,
        tempfile.TemporaryFile() as said,
    ):
        path = Path(folder) / "ssh"
        way = ("-o", f"ProxyCommand={through(hops, folder)}") if hops else ()
        words = ["ssh", *_sharing(path, server, patience), *trust(server, folder), *way, *server.by_name]
        try:
            subprocess.run(  # noqa: S603 (arguments are a list, and `--` ends the options)
                words,
                stdin=subprocess.DEVNULL,
                stdout=subprocess.DEVNULL,
                stderr=said,
                timeout=LONGEST,
                start_new_session=True,  # no terminal: neither it nor its proxies ask anybody
            )
            found = _proxy(path, patience)
            found.ending = partial(_end, _greeted(path, patience))
            return found
        except (OSError, subprocess.TimeoutExpired) as error:
            said.seek(0)
            lines = said.read().decode("utf-8", "replace").splitlines()
            telling = [line for line in lines if not DROPPED.search(line)] or lines
            return untrusted.line(telling[-1], 200) if telling else str(error)


def shared(server: Endpoint, patience: Timeouts) -> socket.socket | None:
    """Return a connection that the operator has opened by hand and shares (ControlMaster): he may have typed a code.

    A path that names no host is left alone: it would be any host's.
    """
    path = server.shared
    named = (server.host, server.by_name[-1]) if server.by_name else (server.host,)
    if path is None or not (re.search("[0-9a-f]{40}", path.name) or any(name in path.name for name in named)):
        return None
    try:
        return _proxy(path, patience)
    except OSError:
        return None


def through(hops: Sequence[Endpoint], folder: str) -> str:
    """Return the ProxyCommand that goes through all hops, with the inventory's words for each."""
    *before, last = hops
    way = ("-o", f"ProxyCommand={through(before, folder)}") if before else ()
    words = ("ssh", *QUIET, *trust(last, folder), *way, "-W", "[HOST]:PORT", *last.by_name)
    return shlex.join(words).replace("%", "%%").replace("[HOST]:PORT", "[%h]:%p")


def _sharing(path: Path, server: Endpoint, patience: Timeouts) -> tuple[str, ...]:
    """Have ssh log in, share the connection, go to the background, and notice a peer that is silent."""
    ask = max(1, round(patience.ask_after))
    limit = {} if server.proxy_command else {"ConnectTimeout": max(1, round(patience.connect))}
    options = {
        "ControlPath": path,
        "ControlMaster": "yes",
        "ControlPersist": LINGERS,
        "ClearAllForwardings": "yes",
        "ServerAliveInterval": ask,
        "ServerAliveCountMax": max(1, round(patience.lost_after / ask)),
        **limit,
    }
    return (
        "-N",
        "-f",
        *QUIET,
        *(word for name, value in options.items() for word in ("-o", f"{name}={value}")),
    )


def trust(server: Endpoint, folder: str) -> tuple[str, ...]:
    """Trust host keys as we do; a run that writes nothing has ssh note new ones in a file that goes at once."""
    if not server.accept_new:
        return ("-o", "StrictHostKeyChecking=yes")
    note = ("-o", "StrictHostKeyChecking=accept-new")
    if server.remembered is None:
        return note
    files = " ".join(literal(file) for file in (Path(folder) / "known_hosts", *server.known_hosts))
    return (*note, "-o", f"UserKnownHostsFile={files}")


def _proxy(path: Path, patience: Timeouts) -> SocketWithCleanup:
    """Ask the ssh behind a control socket to pass packets on."""
    dialled = _greeted(path, patience)
    try:
        dialled.sendall(struct.pack(">III", 8, PROXY, 0))
        if _answer(dialled) != PROXIED:
            raise ConnectionError("ssh does not share its connection: OpenSSH 7.4 or newer is needed")
    except BaseException:
        dialled.close()
        raise
    return dialled


def _greeted(path: Path, patience: Timeouts) -> SocketWithCleanup:
    """Connect to a control socket."""
    dialled = SocketWithCleanup(socket.AF_UNIX)
    try:
        dialled.settimeout(patience.connect)
        dialled.connect(str(path))
        dialled.sendall(struct.pack(">III", 8, HELLO, VERSION))
        if _answer(dialled) != HELLO:
            raise ConnectionError("what listens there is no ssh")
    except BaseException:
        dialled.close()
        raise
    return dialled


def _end(control: socket.socket) -> None:
    """Have ssh hang up at once: it would wait for the commands that run."""
    with control, suppress(OSError):
        control.settimeout(1)
        control.sendall(struct.pack(">III", 8, TERMINATE, 0))
        _answer(control)


def _answer(dialled: socket.socket) -> int:
    """Read one answer of the control socket; its kind."""
    size = int.from_bytes(_exactly(dialled, 4), "big")
    return int.from_bytes(_exactly(dialled, size)[:4], "big")


def _exactly(dialled: socket.socket, size: int) -> bytes:
    data = dialled.recv(size, socket.MSG_WAITALL)
    if len(data) < size:
        raise ConnectionError("ssh ended")
    return data
