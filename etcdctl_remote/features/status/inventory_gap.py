"""Tell the faults of the cluster from what is only a difference between this inventory and what is deployed. Pure.

A value that another folder has replaced is *outdated*, and advice that depends on it would undo that change: it is left out.
Any other difference is a wish that waits for `deploy`. Its advice is shown, but is no reason for a mail.
"""

from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass, replace

from ...desired.inventory.model import ClusterSpec
from ...desired.inventory.summary import ADDRESS, node_of_address, summary
from ...engine.session.records import Records
from ...observed.diagnosis.faults import is_ejected, member_of_row
from ...observed.health import StatusRow
from ...observed.member.matching import peer_url
from ...observed.rows import rows
from ...observed.state import ClusterState
from ...values.finding import Finding, Trait

KEYS_BY_CODE = {
    "auth-off": ("auth",),
    "limits-need-auth": ("auth", "clients."),
    "new-address": ("ports.peer", "tls.peers"),
    "no-tls": ("tls.",),
    "even-voters": ("nodes.",),
    "replaceable": ("nodes.",),
}
"""The findings that depend on a whole section, with the beginnings of its keys. Others have their key as their `topic`."""
KEYS_OF_PORTS = ("ports.", "listen.", "tls.", ADDRESS)


@dataclass(frozen=True)
class InventoryGap:
    """How the inventory differs. Keys are those of the hosts' record, such as `nodes.n4`."""

    keys: frozenset[str] = frozenset()
    """The keys whose value here is not the deployed one."""
    outdated_keys: frozenset[str] = frozenset()
    astray: frozenset[str] = frozenset()
    """The rows of `status` that only look unhealthy: a node that is not deployed, or a live voter that we did not find."""

    @property
    def moves_ports(self) -> bool:
        """Whether the members may listen elsewhere than this inventory says."""
        return any(key.startswith(KEYS_OF_PORTS) for key in self.keys)

    def applied_to(self, findings: Iterable[Finding]) -> Iterator[Finding]:
        for finding in findings:
            is_about_astray = bool(finding.nodes) and self.astray.issuperset(finding.nodes)
            if self._is_outdated(finding, is_about_astray=is_about_astray):
                continue
            can_wait = is_about_astray or _depends_on(finding, self.keys)
            yield replace(finding, traits=finding.traits | Trait.CAN_WAIT) if can_wait else finding

    def _is_outdated(self, finding: Finding, *, is_about_astray: bool) -> bool:
        nodes = {node_of_address(key) or key.removeprefix("nodes.") for key in self.outdated_keys}
        return _depends_on(finding, self.outdated_keys) or (
            is_about_astray and nodes.issuperset(finding.nodes)
        )


def _depends_on(finding: Finding, keys: Collection[str]) -> bool:
    sections = KEYS_BY_CODE.get(finding.code, ())
    return finding.topic in keys or any(key.startswith(sections) for key in keys)


def find_gap(
    cluster: ClusterSpec, state: ClusterState, records: Records, outdated_keys: Iterable[str]
) -> InventoryGap:
    astray = (
        row.name
        for row in rows(cluster, state, cert_days={})
        if _is_not_deployed(cluster, state, row, records) or _lives_elsewhere(cluster, state, row)
    )
    return InventoryGap(_differing_keys(cluster, records), frozenset(outdated_keys), frozenset(astray))


def _differing_keys(cluster: ClusterSpec, records: Records) -> frozenset[str]:
    if not (records.last and "version" in records.last.inventory):  # no whole inventory is recorded
        return frozenset()
    deployed = {key: entry.value for key, entry in records.last.inventory.items() if entry.value}
    return frozenset(key for key, _ in deployed.items() ^ summary(cluster).items())


def _is_not_deployed(cluster: ClusterSpec, state: ClusterState, row: StatusRow, records: Records) -> bool:
    """Whether a node has yet to join, or has left on purpose. One that the cluster has lost otherwise is a fault."""
    if not (row.node and state.members) or member_of_row(state, row):
        return False
    return row.node in (*records.removed_nodes, *cluster.leaving) or not is_ejected(state, row)


def _lives_elsewhere(cluster: ClusterSpec, state: ClusterState, row: StatusRow) -> bool:
    """Whether the inventory lacks a voter or its address, and all members that serve have a link to it.

    One link would not do: a member that joined under a leader reports that link even after the leader's death.
    """
    member = member_of_row(state, row)
    if member is None or member.learner or row.node in state.serving:
        return False
    if row.node and peer_url(cluster, cluster.node(row.node)) in ("", *member.peer_urls):
        return False
    wires = (host.wire for host in state.serving.values() if host.wire)
    links = [wire.links for wire in wires if wire.links is not None]
    return bool(links) and all(member.id in linked for linked in links)
