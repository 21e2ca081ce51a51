"""Ask a question that any member can answer."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import closing, suppress
from typing import TypeVar

from ...etcd_api.gateway import ERRORS, MemberApi
from ...observed.member.answers import TIMEOUT
from .session import Session

Answer = TypeVar("Answer")


def ask_first_member(session: Session, question: Callable[[MemberApi], Answer]) -> Answer | None:
    """Return the answer of the first member that gives one, or None. This needs no observation, and can run beside one."""
    connections = session.contact.connections
    if connections is None:
        return None
    serving = [name for name, host in dict(session.contact.last_seen).items() if host.health.serves_reads]
    for name in sorted(session.fleet.hosts, key=lambda name: name not in serving):  # serving ones first
        host = session.fleet.hosts[name]
        with suppress(*ERRORS):
            address = session.cluster.node(name).bind_address
            with closing(connections.connect(host, address, session.cluster.ports.client, TIMEOUT)) as etcd:
                return question(etcd)
    return None
