"""The trace of a Patroni that a task has paused. It is in etcd, and not on the hosts."""

from __future__ import annotations

from contextlib import closing, suppress

from ...desired.layout import PAUSE_RECORD
from ...etcd_api.gateway import ERRORS, encoded
from ...observed.member.answers import TIMEOUT
from ..session.session import Session


def has_our_pause(session: Session) -> bool:
    """Ask the first member that answers whether it has the record of a pause."""
    connections = session.contact.connections
    if connections is None:
        return False
    request = {
        "key": encoded(f"{PAUSE_RECORD}/"),
        "range_end": encoded(f"{PAUSE_RECORD}0"),
        "serializable": True,
    }
    for name, host in session.fleet.hosts.items():
        with suppress(*ERRORS):
            address = session.cluster.node(name).bind
            with closing(connections.connect(host, address, session.cluster.ports.client, TIMEOUT)) as etcd:
                return bool(etcd.ask("/v3/kv/range", request).get("kvs"))
    return False
