"""Find the hosts that were deleted from a client's `hosts`. All hosts of a client share its secrets, so these are *exposed*.

`deploy` gives the other hosts new secrets, and ends the exposed ones once all have reloaded. Until the new certificate is in
the store, the hosts' record keeps the deleted host. From then on the store says which certificates are exposed.
"""

from collections.abc import Collection, Iterable, Mapping
from dataclasses import replace

from ...desired.inventory import delivery_keys
from ...desired.inventory.model import ClientSpec
from ...engine.session.session import Session
from ...observed.certificates.pem_files import parse_bundle
from ...pki.clients import client_certificates
from ...pki.clients.issued import Issued
from ...values.finding import Finding
from .delivered import Delivered
from .deployed import read_deployed
from .files import CERTIFICATE
from .state import Place, observe_directories


def find_deleted_hosts(session: Session) -> dict[str, tuple[str, ...]]:
    """Name each client's deleted hosts. Hosts that only have other names now are noted as settled."""
    last = session.records.last
    deleted = {}
    for client in session.cluster.clients:
        entry = last.inventory.get(delivery_keys.key(client.name, delivery_keys.HOSTS)) if last else None
        recorded = delivery_keys.host_names(entry.value) if entry else set()
        missing = recorded - {host.name for host in client.hosts}
        if not missing or client.name in session.records.settled_clients:
            continue
        if _count_renamed(session, client, recorded) >= len(missing):
            session.records.settled_clients.add(client.name)
        else:
            deleted[client.name] = tuple(sorted(missing))
    return deleted


def _count_renamed(session: Session, client: ClientSpec, recorded: Collection[str]) -> int:
    """Count the new hosts that have the client's certificate already. A host's name may be its address, which can change."""
    new_hosts = {host.name for host in client.hosts if host.name not in recorded}
    newest = client_certificates.newest(session.certs.store()).get(client.name)
    if not (new_hosts and newest):
        return 0
    directories, _ = _observe(session, [client.name])
    return sum(place.host in new_hosts and _has_any(files, [newest]) for place, files in directories.items())


def still_using(session: Session, exposed: Collection[Issued]) -> set[str]:
    """Name the clients of which a listed host may still use one of these certificates."""
    if not exposed:
        return set()
    directories, problems = _observe(session, {entry.name for entry in exposed})
    waiting = (
        place
        for place, files in directories.items()
        if files.loaded != files.current or _has_any(files, exposed)
    )
    return {place.client for place in (*waiting, *problems)}


def _observe(
    session: Session, names: Collection[str]
) -> tuple[Mapping[Place, Delivered], Mapping[Place, Finding]]:
    cluster = read_deployed(session, {}, with_new_hosts=names).cluster
    clients = tuple(client for client in cluster.clients if client.name in names)
    return observe_directories(replace(session, cluster=replace(cluster, clients=clients)))


def _has_any(files: Delivered, entries: Iterable[Issued]) -> bool:
    serials = {leaf.serial for leaf in parse_bundle(files.texts.get(CERTIFICATE))}
    return any(entry.leaf.serial in serials for entry in entries)
