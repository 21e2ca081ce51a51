"""Ask etcd a question that needs no observation, so that both can run at the same time."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import closing, suppress

from ...etcd_api.gateway import ERRORS, MemberApi
from ...observed.member.answers import TIMEOUT
from .session import Session


def ask_first_member(session: Session, question: Callable[[MemberApi], bool]) -> bool:
    """Return the answer of the first member that gives one, or False."""
    connections = session.contact.connections
    if connections is None:
        return False
    for name, host in session.fleet.hosts.items():
        with suppress(*ERRORS):
            address = session.cluster.node(name).bind
            with closing(connections.connect(host, address, session.cluster.ports.client, TIMEOUT)) as etcd:
                return question(etcd)
    return False
