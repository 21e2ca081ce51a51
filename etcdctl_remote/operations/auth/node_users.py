"""The etcd users by which our tasks work. They are kept in order however auth was turned on.

Dangers, and what is done about them:
- A task that is denied half-way leaves a member removed or a restore unfinished: users are created before any change.
- An adopted certificate may be an application's too: its name never gets the role root (`pki/shared_secrets`).
"""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import replace

from ...desired.inventory.model import ClusterSpec
from ...observed.member import auth
from ...observed.state import ClusterState
from ...pki.generation import Generation
from ...pki.profiles import Kind
from ...plan.step import Plan
from ...plan.steps.auth import ChangeAuth
from ..carry_out import announced, carry_out
from ..rollout.stability import SHORT_SETTLE, settled
from ..session.consent import Consent
from ..session.session import Session
from . import admin, tokens
from .changes import Account, granting


def accounts(held: Generation | None, nodes: Collection[str]) -> list[Account]:
    """Return the accounts that these nodes need. An adopted certificate gets none."""
    if held and held.login:
        return [Account(held.login.user, password=held.login.password)]
    leaves = {auth.user(node): held.leaves.get((node, Kind.CLIENT)) if held else None for node in nodes}
    return [Account(user) for user, leaf in leaves.items() if leaf is None or leaf.subject == user]


def missing(session: Session, state: ClusterState, held: Generation, nodes: Collection[str]) -> Plan:
    """Plan to create the users that these nodes lack, if auth is on. NoRootAccess if nothing here may do that."""
    title = f"give etcdctl-remote access to {session.cluster.name}"
    seen = state.denied or tokens.seen_on(session)
    found = admin.find(session, state, [held.login] if held.login else []) if seen else None
    if found is None or not found.accounts.enabled:
        return Plan(title)
    changes = granting(accounts(held, nodes), found.accounts)
    return Plan(title, found.stages("Create the etcd users of the nodes", changes))


def first(
    session: Session, state: ClusterState, held: Generation, nodes: Collection[str], todo: Plan
) -> Plan:
    """Let a plan begin with the users of the nodes that it adds."""
    return replace(todo, stages=(*missing(session, state, held, nodes).stages, *todo.stages))


def before_task(session: Session, consent: Consent) -> None:
    """Create the users that the members lack, as a small plan of its own: without them nothing can be observed.

    If that is impossible, say what helps. The task refuses by itself if it needs them.
    """
    held = session.certs.readable()
    if held is None or not _auth_seen(session):
        return
    state = settled(session, within=SHORT_SETTLE)
    try:
        todo = missing(session, state, held, members(held, session.cluster))
    except admin.NoRootAccess as problem:
        session.ui.tell(f"warning: {problem.message}: {problem.hint}")
        return
    if todo and not carry_out(session, consent, todo, state):
        session.ui.tell(f"without --dry-run, this task would first {'; '.join(map(str, todo.steps))}")


def after_rebuild(session: Session, state: ClusterState) -> ClusterState:
    """Create the users that restored data lacks, if possible; return an observation with them."""
    held = session.certs.held()
    try:
        todo = held and missing(session, state, held, members(held, session.cluster))
    except admin.NoRootAccess:
        return state
    if not todo:
        return state
    announced(session, ChangeAuth).execute(todo)
    return settled(session)


def members(held: Generation, cluster: ClusterSpec) -> list[str]:
    """Name the nodes that have certificates: the members, and a node whose joining was interrupted."""
    return [node.name for node in cluster.nodes if (node.name, Kind.CLIENT) in held.leaves]


def _auth_seen(session: Session) -> bool:
    """Ask the members until one answers. The first observation reuses the connection."""
    connections = session.contact.connections
    cluster = session.cluster
    if connections is None:
        return False
    for node in cluster.nodes:
        host = session.fleet.hosts.get(node.name)
        if connections.auth_seen or (
            host and node.address and connections.reaches(host, node.bind, cluster.ports.client)
        ):
            break
    return connections.auth_seen
