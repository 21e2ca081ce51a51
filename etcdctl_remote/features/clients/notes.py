"""The notes and dangers that a plan shows about clients. A danger must be confirmed with the cluster's name.

A *place* is one client on one host. `Delivered.current` names the set of files that it has, and is empty before the first.
"""

import ipaddress
from collections.abc import Iterator, Sequence
from datetime import datetime

from ...desired.inventory.model import ClientSpec
from ...engine.session.session import Session
from ...observed.certificates.pem_files import parse_bundle
from ...observed.clients.accounts import MARK, READ, Accounts
from ...observed.clients.connections import is_this_computer, read_client_addresses
from ...observed.member import auth
from ...observed.member.auth import client_of
from ...observed.member.ports import ports_of
from ...plan.step import Note, Plan
from ...remote.host import Host
from ...values import untrusted
from ...values.codes import Coded
from ...values.dangers import Circumstance, Danger
from ..auth.changes import ROOT
from .delivered import Delivered
from .desired import DesiredClients
from .files import CERTIFICATE, CURRENT, PASSWORD
from .planner import Deliveries
from .state import ClientState, Place, places_of

AUTH_ENDS = Danger(
    Circumstance.LETS_IN, "`auth: false` turns etcd's auth off: every client can then read and write all keys"
)


def notes(desired: DesiredClients, observed: ClientState, deliveries: Deliveries) -> Iterator[str | Note]:
    """Say which clients are affected and why, what they must do themselves, and which users others have created."""
    for name, reason in desired.due_certificates.items():
        if name not in desired.held:
            yield Note.fact(f"certificate for the client {name} ({reason})")
    if desired.deployed and (places := ", ".join(map(str, desired.deployed.undeployed))):
        yield Note.fact(f"only `deploy` gives the first files to {places}")
    for client in desired.cluster.clients:
        changed = [observed.places[place] for place in places_of(client) if place in deliveries.stages]
        yield from _new_files_notes(desired, client, changed)
    for place, delivered in observed.places.items():
        if delivered.deleted_mount:
            yield deleted_mount(place)
    yield from (f"{place} is left out: {why}" for place, why in deliveries.left_out.items())
    if not desired.auth:
        return
    our_users = {account.user for account in desired.accounts}.union(observed.accounts.our_users)
    if foreign_users := sorted(observed.accounts.users.keys() - our_users):
        yield Note.fact(
            f"users that etcdctl-remote did not create stay as they are: {untrusted.line(', '.join(foreign_users))}"
        )


def _new_files_notes(
    desired: DesiredClients, client: ClientSpec, changed: Sequence[Delivered]
) -> Iterator[str | Note]:
    """Say what new files mean for one client. `changed` has the present files of each of its places to update."""
    endpoints = list(desired.endpoints.values())
    if any(not delivered.current for delivered in changed):
        yield Note.fact(
            f"{client.name} gets its first files in {client.to}/{CURRENT}: point it to them, and restart it yourself"
        )
    if endpoints and any(delivered.current and delivered.endpoints != endpoints for delivered in changed):
        yield Note.fact(f"{client.name} gets the new endpoints {','.join(endpoints)}")
    if client.name in desired.retired_logins and any(PASSWORD in delivered.files for delivered in changed):
        yield (
            f"{client.name} is known by its certificate from now on: its files `username` and `password` are "
            "removed, and its password ends once all its hosts are reloaded"
        )
    if client.may_miss_renewal and (end := _end_of_replaced(desired, client, changed)):
        action = "restart it" if client.hosts else f"give it the files in {client.to}/{CURRENT}"
        yield Coded(
            "client-not-reloaded",
            f"{client.name} has no `reload`, and the certificate that it may still use ends on {end:%Y-%m-%d}: "
            f"{action} after this renewal, unless it reads its files again by itself",
        )
    elif (
        any(delivered.current for delivered in changed) and not client.reload and client.kind != "prometheus"
    ):
        yield f"{client.name} has no `reload`: if it reads its files only when it starts, restart it afterwards"


def _end_of_replaced(
    desired: DesiredClients, client: ClientSpec, changed: Sequence[Delivered]
) -> datetime | None:
    """Return the end of the certificate that these places are to lose; None if they keep theirs, or it is revoked."""
    newest = desired.certificates.get(client.name)
    if not (newest and changed) or client.name in {*desired.deleted_hosts, *desired.revoked}:
        return None
    leaves = [leaf for files in changed for leaf in parse_bundle(files.texts.get(CERTIFICATE))[:1]]
    if client.name in desired.due_certificates:
        return min(leaf.not_after for leaf in (*leaves, newest.leaf))
    return min((leaf.not_after for leaf in leaves if leaf.serial != newest.leaf.serial), default=None)


def about_deleted_hosts(desired: DesiredClients) -> Plan:
    """Say which hosts lose their access, and warn if the application may lose it too."""
    plan = Plan("")
    served = {client.name: client for client in desired.cluster.clients}
    for name, hosts in desired.deleted_hosts.items():
        deleted = ", ".join(hosts)
        plan = plan.with_notes(
            [Note.loss(f"the files of {name} stay on {deleted}, and the secrets in them are replaced")]
        )
        client = served.get(name)
        if client is None or not client.hosts:
            why = f"runs only on {deleted}: it is locked out until it uses its new files"
        elif not client.reload and client.kind != "prometheus":
            why = f"has no `reload`: it is locked out until it reads the new secrets that {deleted} must not have"
        else:
            continue
        plan = plan.with_dangers([Danger(Circumstance.LOCKS_OUT, f"{name} {why}")])
    return plan


def deleted_mount(place: Place) -> str:
    """Warn of a container that cannot get new files, because the files that it has mounted were deleted."""
    return (
        f"{place}: a container has mounted files that were deleted since, so it gets no new ones: restart it"
    )


def access_dangers(desired: DesiredClients, accounts: Accounts) -> Iterator[Danger]:
    """Say who loses access, or that everybody gets it. The cause may be a typo in the inventory."""
    if desired.auth is None or not accounts.enabled:
        return
    if not desired.auth:
        yield AUTH_ENDS
        return
    retired = {client.name for client in desired.cluster.retired_clients}  # to lose it is what was asked for
    for name in sorted({*map(client_of, accounts.our_users)} & (_known_clients(desired) - retired)):
        if lost := _lost_access(desired, accounts, name):
            yield Danger(Circumstance.LOCKS_OUT, untrusted.line(f"the client {name} loses {lost}"))


def _lost_access(desired: DesiredClients, accounts: Accounts, name: str) -> str:
    """Describe what a client that has a user may do now, and no longer afterwards; empty if it loses nothing."""
    clients = {client.name: client for client in desired.cluster.clients}
    account = desired.account(clients[name]) if name in clients else None
    if account is None:
        return "all its access"
    if account.role == ROOT:
        return ""
    granted = accounts.roles.get(account.role, frozenset())
    lost = sorted(old for old in granted if not any(new.covers(old) for new in account.permissions))
    return ", and ".join(
        f"its {'read' if permission.access == READ else 'write'} access to {permission.prefix}"
        for permission in lost
    )


def _known_clients(desired: DesiredClients) -> set[str]:
    """Name the clients that the inventory or the certificate store knows."""
    clients = (*desired.cluster.clients, *desired.cluster.retired_clients)
    return {*desired.certificates, *(client.name for client in clients)}


def dangers(desired: DesiredClients, observed: ClientState) -> Iterator[Danger]:
    """Warn of a password that ends without a reload, and of a client whose name is an existing user of someone else."""
    accounts = observed.accounts
    yield from _unknown_clients(desired, accounts)
    for name in sorted(desired.due_certificates.keys() & desired.revoked):
        text = f"the client {name} was revoked, and gets in again with a new certificate"
        yield Danger(Circumstance.LETS_IN, f"{text}; to keep it out, remove it from `clients`")
    for client in filter(desired.sets_login, desired.cluster.clients):
        if (account := desired.account(client)) is None:
            continue
        login_ends = any(
            client_of(user) == client.name and user != account.user for user in accounts.our_users
        )
        # A client that now logs in by certificate loses its password too, unless a restore has only brought that back.
        login_ends |= desired.retired_logins.get(client.name) in accounts.logins and not desired.data_replaced
        if login_ends and accounts.enabled and not client.reload:
            yield Danger(
                Circumstance.LOCKS_OUT,
                f"{client.name} has no `reload`: it is locked out until it reads its new login",
            )
        # `MARK` is the role that marks the users that we created.
        if account.user in accounts.users and not accounts.users[account.user] & {MARK, account.role}:
            text = f"etcdctl-remote did not create the user {account.user}, but would give it the role {account.role}"
            yield Danger(
                Circumstance.EXISTING_USER,
                f"{text}; if that is another application's user, rename the client",
            )


def _unknown_clients(desired: DesiredClients, accounts: Accounts) -> Iterator[Danger]:
    """Warn before deleting the user of a client that neither the inventory nor the store knows: a colleague may need it."""
    if not (desired.auth and accounts.enabled):
        return
    for name in sorted({*map(client_of, accounts.our_users)} - _known_clients(desired)):
        is_node_user = name.startswith(auth.user(""))  # the prefix of all nodes' users
        if name != ROOT and not is_node_user:
            text = (
                f"the client {untrusted.line(name)} loses its access, but this certificate store never had it"
            )
            yield Danger(Circumstance.REVERTS_ACCESS, f"{text}: another folder may have added it")


def auth_lockouts(
    session: Session, desired: DesiredClients, observed: ClientState, deliveries: Deliveries
) -> Plan:
    """Name the addresses that are connected now, and that enabling auth would shut out."""
    clients = {client.name: client for client in desired.cluster.clients}
    plan = Plan("")
    for address in _list_connected(session, observed):
        places = [
            place
            for place, delivered in observed.places.items()
            if address in delivered.addresses
            or (not clients[place.client].hosts and is_this_computer(address))
        ]
        reasons = [
            why
            for place in places
            if (why := _why_shut_out(desired, observed, deliveries, clients[place.client], place))
        ]
        if places and not reasons:
            names = ", ".join(map(str, places))
            note = Note.loss(f"{address} is taken to be {names}: other programs on that host are shut out")
            plan = plan.with_notes([note])
        else:
            why = "; ".join(reasons) or _why_unknown(desired)
            danger = Danger(
                Circumstance.LOCKS_OUT, f"{address} is connected, and auth may shut it out: {why}"
            )
            plan = plan.with_dangers([danger])
    return plan


def _why_unknown(desired: DesiredClients) -> str:
    """Explain a connected address that belongs to no client's host.

    The files of a client without `hosts` may have been copied to any host.
    """
    guesses = [
        f"if it is {client.name}, "
        + ("it needs the current files" if desired.account(client) else "auth does not affect it")
        for client in desired.cluster.clients
        if not client.hosts
    ]
    if not guesses:
        return "no client of the inventory is on that host"
    return "; ".join(("no client has it among its `hosts`", *guesses))


def _list_connected(session: Session, observed: ClientState) -> list[str]:
    """List the addresses that are connected to a member's client port.

    A connection over a node's loopback counts as coming from that node.
    """
    members = {name: host for name, host in observed.cluster_state.hosts.items() if host.unit.running}

    def ask(host: Host) -> set[str]:
        member = members[host.name]
        port = ports_of(member, session.cluster.ports).client
        addresses = read_client_addresses(host, port, member.unit.pid)
        node_address, _ = session.observer.client_listener(host.name)
        return {
            node_address if ipaddress.ip_address(address).is_loopback else address for address in addresses
        }

    by_member = session.fleet.each(ask, members, doing="list the connected clients")
    return sorted(set().union(*by_member.values()))


def _why_shut_out(
    desired: DesiredClients, observed: ClientState, deliveries: Deliveries, client: ClientSpec, place: Place
) -> str:
    """Say why enabling auth would shut out this place; empty if it would not."""
    if desired.account(client) and not observed.places[place].current:
        return f"{place} does not use our files yet, so first run `deploy` with `auth: false`, and point it to them"
    if client.name in desired.logins and place in deliveries.stages and not client.reload:
        return f"{place} has no `reload` that makes it read its password"
    return ""
