"""Reach etcd with the role root, from this computer, to read and change its users.

During an upgrade from 3.4, passwords must be set through a member that still runs 3.4. A newer one passes on only a
password's hash, which 3.4 ignores: it would store an empty password, and keep it after its upgrade.
"""

from collections.abc import Callable, Collection, Iterable, Iterator
from contextlib import closing
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from functools import partial
from ssl import SSLContext
from typing import cast

from ...desired.inventory.model import ClusterSpec
from ...engine.rollout.checks.release import release_of
from ...engine.rollout.lost_certificates import require_certificates
from ...engine.session.contact import Contact
from ...engine.session.session import Session
from ...errors import Failed, Refused, error_text
from ...etcd.api.gateway import ERRORS, Denied, Gateway, MemberApi, Token, close_on_failure
from ...etcd.api.grpc import Grpc
from ...etcd.api.responses import LIMIT
from ...observed.certificates import tls
from ...observed.clients import accounts
from ...observed.clients.accounts import Accounts
from ...observed.connectivity.attempt import open_tunnel
from ...observed.member import auth
from ...observed.member.answers import MemberConnections
from ...observed.state import ClusterState, HostState
from ...pki.authority import Credential
from ...pki.clients.issued import issued_under, read_register
from ...pki.csr import new_credential
from ...pki.generation import Generation
from ...pki.profiles import Kind, Profile
from ...pki.reading import former_logins
from ...plan.step import Stage
from ...values.codes import Coded
from ...values.secret import Login
from .changes import Change
from .steps import ChangeAuth

REQUEST_SECONDS = 10.0
"""The time limit of a request. It is long because the request goes through raft, and a new password is hashed first."""


class NoRootAccess(Refused):
    """etcd's auth is on, and nothing on this computer gives the role root."""


@dataclass(frozen=True)
class Caller:
    """The certificate and the login that a connection presents to etcd."""

    certificate: Credential | None
    login: Login | None = None


@dataclass(frozen=True)
class Admin:
    """A way to connect to a member with the role root, and the accounts that were read that way."""

    node: str
    connect: Callable[[], MemberApi]
    accounts: Accounts
    absent_old_members: Callable[[], tuple[str, ...]] = tuple
    """Names the members that may still run 3.4, if no member of that version can take our requests."""
    caller: Caller = Caller(None)

    def stages(self, title: str, changes: Iterable[Change]) -> tuple[Stage, ...]:
        """Return one stage that makes these changes, or no stage if there are no changes."""
        steps = tuple(
            ChangeAuth(self.node, change.title, change.requests, self.connect) for change in changes
        )
        sets_password = any("password" in body for step in steps for _, body in step.requests)
        if sets_password and (absent := self.absent_old_members()):
            raise Refused(
                f"{', '.join(absent)} may still run etcd 3.4, which would store an empty password",
                "first bring back all members and finish the upgrade: `status` names the commands",
            )
        return (Stage(title, steps),) if steps else ()


def connect_as_node(session: Session, node: str, limit: int) -> MemberApi:
    """Connect by gRPC as that node's etcdctl would, for answers of up to `limit` bytes."""
    host = session.contact.last_seen.get(node)
    if host and host.installed and host.installed.connect:  # an attached member brings its connector
        return host.installed.connect(session.fleet.hosts[node], REQUEST_SECONDS)
    session = session.with_usable_store()
    return connect(session, node, _node_caller(require_certificates(session), node), limit=limit)


def connect_http_as_node(session: Session, node: str) -> Gateway:
    """Connect by HTTP, with the certificate of that node's etcdctl."""
    caller = _node_caller(require_certificates(session), node)
    return cast(Gateway, connect(session, node, caller, gateway=True))


def _node_caller(generation: Generation, node: str, root: Login | None = None) -> Caller:
    return Caller(generation.credentials.get((node, Kind.CLIENT)), root or generation.login)


def connect(
    session: Session, node: str, caller: Caller, *, gateway: bool = False, limit: int = LIMIT
) -> MemberApi:
    """Connect to a node's member from its own host: by gRPC, or to its JSON gateway. Raises `gateway.ERRORS`."""
    cluster = session.observer.running(node)
    generation = require_certificates(session)
    certificate = caller.certificate
    protocol = tls.HTTP1 if gateway else tls.HTTP2
    uses_tls = not cluster.tls.plain_clients
    context = tls.verifying_context(certificate, generation, protocol) if certificate and uses_tls else None
    address = cluster.node(node).bind_address
    token = Token(caller.login) if caller.login else None
    with close_on_failure(open_tunnel(session.fleet.hosts[node], address, cluster.ports.client)) as tunnel:
        if gateway:
            return Gateway(tunnel, context, address, REQUEST_SECONDS)
        return Grpc(tunnel, context, address, wait=REQUEST_SECONDS, token=token, limit=limit)


def answering_nodes(cluster: ClusterSpec, state: ClusterState) -> list[str]:
    """Name the nodes whose member serves, or denies access because of etcd's auth. Those of 3.4 come first."""
    nodes = dict.fromkeys((*state.serving, *state.denied))
    return sorted(nodes, key=lambda node: not _runs_3_4(cluster, state.hosts[node]))


def absent_old_members(session: Session, state: ClusterState, asked: str) -> tuple[str, ...]:
    """Name the members that may run 3.4, if the `asked` one does not."""
    cluster = session.cluster
    upgraded = [node for node in answering_nodes(cluster, state) if not _runs_3_4(cluster, state.hosts[node])]
    names = {node.name for node in cluster.nodes}
    names |= {member.name for member in state.members if member.started}
    others = tuple(sorted(names.difference(upgraded)))
    is_mixed = asked in upgraded and others and session.observer.minor_versions(asked).lowest == "3.4"
    return others if is_mixed else ()


def _runs_3_4(cluster: ClusterSpec, host: HostState) -> bool:
    return release_of(cluster.paths.etcd, host).startswith("3.4.")


def find_root_access(
    session: Session, state: ClusterState, logins: Collection[Login] = (), root: Login | None = None
) -> Admin | None:
    """Read the accounts as the first caller that has the role root, and test `logins`. None if no member serves.

    `root` is root's login, if the operator gave it. NoRootAccess if every caller is denied.
    """
    if session.certs.load() is None:
        return None
    errors = {}
    for node in answering_nodes(session.cluster, state):
        try:
            access = _try_callers(session, node, _callers(session, node, root), logins)
            return replace(access, absent_old_members=partial(absent_old_members, session, state, node))
        except NoRootAccess:
            raise
        except ERRORS as error:
            errors[node] = error_text(node, error) or type(error).__name__
    if errors and state.has_quorum:
        raise Failed("etcd's users cannot be read", "see `health`, then run the task again", errors)
    return None


def observing_as(session: Session, caller: Caller) -> Session:
    """Return a session that asks the members as this caller. `etcdctl` on the hosts keeps their own certificates."""
    generation = require_certificates(session)

    def context(node: str, speaks: str) -> SSLContext | None:
        of_node = session.certs.tls_context(node, speaks)  # None for http
        return (
            tls.verifying_context(caller.certificate, generation, speaks)
            if of_node and caller.certificate
            else of_node
        )

    return replace(session, contact=Contact(MemberConnections(context, lambda: caller.login)))


def _try_callers(session: Session, node: str, callers: Iterable[Caller], logins: Collection[Login]) -> Admin:
    for caller in callers:
        open_connection = partial(connect, session, node, caller)
        try:
            with closing(open_connection()) as etcd:
                return Admin(node, open_connection, accounts.read(etcd, logins), caller=caller)
        except Denied:
            continue
    cluster = session.cluster
    raise NoRootAccess(
        Coded(
            "auth-denied",
            "etcd's auth is on, and no certificate or password on this computer has the role root",
        ),
        "run the task in a terminal, where it asks for the password of etcd's root user"
        if session.certs.login()
        else auth.advise_users([spec.name for spec in cluster.nodes], cluster.paths.etcdctl),
    )


def _callers(session: Session, node: str, root: Login | None) -> Iterator[Caller]:
    """Yield the callers that may have the role root. Callers that need a passphrase or a question come last."""
    generation = require_certificates(session)
    node_caller = _node_caller(generation, node, root)
    yield node_caller
    if session.observer.running(node).knows_certificates:  # etcd takes the user from a certificate
        of_other_nodes = (
            credential
            for (name, kind), credential in generation.credentials.items()
            if kind is Kind.CLIENT and name != node
        )
        yield from map(Caller, of_other_nodes)
        yield from map(Caller, _root_certificates(session, generation))
    yield from (
        replace(node_caller, login=former)
        for former in former_logins(session.certs.store().root)
        if former != generation.login
    )
    if generation.login and session.ui.password and not root:  # ask the operator, if there is a terminal
        yield replace(node_caller, login=Login("root", session.ui.password("password of etcd's root user")))


def _root_certificates(session: Session, generation: Generation) -> Iterator[Credential]:
    """Yield the certificates from `certs.issue --name root`; then sign one that never leaves this process."""
    now = datetime.now(UTC)
    signer = generation.authorities.client
    for entry in issued_under(read_register(session.certs.store().root), "root"):
        if entry.credential and entry.accepted(generation, now):
            yield entry.credential
    if signer.key is not None:
        profile = Profile(
            "root",
            dns=(),
            addresses=(),
            usages=("client",),
            days=1,
            key=session.cluster.pki.key,
            uris=("urn:etcdctl-remote:root",),
        )
        yield new_credential(signer, profile, now)
