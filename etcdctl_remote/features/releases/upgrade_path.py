"""The versions that a cluster must run on its way to another version. Pure.

etcd changes one minor version at a time, and some upgrades must start from a recent patch, the *floor*.
`running` always maps each node to the version that it runs.
"""

from collections.abc import Mapping, Sequence

from ...desired.etcd import versions
from ...desired.etcd.versions import FLOORS, is_below_floor
from ...desired.inventory.model import Version
from ...engine.rollout.checks.release import command_to_change
from ...errors import Refused, UsageError

MANUAL_DOWNGRADE_GUIDE = "https://etcd.io/docs/v3.5/downgrades/downgrade_3_5/"  # from 3.5 to 3.4


def parse_upgrade_target(text: str) -> Version:
    """Read `--to` of an upgrade; UsageError unless it is a full version of a known minor version.

    The patch may be newer than our table. If it does not exist, the download fails before any member stops.
    """
    try:
        return versions.parse_known(text)
    except ValueError as error:
        hint = "`versions` lists the newest patch of each minor version"
        raise UsageError(f"--to: {error}", hint) from error


def parse_downgrade_target(text: str) -> Version:
    """Read `--to` of a downgrade, a minor version, and return its newest patch. UsageError on anything else."""
    minor = text.removeprefix("v")
    if minor not in versions.minor_versions():
        known_minors = ", ".join(versions.minor_versions())
        raise UsageError(f"--to {text}: unknown minor version", f"expected one of {known_minors}")
    return versions.newest(minor)


def find_upgrade_path(
    running: Mapping[str, Version], target: Version, *, back: bool = False
) -> tuple[Version, ...]:
    """List the versions that all members must run in turn, the target last; empty if they all run the target.

    A half-done upgrade, with members on two versions, is continued. Raises Refused if there is no path.
    `back` is for `downgrade`: the target may then be an older patch of the same minor version, and must not be newer.
    """
    lowest = min(running.values())
    highest = max(running.values())
    _refuse_unknown_minors(running)
    same_minor = target.minor_version == highest.minor_version
    if target < highest and not (back and same_minor):
        raise Refused.unchanged(
            f"{_members_on(running, highest)}, and {target} is older",
            f"run {command_to_change(highest, target)}",
        )
    if back and target > highest:
        raise Refused(
            f"{_members_on(running, highest)}, so going to {target} is an upgrade",
            f"run `upgrade --to {target}`",
        )
    if lowest == highest == target:
        return ()
    minors = versions.minor_versions()
    minors_between = minors[minors.index(lowest.minor_version) + 1 : minors.index(target.minor_version)]
    _refuse_too_far_apart(running, lowest, highest)
    stops = [*_required_patch(lowest, highest, target)]  # the versions to run before the target
    for minor in minors_between:
        newest_patch = versions.newest(minor)
        # A member may already run a patch that is newer than our table.
        stops.append(max(newest_patch, highest) if minor == highest.minor_version else newest_patch)
    return (*stops, target)


def intermediates(running: Mapping[str, Version], stops: Sequence[Version]) -> dict[Version, str]:
    """Say why each version of a path from `find_upgrade_path`, except its target, is needed."""
    first_minor = min(running.values()).minor_version
    return {stop: _why_needed(stop, first_minor) for stop in stops[:-1]}


def _why_needed(stop: Version, first_minor: str) -> str:
    if stop.minor_version != first_minor:
        return "etcd upgrades one minor version at a time"
    floor, why = FLOORS[first_minor]
    return f"every member must run {floor} or newer before the next minor version: {why}"


def _required_patch(lowest: Version, highest: Version, target: Version) -> tuple[Version, ...]:
    """Return the patch to run first if the oldest member is below its floor and must change its minor version; else ()."""
    if lowest.minor_version == target.minor_version or not is_below_floor(lowest):
        return ()
    return (max(versions.newest(lowest.minor_version), highest),)


def _refuse_unknown_minors(running: Mapping[str, Version]) -> None:
    unknown = {
        node: f"runs etcd {version}, a minor version that etcdctl-remote does not know"
        for node, version in running.items()
        if version.minor_version not in versions.minor_versions()
    }
    if unknown:
        hint = f"known minor versions: {', '.join(versions.minor_versions())}"
        raise Refused.unchanged("not every member runs a known etcd version", hint, unknown)


def _refuse_too_far_apart(running: Mapping[str, Version], lowest: Version, highest: Version) -> None:
    """Refuse a mix of versions from which no upgrade is safe."""
    minors = versions.minor_versions()
    distance = minors.index(highest.minor_version) - minors.index(lowest.minor_version)
    by_node = {node: f"runs etcd {version}" for node, version in sorted(running.items())}
    if distance > 1:
        newest_allowed = minors[minors.index(lowest.minor_version) + 1]
        raise Refused.unchanged(
            f"the members are {distance} minor versions apart, but etcd allows only one",
            f"undo the manual version change by hand, so that no member is newer than {newest_allowed}",
            by_node,
        )
    if distance == 1 and is_below_floor(lowest):
        floor, why = FLOORS[lowest.minor_version]
        raise Refused.unchanged(
            f"an upgrade to {highest.minor_version} was started too early: a member runs {lowest} and must run {floor} "
            "first",
            f"{why}. While the cluster version is still {lowest.minor_version}, roll the members on "
            f"{highest.minor_version} back to {versions.newest(lowest.minor_version)} by hand, then upgrade again",
            by_node,
        )


def check_downgrade(running: Mapping[str, Version], target: Version) -> bool:
    """Return whether any member runs a newer minor version than `target`; Refused if the downgrade is not possible."""
    _refuse_unknown_minors(running)
    minors = versions.minor_versions()
    lowest = min(running.values())
    highest = max(running.values())
    distance = minors.index(highest.minor_version) - minors.index(target.minor_version)
    if minors.index(lowest.minor_version) < minors.index(target.minor_version):
        raise Refused(
            f"{_members_on(running, lowest)}, so going to {target.minor_version} is an upgrade",
            f"run `upgrade --to {target}`",
        )
    if distance > 1:
        raise Refused.unchanged(
            f"{_members_on(running, highest)}, and etcd downgrades one minor version at a time",
            f"run `downgrade --to {minors[minors.index(highest.minor_version) - 1]}` first",
        )
    has_begun = lowest.minor_version == target.minor_version  # some member is already downgraded
    if distance == 1 and not has_begun and target.minor_version == "3.4":
        raise Refused.unchanged(
            "a downgrade from 3.5 to 3.4 is not supported, because etcdctl cannot start one",
            "stay on 3.5, or follow etcd's manual procedure, which needs 3.4.32 or newer with "
            "--next-cluster-version-compatible. Disable etcd's authentication before you do: 3.5 logs it in another "
            f"format ({MANUAL_DOWNGRADE_GUIDE})",
        )
    # A target below the floor is allowed only if a member already runs it.
    if distance == 1 and is_below_floor(target) and target not in running.values():
        raise Refused.unchanged(
            f"{_members_on(running, highest)}, and {target} is too old to run beside it",
            f"run `downgrade --to {target.minor_version}`, then `downgrade --to {target}`",
        )
    return distance == 1


def downgrade_patch(running: Mapping[str, Version], newest: Version) -> Version:
    """Return the patch to downgrade to: the one of `newest`'s minor version that members already run, or else `newest`."""
    return max(
        (version for version in running.values() if version.minor_version == newest.minor_version),
        default=newest,
    )


def _members_on(running: Mapping[str, Version], version: Version) -> str:
    names = sorted(name for name, runs in running.items() if runs == version)
    return f"{', '.join(names)} {'runs' if len(names) == 1 else 'run'} etcd {version}"
