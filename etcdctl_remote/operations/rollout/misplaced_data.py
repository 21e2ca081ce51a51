"""Members whose data is not where the inventory has it: moved by hand, sent elsewhere, or that was changed. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from dataclasses import replace

from ...desired.host.hostspec import UNIT_PATH
from ...desired.inventory.model import ClusterSpec
from ...observed.data_location import other_data_dir
from ...observed.data_loss import lacking
from ...observed.state import ClusterState, Data, HostState
from ...plan.step import Plan
from .desired_state import DesiredState
from .first_start import idle


def misplaced(want: DesiredState, now: ClusterState) -> dict[str, str]:
    """Say of each host what keeps a deploy from its data: at a new place it would be a member without."""
    later = deferred(want, now)
    return {
        name: what
        for name in now.hosts
        if name not in later and (what := _misplaced(want.cluster, now, name))
    }


def deferred(want: DesiredState, now: ClusterState) -> dict[str, str]:
    """Say of members that have gone on elsewhere what is to follow, while others are down: etcd adds nobody meanwhile."""
    if not want.defer_replacements:
        return {}
    found = {name: what for name, host in now.hosts.items() if (what := _elsewhere(want.cluster, now, host))}
    down = any(not host.serving for name, host in now.hosts.items() if name not in found)
    return found if down else {}


def retrying_elsewhere(now: ClusterState) -> tuple[str, ...]:
    """Name the members that systemd may be starting in a directory without their data.

    A try that is under way when the others come back would join from there, with its id and an empty log.
    Files that were put right by hand change nothing until systemd has reloaded them, and the try has ended.
    """
    return tuple(
        name
        for name, host in now.hosts.items()
        if not idle(host) and host.unit.active != "active"
        if host.astray or host.unit.needs_reload or other_data_dir(host)
    )


def without(todo: Plan, later: Mapping[str, str]) -> Plan:
    """Leave these as they are, and say so."""
    stages = (
        replace(stage, steps=tuple(step for step in stage.steps if step.host not in later))
        for stage in todo.stages
    )
    notes = (f"{name} stays as it is for now: {what}" for name, what in later.items())
    return replace(todo, stages=tuple(each for each in stages if each.steps), notes=(*todo.notes, *notes))


def _misplaced(cluster: ClusterSpec, now: ClusterState, name: str) -> str | None:
    host = now.hosts[name]
    if Data.MEMBER not in (host.data, host.wal):
        return None
    if host.astray and host.astray.by:
        return lacking(host)
    return _elsewhere(cluster, now, host) or moved(cluster, host)


def _elsewhere(cluster: ClusterSpec, now: ClusterState, host: HostState) -> str:
    """Say of a member that has gone on where it was sent that it has to be replaced."""
    if Data.MEMBER not in (host.data, host.wal) or (host.astray and host.astray.by):
        return ""
    if host.serving and (place := other_data_dir(host)):
        return _gone_on(host, place)
    if at_home(cluster, host) or not _some_at_home(cluster, now):
        return ""
    return _gone_on(host, host.told.data if host.told else "")


def _gone_on(host: HostState, place: str) -> str:
    """A copy of the data from before would have forgotten what was acknowledged since."""
    return (
        f"etcd was sent to {place}, and has gone on there, so what lies elsewhere is too old for it: "
        f"`replace-node --name {host.node}` has it join anew, where the inventory has its data"
    )


def _some_at_home(cluster: ClusterSpec, now: ClusterState) -> bool:
    """Whether others serve from where the inventory says: then that is right, and one of them can be replaced."""
    return any(host.serving and at_home(cluster, host) for host in now.hosts.values())


def at_home(cluster: ClusterSpec, host: HostState) -> bool:
    """Whether the installed etcd has its data and its log where the inventory says."""
    paths, told = cluster.paths, host.told
    return told is None or (told.data, told.wal) == (paths.data, paths.wal or "")


def moved(cluster: ClusterSpec, host: HostState, *, links: bool = False) -> str | None:
    """Say what the installed etcd has elsewhere than the inventory; with `links` those in `paths.bin` too."""
    found = list(_differences(cluster, host, links=links))
    kept = "put back in the inventory what is there; a cluster keeps it until its `destroy`"
    return f"{', '.join(found)}: {kept}" if found else None


def _differences(cluster: ClusterSpec, host: HostState, *, links: bool) -> Iterator[str]:
    if host.told is None:
        return
    paths, told, unit = cluster.paths, host.told, host.paths.get(UNIT_PATH)
    user = re.search(r"^User=(\S+)$", unit.text or "", re.M) if unit else None
    place = host.paths.get(told.data)
    if place and place.owner == cluster.user:
        user = None  # whose the data is counts: a unit that somebody edited is put right
    differences = [
        ("paths.data", told.data, paths.data),
        ("paths.wal", told.wal, paths.wal or ""),
        ("paths.config", told.config, paths.config),
        ("user", user[1] if user else cluster.user, cluster.user),
    ]
    if links:
        differences.append(("paths.bin", told.etcdctl.removesuffix("/etcdctl"), paths.bin))
    yield from (f"{key} is {is_ or 'not set'} there" for key, is_, wanted in differences if is_ != wanted)
