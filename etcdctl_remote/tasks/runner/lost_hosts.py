"""While the SSH port of a host is silent, ask the connected hosts whether their members have lost it too."""

from dataclasses import replace

from ...desired.inventory.abilities import is_managed
from ...desired.inventory.model import ClusterSpec
from ...engine.connect.addresses import with_addresses
from ...engine.session.session import Session
from ...engine.session.task_policy import read_policy
from ...engine.session.user_interface import UserInterface
from ...errors import Problem
from ...observed.member.answers import MemberConnections
from ...observed.member.unreached import linked_elsewhere
from ...remote.fleet import Fleet


def misses_all_others(cluster: ClusterSpec, needed: str, connected: Fleet) -> bool:
    """Whether the members on these hosts have a link to no other member. False if none of them can be asked.

    While a node that is `needed` is not among them, no host is given up.
    """
    if needed and needed not in connected.hosts:
        return False
    try:
        session = _with_members(Session(cluster, connected, journal=None, ui=UserInterface()))
    except Problem:
        return False
    connections = session.contact.connections or MemberConnections(session.certs.tls_context)
    pages, _ = session.fleet.ask_all(
        lambda host: connections.metrics(
            host, session.cluster.node(host.name).bind_address, cluster.ports.client
        ),
        "read the links",
    )
    return linked_elsewhere(pages.values()) == frozenset()


def _with_members(session: Session) -> Session:
    """Find out where each member listens."""
    if is_managed(session.cluster):
        return with_addresses(session, read_policy("read the links"))
    from ...features.attach.installation.session import connect_members, find_members

    any_cluster = replace(session.cluster, cluster_id=None)  # a restore may have changed the ID
    return connect_members(*find_members(replace(session, cluster=any_cluster)))
