"""Reach etcd with the role root, from this computer, to read and change its users."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator
from contextlib import closing
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from functools import partial
from typing import cast

from ...errors import Failed, Refused, in_full
from ...etcd_api.gateway import ERRORS, Denied, Gateway, MemberApi, Token, opening
from ...etcd_api.grpc import Grpc
from ...etcd_api.responses import LIMIT
from ...observed.certificates import tls
from ...observed.certificates.wire import reached
from ...observed.clients import accounts
from ...observed.clients.accounts import Accounts
from ...observed.member import auth
from ...observed.state import ClusterState
from ...pki.authority import Credential
from ...pki.clients.issued import issued, named
from ...pki.generation import Generation
from ...pki.profiles import Kind, Profile
from ...pki.reading import former_logins
from ...plan.step import Stage
from ...plan.steps.auth import ChangeAuth
from ...values.codes import Coded
from ...values.secret import Login
from ..rollout.lost_certificates import require_certificates
from ..session.session import Session
from .changes import Change

SECONDS = 10.0
"""For one request. Each goes through etcd's log, and a new password is hashed first."""


class NoRootAccess(Refused):
    """etcd's auth is on, and nothing on this computer gives the role root."""


@dataclass(frozen=True)
class Caller:
    """What a connection presents."""

    certificate: Credential | None
    login: Login | None = None


@dataclass(frozen=True)
class Admin:
    """A way to a member with the role root, and what was read through it."""

    node: str
    connect: Callable[[], MemberApi]
    accounts: Accounts

    def stages(self, title: str, changes: Iterable[Change]) -> tuple[Stage, ...]:
        """Return the stage that makes these changes; none if there are none."""
        steps = tuple(ChangeAuth(self.node, each.title, each.requests, self.connect) for each in changes)
        return (Stage(title, steps),) if steps else ()


def as_node(session: Session, node: str, limit: int) -> MemberApi:
    """Connect by gRPC as that node's etcdctl would, for answers of up to `limit` bytes."""
    seen = session.contact.listening.get(node)
    if seen and seen.installed and seen.installed.connect:
        return seen.installed.connect(session.fleet.hosts[node], SECONDS)
    return connect(session, node, _own(require_certificates(session), node), limit=limit)


def http_as_node(session: Session, node: str) -> Gateway:
    """Connect by HTTP, with the certificate of that node's etcdctl."""
    return cast(Gateway, connect(session, node, _own(require_certificates(session), node), gateway=True))


def _own(held: Generation, node: str, root: Login | None = None) -> Caller:
    return Caller(held.credentials.get((node, Kind.CLIENT)), root or held.login)


def connect(
    session: Session, node: str, caller: Caller, *, gateway: bool = False, limit: int = LIMIT
) -> MemberApi:
    """Connect to a node's member from its own host: by gRPC, or to its JSON gateway. Raises `gateway.ERRORS`."""
    cluster = session.observer.running(node)
    held = require_certificates(session)
    own = caller.certificate
    speaks = tls.HTTP1 if gateway else tls.HTTP2
    context = tls.presenting(own, held, speaks) if own and not cluster.tls.plain_clients else None
    address = cluster.node(node).bind
    token = Token(caller.login) if caller.login else None
    with opening(reached(session.fleet.hosts[node], address, cluster.ports.client)) as tunnel:
        if gateway:
            return Gateway(tunnel, context, address, SECONDS)
        return Grpc(tunnel, context, address, SECONDS, token, limit)


def answering(state: ClusterState) -> list[str]:
    """Name the nodes whose member serves, or answers that it will not serve us."""
    return list(dict.fromkeys((*state.serving, *state.denied)))


def find(
    session: Session, state: ClusterState, logins: Collection[Login] = (), root: Login | None = None
) -> Admin | None:
    """Read the accounts with the first caller that may, and try `logins`. None if no member serves.

    `root` is root's login, if the operator gave it. NoRootAccess if every caller is denied.
    """
    held = session.certs.held()
    errors = {}
    for node in answering(state) if held else ():
        try:
            return _through(session, node, _callers(session, node, root), logins)
        except NoRootAccess:
            raise
        except ERRORS as error:
            errors[node] = in_full(node, error) or type(error).__name__
    if errors and state.has_quorum:
        raise Failed("etcd's users cannot be read", "see `health`, then run the task again", errors)
    return None


def _through(session: Session, node: str, callers: Iterable[Caller], logins: Collection[Login]) -> Admin:
    for caller in callers:
        opened = partial(connect, session, node, caller)
        try:
            with closing(opened()) as etcd:
                return Admin(node, opened, accounts.read(etcd, logins))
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
        else auth.advise_users([each.name for each in cluster.nodes], cluster.paths.etcdctl),
    )


def _callers(session: Session, node: str, root: Login | None) -> Iterator[Caller]:
    """Yield what may have the role root. What needs a passphrase or a question comes last."""
    held = require_certificates(session)
    own = _own(held, node, root)
    yield own
    if session.observer.running(node).knows_certificates:
        others = (
            each for (name, kind), each in held.credentials.items() if kind is Kind.CLIENT and name != node
        )
        yield from map(Caller, others)
        yield from map(Caller, _root_certificates(session, held))
    yield from (
        replace(own, login=former)
        for former in former_logins(session.certs.store().root)
        if former != held.login
    )
    if held.login and session.ui.password and not root:
        yield replace(own, login=Login("root", session.ui.password("password of etcd's root user")))


def _root_certificates(session: Session, held: Generation) -> Iterator[Credential]:
    """Yield those that `certs.issue --name root` made; then sign one that never leaves this process."""
    now = datetime.now(UTC)
    signer = held.authorities.client
    for one in named(issued(session.certs.store().root), "root"):
        if one.credential and one.accepted(held, now):
            yield one.credential
    if signer.key is not None:
        yield signer.issue(
            Profile("root", (), (), ("client",), 1, session.cluster.pki.key, ("urn:etcdctl-remote:root",)),
            now,
        )
