"""Remove the files of clients that have `remove: true`. The same deploy revokes their certificates afterwards.

A host that cannot be reached keeps its files, which no longer give access.
"""

from collections.abc import Collection
from dataclasses import replace
from pathlib import Path

from ...desired.inventory.model import ClientSpec
from ...engine.confirmation import confirm_and_execute
from ...engine.session.consent import Consent
from ...engine.session.progress import LAPTOP
from ...engine.session.session import ConfirmedSession, Session
from ...plan.step import Plan, Stage, Step
from ...remote.this_computer import beside_inventory
from .files import LOADED
from .state import observe_directories
from .steps import RemoveClientFiles, RemoveFolder


def uninstall(session: Session, consent: Consent, names: Collection[str]) -> Plan:
    removal = plan(session, names)

    def remove_files(confirmed: ConfirmedSession) -> None:
        fleet, _ = session.client_hosts()
        this_computer = beside_inventory(LAPTOP, session.cluster.source)
        replace(confirmed, fleet=replace(fleet, hosts={**fleet.hosts, LAPTOP: this_computer})).execute(
            removal
        )

    if removal:
        confirm_and_execute(session, consent, removal, session.observer.last_seen, remove_files, canary=False)
    return removal


def plan(session: Session, names: Collection[str]) -> Plan:
    """Look at the clients' directories. Their applications, and so their groups, may be gone already."""
    cluster = session.cluster
    clients = {
        client.name: replace(client, group=None) for client in cluster.retired_clients if client.name in names
    }
    places, problems = observe_directories(
        replace(session, cluster=replace(cluster, clients=tuple(clients.values())))
    )
    steps = (
        _step(clients[place.client], place.host) for place, delivered in places.items() if delivered.current
    )
    stage = Stage(f"Remove the files of {', '.join(clients)}", tuple(steps))
    notes = (f"{place} keeps its files: {why}" for place, why in problems.items())
    return Plan(f"uninstall {', '.join(clients)}", (stage,) if stage.steps else (), tuple(notes))


def _step(client: ClientSpec, host: str) -> Step:
    title = f"remove the files of {client.name} in {client.to}"
    if not client.hosts:
        return RemoveFolder(host, title, Path(client.to))
    return RemoveClientFiles(
        host, title, (f"{client.to}/{LOADED}",), parents=(client.to,), certificates=client.to
    )
