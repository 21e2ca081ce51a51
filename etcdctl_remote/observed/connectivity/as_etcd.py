"""Repeat a blocked connection as etcd would make it.

Our own connections come from the operator's login. A firewall may admit only etcd's user, and etcd may have names of
its own.
"""

from __future__ import annotations

from contextlib import suppress

from ... import scripts
from ...errors import Problem
from ...remote.host import Command, Host
from ..host.owners_files import Reader
from .attempt import Destination


def opens_for_etcd(host: Host, etcd: Reader, destination: Destination) -> bool:
    """Whether a TCP connection comes about. False also if it cannot be tried: the first result then stands."""
    values = (*etcd.arguments, destination.address, str(destination.port), f"{destination.seconds:g}")
    command = Command(
        scripts.load("connectivity/dial_as_etcd"), values, "connect as etcd", writes=False, timeout=15
    )
    with suppress(Problem):
        return host.run(command, check=False).exit == 0
    return False
