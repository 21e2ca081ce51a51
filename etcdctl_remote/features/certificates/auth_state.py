"""Ask whether etcd's auth is on, so that the settings shown with a new certificate for Patroni are right.

Patroni needs a user and password once auth is on. If it has them while auth is off, versions up to 4.0.7 never
start on etcd 3.6.
"""

from collections.abc import Callable
from contextlib import AbstractContextManager
from dataclasses import replace

from ...desired.inventory.model import ClusterSpec
from ...engine.session.session import Session
from ...errors import Problem
from ...etcd.api.gateway import NO_USER, STATUS
from ...observed.connectivity.wire import credential_to_present, request_port
from ...pki.profiles import Kind
from ...pki.store import Store
from .issue import Issuance


def with_auth_state(
    cluster: ClusterSpec, issuance: Issuance, connect: Callable[[], AbstractContextManager[Session]]
) -> Issuance:
    """Record in an issuance for Patroni whether etcd's auth is on.

    That stays unknown before the first deploy, or if no member responds.
    """
    generation = Store.beside(cluster).load() if issuance.certificate.kind == "patroni" else None
    if generation is None or generation.formed is None:  # not for Patroni, or the cluster has never run
        return issuance
    try:
        with connect() as session:
            auth = _ask_auth_enabled(session)
    except Problem:
        auth = None
    if auth is not None:
        return replace(issuance, auth=auth)
    unknown = "no member could be asked whether etcd's auth is on (`status` shows why): see the comment in the section"
    return replace(issuance, auth=None, notes=(*issuance.notes, unknown))


def _ask_auth_enabled(session: Session) -> bool | None:
    """Ask the JSON gateway, which Patroni uses. With auth on, it refuses a node's certificate with the error `NO_USER`.

    That works even without a quorum. None if no member responds.
    """
    generation = session.certs.load()
    cluster = session.cluster
    for name, host in session.fleet.hosts.items():
        credential = credential_to_present(generation, (name, Kind.CLIENT))
        address = cluster.node(name).bind_address
        plain = cluster.tls.plain_clients
        connection, body = request_port(host, address, cluster.ports.client, credential, STATUS, plain=plain)
        if connection.accepted:
            return NO_USER in body
    return None
