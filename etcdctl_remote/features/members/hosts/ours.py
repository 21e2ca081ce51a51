"""What `replace-node` does on hosts that we manage: clear the old member's host, and install the new member."""

from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from typing import Self

from ....desired.inventory import editing
from ....desired.inventory.model import ClusterSpec, NodeSpec
from ....desired.layout import Layout
from ....engine.preflight.packages import with_package_warnings
from ....engine.rollout import apply, membership
from ....engine.rollout.desired_state import DesiredState
from ....engine.rollout.lost_certificates import require_certificates
from ....engine.rollout.plan_notes import with_signing_notes
from ....engine.rollout.uninstall import OUR_DATA, move_aside
from ....engine.session.session import ConfirmedSession, Session
from ....errors import Refused
from ....observed.data.location import has_other_files
from ....observed.diagnosis.data_loss import data_paths
from ....observed.diagnosis.faults import has_data_only
from ....observed.host.unit_state import UnitState
from ....observed.member.matching import member_of
from ....observed.member.member_state import Member
from ....observed.state import ClusterState, Data, HostState
from ....pki.generation import Generation
from ....plan.step import Plan, Stage, Step
from ....plan.steps.node import ForgetUnit, Remove
from ...auth import node_users
from .. import initial_cluster, leave, new_hosts
from ..join import Joiner, join
from ..new_hosts import Turnover
from ..replaced_member import Replacement, once_removed
from .interface import MemberHosts


def observe(session: Session, old: str, new: str) -> tuple[OurHosts, ClusterState]:
    """Prepare the new node's certificates, and observe all hosts. The new node must be reachable."""
    new_hosts.refuse_unreachable(session, [new])
    generation = require_certificates(session)
    if old != new:
        editing.refuse_uneditable(editing.drop_node, session.cluster.source, old)
    desired, state = new_hosts.observe_for_join(session, [new], leaving="" if old == new else old)
    return OurHosts(desired, generation), state


@dataclass(frozen=True)
class OurHosts(MemberHosts):
    """The hosts of our own installation in a replacement. The new member's host may be blank."""

    desired: DesiredState
    generation: Generation | None = None

    @property
    def cluster(self) -> ClusterSpec:
        return self.desired.cluster

    def is_joining(self, state: ClusterState, node: NodeSpec, member: Member) -> bool:
        """Whether the member is a learner, or was added and never started. It must not have lost any data."""
        host = state.hosts.get(node.name)
        if host and membership.lost_data(member, host):
            return False
        # An added member has no name until its first start. A founding member, with the bootstrap ID, is left to `deploy`.
        return member.learner or (not member.name and member.id != self.desired.bootstrap_member_id(node))

    def refuse_unfit(self, state: ClusterState, change: Replacement) -> None:
        _refuse_intact(change, state)
        new_hosts.refuse_unfit_nodes(self.desired, _once_cleared(change, state), [change.new.name])

    def with_release(self, session: Session, state: ClusterState, *, dry_run: bool) -> Self:
        return replace(self, desired=apply.with_archives(session, self.desired, state, dry_run=dry_run))

    def clearing_stages(self, state: ClusterState, change: Replacement) -> Iterator[Stage]:
        return _clear_host(change, state) if change.same_host else leave.uninstall_stages(change.old, state)

    def join_stages(
        self, state: ClusterState, change: Replacement, members: tuple[Member, ...]
    ) -> Iterator[Stage]:
        return join(self._joiner(state, change, members), state)

    def final_stages(
        self, state: ClusterState, change: Replacement, members: tuple[Member, ...]
    ) -> Iterator[Stage]:
        joiner = self._joiner(state, change, members)
        final_members = change.old.remaining_members(joiner.members_after)
        yield initial_cluster.update_stage(
            self.cluster, state, final_members, {change.new.name: joiner.host_after}
        )

    def complete_plan(self, session: Session, state: ClusterState, change: Replacement, plan: Plan) -> Plan:
        nodes = [change.new.name]
        plan = with_signing_notes(plan, self.desired)
        plan = with_package_warnings(plan, self.cluster, session.fleet, nodes)
        if not plan:
            return plan
        return node_users.with_missing_users(session, state, self.desired.generation, nodes, plan)

    def preflight(self, session: Session, state: ClusterState, plan: Plan, turnover: Turnover) -> None:
        new_hosts.run_preflight(session, self.desired, state, plan, turnover)

    def plan_and_apply(
        self,
        session: ConfirmedSession,
        state: ClusterState,
        change: Replacement,
        plan: Callable[[MemberHosts], Plan],
    ) -> None:
        signed = new_hosts.issue_certificates(session, self.desired)
        signed_plan = plan(replace(self, desired=signed))
        session.execute(
            node_users.with_missing_users(session, state, signed.generation, [change.new.name], signed_plan)
        )

    def _joiner(self, state: ClusterState, change: Replacement, members: tuple[Member, ...]) -> Joiner:
        return Joiner(self.desired, change.new, _once_cleared(change, state).hosts[change.new.name], members)


def _refuse_intact(change: Replacement, state: ClusterState) -> None:
    host = state.hosts.get(change.new.name)
    if not (change.same_host and host and has_data_only(host)):
        return
    marker = host.marker
    if marker and any(member.id == marker.member_id for member in state.members):
        raise Refused.unchanged(
            f"{change.name} still has its member's data, and only etcd is missing",
            "run `deploy` to install etcd and start the member with its data",
        )


def _clear_host(change: Replacement, state: ClusterState) -> Iterator[Stage]:
    """Stop the old member on the host that stays, and move its data aside; the binaries stay."""
    if not _has_remains(change, state):
        return
    host = state.hosts[change.new.name]
    cluster = change.old.cluster
    marks = (cluster.paths.marker, cluster.paths.identity, cluster.paths.restore_note)
    # The marker and identity files go last: after an interruption, the next run must still see that the host is ours.
    steps: list[Step] = [
        *(move_aside(cluster, host, path, change.old.stamp) for path in _data_to_move(cluster, host)),
        ForgetUnit(host.node),
        Remove(host.node, f"remove {', '.join(marks)}", marks),
    ]
    title = f"Move the old member's data on {host.node} aside"
    yield from leave.stop_then_run(change.old, host, title, steps)


def _data_to_move(cluster: ClusterSpec, host: HostState) -> tuple[str, ...]:
    return (*(path for path, data in data_paths(cluster, host) if data in OUR_DATA), *host.former_directories)


def _has_remains(change: Replacement, state: ClusterState) -> bool:
    """Whether the host stays, is ours, and has remains of the old member."""
    host = state.hosts.get(change.new.name)
    cluster = change.old.cluster
    if not change.same_host or host is None or not change.old.owns(host):
        return False
    if change.member_to_remove:  # the old member is still in the member list
        return True
    claimed_id = host.marker.member_id if host.marker else host.member_id
    if successor := member_of(cluster, state, change.new):  # the new member's files are not remains
        return claimed_id not in (None, successor.id)
    return host.unit.running or host.data in (Data.MEMBER, Data.NO_LOG) or claimed_id is not None


def _once_cleared(change: Replacement, state: ClusterState) -> ClusterState:
    """Predict the state in which the new member joins. On the same host, the old member and its files are gone."""
    after = once_removed(change, state) if change.same_host else state
    if not _has_remains(change, state):
        return after
    host = state.hosts[change.new.name]
    cluster = change.old.cluster
    moved = (path for path in _data_to_move(cluster, host) if not has_other_files(host, path))
    removed_paths = {Layout.UNIT, cluster.paths.marker, cluster.paths.identity, *moved}
    blank = replace(
        host,
        unit=UnitState(),
        installed=None,
        old_unit="",
        paths={path: path_state for path, path_state in host.paths.items() if path not in removed_paths},
        data=Data.ABSENT if host.data in OUR_DATA else host.data,
        wal=Data.ABSENT if host.wal in OUR_DATA else host.wal,
        marker=None,
        endpoint=None,
        members=None,
        listed_by=None,
    )
    return replace(after, hosts={**after.hosts, host.node: blank})
