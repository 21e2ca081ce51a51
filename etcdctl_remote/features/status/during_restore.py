"""What `status` advises besides finishing a restore, a recovery or an undo. Pure."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from typing import cast

from ...desired.inventory.model import ClusterSpec
from ...engine.rollout.restore_state import mixed_cluster_ids
from ...observed.diagnosis.faults import diagnose
from ...observed.diagnosis.finding import Layer, StatusFinding, seen_findings
from ...observed.diagnosis.start_obstacles import obstacles
from ...observed.host.disk import hidden_data
from ...observed.state import ClusterState
from ...values.codes import Coded, with_code_of

AUTH_OFF = (
    "etcd's auth is off although the inventory has `auth: true`, so every client can read and change all keys"
)


def advise_during_restore(
    cluster: ClusterSpec, state: ClusterState, usual: list[StatusFinding]
) -> list[StatusFinding]:
    """Report every fault that the unfinished run does not explain.

    That run explains stopped members, and missing or mixed data. The `usual` advice for those would start members with the
    wrong data, so it applies only once the members serve as one cluster. Until then, only the hosts are judged.
    """
    cluster_ids = mixed_cluster_ids(cluster, state)  # by host; empty if all have the same
    if state.has_quorum and not cluster_ids:
        # A rebuild lists every member before its first start, so "never-started" does not mean a failed join here.
        relevant = (finding for finding in usual if finding.advice.code != "never-started")
        return [replace(finding, advice=_postpone(finding.advice)) for finding in relevant]
    serving_ids = {cluster_ids.get(name) for name in state.serving}
    outside = [name for name, id in cluster_ids.items() if state.has_quorum and id not in serving_ids]
    other_data = (Coded("wrong-data", f"{name} has other data than the running cluster") for name in outside)
    return seen_findings(Layer.MEMBER, (*other_data, *_host_faults(cluster, state)))


def _postpone(advice: Coded) -> Coded:
    """Reword advice for after the unfinished run, as repairs are refused until then. Ending that run also turns auth on."""
    if advice.code == "auth-off":
        return Coded("auth-off", f"{AUTH_OFF}: run `start`, which ends the unfinished task")
    return cast(Coded, with_code_of(advice, f"after that: {advice}"))


def _host_faults(cluster: ClusterSpec, state: ClusterState) -> Iterator[Coded]:
    yield from (fault.advice for fault in diagnose(cluster, state) if fault.advice.code == "unreachable")
    for name, host in state.hosts.items():
        if fix := hidden_data(host):
            yield Coded("disk-unmounted", f"{name}: {fix}")
        elif blockers := obstacles(host):
            advice = Coded("needs-repair", f"{name} would not start: {blockers[0]}")
            yield _postpone(advice) if blockers[0].fixed_by_deploy else advice
