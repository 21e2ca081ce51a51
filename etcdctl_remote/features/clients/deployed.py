"""The clients as they were deployed. Only `deploy` and the rebuilds apply an edit of `clients`; other tasks serve these.

The hosts' record says where a client gets its files, and the store has its kind. The record has only a hash of `reload` and
`ready`, because no node may choose what runs on a client's host. Before 0.9.0, it named no hosts.
"""

from collections.abc import Collection, Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import cast

from ...desired.inventory import delivery_keys, value_checks
from ...desired.inventory.delivery_keys import COMMANDS, HOSTS, TO
from ...desired.inventory.model import ClientKind, ClientSpec, ClusterSpec
from ...desired.inventory.summary import summary
from ...engine.session.progress import LAPTOP
from ...engine.session.session import Session
from ...pki.clients.issued import Issued
from .delivered import Delivered
from .files import KEY
from .state import Place, places_of


@dataclass(frozen=True)
class Deployed:
    """What is known of the deployed clients before their hosts are asked."""

    cluster: ClusterSpec
    """The inventory with only the clients and hosts that are deployed. No client has a `group`: its files show that."""
    undeployed: tuple[Place, ...]
    """The places of the inventory that `cluster` lacks."""
    unlisted: tuple[Place, ...]
    """The deployed places that the inventory lacks."""
    other_commands: frozenset[str]
    """The clients whose `reload` or `ready` is not the deployed one."""
    known: frozenset[str]
    """The clients that the record or the store has. Only its files can show that another one is deployed."""

    def seen(self, directories: Mapping[Place, Delivered]) -> Deployed:
        """Leave out the hosts that have no files yet. A folder on this computer needs none: the store has the same."""

        def is_deployed(place: Place) -> bool:
            if place in directories and KEY in directories[place].files:  # only the key shows the `group`
                return True
            return place.client in self.known and (place.host == LAPTOP or place not in directories)

        clients = []
        undeployed = list(self.undeployed)
        for client in self.cluster.clients:
            places = list(filter(is_deployed, places_of(client)))
            undeployed += [place for place in places_of(client) if place not in places]
            if places:
                hosts = tuple(host for host in client.hosts if Place(client.name, host.name) in places)
                clients.append(replace(client, hosts=hosts))
        cluster = replace(self.cluster, clients=tuple(clients))
        return replace(self, cluster=cluster, undeployed=tuple(undeployed))


def read_deployed(
    session: Session, certificates: Mapping[str, Issued], *, with_new_hosts: Collection[str] = ()
) -> Deployed:
    """`certificates` has each client's newest one. The clients `with_new_hosts` get their hosts from the inventory."""
    inventory = session.cluster
    last = session.records.last
    recorded = {key: entry.value for key, entry in last.inventory.items()} if last else {}
    for name in with_new_hosts:
        recorded.pop(delivery_keys.key(name, HOSTS), None)
    as_deployed = (_as_deployed(client, recorded, certificates) for client in inventory.clients)
    clients = tuple(filter(None, as_deployed))
    listed = [place for client in inventory.clients for place in places_of(client)]
    served = {place for client in clients for place in places_of(client)}
    wished = summary(inventory)
    commands = {client.name: delivery_keys.key(client.name, COMMANDS) for client in clients}
    in_record = {client.name for client in clients if recorded.get(f"clients.{client.name}")}
    return Deployed(
        replace(inventory, clients=clients),
        undeployed=tuple(place for place in listed if place not in served),
        unlisted=tuple(place for place in _recorded_places(recorded) if place not in listed),
        other_commands=frozenset(
            name for name, key in commands.items() if recorded.get(key) not in (None, "", wished[key])
        ),
        known=frozenset({*in_record, *certificates}),
    )


def _as_deployed(
    client: ClientSpec, recorded: Mapping[str, str], certificates: Mapping[str, Issued]
) -> ClientSpec | None:
    """Return a client with its deployed kind, directory and hosts; None if none of its places is deployed."""
    if recorded.get(f"clients.{client.name}") == "":  # it was removed
        return None
    hosts = client.hosts
    if value := recorded.get(delivery_keys.key(client.name, HOSTS)):
        names = delivery_keys.host_names(value)
        hosts = tuple(host for host in hosts if host.name in names)
        if not hosts and (names or client.hosts):
            return None
    entry = certificates.get(client.name)
    kind = cast(ClientKind, entry.kind or "grpc") if entry else client.kind
    return replace(client, kind=kind, hosts=hosts, to=_directory(client, recorded), group=None)


def _directory(client: ClientSpec, recorded: Mapping[str, str]) -> str:
    """Return the deployed `to`. A forged one gets nothing, because it does not hold this client's files yet."""
    directory = recorded.get(delivery_keys.key(client.name, TO), "")
    if client.hosts and directory:
        with suppress(ValueError):
            value_checks.check_own_path(directory)
            return directory
    return client.to


def _recorded_places(recorded: Mapping[str, str]) -> list[Place]:
    places = []
    for key, value in sorted(recorded.items()):
        client, field = delivery_keys.split(key)
        if field == HOSTS and value:
            places += [Place(client, host) for host in sorted(delivery_keys.host_names(value)) or [LAPTOP]]
    return places
