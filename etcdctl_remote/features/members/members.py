"""List all members, and all nodes that are not members, with what to do about each."""

from collections.abc import Iterator
from dataclasses import dataclass, replace
from typing import Literal

from ...desired.inventory.model import ClusterSpec
from ...desired.layout import Layout
from ...engine.rollout import pending_change
from ...engine.rollout.stability import SHORT_SETTLE, observe_stable
from ...engine.session.session import Session
from ...observed.diagnosis.faults import diagnose, member_of_row
from ...observed.health import StatusRow
from ...observed.member.matching import peer_url
from ...observed.member.member_state import Member
from ...observed.rows import rows
from ...observed.state import ClusterState
from ...values.finding import sentences
from ..team.inventory_check import moved_elsewhere

Role = Literal["leader", "voter", "learner", "unstarted", "ghost", "not a member"]


@dataclass(frozen=True)
class MemberRow:
    """One member, or a node that is not a member."""

    role: Role
    id: int | None
    name: str
    peer_urls: tuple[str, ...]
    node: str | None
    """None: no node of the inventory is this member."""
    learner: bool = False
    fix: str = ""
    """What to do about it; empty if it is as it should be."""


@dataclass(frozen=True)
class Members:
    """The member list, compared with the inventory."""

    cluster: str
    rows: tuple[MemberRow, ...]
    known: bool
    """Whether a quorum confirms the list. If not, the rows are what one member has, if any."""
    unreachable: tuple[str, ...] = ()


def members(session: Session) -> Members:
    """Ask all nodes, and compare."""
    session.require_a_host()
    paths = dict.fromkeys(session.fleet.hosts, (Layout.PENDING_CHANGE,))  # the note of an unfinished change
    state = session.observer.examine(observe_stable(session, paths, within=SHORT_SETTLE))
    make_rows = _rows_with_pending_advice if state.members else _unconfirmed_rows
    moved = sentences(moved_elsewhere(session))
    member_rows = tuple(
        replace(row, fix=moved.get(row.node or "", row.fix)) for row in make_rows(session.cluster, state)
    )
    unreachable = tuple(sorted(state.unreachable))
    return Members(session.cluster.name, member_rows, known=bool(state.members), unreachable=unreachable)


def _unconfirmed_rows(cluster: ClusterSpec, state: ClusterState) -> Iterator[MemberRow]:
    """List the members from a member list that no quorum confirms.

    The rows have no advice, because no task can change the list without a quorum.
    """
    nodes = {peer_url(cluster, node): node.name for node in cluster.nodes}
    for member in state.last_members:
        node = next((nodes[url] for url in member.peer_urls if url in nodes), None)
        role = _role(StatusRow(node, member.id, "unknown"), member)  # "unknown": no leader is shown
        yield _row_of(member, role, node)


def _rows_with_pending_advice(cluster: ClusterSpec, state: ClusterState) -> Iterator[MemberRow]:
    """List the rows, with the advice to finish an interrupted removal or replacement. The usual advice could undo it."""
    pending = sentences(pending_change.advice(cluster, state))
    return (replace(row, fix=pending.get(row.node or "", row.fix)) for row in _rows(cluster, state))


def _rows(cluster: ClusterSpec, state: ClusterState) -> Iterator[MemberRow]:
    """List the inventory's nodes in order, then members that are not in it, each with its first fault."""
    faults = diagnose(cluster, state)
    for row in rows(cluster, state, cert_days={}):
        fix = next((fault.finding.sentence for fault in faults if fault.row == row), "")
        if member := member_of_row(state, row):
            yield _row_of(member, _role(row, member), row.node, fix)
        else:
            yield MemberRow("not a member", id=None, name="", peer_urls=(), node=row.node, fix=fix)


def _row_of(member: Member, role: Role, node: str | None, fix: str = "") -> MemberRow:
    return MemberRow(role, member.id, member.name, member.peer_urls, node, member.learner, fix)


def _role(row: StatusRow, member: Member) -> Role:
    if row.node is None:
        return "ghost"  # a member that the inventory lacks
    if not member.started:
        return "unstarted"
    if member.learner:
        return "learner"
    return "leader" if row.role == "leader" else "voter"
