"""Clear unfinished first starts: no record in the log, and no marker. Pure.

Such a member acknowledged no write and gave no vote, so its files are moved aside and it starts again. systemd
restarts a failing unit every few seconds, so the unit is stopped first. Right before the move the host itself checks
that the log has no record, and that no etcd is running or about to run (`SetAside`).
"""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import replace

from ...desired.inventory.model import ClusterSpec
from ...observed.diagnosis.data_loss import data_paths
from ...observed.state import ClusterState, Data, HostState
from ...plan.permit import over
from ...plan.step import Gate, Stage
from ...plan.steps.node import SetAside, StopEtcd
from ..ownership import token_of


def idle(host: HostState) -> bool:
    """Whether systemd neither runs etcd nor is about to."""
    return host.unit.idle and not host.unit.running


def started_without_log(now: ClusterState) -> tuple[str, ...]:
    """Name the hosts of a cluster that never formed where etcd is started and has nothing in its log."""
    return tuple(
        name
        for name, host in now.hosts.items()
        if not idle(host) and host.data is not Data.MEMBER and host.installed is not None
    )


def failing(now: ClusterState, waiting: Collection[str]) -> tuple[str, ...]:
    """Name those of `waiting` that keep failing to start. A running one is left alone: it only needs a quorum."""
    hosts = {name: now.hosts[name] for name in waiting}
    return tuple(
        name
        for name, host in hosts.items()
        if not idle(host) and not host.unit.running and host.data is Data.NO_LOG
    )


def set_aside_stages(
    cluster: ClusterSpec, now: ClusterState, stopping: Collection[str], may_stop: Gate
) -> tuple[Stage, ...]:
    """Stop `stopping`, and move unfinished first starts aside there and on idle hosts."""
    names = [
        name
        for name, host in now.hosts.items()
        if name in stopping or (idle(host) and host.data is Data.NO_LOG)
    ]
    aside = tuple(
        SetAside(name, *(path for path, _ in data_paths(cluster, now.hosts[name]))) for name in names
    )
    stop = tuple(map(StopEtcd, stopping))
    return (
        Stage("Stop first starts that are stuck", stop, gate=over(stop, also=may_stop)),
        Stage("Move the files of unfinished first starts aside", aside),
    )


def still_unformed(later: ClusterState) -> str | None:
    return "the members have elected a leader since the plan was made" if later.formed else None


def as_stopped(now: ClusterState, nodes: Collection[str]) -> ClusterState:
    """Return the state as if `nodes` were stopped, for planning the later stages."""
    hosts = {
        name: replace(host, unit=replace(host.unit, active="inactive", sub="dead", pid=0, digest=None))
        if name in nodes
        else host
        for name, host in now.hosts.items()
    }
    return replace(now, hosts=hosts)


def is_own(before: HostState, after: HostState, token: str) -> bool:
    """Whether new files in a data directory come from the first start of this cluster's etcd."""
    return token_of(after) == token and (after.unit.running or not idle(before))
