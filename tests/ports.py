"""Ports for servers that tests start."""

import fcntl
import os
import random
import socket
import tempfile
from itertools import count
from pathlib import Path

FIRST_PORT = 13000
PORT_COUNT = 7000
"""These ports lie below those that a trial start (`install/trial_etcd.sh`) or an outgoing connection could take."""

_lock_file = (Path(tempfile.gettempdir()) / f"etcdctl-remote-ports-{os.getuid()}").open("wb")
"""A lock file with one byte for each port. The process that got a port holds that byte's lock until it ends."""
_numbers = count(random.randrange(PORT_COUNT))  # noqa: S311 (no secret)


def free_port() -> int:
    """Return a free TCP port on loopback that no other test run or worker gets."""
    while True:
        port = FIRST_PORT + next(_numbers) % PORT_COUNT
        try:
            fcntl.lockf(_lock_file, fcntl.LOCK_EX | fcntl.LOCK_NB, 1, port)
            socket.create_server(("127.0.0.1", port)).close()
        except OSError:
            continue
        return port
