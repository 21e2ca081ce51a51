"""Find each member's version, and advise what to do if it differs from the inventory's. Pure."""

from collections.abc import Collection

from ....desired.etcd import versions
from ....desired.inventory.model import ClusterSpec, Version
from ....desired.layout import Layout
from ....observed.diagnosis.mixed_versions import advise_one_version, downgrade_target, line_of
from ....observed.state import ClusterState, Data, HostState
from ....values.codes import reports
from ..desired_state import DesiredState


def member_versions(cluster: ClusterSpec, state: ClusterState) -> dict[str, Version]:
    """Return the version of each member that has its data, where it is known."""
    members = (host for host in state.hosts.values() if host.data is Data.MEMBER)
    return {host.node: version for host in members if (version := version_of(cluster.paths.etcd, host))}


@reports("other-version")
def other_release(desired: DesiredState, state: ClusterState) -> dict[str, str]:
    """Find members with another version, even one installed by hand: an older etcd cannot read a newer one's data."""
    target = desired.cluster.version
    running = member_versions(desired.cluster, state)
    versions_in_use = sorted(set(running.values()))

    def advise(version: Version) -> str:
        if len(versions_in_use) > 1:
            return f"members run {' and '.join(map(str, versions_in_use))}; {advise_one_version(versions_in_use, target)}"
        return f"set version {version} in the inventory, then run {command_to_change(version, target)}"

    return {
        name: f"runs etcd {version}, but the inventory asks for {target}: {advise(version)}"
        for name, version in running.items()
        if version != target
    }


@reports("other-version")
def unknown_release(desired: DesiredState, state: ClusterState) -> dict[str, str]:
    """Find stopped members whose program someone else has installed."""
    link = desired.cluster.paths.etcd
    advice = (
        f"the version is unknown: etcd does not respond, and etcdctl-remote did not install {link}. Run "
        f"`{link} --version`, set that version in the inventory, and move the file away. The next deploy "
        "creates a link in its place"
    )
    members = (host for host in state.hosts.values() if host.data is Data.MEMBER)
    return {host.node: advice for host in members if host.paths.get(link) and not release_of(link, host)}


@reports("other-version")
def other_minor(names: Collection[str], desired: DesiredState, state: ClusterState) -> dict[str, str]:
    """Check that new members get a version that another member runs, from the oldest minor version in use.

    That holds even during an upgrade: the oldest minor version is the cluster's version, and etcd rejects members below it.
    """
    versions_in_use = _versions_of_others(desired.cluster, state, names)
    accepted = _accepted_versions(desired.cluster, state, names)
    if not accepted or desired.cluster.version in accepted:
        return {}
    reason = (
        f"members run etcd {' and '.join(map(str, versions_in_use))}, but the inventory asks for {desired.cluster.version}. "
        f"Set version {accepted[-1]} in the inventory so that the node can join, then run the task again"
    )
    return dict.fromkeys(names, reason)


def version_to_join(cluster: ClusterSpec, state: ClusterState, names: Collection[str]) -> Version:
    """Return the version for new members: the inventory's, unless an unfinished change has moved the members to others."""
    accepted = _accepted_versions(cluster, state, names)
    if not accepted or cluster.version in accepted or not is_installed(cluster.version, state):
        return cluster.version
    return accepted[-1]


def is_installed(version: Version, state: ClusterState) -> bool:
    return any(str(version) in host.releases for host in state.hosts.values())


def _accepted_versions(cluster: ClusterSpec, state: ClusterState, names: Collection[str]) -> list[Version]:
    """List the other members' versions within the oldest minor version; none during a downgrade, when no member can join."""
    if downgrade_target(state):
        return []
    in_use = _versions_of_others(cluster, state, names)  # sorted, the oldest first
    return [version for version in in_use if version.minor_version == in_use[0].minor_version]


def _versions_of_others(cluster: ClusterSpec, state: ClusterState, names: Collection[str]) -> list[Version]:
    others = [host for name, host in state.serving.items() if name not in names]
    return sorted({version for host in others if (version := version_of(cluster.paths.etcd, host))})


@reports("downgrade-unfinished")
def during_downgrade(names: Collection[str], desired: DesiredState, state: ClusterState) -> dict[str, str]:
    """Check that no member joins during a downgrade.

    etcd would reject it, also with the older version, but only after a replacement has removed the old member.
    """
    line = line_of(downgrade_target(state))  # a minor version
    if not line:
        return {}
    version = desired.cluster.version
    newest = max(_versions_of_others(desired.cluster, state, names=()), default=version)
    cause = f"etcd {version} cannot join while a downgrade to {line} is in progress"
    ending = f"the downgrade with `downgrade --to {line}`, or cancel it with `upgrade --to {newest}`"

    def advise(name: str) -> str:
        if name in state.hosts and state.hosts[name].data is Data.MEMBER:
            return f"Finish {ending}. If {name} is lost, run `remove-node --name {name}` before that"
        return (
            f"Run `remove-node --name {name}`. Then finish {ending}. "
            f"Then put {name} back into the inventory, and run `add-node --name {name}`"
        )

    return {name: f"{cause}. {advise(name)}" for name in names}


def unreleased_versions(desired: DesiredState, state: ClusterState) -> dict[str, str]:
    """Name members that run an unreleased version, such as a release candidate or a custom build."""
    link = desired.cluster.paths.etcd
    releases = {name: release_of(link, host) for name, host in state.hosts.items()}
    return {
        name: unreleased_advice(link, release)
        for name, release in releases.items()
        if release and version_of(link, state.hosts[name]) is None
    }


def unreleased_advice(link: str, release: str) -> str:
    """Advise what to do about a member that runs an unreleased version."""
    line = ".".join(release.split(".")[:2])  # the minor version: 3.6 for 3.6.0-rc.1
    best = (
        f"etcd {versions.newest(line)}"
        if line in versions.minor_versions()
        else "a released version of the same minor version"
    )
    return (
        f"runs etcd {release}, which is not a released version (X.Y.Z). On that host, replace {link} with {best} by hand, "
        "then run `sudo systemctl restart etcd`"
    )


def command_to_change(running: Version, target: Version) -> str:
    """Return the command that leads from one release to another."""
    if target < running:
        return f"`downgrade --to {target if target.minor_version == running.minor_version else target.minor_version}`"
    return f"`upgrade --to {target}`"


def version_of(link: str, host: HostState) -> Version | None:
    """Return a member's version; None if it is unknown or not of the form X.Y.Z."""
    try:
        return Version.parse(release_of(link, host))
    except ValueError:
        return None


def release_of(link: str, host: HostState) -> str:
    """Name a member's version; empty if it does not answer, and its binary is missing or not ours.

    The member's own answer comes first: a path does not prove what was copied there, and under an emulator the
    process has the emulator's path. `link` is our symlink to etcd.
    """
    if host.endpoint and host.endpoint.version:
        return host.endpoint.version
    link_state = host.paths.get(link)
    for path in (host.unit.program, link_state and link_state.target):
        if release := Layout.release_of(path or ""):
            return release
    return ""
