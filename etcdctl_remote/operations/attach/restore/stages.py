"""The stages of a restore in place that need no snapshot. Each can be run again. Pure."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from dataclasses import replace
from datetime import UTC, datetime

from ....observed.state import ClusterState, quorum
from ....plan import conditions
from ....plan.permit import stopping
from ....plan.step import Gate, Stage
from ....plan.steps.api_server import StartApiServer, StopApiServer
from ....plan.steps.node import Remove, StartEtcd, StopEtcd
from ....plan.steps.restore import PREPARED, Places, PutBack, SwapData
from ...deploy.start_stop import DEADLINE
from ...rollout.restore_state import stamp_of
from . import record
from .hosts import RestoreHosts
from .record import RestoreRun


def stop(hosts: RestoreHosts, gate: Gate | None = None) -> Iterator[Stage]:
    """Members that are down are stopped too, because their runner would try them again. `gate` guards the first stop."""
    if api_servers := tuple(StopApiServer(name) for name, host in hosts.nodes.items() if host.api_server):
        yield Stage("Stop the API servers", api_servers, gate)
    steps = tuple(StopEtcd(name, replaced=True, runner=host.runner) for name, host in hosts.nodes.items())
    yield Stage(
        "Stop all members", steps, gate=replace(stopping(hosts.now), also=None if api_servers else gate)
    )
    yield _waiting("Wait until no member runs", conditions.none_runs(hosts.nodes))


def switch(hosts: RestoreHosts, run: RestoreRun, unswapped: Collection[str]) -> Iterator[Stage]:
    """Only a quorum is awaited: one member that fails must not keep all API servers down."""
    if steps := tuple(SwapData(name, _places(hosts, name, run, "unused")) for name in unswapped):
        yield Stage("Switch to the new data", steps, gate=conditions.none_runs(hosts.nodes))
    yield start(hosts, hosts.nodes)
    yield _waiting("Wait for a quorum", serving(run.cluster_id, quorum(len(hosts.nodes))))
    yield from start_api_servers(hosts)


def put_back(hosts: RestoreHosts, run: RestoreRun, nodes: Collection[str]) -> Stage:
    """Rename back what this run has moved aside."""
    steps = tuple(PutBack(name, _places(hosts, name, run, "undone")) for name in nodes)
    return Stage("Move the previous data back", steps, gate=conditions.none_runs(hosts.nodes))


def start(hosts: RestoreHosts, nodes: Collection[str]) -> Stage:
    """A member that runs is left alone."""
    return Stage(
        "Start the members", tuple(StartEtcd(name, runner=hosts.nodes[name].runner) for name in nodes)
    )


def start_api_servers(hosts: RestoreHosts) -> Iterator[Stage]:
    """Yield no stage without Kubernetes."""
    if steps := tuple(StartApiServer(name) for name, host in hosts.nodes.items() if host.api_server):
        yield Stage("Start the API servers", steps)


def open_record(hosts: RestoreHosts, run: RestoreRun) -> Stage:
    """It comes first: without it, an undo of this run would undo an earlier one."""
    steps = (record.writing(hosts.cluster, name, run, "unfinished") for name in hosts.nodes)
    return Stage("Record that the task has started", tuple(steps))


def close_record(hosts: RestoreHosts, run: RestoreRun) -> tuple[Stage, ...]:
    """Make this run the last one."""
    steps = (record.writing(hosts.cluster, name, run, "last") for name in hosts.nodes)
    return Stage("Record that the task has finished", tuple(steps)), clean_up(hosts, with_record=True)


def clean_up(hosts: RestoreHosts, *, with_record: bool) -> Stage:
    """Remove our copy of etcd, prepared data that was not used, and then the record of the unfinished run."""
    more = [record.path_of(hosts.cluster, "unfinished")] if with_record else []
    steps = (
        Remove(
            name,
            "remove this task's working files",
            (hosts.cluster.releases, f"{host.member.data}/{PREPARED}", *more),
        )
        for name, host in hosts.nodes.items()
    )
    return Stage("Clean up", tuple(steps))


def holding(now: ClusterState, cluster_id: int) -> set[str]:
    """Name the hosts whose log is of this cluster."""
    return {name for name, host in now.hosts.items() if host.marker and host.marker.cluster_id == cluster_id}


def serving(cluster_id: int, count: int) -> Gate:
    """So many members serve in this cluster. One that denies us is ready too: its data may have other passwords."""

    def gate(now: ClusterState) -> str | None:
        ready = holding(now, cluster_id) & {*now.serving, *now.denied}
        if len(ready) >= count:
            return None
        others = sorted({*now.hosts, *now.unreachable} - ready)
        return (
            conditions.all_serve(others)(now) or f"the data on {', '.join(others)} is not the new cluster's"
        )

    return gate


def _waiting(title: str, gate: Gate) -> Stage:
    """A stage with steps gives up on a host without a process after some seconds, but kubelet takes longer."""
    return Stage(title, (), until=gate, deadline=DEADLINE)


def _places(hosts: RestoreHosts, node: str, run: RestoreRun, suffix: str) -> Places:
    return Places(
        hosts.nodes[node].member.data,
        "",
        "",
        run.stamp,
        f"{run.stamp}-{suffix}-{stamp_of(datetime.now(UTC))}",
    )
