"""Which release each member has, and what to do where it is another than the inventory wants. Pure."""

from __future__ import annotations

import re
from collections.abc import Collection

from ...desired.etcd import versions
from ...desired.inventory.model import Version
from ...observed.advice import together
from ...observed.state import ClusterState, Data, HostState
from ...plan import version_gates
from .desired_state import DesiredState


def other_release(want: DesiredState, now: ClusterState) -> dict[str, str]:
    """Another release, also one that was put there by hand: an older one cannot read what a newer one wrote."""
    link, wanted = f"{want.cluster.paths.bin}/etcd", str(want.cluster.version)
    odd = unreleased(want, now)
    members = {n: host for n, host in now.hosts.items() if host.data is Data.MEMBER and n not in odd}
    releases = {name: release_of(link, host) for name, host in members.items()}
    known = sorted({release for release in releases.values() if release})
    seen = {}
    for name, release in releases.items():
        if release == "":
            seen[name] = (
                f"{link} is no link of ours, and no etcd answers: see `{link} --version`, put that into the "
                "inventory, and move the file away; then deploy makes the link"
            )
        elif release not in (None, wanted):
            way = f"put {release} into the inventory, then {_task(release, wanted)}"
            if len(known) > 1:
                way = f"members have {' and '.join(known)}: {together([*map(Version.parse, known)], want.cluster.version)}"
            seen[name] = f"runs etcd {release}, the inventory wants {wanted}: {way}"
    return seen


def unlike_others(names: Collection[str], want: DesiredState, now: ClusterState) -> dict[str, str]:
    """A new member begins with a release of the oldest line that others run, also while they are on their way.

    etcd takes nobody below the version of the cluster, which is the lowest line of all members.
    """
    link = f"{want.cluster.paths.bin}/etcd"
    others = [host for name, host in now.hosts.items() if name not in names and host.serving]
    known = sorted({version for host in others if (version := version_of(link, host))})
    fit = [version for version in known if version.line == known[0].line]
    if not fit or want.cluster.version in fit:
        return {}
    seen = (
        f"members run etcd {' and '.join(map(str, known))}, the inventory wants {want.cluster.version}: put {fit[-1]} "
        "into the inventory, with which it can join, then run the task again"
    )
    return dict.fromkeys(names, seen)


def amid_downgrade(names: Collection[str], want: DesiredState, now: ClusterState) -> dict[str, str]:
    """During a downgrade etcd rejects a new member of the newer line, when the old member is removed already."""
    line = version_gates.line_of(version_gates.going_back(now))
    if line in ("", want.cluster.version.line):
        return {}
    seen = (
        f"a downgrade to {line} is under way, and etcd {want.cluster.version} cannot join: end it first by "
        f"`downgrade --to {line}`, or cancel it by `upgrade --to {want.cluster.version}`; before that, "
        "`remove-node` a member that is lost"
    )
    return dict.fromkeys(names, seen)


def unreleased(want: DesiredState, now: ClusterState) -> dict[str, str]:
    """Name members that run what is no release: a release candidate, or somebody's own build."""
    link = f"{want.cluster.paths.bin}/etcd"
    runs = {name: release_of(link, host) for name, host in now.hosts.items()}
    return {
        name: unreleased_advice(link, release)
        for name, release in runs.items()
        if release and version_of(link, now.hosts[name]) is None
    }


def unreleased_advice(link: str, odd: str) -> str:
    """Say what to do about a member that runs what is no release."""
    line = ".".join(odd.split(".")[:2])
    best = f"etcd {versions.newest(line)}" if line in versions.lines() else "a release of its line"
    return (
        f"runs etcd {odd}, which is no release X.Y.Z: put {best} in the place of {link} there by hand, and "
        "`sudo systemctl restart etcd`"
    )


def _task(runs: str, wanted: str) -> str:
    """Name the task that leads from one release to another."""
    there, here = Version.parse(wanted), Version.parse(runs)
    if there < here:
        return f"`downgrade --to {there if there.line == here.line else there.line}`"
    return f"`upgrade --to {wanted}`"


def version_of(link: str, host: HostState) -> Version | None:
    """Return the release of a member; None if nothing tells, or what it tells is no release X.Y.Z."""
    try:
        return Version.parse(release_of(link, host) or "")
    except ValueError:
        return None


def release_of(link: str, host: HostState) -> str | None:
    """Name the release of a member; None if nothing tells, empty if a file hides it.

    The answer comes first: a path says little of what was copied there, and nothing of a process that is emulated.
    """
    if host.endpoint and host.endpoint.version:
        return host.endpoint.version
    place = host.paths.get(link)
    for path in (host.unit.program, place and place.target):
        if found := re.fullmatch(r"/opt/etcd/v([0-9.]+)/etcd.*", path or ""):
            return found[1]
    return "" if place else None
