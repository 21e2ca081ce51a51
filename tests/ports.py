"""Ports for servers that tests start."""

from __future__ import annotations

import fcntl
import os
import random
import socket
import tempfile
from itertools import count
from pathlib import Path

FIRST = 13000
MANY = 7000
"""Below the ports that a trial start (`install/trial_etcd.sh`) or an outgoing connection could take first."""

_taken = (Path(tempfile.gettempdir()) / f"etcdctl-remote-ports-{os.getuid()}").open("wb")
"""Has the byte of each port locked by the process that was given it, until that ends."""
_numbers = count(random.randrange(MANY))  # noqa: S311 (no secret)


def free_port() -> int:
    """Name a TCP port of loopback where nobody listens, and that no other run or worker is given."""
    while True:
        port = FIRST + next(_numbers) % MANY
        try:
            fcntl.lockf(_taken, fcntl.LOCK_EX | fcntl.LOCK_NB, 1, port)
            socket.create_server(("127.0.0.1", port)).close()
        except OSError:
            continue
        return port
