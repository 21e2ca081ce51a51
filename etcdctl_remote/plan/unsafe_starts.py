"""Refuse to start a member whose next start would change its identity, membership or data. Pure.

This is checked before a plan is confirmed. The executor checks it again right before each stage
that starts a member, and afterwards that the member still has its write-ahead log.

A log is known by `log_id`, the inode and birth time of its directory: a new log can have the same cluster and member IDs.
"""

from collections.abc import Iterable, Mapping, Sequence

from ..errors import Failed, Refused
from ..observed.diagnosis.remedies import ERASES
from ..observed.diagnosis.start_obstacles import needs_repair
from ..observed.state import ClusterState, HostState
from ..values.codes import Coded
from ..values.finding import Trait
from ..values.fix import run
from .step import Step
from .steps.node import RestartByRunner, RestartEtcd, StartEtcd
from .steps.start_copy import StartCopy, copy_for
from .traits import InstallsOurUnit, StartsOurUnit


def hosts_to_start(steps: Iterable[Step]) -> set[str]:
    """Name the hosts on which these steps start etcd from our unit."""
    return {step.host for step in steps if isinstance(step, StartsOurUnit)}


def planned_copies(steps: Iterable[Step]) -> dict[str, StartCopy]:
    """Return the copies that these steps make before they start a member, by host."""
    return {
        step.host: step.copy for step in steps if isinstance(step, StartEtcd | RestartByRunner) and step.copy
    }


def unsafe_start(steps: Sequence[Step], state: ClusterState) -> Refused | None:
    """Return a refusal if the steps start a member that keeps an override, or whose start may erase data without a copy.

    An override is a setting with which the start would change the member's identity, membership or data.
    """
    gets_our_unit = {step.host for step in steps if isinstance(step, InstallsOurUnit)}
    reasons = {}
    for name in sorted(hosts_to_start(steps) & state.hosts.keys()):
        overrides = state.hosts[name].overrides
        remaining = [
            override
            for override in overrides
            if not (override.has(Trait.MENDED_BY_DEPLOY) and name in gets_our_unit)
        ]
        if copy_for(state.hosts[name]) and name not in planned_copies(steps):
            remaining.append(needs_repair(f"{ERASES}, and this plan makes no copy of it", run("start")))
        if remaining:
            reasons[name] = "; ".join(map(str, remaining))
    message = Coded("needs-repair", f"{', '.join(reasons)} must not be started")
    return Refused(message, "follow the advice for each host above", reasons) if reasons else None


def with_logs(steps: Iterable[Step], state: ClusterState) -> dict[str, HostState]:
    """Select the hosts whose member these steps start, and that have a write-ahead log before that start."""
    started = (state.hosts.get(step.host) for step in steps if isinstance(step, StartEtcd | RestartEtcd))
    return {host.node: host for host in started if host and host.log_id}


def lost_logs(before: Mapping[str, HostState], state: ClusterState) -> Failed | None:
    """Return a failure if a member no longer has the log that it was started with. It may well look healthy.

    The executor stops waiting at the first such member. Others may lose their data next, so their copies are named too.
    """
    lost = sorted(name for name, host in before.items() if _has_lost_log(host, state))
    if not lost:
        return None
    reasons = dict.fromkeys(lost, "its log was deleted during the start, or began anew")
    for name, host in before.items():
        if copy := copy_for(host):
            reason = reasons.get(name, "its start may erase its data too")
            reasons[name] = f"{reason}. {copy.advise_putting_back(name, host.log_id)}"
    message = Coded("log-began-anew", f"{', '.join(lost)} lost the data that etcd was started with")
    hint = "`logs` shows the cause, and `status` shows what is left"
    return Failed(message, hint, dict(sorted(reasons.items())))


def _has_lost_log(before: HostState, state: ClusterState) -> bool:
    """Whether the log is gone or was replaced. A new log may have another cluster ID, which makes its host foreign."""
    host = state.hosts.get(before.node)
    if host is None:
        return before.node in state.foreign_hosts
    return host.data.blank or host.log_id not in ("", before.log_id)  # an empty id proves nothing
