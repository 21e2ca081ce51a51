"""Advice for hosts that a task needs but cannot reach, in case one of them is lost permanently."""

from collections.abc import Iterator
from contextlib import suppress
from copy import copy
from dataclasses import replace

from ...errors import HostKeyRefused, LoginFailed, Problem, Unreachable, gather
from ...observed.diagnosis.unreachable import condition_of
from ...observed.diagnosis.vacancies import vacancies
from ...observed.member.answers import MemberConnections
from ...observed.member.matching import member_of
from ...observed.state import ClusterState
from ..rollout import lost_certificates
from ..rollout.stability import SHORT_SETTLE, observe_stable
from ..session.session import Session
from ..session.task_policy import read_policy
from .addresses import with_addresses


def explain_unreachable(session: Session) -> Problem:
    """Say why hosts are unreachable, and which task works without them. The other hosts give the member list."""
    problem = gather(session.unreachable, "connect")
    silent = [name for name, error in session.unreachable.items() if _no_answer(error)]
    if silent and session.fleet.hosts:
        with suppress(Problem):
            fixes = "; ".join(_hints(session, _observe(session), silent))
            problem = copy(problem)
            problem.hint = "; ".join(filter(None, (problem.hint, fixes)))
    return problem


def _observe(session: Session) -> ClusterState:
    """The session is not prepared yet, so it may lack the addresses, and the connections to the members."""
    if not all(node.address for node in session.cluster.nodes):
        session = with_addresses(session, read_policy("connect"))
    state = observe_stable(session, within=SHORT_SETTLE)
    connections = session.contact.connections or MemberConnections(session.certs.tls_context)
    return replace(session, contact=replace(session.contact, connections=connections)).observer.examine(state)


def _no_answer(error: Problem) -> bool:
    """Whether the host does not respond at all. A host that refuses a login is not lost."""
    return isinstance(error, Unreachable) and not isinstance(error, HostKeyRefused | LoginFailed)


def _hints(session: Session, state: ClusterState, silent: list[str]) -> Iterator[str]:
    cluster = session.cluster
    # A vacancy pairs a lost member with a new node. Without the CA keys there is none: the node would get no certificates.
    vacant = () if lost_certificates.ca_key_is_lost(session) else vacancies(cluster, state)
    replacements = {vacancy.lost: vacancy.command for vacancy in vacant}
    for name in silent:
        if state.runs_unreached(name):
            yield condition_of(state, name)
        elif name in replacements:
            yield f"if {name} is lost permanently, {replacements[name]}"
        elif state.has_quorum and member_of(cluster, state, cluster.node(name)):
            yield (
                f"if {name} is lost permanently, run `remove-node --name {name}`, or give it `remove: true` in the "
                f"inventory. To replace it, add a new node there and run `replace-node --name {name} --with NEW`"
            )
        elif state.has_quorum:
            yield f"{name} is not a member. If it was removed, {cluster.source.name} is an old copy: fetch the current one"
