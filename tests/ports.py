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
"""These ports lie below those that a trial start (`install/trial_etcd.sh`) or an outgoing connection could take."""

_taken = (Path(tempfile.gettempdir()) / f"etcdctl-remote-ports-{os.getuid()}").open("wb")
"""A lock file with one byte for each port. The process that got a port holds that byte's lock until it ends."""
_numbers = count(random.randrange(MANY))  # noqa: S311 (no secret)


def free_port() -> int:
    """Return a free TCP port on loopback that no other test run or worker gets."""
    while True:
        port = FIRST + next(_numbers) % MANY
        try:
            fcntl.lockf(_taken, fcntl.LOCK_EX | fcntl.LOCK_NB, 1, port)
            socket.create_server(("127.0.0.1", port)).close()
        except OSError:
            continue
        return port
