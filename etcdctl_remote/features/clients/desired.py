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
from .deleted_hosts import find_deleted_hosts
from .delivered import Delivered
from .deployed import Deployed, read_deployed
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
    """The client URL of each member. Empty if they are unknown: each place then keeps those that it has."""
    data_replaced: bool = False
    """Whether this task replaces etcd's data. The clients then have their passwords already, so auth is enabled at once."""
    retired_logins: Mapping[str, Login] = field(default_factory=dict)
    """The last login of each client that now logs in by certificate. A restore may make that login valid again."""
    new_ca: bool = False
    """Whether a new CA will sign by the time that the clients get their files."""
    deployed: Deployed | None = None
    """None if this task applies the inventory's `clients`. Otherwise `cluster` has only the deployed ones."""
    held: frozenset[str] = frozenset()
    """The clients that get nothing, because a reload would run another command than the deployed one."""
    kept_roles: Mapping[str, frozenset[Permission]] = field(default_factory=dict)
    """The permissions in etcd of the roles that this task leaves as they are."""
    new_logins: tuple[str, ...] = ()
    """The clients that get a new user and password, although this task leaves auth as it is."""
    deleted_hosts: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    """The clients that get new secrets because of these hosts."""
    like_for_like: bool = False
    """Whether a new certificate gets the key type of the one that it replaces."""
    keeps_members: bool = False
    """Whether this task leaves the members and their settings as they are, whatever the inventory says."""

    @property
    def admitted_clients(self) -> list[ClientSpec]:
        """The clients that get files: all but those that stay revoked."""
        shut_out = set(self.revoked) - self.due_certificates.keys()
        return [client for client in self.cluster.clients if client.name not in shut_out]

    def files(self, client: ClientSpec, present: Delivered) -> ClientFiles:
        """Return the files that follow the `present` ones. A certificate that is due is empty: such a plan is only shown."""
        entry = None if client.name in self.due_certificates else self.certificates[client.name]
        certificate = entry.certificate_pem if entry else b""
        key = entry.key_pem if entry else None
        bundle = self.generation.ca_bundle if self.generation else b""
        secrets = ClientSecrets(bundle, certificate, key or Secret(b""), self.logins.get(client.name))
        if self.deployed:
            client = replace(client, group=present.group)
        endpoints = self.endpoints or {url: url for url in present.endpoints or self._listed_endpoints}
        same_members = self.keeps_members and list(endpoints.values()) == present.endpoints
        kept = present.monitoring_files if same_members else {}
        return client_files(self.cluster, client, secrets, endpoints, kept)

    @property
    def _listed_endpoints(self) -> list[str]:
        return [
            self.cluster.client_url(node) for node in self.cluster.nodes if node.address or node.advertise
        ]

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
        role = f"{ROLE_PREFIX}{client.name}"
        permissions = frozenset(Permission.on_prefix(prefix, access) for prefix in client.prefixes)
        return Account(
            user,
            role=role,
            password=login.password if login else None,
            permissions=self.kept_roles.get(role, frozenset()) if self.deployed else permissions,
            access=f"{verb} {', '.join(prefix or 'all keys' for prefix in client.prefixes)}",
        )

    def sets_login(self, client: ClientSpec) -> bool:
        """Whether this task creates or corrects the client's user."""
        return bool(self.auth) or client.name in self.new_logins

    def unable_to_change_password(self, in_etcd: Accounts) -> set[str]:
        """Name the deployed clients that have a password, and of which some place could not get a new one."""
        listed = {client.name for client in self.cluster.clients}
        unlisted = {place.client for place in self.deployed.unlisted} if self.deployed else set()
        with_user = set(map(client_of, in_etcd.our_users))
        of_gateway = {client.name for client in self.cluster.clients if client.uses_gateway}
        lost = (of_gateway & with_user) - self.logins.keys()
        return lost | {name for name in self.logins if name not in listed or name in unlisted | self.held}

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
    generation = session.certs.load()
    store = session.certs.store()
    newest = client_certificates.newest(store) if session.cluster.clients or session.cluster.auth else {}
    deployed = None if update.sets_auth else read_deployed(session, newest, with_new_hosts=update.new_secrets)
    cluster = deployed.cluster if deployed else session.cluster
    to_renew = update.to_renew or EXPIRED
    due = client_certificates.due_for_renewal(cluster, generation, newest, datetime.now(UTC), to_renew)
    revoked = client_certificates.revoked(cluster, generation, newest)
    due = {name: reason for name, reason in due.items() if update.admits or name not in revoked}
    deleted_hosts = find_deleted_hosts(session) if update.new_secrets else {}
    due |= {name: f"{', '.join(hosts)} must lose its access" for name, hosts in deleted_hosts.items()}
    all_logins = passwords.read(store) if session.cluster.clients else {}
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
        deployed=deployed,
        deleted_hosts=deleted_hosts,
        new_logins=tuple(name for name in update.new_secrets if name in logins),
        like_for_like=to_renew.like_for_like,
        keeps_members=update.keeps_members,
    )


def with_logins(desired: DesiredClients, accounts: Accounts, *, renew: bool) -> DesiredClients:
    """Give each client the login that `desired.auth` calls for.

    A new password comes with a new user, NAME@2, so that the old one works until every host has been reloaded. If
    etcd has NAME@3 and the store only NAME@2, the store is an old copy. Its password may have leaked, so make NAME@4.
    """

    def login_for(name: str) -> Login:
        previous = desired.logins.get(name)
        number_in_store = _number(previous.user) if previous else 0
        numbers_in_etcd = [_number(user) for user in accounts.our_users if client_of(user) == name]
        latest = max((*numbers_in_etcd, number_in_store))
        if previous and number_in_store == latest and not renew and name not in desired.deleted_hosts:
            return previous
        users = (name if number == 1 else f"{name}@{number}" for number in itertools.count(latest + 1))
        return Login(next(user for user in users if user not in accounts.users), shared_secrets.password())

    if desired.auth is None:
        names = tuple(desired.logins) if renew else desired.new_logins
        logins = {**desired.logins, **{name: login_for(name) for name in names}}
        return replace(desired, logins=logins, new_logins=names)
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
    login = desired.logins.get(client_of(user))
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
    if (desired.auth is not None or desired.new_logins) and all_logins != passwords.read(store):
        passwords.write(store, all_logins)
    names = desired.due_certificates.keys() - desired.held
    if generation is None or client_certificates.signers(generation).client.key_lost or not names:
        return desired
    # A client whose deployed hosts were all deleted is only in the inventory.
    clients = {client.name: client for client in (*session.cluster.clients, *desired.cluster.clients)}
    due = [client for name, client in clients.items() if name in names]
    like = desired.certificates if desired.like_for_like else {}
    client_certificates.issue(
        store,
        desired.cluster,
        generation,
        due,
        datetime.now(UTC),
        like=like,
        ends_earlier=desired.deleted_hosts,
    )
    session.records.settled_clients.update(desired.deleted_hosts)
    return replace(
        desired,
        certificates=client_certificates.newest(store),
        due_certificates={name: why for name, why in desired.due_certificates.items() if name not in names},
        revoked=tuple(name for name in desired.revoked if name not in names),
    )
