"""Complete the nodes that the inventory gives by an interface or a DNS name."""

from __future__ import annotations

from dataclasses import replace

from ...errors import Failed, UsageError, gather
from ..session.duties import Duties
from ..session.session import Session
from . import interface_addresses, name_addresses


def with_addresses(session: Session, duties: Duties) -> Session:
    """Fill in the addresses that only the hosts know. A host that reports none is left out if the task allows that."""
    cluster = session.cluster
    former = name_addresses.certified(session)
    found, problems = interface_addresses.read(cluster, session.fleet)
    resolved, unresolved = name_addresses.read(session, former)
    found |= resolved
    problems |= unresolved | interface_addresses.taken(cluster.with_addresses(found), found)
    if problems and duties.needs_all_hosts:
        raise gather(problems, "find the nodes' addresses")
    addresses = former | {name: address for name, address in found.items() if name not in problems}
    # An interface that is down does not make the task's arguments wrong.
    left_out = {
        name: Failed(each.message, each.hint) if isinstance(each, UsageError) else each
        for name, each in problems.items()
    }
    return replace(session.without(left_out), cluster=cluster.with_addresses(addresses))
