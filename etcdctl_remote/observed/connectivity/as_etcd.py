"""Repeat a blocked connection as etcd's user.

Our own connections come from the operator's login. But a firewall may admit only etcd's user, and etcd may resolve
names differently.
"""

from __future__ import annotations

from contextlib import suppress

from ... import scripts
from ...errors import Problem
from ...remote.host import Command, Host
from ..host.owners_files import Reader
from .attempt import Destination


def opens_for_etcd(host: Host, etcd: Reader, destination: Destination) -> bool:
    """Whether etcd's user can open a TCP connection. False also if we cannot try, so it still counts as blocked."""
    values = (*etcd.arguments, destination.address, str(destination.port), f"{destination.seconds:g}")
    command = Command(
        scripts.load("connectivity/dial_as_etcd"), values, "connect as etcd", writes=False, timeout=15
    )
    with suppress(Problem):
        return host.run(command, check=False).exit == 0
    return False
