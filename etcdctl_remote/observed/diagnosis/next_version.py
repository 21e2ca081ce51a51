"""A member whose program was replaced, so that its next start changes its version. Pure."""

from collections.abc import Collection
from dataclasses import dataclass, replace

from ...desired.etcd import versions
from ...desired.inventory.abilities import is_managed
from ...desired.inventory.model import ClusterSpec, Version
from ...values.finding import Finding, Trait
from ...values.fix import Fix, by_hand, run, steps, when
from ..state import ClusterState, HostState
from .mixed_versions import advise_one_version, downgrade_target, line_of
from .remedies import wording_on
from .start_obstacles import needs_repair

_PUT_BACK = "put the former program back"


@dataclass(frozen=True)
class VersionChange:
    running: Version
    coming: Version

    @property
    def is_patch(self) -> bool:
        return self.running.minor_version == self.coming.minor_version

    def __str__(self) -> str:
        return f"its program was replaced, so its next start changes etcd {self.running} to {self.coming}"


def next_change(host: HostState) -> VersionChange | None:
    """None if the member keeps its version, or does not say which it runs."""
    if not (host.endpoint and host.endpoint.version and host.next_start.version):
        return None
    change = VersionChange(*map(Version.parse_leading, (host.endpoint.version, host.next_start.version)))
    return change if change.running != change.coming else None


def with_forbidden_versions(cluster: ClusterSpec, state: ClusterState) -> ClusterState:
    """Forbid each start that changes the version of our own etcd, or changes it in a way that etcd does not allow."""
    changes = {name: change for name, host in state.hosts.items() if (change := next_change(host))}
    running = {Version.parse_leading(each.version) for each in state.endpoints.values() if each.version}
    hosts = dict(state.hosts)
    for name, change in changes.items():
        if is_managed(cluster):
            obstacle = needs_repair(str(change), _advise_ours(running, cluster.version), by_deploy=True)
        elif why := _why_not(change, min(running), downgrade_target(state)):
            obstacle = replace(needs_repair(str(change), by_hand(_PUT_BACK)), details=(why,))
        else:
            continue
        hosts[name] = replace(hosts[name], forbidden_version=obstacle)
    return replace(state, hosts=hosts)


def _advise_ours(running: Collection[Version], desired: Version) -> Fix:
    if len(running) > 1:
        return advise_one_version(running, desired)
    return run("deploy").remark("to put its program back")


def _why_not(change: VersionChange, lowest: Version, downgrade: str) -> str:
    """The cluster runs as its `lowest` member. `downgrade` is the target of a downgrade in progress."""
    coming = change.coming
    if change.is_patch or coming.minor_version in (lowest.minor_version, line_of(downgrade)):
        return ""
    if coming < lowest:
        return "An older minor version cannot read its data"
    if coming.minor > lowest.minor + 1:
        return f"etcd upgrades one minor version at a time, and a member runs {lowest}"
    if versions.is_below_floor(lowest):
        floor, why = versions.FLOORS[lowest.minor_version]
        return f"Every member must run {floor} or newer first: {why}"
    return ""


def describe_next_change(host: HostState) -> Finding | None:
    """Name a change that a restart may make."""
    change = next_change(host)
    if change is None or host.forbidden_version:
        return None
    fix = steps(when("if that is meant", wording_on(host).restart()), when("otherwise", _PUT_BACK))
    traits = Trait.CAN_WAIT if change.is_patch else Trait.NONE
    return Finding("other-version", str(change), fix, traits=traits).on(host.node)
