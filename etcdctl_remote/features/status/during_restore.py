"""What `status` advises besides finishing a restore, a recovery or an undo. Pure."""

from collections.abc import Iterable, Iterator
from dataclasses import replace

from ...desired.inventory.model import ClusterSpec
from ...engine.rollout.restore_state import mixed_cluster_ids
from ...observed.diagnosis.faults import diagnose
from ...observed.diagnosis.start_obstacles import obstacles
from ...observed.host.disk import hidden_data
from ...observed.state import ClusterState
from ...values.finding import Finding, Trait, anywhere
from ...values.fix import run

RESTORE = anywhere("restore-unfinished")
"""Advice yields to this if it would disturb the unfinished run, whose members have different data on purpose."""


def unless_restoring(findings: Iterable[Finding]) -> list[Finding]:
    return [replace(finding, yields_to=finding.yields_to | RESTORE) for finding in findings]


def advise_during_restore(
    cluster: ClusterSpec, state: ClusterState, usual: Iterable[Finding]
) -> list[Finding]:
    """Report every fault that the unfinished run does not explain.

    That run explains stopped members, and missing or mixed data. The `usual` advice for those would start members with the
    wrong data, so it applies only once the members serve as one cluster. Until then, only the hosts are judged.
    """
    cluster_ids = mixed_cluster_ids(cluster, state)  # by host; empty if all have the same
    if state.has_quorum and not cluster_ids:
        # A rebuild lists every member before its first start, so "never-started" does not mean a failed join here.
        return [_postpone(finding) for finding in usual if finding.code != "never-started"]
    serving_ids = {cluster_ids.get(name) for name in state.serving}
    outside = [name for name, id in cluster_ids.items() if state.has_quorum and id not in serving_ids]
    other_data = (
        Finding("wrong-data", f"{name} has other data than the running cluster") for name in outside
    )
    return [*other_data, *_host_faults(cluster, state)]


def _postpone(finding: Finding) -> Finding:
    """Reword advice for after the unfinished run, as repairs are refused until then. Ending that run also turns auth on."""
    if finding.code == "auth-off":
        return replace(finding, fix=run("start").which("ends the unfinished task"))
    return replace(finding, label="", problem=f"after that: {finding.headline}")


def _host_faults(cluster: ClusterSpec, state: ClusterState) -> Iterator[Finding]:
    yield from (fault.finding for fault in diagnose(cluster, state) if fault.finding.code == "unreachable")
    for name, host in state.hosts.items():
        if hidden := hidden_data(host):
            yield hidden.on(name)
        elif blockers := obstacles(host):
            finding = blockers[0].of(name, " would not start: ")
            yield _postpone(finding) if finding.has(Trait.MENDED_BY_DEPLOY) else finding
