"""Find members with different data by their revisions, whatever the cause. Only reads, and hashes nothing.

If one member has reported revision 100, a later linearizable read on any sound member shows at least 100. So members
that reported less get such a read, and neither writes nor a slow member raise a false alarm. But writes can hide a small
difference, and different values at the same revision do not show.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING

from ...observed.member.member_state import Endpoint
from ...remote.fleet import Fleet
from ...values.finding import Finding
from ...values.fix import run

if TYPE_CHECKING:
    from ...observed.host.unit_state import Client
    from ...observed.state import ClusterState

COMPARE = run("compare").which("shows the keys that differ, and the repair")


@dataclass(frozen=True)
class RevisionGap:
    """The revisions of members that have different data, by node."""

    higher: Mapping[str, int]
    lower: Mapping[str, int]

    @property
    def minority(self) -> tuple[str, ...]:
        """The smaller side, or in a tie the lower one. Its data may still be the right one."""
        return tuple(self.higher if len(self.higher) < len(self.lower) else self.lower)

    @property
    def description(self) -> str:
        revisions = sorted({**self.higher, **self.lower}.items())
        listed = ", ".join(f"{revision} on {name}" for name, revision in revisions)
        return f"the members serve different data (revision {listed})"

    @property
    def finding(self) -> Finding:
        return Finding("data-differs", self.description, COMPARE)


def observed_gap(fleet: Fleet, state: ClusterState) -> RevisionGap | None:
    """Compare the members that serve in an observation."""
    clients = {name: host.installed.client for name, host in state.serving.items() if host.installed}
    return find_gap(fleet, state.endpoints, clients)


def find_gap(
    fleet: Fleet, statuses: Mapping[str, Endpoint], clients: Mapping[str, Client]
) -> RevisionGap | None:
    """Ask again the members that reported a lower revision than another. One that is still lower has different data.

    `clients` says how to reach each member; only voters in it are compared. One whose read fails is left out.
    """
    voters = {name: status for name, status in statuses.items() if name in clients and not status.learner}
    if len({status.cluster_id for status in voters.values()}) != 1:
        return None
    highest = max(status.revision for status in voters.values())
    behind = {name: clients[name] for name, status in voters.items() if status.revision < highest}
    if not behind:
        return None
    revisions = {name: highest for name in voters if name not in behind} | _read_revisions(fleet, behind)
    lower = {name: revision for name, revision in revisions.items() if revision < highest}
    higher = {name: revision for name, revision in revisions.items() if revision >= highest}
    return RevisionGap(higher, lower) if lower else None


def _read_revisions(fleet: Fleet, clients: Mapping[str, Client]) -> dict[str, int]:
    from ...plan.requests.choice import member_api  # noqa: PLC0415 (equal revisions need no request)

    members = {
        name: member_api(fleet.hosts[name], client, "read the revision") for name, client in clients.items()
    }
    revisions, _ = fleet.ask(members, lambda member: member.revision(), "read the revision")
    return revisions
