"""What `status` reports, computed from one observation. Pure."""

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Literal

from ...desired.inventory.model import ClusterSpec, Version
from ...observed.certificates.report_model import EXPIRY_WINDOW
from ...observed.data.copies import CopyRanking
from ...observed.diagnosis.faults import Fault, diagnose, is_ejected, member_of_row
from ...observed.diagnosis.mixed_versions import version_key
from ...observed.diagnosis.split import describe_split
from ...observed.diagnosis.start_obstacles import fails_to_start
from ...observed.health import StatusRow
from ...observed.member.member_state import CORRUPT, FromAfar
from ...observed.rows import alarms_by_member, outside_code, rows
from ...observed.state import ClusterState, quorum
from ...values.codes import Coded
from ...values.finding import Finding, Layer
from .inventory_gap import InventoryGap
from .selection import select
from .status_advice import advise

if TYPE_CHECKING:
    from ...observed.host.change_record import Record
    from .log_warnings import LogWarning
    from .protection import Protection

State = Literal["healthy", "degraded", "down", "unknown"]
Links = Mapping[tuple[str, str], str]
"""How far a new connection gets from each member to each other one; empty unless one fails."""


def cluster_state(has_quorum: bool | None, alarms: Collection[str], *, all_healthy: bool) -> State:
    """Judge a cluster, for `status` and its live view. `has_quorum` is None if too little was seen."""
    if has_quorum is None:
        return "unknown"
    if not has_quorum or CORRUPT in alarms:
        return "down"
    return "healthy" if all_healthy and not alarms else "degraded"


@dataclass(frozen=True)
class Status:
    cluster: str
    cluster_id: int | None
    version: str | None
    """The lowest version among the members that respond. It limits what the cluster can do."""
    leader: str | None
    tolerates: int | None
    """How many more voters may be lost; -1 if writes have stopped, None if unknown."""
    members: tuple[StatusRow, ...]
    findings: tuple[Finding, ...] = ()
    unhealthy: tuple[str, ...] = ()
    """The members that are unhealthy, or would not start again, and the nodes that the cluster has lost."""
    alarms: tuple[str, ...] = ()
    """The kinds of the active alarms. Under any of them, etcd refuses writes."""
    last_change: Record | None = None
    revision_fell: bool = False
    """Whether the members serve older data than the cluster once had."""
    split: bool = False
    """Whether the members no longer form one cluster."""
    writes_fail: bool = False
    """Whether members answer reads, but none of them answers a test write."""
    copies: CopyRanking | None = None
    """The copies of the data; looked for only if the data is in doubt."""
    links: Links = field(default_factory=dict)
    not_starting: tuple[str, ...] = ()
    """The members whose last start has failed."""
    protection: Protection | None = None
    gap: InventoryGap = field(default_factory=InventoryGap)
    changed_by: str = ""
    """The task of another run that is changing the cluster now."""
    log_warnings: tuple[LogWarning, ...] = ()
    """They are only shown: they change no state, and are no advice."""

    def has_expiring_certificate(self, row: StatusRow) -> bool:
        expiring = (finding for finding in self.findings if finding.code == "certificate-expiring")
        is_near_end = row.cert_days is not None and row.cert_days < EXPIRY_WINDOW.days
        # An attached cluster's findings are about files, and name no node.
        return any(
            row.node in finding.nodes or (finding.layer is Layer.CONNECTION and is_near_end)
            for finding in expiring
        )

    @property
    def versions(self) -> set[Version]:
        """The versions of the members that respond."""
        return {Version.parse_leading(row.version) for row in self.members if row.version}

    @property
    def advice(self) -> tuple[Coded, ...]:
        return tuple(finding.sentence for finding in self.findings)

    @property
    def state(self) -> State:
        if self.writes_fail:
            return "down"
        has_quorum = None if self.tolerates is None else self.tolerates >= 0
        return cluster_state(has_quorum, self.alarms, all_healthy=not (self.unhealthy or self.revision_fell))

    @property
    def state_as_deployed(self) -> State:
        """The state, if the rows that only this inventory makes look unhealthy do not count."""
        return replace(self, unhealthy=tuple(set(self.unhealthy) - self.gap.astray)).state


def status(
    cluster: ClusterSpec, state: ClusterState, cert_days: Mapping[str, int | None], served: str = ""
) -> Status:
    """Compute the whole report. `cert_days` is by node; None or absent means not seen. `served` is for `advise`."""
    members = rows(cluster, state, cert_days)
    return Status(
        cluster=cluster.name,
        cluster_id=state.inventory_cluster_id or next(iter(state.cluster_ids), None),
        version=_lowest_version(state),
        leader=_leader(state),
        split=bool(describe_split(state)),
        tolerates=None if _may_have_unseen_quorum(cluster, state) else state.tolerates,
        members=members,
        findings=select(advise(cluster, state, members, served)),
        unhealthy=_unhealthy(cluster, state, members),
        not_starting=tuple(row.name for row in members if _does_not_start(state, row)),
        alarms=tuple(sorted({kind for kinds in alarms_by_member(state).values() for kind in kinds})),
    )


def _unhealthy(cluster: ClusterSpec, state: ClusterState, members: Collection[StatusRow]) -> tuple[str, ...]:
    """Name the members with a fault. A node that has not joined yet does not count."""
    faulty = {
        diagnosis.row.node
        for diagnosis in diagnose(cluster, state)
        if diagnosis.fault in (Fault.DATA_GONE, Fault.WRONG_LIST, Fault.DOWN)
    }
    serving = {host.member_id for host in state.hosts.values() if host.health.ok}

    def has_fault(row: StatusRow) -> bool:
        if state.from_afar.get(row.name) is FromAfar.HEALTHY:
            return False
        expired = (row.cert_days or 0) < 0
        return row.node in faulty or row.id not in serving or expired

    return tuple(
        row.name
        for row in members
        if is_ejected(state, row) or (member_of_row(state, row) and has_fault(row))
    )


def _does_not_start(state: ClusterState, row: StatusRow) -> bool:
    return row.name in state.hosts and fails_to_start(state.hosts[row.name]) and not is_ejected(state, row)


def _may_have_unseen_quorum(cluster: ClusterSpec, state: ClusterState) -> bool:
    """Whether the members that we cannot ask could have a quorum on their own."""
    unasked = [
        name
        for name in state.uncertain
        if not state.hosts[name].unit.frozen and not state.hosts[name].endpoint
    ]
    # An etcd outside the cluster is listed as unreachable. It adds no vote.
    unseen = [name for name in state.unreachable if not outside_code(state, name)]
    majority = quorum(state.voter_count(len(cluster.nodes)))
    return not state.has_quorum and len(unseen) + len(unasked) >= majority


def _leader(state: ClusterState) -> str | None:
    """Name the leader by its node, or by its member name or id if it is not in the inventory."""
    if state.leader:
        return state.leader
    ids = {endpoint.leader for endpoint in state.endpoints.values() if endpoint.leader}
    by_id = {member.id: member.name for member in state.members}
    return next((by_id.get(id) or f"{id:x}" for id in sorted(ids)), None)


def _lowest_version(state: ClusterState) -> str | None:
    versions = {endpoint.version for endpoint in state.endpoints.values() if endpoint.version}
    return min(versions, key=version_key, default=None)
