"""The upgrade path between every pair of releases, also from every half-done upgrade.

A *line* is a minor version, such as "3.5". A *stop* is a release on the path, and a *hop* leads from one to the next.

A line's *floor* is the patch that every member must run before the cluster moves on to the next line.
"""

from dataclasses import replace
from itertools import product

import pytest

from etcdctl_remote.desired.etcd import versions
from etcdctl_remote.desired.inventory.model import Version
from etcdctl_remote.errors import Refused, UsageError
from etcdctl_remote.features.releases import upgrade_path

RELEASES = [  # every patch of every line
    replace(versions.newest(line), patch=patch)
    for line in versions.minor_versions()
    for patch in range(versions.newest(line).patch + 1)
]
# All triples of releases would be too many, so a sample is used. It has patches on both sides of each floor.
PATCHES = {"3.4": (0, 23, 45), "3.5": (0, 16, 31, 32, 33), "3.6": (0, 10, 11, 14), "3.7": (0, 1)}
SAMPLE = [Version.parse(f"{line}.{patch}") for line, patches in PATCHES.items() for patch in patches]


def minor_index(version: Version) -> int:
    return versions.minor_versions().index(version.minor_version)


def hops(start: Version, stops: tuple[Version, ...]) -> list[tuple[Version, Version]]:
    """Pair each stop with the release before it: (start, first stop), (first stop, second stop), and so on."""
    return list(zip((start, *stops), stops, strict=False))


def is_allowed_hop(old: Version, new: Version) -> bool:
    """Whether etcd's upgrade guides allow this hop."""
    if new <= old or minor_index(new) - minor_index(old) > 1:
        return False
    if old.minor_version == new.minor_version:
        return True
    oldest_to_enter = {"3.6": Version(3, 5, 32), "3.7": Version(3, 6, 11)}
    return new.minor_version not in oldest_to_enter or old >= oldest_to_enter[new.minor_version]


@pytest.mark.parametrize("target", RELEASES, ids=str)
def test_every_version_pair_gets_a_valid_minimal_upgrade_path(target: Version) -> None:
    for start in RELEASES:
        if start > target:
            with pytest.raises(Refused):
                upgrade_path.find_upgrade_path({"n1": start, "n2": start}, target)
            continue
        stops = upgrade_path.find_upgrade_path({"n1": start, "n2": start}, target)
        assert (stops == ()) is (start == target)
        assert not stops or stops[-1] == target
        assert all(is_allowed_hop(*hop) for hop in hops(start, stops))
        assert all(stop == versions.newest(stop.minor_version) for stop in stops[:-1])

        # The path has one stop for each line, and one more if the start is too old a patch to leave its line.
        lines_ahead = minor_index(target) - minor_index(start)
        if lines_ahead:
            floor = versions.FLOORS.get(start.minor_version)  # (release, reason), or None
            is_too_old = bool(floor and start < Version.parse(floor[0]))
            assert len(stops) == lines_ahead + int(is_too_old)
        else:
            assert len(stops) == int(start != target)


def test_half_done_upgrade_is_continued_or_refused_with_a_reason() -> None:
    """n1 still runs the release `low`, and the other members already run `high`."""
    for low, high, target in product(SAMPLE, repeat=3):
        if not low < high:
            continue
        running = {"n1": low, "n2": high, "n3": high}
        too_far_apart = minor_index(high) - minor_index(low) > 1
        began_forbidden_hop = low.minor_version != high.minor_version and not is_allowed_hop(low, high)
        if target < high or too_far_apart or began_forbidden_hop:
            with pytest.raises(Refused):
                upgrade_path.find_upgrade_path(running, target)
            continue
        stops = upgrade_path.find_upgrade_path(running, target)
        assert stops[-1] == target
        for start in (low, high):
            assert all(stop >= start for stop in stops)
            # A member may be at a stop already.
            real_hops = [(old, new) for old, new in hops(start, stops) if old != new]
            assert all(is_allowed_hop(*hop) for hop in real_hops), (low, high, stops)


def test_each_intermediate_version_has_a_reason() -> None:
    running = {"n1": Version(3, 5, 30)}
    reasons = upgrade_path.intermediates(running, upgrade_path.find_upgrade_path(running, Version(3, 7, 5)))
    assert [str(stop) for stop in reasons] == ["3.5.37", "3.6.18"]
    assert reasons[Version(3, 5, 37)].startswith(
        "every member must run 3.5.32 or newer before the next minor version: older patches"
    )
    assert reasons[Version(3, 6, 18)] == "etcd upgrades one minor version at a time"


def test_path_from_debian_releases_uses_the_newest_patch_of_each_line() -> None:
    """Debian ships 3.4.23 and 3.5.16. A line that all members can leave at once gets no stop."""
    newest = tuple(map(versions.newest, ("3.5", "3.6", "3.7")))
    assert upgrade_path.find_upgrade_path({"n1": Version(3, 4, 23)}, newest[-1]) == newest
    assert upgrade_path.find_upgrade_path({"n1": Version(3, 5, 16)}, newest[-1]) == newest
    assert (
        upgrade_path.find_upgrade_path({"n1": Version(3, 5, 37), "n2": Version(3, 6, 18)}, newest[-1])
        == newest[1:]
    )
    assert upgrade_path.find_upgrade_path({"n1": Version(3, 6, 10)}, newest[-1]) == newest[1:]


@pytest.mark.parametrize("text", ["3.8.0", "3.6", "newest", "3.6.18-rc.1", ""])
def test_unknown_target_release_is_a_usage_error(text: str) -> None:
    with pytest.raises(UsageError, match="--to"):
        upgrade_path.parse_upgrade_target(text)


def test_patch_newer_than_the_release_table_is_accepted() -> None:
    new = replace(versions.newest("3.6"), patch=99)
    assert upgrade_path.parse_upgrade_target("3.6.99") == new
    assert upgrade_path.find_upgrade_path({"n1": versions.newest("3.6")}, new) == (new,)
    assert upgrade_path.find_upgrade_path({"n1": Version(3, 5, 16)}, new) == (versions.newest("3.5"), new)
    assert upgrade_path.find_upgrade_path({"n1": new}, versions.newest("3.7")) == (versions.newest("3.7"),)


@pytest.mark.parametrize("text", ["3.3", "3.6.18", "4", "", "3.8"])
def test_invalid_downgrade_target_is_a_usage_error(text: str) -> None:
    with pytest.raises(UsageError, match="--to"):
        upgrade_path.parse_downgrade_target(text)


@pytest.mark.parametrize(
    # `expected` is the text of the refusal, or else whether any member has to be downgraded.
    ("running", "line", "expected"),
    [
        ("3.7.5 3.7.5", "3.6", True),
        ("3.7.5 3.6.18", "3.6", True),
        ("3.6.18 3.6.18", "3.6", False),
        ("3.6.18 3.5.37", "3.5", True),
        ("3.7.5 3.7.5", "3.5", "one minor version at a time"),
        ("3.5.37 3.5.37", "3.4", "from 3.5 to 3.4 is not supported"),
        ("3.5.37 3.5.37", "3.6", "is an upgrade"),
    ],
)
def test_downgrade_goes_one_line_at_a_time_and_never_to_3_4(
    running: str, line: str, expected: bool | str
) -> None:
    nodes = {f"n{i}": Version.parse(text) for i, text in enumerate(running.split())}
    if isinstance(expected, bool):
        assert upgrade_path.check_downgrade(nodes, versions.newest(line)) is expected
        return
    with pytest.raises(Refused, match=expected):
        upgrade_path.check_downgrade(nodes, versions.newest(line))


def test_downgrade_to_an_old_patch_takes_two_steps_unless_a_member_still_runs_it():
    """3.5.16 is below the floor of 3.5, so it is too old to run beside 3.6."""
    old = Version.parse("3.5.16")
    new = Version.parse("3.6.18")
    with pytest.raises(Refused, match=r"`downgrade --to 3\.5`, then `downgrade --to 3\.5\.16`"):
        upgrade_path.check_downgrade({"n1": new}, old)
    assert upgrade_path.check_downgrade({"n1": new, "n2": old}, old)
