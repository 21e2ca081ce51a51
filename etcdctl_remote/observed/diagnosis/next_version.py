"""A member whose program was replaced, so that its next start changes its version. Pure."""

from dataclasses import dataclass, replace

from ...desired.etcd import versions
from ...desired.inventory.model import Version
from ...values.finding import Finding, Trait
from ...values.fix import by_hand, run, steps, when
from ..state import HostState
from .mixed_versions import line_of
from .remedies import OURS, wording_on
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


def with_forbidden_version(host: HostState) -> HostState:
    """Forbid the next start if it changes the version of our own etcd, or in a way that etcd does not allow."""
    change = next_change(host)
    if change is None:
        return host
    if wording_on(host) is OURS:
        fix = steps(
            run("deploy").remark("to put its program back"), "only `upgrade` and `downgrade` change it safely"
        )
        obstacle = needs_repair(str(change), fix, by_deploy=True)
    elif why := _why_not(change, downgrade=host.endpoint.downgrade if host.endpoint else ""):
        obstacle = replace(needs_repair(str(change), by_hand(_PUT_BACK)), details=(why,))
    else:
        return host
    return replace(host, overrides=(*host.overrides, obstacle))


def _why_not(change: VersionChange, downgrade: str) -> str:
    """`downgrade` is the target of a downgrade in progress."""
    line = change.running.minor_version
    if change.is_patch or line_of(downgrade) == change.coming.minor_version:
        return ""
    if change.coming < change.running:
        return "An older minor version cannot read its data"
    if change.coming.minor > change.running.minor + 1:
        return "etcd upgrades one minor version at a time"
    if versions.is_below_floor(change.running):
        floor, why = versions.FLOORS[line]
        return f"Every member must run {floor} or newer first: {why}"
    return ""


def describe_next_change(host: HostState) -> Finding | None:
    """Name a change that a restart may make."""
    change = next_change(host)
    if change is None or host.overrides:
        return None
    fix = steps(when("if that is meant", wording_on(host).restart()), when("otherwise", _PUT_BACK))
    traits = Trait.CAN_WAIT if change.is_patch else Trait.NONE
    return Finding("other-version", str(change), fix, traits=traits).on(host.node)
