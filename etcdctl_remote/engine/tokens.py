"""Warnings for a plan that restarts or rebuilds members, if clients with passwords get etcd's simple tokens.

A login gives a client a token. A simple token, etcd's default, lives only in the members' memory; a JWT is signed.
Our units use JWT. A simple token holds a raft index, and after a restore etcd waits for that index, so the client hangs.
"""

from collections.abc import Iterator

from ..desired.inventory.abilities import allows
from ..desired.layout import Layout
from ..observed.state import ClusterState
from ..plan.step import Note, Plan
from ..values.dangers import Circumstance, Danger
from .session.session import Session

FIX = "To avoid that, set `auth: true` in the inventory and run `deploy` first, which changes to JWT tokens"
AT_RESTART = Note.loss(
    "etcd's auth uses simple tokens, which a member forgets when it restarts: clients with passwords must log in "
    f"again, and Patroni may demote its primary meanwhile. {FIX}"
)
AT_REBUILD = (
    "etcd's auth uses simple tokens, and afterwards etcd neither accepts nor rejects the old ones: clients with "
    "passwords hang, and PostgreSQL stays read-only, until you restart them"
)


def uses_simple_tokens(session: Session) -> bool:
    """Whether members issue simple tokens while auth is on, according to the certificate store and the inventory."""
    store = session.certs.readable()
    default = "jwt" if store and Layout.TOKEN_KEY in store.auth_secrets else "simple"  # the key signs JWTs
    token_kinds = (node.settings.get("auth-token", default) for node in session.cluster.nodes)
    return any(not kind.startswith("jwt") for kind in token_kinds)


def auth_seen_enabled(session: Session) -> bool:
    """Whether the members have shown in this run that auth is on."""
    return session.contact.connections is not None and session.contact.connections.auth_seen


def restart_notes(session: Session) -> Iterator[str | Note]:
    if auth_seen_enabled(session) and uses_simple_tokens(session):
        yield AT_RESTART


def rebuild_notes(session: Session, *, in_backup: bool | None = None) -> Iterator[str | Note]:
    """Warn before a restore, a recovery or an undo. `in_backup` says whether the backup has auth on, if known."""
    desired_auth = session.cluster.auth  # None if the inventory does not say
    if desired_auth is not None:
        users = "The inventory's clients keep today's passwords. Users that you made by hand come from the restored data"
        yield f"afterwards etcd's auth is on. {users}" if desired_auth else "afterwards etcd's auth is off"
    elif in_backup:
        yield "etcd auth is enabled in the backup: users and passwords go back to the time of the backup"


def auth_ends(session: Session, *, in_backup: bool | None, is_blind: bool) -> Iterator[Danger]:
    """Yield a danger if new data turns auth off, and the inventory neither asks for that nor turns it on again.

    `is_blind`: no member can tell whether auth is on now.
    """
    if session.cluster.auth is not None or in_backup is not False:
        return
    if auth_seen_enabled(session):
        opened = "etcd's auth is on now, but off in the backup"
    elif is_blind and _had_auth(session):
        opened = "etcd's auth was on once, and no member can say if it still is. It is off in the backup"
    else:
        return
    opened += ", so every client will have access to all keys"
    if allows(session.cluster, "deploy"):
        opened += ". To keep it on, set `auth: true` in the inventory first"
    yield Danger(Circumstance.LETS_IN, opened)


def _had_auth(session: Session) -> bool:
    """Whether the certificate store has secrets for auth. They stay when auth is turned off."""
    store = session.certs.readable()
    return bool(store and store.auth_secrets)


def stale_tokens(session: Session, state: ClusterState, *, in_backup: bool | None) -> Plan:
    """Warn that a rebuild makes clients hang. That is a danger if they work now, and `deploy` could still prevent it."""
    on_now = auth_seen_enabled(session)
    on_in_new_data = on_now if in_backup is None else in_backup
    if session.cluster.auth is False or not (on_in_new_data and uses_simple_tokens(session)):
        return Plan("")
    if on_now and state.has_quorum:
        return Plan("").with_dangers([Danger(Circumstance.LOCKS_OUT, f"{AT_REBUILD}. {FIX}")])
    return Plan("", notes=(Note.loss(AT_REBUILD),))
