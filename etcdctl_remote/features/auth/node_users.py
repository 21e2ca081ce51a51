"""Create the etcd users that tasks connect as, whoever turned auth on.

Dangers, and what is done about them:
- A task that is denied half-way leaves a member removed or a restore unfinished: users are created before any change.
- The task may have the wrong cluster, or be refused for another reason: it is tried as a dry run first, as root.
- An application may use the same certificate as an adopted node: that name never gets the role root
  (see `pki.shared_secrets`).
"""

from collections.abc import Callable, Collection
from dataclasses import replace

from ...desired.inventory.model import ClusterSpec
from ...engine import tokens
from ...engine.confirmation import confirm_and_execute
from ...engine.rollout.pending_change import writes_note
from ...engine.rollout.stability import SHORT_SETTLE, observe_stable
from ...engine.session import histories
from ...engine.session.consent import Consent
from ...engine.session.session import ConfirmedSession, Session
from ...errors import Problem, Refused, UsageError
from ...etcd.api.responses import DENIAL
from ...observed.member import auth
from ...observed.member.matching import member_of
from ...observed.state import ClusterState
from ...pki.generation import Generation
from ...pki.profiles import Kind
from ...plan.step import Plan
from . import admin
from .changes import Account, plan_grants
from .steps import ChangeAuth


def accounts(generation: Generation | None, nodes: Collection[str]) -> list[Account]:
    """Return the accounts that these nodes need. A certificate with another name, as an adopted one has, gets none."""
    if generation and generation.login:  # our tasks log in with one password, not by the nodes' certificates
        return [Account(generation.login.user, password=generation.login.password)]
    leaves = generation.leaves if generation else {}
    leaf_by_user = {auth.user(node): leaves.get((node, Kind.CLIENT)) for node in nodes}
    return [Account(user) for user, leaf in leaf_by_user.items() if leaf is None or leaf.subject == user]


def plan_missing(
    session: Session, state: ClusterState, generation: Generation, nodes: Collection[str]
) -> Plan:
    """Plan to create the users that these nodes lack, if auth is on. NoRootAccess if nothing here may do that."""
    return _plan(session, _find_root_access(session, state, generation), generation, nodes)


def _find_root_access(session: Session, state: ClusterState, generation: Generation) -> admin.Admin | None:
    if not (state.denied or tokens.auth_seen_enabled(session)):
        return None
    return admin.find_root_access(session, state, [generation.login] if generation.login else [])


def _plan(
    session: Session, root_access: admin.Admin | None, generation: Generation, nodes: Collection[str]
) -> Plan:
    title = f"give etcdctl-remote access to {session.cluster.name}"
    if root_access is None or not root_access.accounts.enabled:
        return Plan(title)
    changes = plan_grants(accounts(generation, nodes), root_access.accounts)
    return Plan(title, root_access.stages("Create the etcd users of the nodes", changes))


def with_missing_users(
    session: Session, state: ClusterState, generation: Generation, nodes: Collection[str], plan: Plan
) -> Plan:
    """Insert a stage that creates the missing users of `nodes`: after `plan` notes its change on the hosts, or first."""
    users = plan_missing(session, state, generation, nodes).stages
    after_note = max((count for count, stage in enumerate(plan.stages, 1) if writes_note(stage)), default=0)
    return replace(plan, stages=(*plan.stages[:after_note], *users, *plan.stages[after_note:]))


def create_before_task(session: Session, consent: Consent, rehearse: Callable[[Session], object]) -> None:
    """Create the members' missing users in a separate plan, because the task's own steps and checks need them.

    `rehearse` runs the task as a dry run, so that its refusals come first. If the users cannot be created, only warn: a
    task that needs them refuses later.
    """
    generation = session.certs.readable()
    if generation is None or not _detect_auth(session):
        return
    state = observe_stable(session, within=SHORT_SETTLE)
    try:
        root_access = _find_root_access(session, state, generation)
        plan = _plan(session, root_access, generation, _listed(session, state, generation))
    except Refused as problem:
        session.ui.tell(f"warning: {problem.message}: {problem.hint}")
        return
    if not (plan and root_access):
        return
    _refuse_as_task_would(admin.observing_as(session, root_access.caller), rehearse)
    if not confirm_and_execute(session, consent, plan, state):  # false in a dry run
        session.ui.tell(f"without --dry-run, this task would first {'; '.join(map(str, plan.steps))}")


def _listed(session: Session, state: ClusterState, generation: Generation) -> list[str]:
    """Name the nodes that need a user now. One that the member list lacks gets it when it joins."""
    cluster = session.cluster
    names = members(generation, cluster)
    return [name for name in names if not state.members or member_of(cluster, state, cluster.node(name))]


def _refuse_as_task_would(as_root: Session, rehearse: Callable[[Session], object]) -> None:
    """Raise what the task would raise, unless the missing users may be the cause."""
    try:
        rehearse(as_root)
    except Problem as problem:
        said = " ".join((problem.message, *problem.hosts.values()))  # they quote etcd
        is_denied = as_root.observer.last_seen.denied or problem.code == "auth-denied" or DENIAL.search(said)
        if problem.code == histories.CODE or (isinstance(problem, Refused | UsageError) and not is_denied):
            raise


def create_after_rebuild(session: ConfirmedSession, state: ClusterState) -> ClusterState:
    """Create the users that restored data lacks, if possible; return an observation with them."""
    generation = session.certs.load()
    try:
        plan = generation and plan_missing(session, state, generation, members(generation, session.cluster))
    except Refused:
        return state
    if not plan:
        return state
    session.allowing(ChangeAuth).execute(plan)
    return observe_stable(session)


def members(generation: Generation, cluster: ClusterSpec) -> list[str]:
    """Name the nodes that have certificates: the members, and a node whose joining was interrupted."""
    return [node.name for node in cluster.nodes if (node.name, Kind.CLIENT) in generation.leaves]


def _detect_auth(session: Session) -> bool:
    """Connect to the members until one accepts. Connecting sets `auth_seen` if auth is on, and the connection is kept."""
    connections = session.contact.connections
    cluster = session.cluster
    if connections is None:
        return False
    for node in cluster.nodes:
        host = session.fleet.hosts.get(node.name)
        if connections.auth_seen:
            break
        if host and node.address and connections.reaches(host, node.bind_address, cluster.ports.client):
            break
    return connections.auth_seen
