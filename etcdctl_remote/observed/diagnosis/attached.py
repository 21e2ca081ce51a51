"""What helps a member that we do not manage. The advice names its owner's commands, never our installation. Pure."""

from __future__ import annotations

import shlex
from collections.abc import Iterator, Mapping, Sequence

from ...desired.inventory.model import ClusterSpec
from ...values.codes import Coded
from ..health import StatusRow
from ..host.disk import few_inodes, full
from ..member.matching import name_argument
from ..state import ClusterState, Data, HostState
from .log_patterns import Topic

Found = Iterator[tuple[StatusRow, Coded]]

OWNER = "the tool that installed the cluster"
QUORUM = (
    "bring back a majority of the voters. Meanwhile `backup` saves what the hosts have. If a majority is lost for good, "
    "run `recover`"
)


def advise_settings(settings: Mapping[str, object], *, managed: bool) -> str:
    """Say how etcd gets these settings: from the inventory, or from its owner."""
    if managed:
        listed = ", ".join(f"{name}: {value}" for name, value in settings.items())
        return f"set `settings: {{{listed}}}` in the inventory and run `deploy`"
    return f"give etcd {' and '.join(f'--{name}={value}' for name, value in settings.items())}, with {OWNER}"


def membership(cluster: ClusterSpec, now: ClusterState, seen: Sequence[StatusRow]) -> Found:
    """Find where the member list has what no healthy voter runs."""
    for row in seen:
        name = row.node or name_argument(cluster, now, row.id or 0)
        remove = f"run `remove-node --name {name}`"
        if row.role == "unstarted":
            said = f"{name} was added but never started. If its join has failed, {remove}"
            yield row, Coded("never-started", said)
        elif row.node is None:
            fix = f"Add it under `nodes`; if it is lost for good, {remove}"
            yield row, Coded("not-in-inventory", f"{row.error}. {fix}")
        elif row.role == "not a member":
            fix = f"keep its data, which may have writes that the others lack. If it was removed on purpose, {remove}"
            yield row, Coded("not-a-member", f"{name} is in the inventory but not in the member list: {fix}")
        elif row.role == "learner":
            fix = f"finish its join with {OWNER}"
            yield row, Coded("learner", f"{name} is a learner, and does not vote: {fix}")


def down(cluster: ClusterSpec, now: ClusterState, seen: Sequence[StatusRow]) -> Found:
    """Find the members that are unreachable or unhealthy, or have lost their data."""
    for row in seen:
        if row.role == "outside":
            said = f"{row.node} is outside the cluster: {row.error}"
            yield row, Coded("first-identity", f"{said}. {now.hints[row.name]}")
        elif row.role == "unreachable":
            gone = (
                f"if it is lost for good, run `remove-node --name {row.node}`"
                if now.has_quorum and row.id
                else ""
            )
            parts = (f"the state of {row.node} is unknown: {row.error}", now.hints.get(row.name), gone)
            yield row, Coded("unreachable", "; ".join(filter(None, parts)))
        elif row.node and row.role not in ("not a member", "unstarted"):
            host = now.hosts[row.node]
            if advice := _lost_data(now, host) or _unhealthy(now, host, row):
                yield row, advice


def risks(cluster: ClusterSpec, now: ClusterState, seen: Sequence[StatusRow]) -> Found:
    """Find the members that are healthy, but will not stay so."""
    for row in seen:
        if host := now.serving.get(row.name):
            if warning := few_inodes(host):
                yield row, Coded("few-inodes", warning)
            if host.unit.enabled == "disabled":
                fix = f"run `sudo systemctl enable {now.installed[row.name].runner}` there"
                yield row, Coded("unit-disabled", f"{row.name} would not start after a reboot: {fix}")


def _lost_data(now: ClusterState, host: HostState) -> Coded | None:
    name, data = host.node, now.installed[host.node].data
    replace = f"run `remove-node --name {name}`, and add it again with {OWNER}"
    if not now.has_quorum:
        replace = "bring back the quorum first"
    if host.failure and host.failure.kind is Topic.DATA and not full(host):
        return Coded(
            "data-lost",
            f"{name} cannot use its data. Keep the files, and {replace}. Cause: {host.failure.seen}",
        )
    # The files of a stopped container cannot be seen unless they are in a volume.
    if host.data in (Data.MEMBER, Data.UNKNOWN) or data.startswith("/proc/"):
        return None
    if host.health.ok:
        return Coded(
            "data-lost",
            f"{name} still runs, but {data} no longer has its data. Run `backup`; do not restart it",
        )
    fix = f"Do not start it empty. If its disk is not mounted, mount it; otherwise {replace}"
    return Coded("data-lost", f"{name} has no member's data in {data}. {fix}")


def _unhealthy(now: ClusterState, host: HostState, row: StatusRow) -> Coded | None:
    if host.health.ok or host.denied:
        return None
    name, config = host.node, now.installed[host.node]
    logs = f"`logs --node {name}`"
    cause = f". Cause: {host.failure.seen}" if host.failure else ""
    if host.unit.frozen == "signal":
        return Coded("frozen", f"{name} was stopped by a signal: run `sudo kill -CONT {host.unit.pid}` there")
    if full(host):
        fix = (
            f"free some space (see `df -h {shlex.quote(config.data)}` there), but delete none of etcd's files"
        )
        return Coded("needs-repair", f"the disk of {name} is full: {fix}")
    if host.unit.running:
        return Coded("unhealthy", f"{name} is running but unhealthy: {row.error}. See {logs}{cause}")
    start = config.runner.advise_start(name)
    if host.failure and host.failure.kind is not Topic.PEERS:
        return Coded(
            "unhealthy", f"{name} is down. See {logs} and {config.runner}. Once that is fixed, {start}{cause}"
        )
    return Coded("unhealthy", f"{name} is down: {start}")
