"""What the operator should know of the clients' part of a plan, and what in it needs the cluster's name."""

from __future__ import annotations

import ipaddress
from collections.abc import Iterator

from ... import untrusted
from ...codes import Coded
from ...desired.client_files import CURRENT, ENDPOINTS
from ...desired.inventory.model import ClientSpec
from ...observed.connections import connected
from ...observed.ports import ports_of
from ...plan.step import Fact
from ..session import Session
from .desired import DesiredClients
from .planner import Deliveries
from .state import ClientState, Place, places_of


def notes(want: DesiredClients, seen: ClientState, todo: Deliveries) -> Iterator[str]:
    """Say which clients are affected and why, what they must do themselves, and which users are not ours."""
    for name, reason in want.due.items():
        yield f"certificate for the client {name} ({reason})"
    for client in want.cluster.clients:
        changed = [seen.places[place] for place in places_of(client) if place in todo.stages]
        (endpoints,) = (file for file in want.files(client).files if file.path.endswith(f"/{ENDPOINTS}"))
        if any(not has.current for has in changed):
            yield f"{client.name} gets its first files in {client.to}/{CURRENT}: point it to them, and restart it yourself"
        if any(has.current and not has.has(endpoints) for has in changed):
            yield f"{client.name} gets the new endpoints {','.join(want.endpoints)}"
        if any(has.current for has in changed) and not client.reload and client.kind != "prometheus":
            yield f"{client.name} has no `reload`: if it reads its files only when it starts, restart it afterwards"
    yield from (f"{place} is left out: {why}" for place, why in todo.left_out.items())
    if want.auth and not seen.accounts.enabled and todo.left_out:
        yield "etcd's auth stays off until every client has its files"
    wanted = {each.user for each in want.accounts} if want.auth else seen.accounts.users
    if others := sorted(seen.accounts.users.keys() - {*wanted, *seen.accounts.ours}):
        yield Fact(
            f"users that etcdctl-remote did not create stay as they are: {untrusted.line(', '.join(others))}"
        )


def unreloaded(want: DesiredClients, seen: ClientState) -> Iterator[Coded]:
    """Warn of clients whose old password ends, and that nothing makes read the new one."""
    for client in want.cluster.clients:
        login = want.logins.get(client.name)
        old = [
            user
            for user in seen.accounts.ours
            if login and user.partition("@")[0] == client.name and user != login.user
        ]
        if old and seen.accounts.enabled and not client.reload:
            yield Coded(
                "locks-out",
                f"{client.name} has no `reload`: it is locked out until it reads its new password",
            )


def shut_out(session: Session, want: DesiredClients, seen: ClientState, todo: Deliveries) -> Iterator[Coded]:
    """Name the addresses that are connected now, and that enabling auth would shut out."""
    members = {name: host for name, host in seen.now.hosts.items() if host.unit.running}

    def ask(name: str) -> set[str]:
        port, pid = ports_of(members[name], want.cluster.ports).client, members[name].unit.pid
        found, own = connected(session.fleet.hosts[name], port, pid), session.running(name).node(name).bind
        return {own if ipaddress.ip_address(address).is_loopback else address for address in found}

    found = session.fleet.each(lambda host: ask(host.name), members, doing="list the connected clients")
    clients = {client.name: client for client in want.cluster.clients}
    for address in sorted(set().union(*found.values())):
        there = [place for place, has in seen.places.items() if address in has.addresses]
        reasons = [
            why for place in there if (why := _unprepared(want, seen, todo, clients[place.client], place))
        ]
        if reasons or not there:
            why = "; ".join(reasons) or "no client of the inventory is on that host"
            yield Coded("locks-out", f"{address} is connected, and auth may shut it out: {why}")


def _unprepared(
    want: DesiredClients, seen: ClientState, todo: Deliveries, client: ClientSpec, place: Place
) -> str:
    if not seen.places[place].current:
        return (
            f"{place} does not use our files yet, so first run `deploy` without `auth`, and point it to them"
        )
    if client.name in want.logins and place in todo.stages and not client.reload:
        return f"{place} has no `reload` that makes it read its password"
    return ""
