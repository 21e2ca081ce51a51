"""What the clients should have: certificates, logins, accounts in etcd, and files."""

import itertools
import re
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime

from ...desired.inventory.model import ClientSpec, ClusterSpec
from ...engine.session.session import Session
from ...engine.session.task_policy import ClientUpdate
from ...observed.clients.accounts import READ, READWRITE, ROLE_PREFIX, Accounts, Permission
from ...observed.member.auth import client_of
from ...pki import shared_secrets
from ...pki.clients import client_certificates, passwords
from ...pki.clients.issued import Issued
from ...pki.generation import EXPIRED, Generation
from ...values import untrusted
from ...values.secret import Login, Secret
from ..auth import node_users
from ..auth.changes import ROOT, Account
from .files import ClientFiles, ClientSecrets, client_files

RETIRED = "@retired"
"""In the file of passwords, marks the last login of a client that now uses its certificate. No client's name has an `@`."""


@dataclass(frozen=True)
class DesiredClients:
    """All that the clients' part of a plan is computed from, besides the observation."""

    cluster: ClusterSpec
    generation: Generation | None
    """The certificate store's generation; None before the first deploy."""
    auth: bool | None
    """Whether this task turns etcd's auth on or off; None if it stays as it is."""
    logins: Mapping[str, Login]
    certificates: Mapping[str, Issued] = field(default_factory=dict)
    due_certificates: Mapping[str, str] = field(default_factory=dict)
    """The clients whose certificate has yet to be issued, each with the reason."""
    revoked: tuple[str, ...] = ()
    """The clients whose certificate is revoked. Only in `deploy` is a new one due."""
    nodes: tuple[str, ...] = ()
    """The nodes that keep their users."""
    endpoints: Mapping[str, str] = field(default_factory=dict)
    """The client URL of each member."""
    data_replaced: bool = False
    """Whether this task replaces etcd's data. The clients then have their passwords already, so auth is enabled at once."""
    retired_logins: Mapping[str, Login] = field(default_factory=dict)
    """The last login of each client that now logs in by certificate. A restore may make that login valid again."""
    new_ca: bool = False
    """Whether a new CA will sign by the time that the clients get their files."""

    @property
    def admitted_clients(self) -> list[ClientSpec]:
        """The clients that get files: all but those that stay revoked."""
        shut_out = set(self.revoked) - self.due_certificates.keys()
        return [client for client in self.cluster.clients if client.name not in shut_out]

    def files(self, client: ClientSpec) -> ClientFiles:
        """Return a client's files. A certificate that is still due is empty: such a plan is only shown."""
        entry = None if client.name in self.due_certificates else self.certificates[client.name]
        certificate = entry.certificate_pem if entry else b""
        key = entry.key_pem if entry else None
        bundle = self.generation.ca_bundle if self.generation else b""
        secrets = ClientSecrets(bundle, certificate, key or Secret(b""), self.logins.get(client.name))
        return client_files(self.cluster, client, secrets, self.endpoints)

    def account(self, client: ClientSpec) -> Account | None:
        """Return a client's user and role; None for one that reads no keys, such as Prometheus."""
        if not _uses_keys(client):
            return None
        login = self.logins.get(client.name)
        user = login.user if login else client.name
        if client.kind == "apiserver":
            return Account(user)  # with the role root
        read_only = client.access == "read"
        access = READ if read_only else READWRITE
        verb = "read" if read_only else "read and write"
        return Account(
            user,
            role=f"{ROLE_PREFIX}{client.name}",
            password=login.password if login else None,
            permissions=frozenset(Permission.on_prefix(prefix, access) for prefix in client.prefixes),
            access=f"{verb} {', '.join(prefix or 'all keys' for prefix in client.prefixes)}",
        )

    @property
    def node_accounts(self) -> list[Account]:
        return node_users.accounts(self.generation, self.nodes)

    @property
    def accounts(self) -> list[Account]:
        """All users that `auth: true` needs. etcd demands one that is called root; it has no password."""
        return [Account(ROOT), *self.node_accounts, *filter(None, map(self.account, self.cluster.clients))]


def needs_password(cluster: ClusterSpec, client: ClientSpec) -> bool:
    """Whether etcd cannot know this client by its certificate."""
    return _uses_keys(client) and (client.uses_gateway or not cluster.knows_certificates)


def _uses_keys(client: ClientSpec) -> bool:
    return client.kind == "apiserver" or bool(client.prefixes)


def read_desired_clients(session: Session, update: ClientUpdate) -> DesiredClients:
    """Read what the certificate store has for the clients, and work out which certificates are due."""
    cluster = session.cluster
    generation = session.certs.load()
    store = session.certs.store()
    newest = client_certificates.newest(store) if cluster.clients or cluster.auth else {}
    to_renew = update.to_renew or EXPIRED
    due = client_certificates.due_for_renewal(cluster, generation, newest, datetime.now(UTC), to_renew)
    revoked = client_certificates.revoked(cluster, generation, newest)
    due = {name: reason for name, reason in due.items() if update.admits or name not in revoked}
    all_logins = passwords.read(store) if cluster.clients else {}
    logins = {name: login for name, login in all_logins.items() if not name.endswith(RETIRED)}
    retired = {name.removesuffix(RETIRED): login for name, login in all_logins.items() if name not in logins}
    auth = cluster.auth if update.sets_auth else None
    return DesiredClients(
        cluster,
        generation,
        auth=auth,
        logins=logins,
        certificates=newest,
        due_certificates=due,
        revoked=tuple(revoked),
        data_replaced=update.rebuilds,
        retired_logins=retired,
    )


def with_logins(desired: DesiredClients, accounts: Accounts, *, renew: bool) -> DesiredClients:
    """Give each client the login that `desired.auth` calls for.

    A new password comes with a new user, NAME@2, so that the old one works until every host has been reloaded. If
    etcd has NAME@3 and the store only NAME@2, the store is an old copy. Its password may have leaked, so make NAME@4.
    """
    if desired.auth is None:
        return desired

    def login_for(name: str) -> Login:
        previous = desired.logins.get(name)
        number_in_store = _number(previous.user) if previous else 0
        numbers_in_etcd = [_number(user) for user in accounts.our_users if client_of(user) == name]
        latest = max((*numbers_in_etcd, number_in_store))
        if previous and number_in_store == latest and not renew:
            return previous
        users = (name if number == 1 else f"{name}@{number}" for number in itertools.count(latest + 1))
        return Login(next(user for user in users if user not in accounts.users), shared_secrets.password())

    clients = desired.cluster.clients if desired.auth else ()
    with_password = [client.name for client in clients if needs_password(desired.cluster, client)]
    without_password = {client.name for client in clients} - {*with_password}
    retired = {
        name: previous
        for name, previous in {**desired.retired_logins, **desired.logins}.items()
        if name in without_password
    }
    return replace(desired, logins={name: login_for(name) for name in with_password}, retired_logins=retired)


def is_superseded(desired: DesiredClients, accounts: Accounts, user: str) -> bool:
    """Whether this user has been replaced by a change of passwords: its client has a later user, whose login works."""
    login = desired.logins.get(client_of(user)) if desired.cluster.auth else None
    return login is not None and login in accounts.logins and _number(user) < _number(login.user)


def _number(user: str) -> int:
    """Return the number of a user such as `NAME@2`. A user without a number is the first."""
    _, _, suffix = user.partition("@")
    return int(untrusted.matching(re.compile("[0-9]{1,9}"), suffix) or 1)


def issue_and_save(session: Session, desired: DesiredClients) -> DesiredClients:
    """Issue the certificates that are due, and save them and the passwords, before any host gets them."""
    store = session.certs.store()
    generation = desired.generation
    all_logins = {
        **desired.logins,
        **{name + RETIRED: login for name, login in desired.retired_logins.items()},
    }
    if desired.auth is not None and all_logins != passwords.read(store):
        passwords.write(store, all_logins)
    if (
        generation is None
        or client_certificates.signers(generation).client.key_lost
        or not desired.due_certificates
    ):
        return desired
    due = [client for client in desired.cluster.clients if client.name in desired.due_certificates]
    client_certificates.issue(store, desired.cluster, generation, due, datetime.now(UTC))
    return replace(desired, certificates=client_certificates.newest(store), due_certificates={}, revoked=())
