"""Find members whose data is not where the inventory says, after a manual move or a changed unit or inventory. Pure."""

import re
from collections.abc import Mapping
from dataclasses import replace

from ....desired.inventory.model import ClusterSpec
from ....desired.layout import Layout
from ....local.installed import page
from ....observed.data.location import directory, other_data_dir
from ....observed.diagnosis.start_obstacles import missing_files
from ....observed.state import ClusterState, Data, HostState
from ....plan.step import Plan
from ..desired_state import DesiredState

MOVE_GUIDE = f'{page("docs/files.md")}, "Move the data to another disk"'
REVERT_ADVICE = f"change the inventory back to match the host. To move data, see {MOVE_GUIDE}"


def misplaced_data(desired: DesiredState, state: ClusterState) -> dict[str, str]:
    """Explain for each host why a deploy would separate the member from its data."""
    postponed = postponed_replacements(desired, state)
    return {
        name: reason
        for name in state.hosts
        if name not in postponed and (reason := _why_misplaced(desired.cluster, state, name))
    }


def postponed_replacements(desired: DesiredState, state: ClusterState) -> dict[str, str]:
    """Return the advice for members that need `replace-node`, if that must wait: etcd adds none while others are down."""
    if not desired.defer_replacements:
        return {}
    replacements = {
        name: reason
        for name, host in state.hosts.items()
        if (reason := _advise_replacement(desired.cluster, state, host))
    }
    others_down = any(
        not host.health.serves_reads for name, host in state.hosts.items() if name not in replacements
    )
    return replacements if others_down else {}


def retrying_elsewhere(state: ClusterState) -> tuple[str, ...]:
    """Name the members that systemd may be starting in a directory without their data.

    If such a start is in progress when the others come back, the member joins with its old id and an empty log.
    Fixing the files by hand changes nothing until systemd has reloaded them and that start has ended.
    """
    return tuple(
        name
        for name, host in state.hosts.items()
        if not host.unit.stopped and host.unit.active != "active"  # starting, or about to retry
        if host.wrong_dir or host.unit.needs_reload or other_data_dir(host)
    )


def without_postponed(plan: Plan, postponed: Mapping[str, str]) -> Plan:
    """Drop the steps for these hosts, and add a note for each."""
    stages = (
        replace(stage, steps=tuple(step for step in stage.steps if step.host not in postponed))
        for stage in plan.stages
    )
    notes = (f"{name} is skipped for now: {reason}" for name, reason in postponed.items())
    return replace(plan, stages=tuple(stage for stage in stages if stage.steps), notes=(*plan.notes, *notes))


def _why_misplaced(cluster: ClusterSpec, state: ClusterState, name: str) -> str | None:
    host = state.hosts[name]
    if Data.MEMBER not in (host.data, host.wal):
        return None
    if host.wrong_dir and host.wrong_dir.drop_in:  # a drop-in points etcd away from its data
        return str(missing_files(host))
    return _advise_replacement(cluster, state, host) or describe_changed_paths(cluster, host)


def _advise_replacement(cluster: ClusterSpec, state: ClusterState, host: HostState) -> str:
    """Advise replacing a member that has run with its data in another directory; empty for any other member."""
    misled_by_dropin = host.wrong_dir and host.wrong_dir.drop_in
    if Data.MEMBER not in (host.data, host.wal) or misled_by_dropin:
        return ""
    if host.health.serves_reads and (place := other_data_dir(host)):
        return _advise_outdated_data(host, place)
    if in_place(cluster, host) or not _some_in_place(cluster, state):
        return ""  # if no healthy member matches the inventory, the inventory may be what is wrong
    return f"{_advise_outdated_data(host, host.installed.data if host.installed else '')}. Or {REVERT_ADVICE}"


def _advise_outdated_data(host: HostState, place: str) -> str:
    """Say what to do about a member that has run with its data in `place`, outside the inventory's directories.

    The data in any other directory lacks acknowledged writes, so the member must not go back to that data.
    """
    problem = (
        f"etcd has been running with its data in {place}, so any data in other directories is out of date"
    )
    if host.members and len(host.members) == 1:
        return f"{problem}. No other member has that data: follow the advice of `status`"
    return (
        f"{problem}. Run `replace-node --name {host.node}` to add it as a new member "
        "that uses the inventory's directories"
    )


def _some_in_place(cluster: ClusterSpec, state: ClusterState) -> bool:
    """Whether a healthy member uses the inventory's directories. Then the inventory is right, and others are wrong."""
    return any(in_place(cluster, host) for host in state.serving.values())


def in_place(cluster: ClusterSpec, host: HostState) -> bool:
    """Whether the installed etcd has its data and its log where the inventory says."""
    paths = cluster.paths
    installed = host.installed
    return installed is None or (installed.data, installed.wal) == (paths.data, paths.wal or "")


def describe_changed_paths(cluster: ClusterSpec, host: HostState, *, links: bool = False) -> str | None:
    """Say which paths of the installed etcd differ from the inventory; with `links`, `paths.bin` too."""
    if host.installed is None:
        return None
    paths = cluster.paths
    installed = host.installed
    compared = [
        ("paths.data", installed.data, paths.data),
        ("paths.wal", installed.wal, paths.wal or ""),
        ("paths.config", installed.config, paths.config),
        ("user", _effective_user(cluster, host, installed.data), cluster.user),
    ]
    if links:  # `paths.bin` holds the symlinks to etcd's binaries
        compared.append(("paths.bin", installed.paths.bin, paths.bin))
    differences = [
        f"{key} is {on_host or 'not set'} on the host"
        for key, on_host, in_inventory in compared
        if on_host != in_inventory
    ]
    return f"{', '.join(differences)}: {REVERT_ADVICE}" if differences else None


def _effective_user(cluster: ClusterSpec, host: HostState, data: str) -> str:
    """Return the user in the host's unit, or the inventory's user if a deploy can switch to that one.

    A deploy can switch if the inventory's user already owns the data, which means that only the unit was edited. It can
    also switch if the unit's user is root, because it then changes the owner of the data.
    """
    unit = host.paths.get(Layout.UNIT)
    user_line = re.search(r"^User=(\S+)$", unit.text or "", re.M) if unit else None
    unit_user = user_line[1] if user_line else cluster.user
    folder = directory(host, data)
    owns_data = folder and folder.owner == cluster.user
    return cluster.user if owns_data or unit_user == "root" else unit_user
