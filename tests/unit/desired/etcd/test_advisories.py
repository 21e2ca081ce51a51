"""The advisories about bad releases agree with the table of releases.

An *advisory* is a known bug or vulnerability of etcd. For each minor version it has a range (the first and the last
affected patch) and the first fixed patch. A *hit* is an advisory that affects the release of some node.
"""

import pytest

from etcdctl_remote.desired.etcd import advisories, advisory_table, versions
from etcdctl_remote.desired.etcd.advisory_table import ADVISORIES, Advisory
from etcdctl_remote.desired.inventory.model import Version


@pytest.mark.parametrize("advisory", ADVISORIES, ids=lambda each: each.name)
def test_advisory_ranges_and_fixed_versions_are_consistent(advisory: Advisory) -> None:
    for low, high in advisory.ranges:
        assert Version.parse(low).minor_version == Version.parse(high).minor_version
        assert Version.parse(low) <= Version.parse(high)
    for fixed in map(Version.parse, advisory.fixed):
        assert not advisory.affects(fixed)
        assert fixed <= versions.newest(fixed.minor_version)
    assert advisory.source
    # No minor version has two ranges.
    assert len({Version.parse(low).minor_version for low, _ in advisory.ranges}) == len(advisory.ranges)


def test_newest_supported_releases_have_every_security_fix() -> None:
    for minor in versions.FIRST_SAFE_PATCH:  # its keys are the maintained minor versions
        hits = advisories.find_hits({"n1": versions.newest(minor)})
        assert not [hit for hit in hits if hit.advisory.security and hit.advisory.fixed], minor


@pytest.mark.parametrize("release", ["3.4.45", "3.5.16", "3.5.30", "3.6.0"])
def test_no_advisory_of_flags_that_are_never_set(release: str) -> None:
    """We never set `listen-client-http-urls` or `force-new-cluster`, so advisories that need them do not apply."""
    names = {hit.advisory.name for hit in advisories.find_hits({"n1": Version.parse(release)})}
    assert names
    assert not names & {"GHSA-3wh4-j44w-pg92", "#20071", "#20896"}  # the advisories that need those flags


@pytest.mark.parametrize(
    # `name` is the advisory's: the number of etcd's thread about it, or a few words. The others list releases.
    ("name", "affected", "unaffected"),
    [
        (advisory_table.UNSYNCED_DEFRAG_BUG, "3.4.45 3.5.36 3.6.17 3.7.4", "3.5.37 3.6.18 3.7.5"),
        ("empty range_end", "3.4.45 3.5.36 3.6.17", "3.5.37 3.6.18 3.7.0"),
        ("auth under NOSPACE", "3.4.45 3.5.35", "3.5.36 3.6.0"),
        ("snapshot rename", "3.4.45 3.5.34 3.6.14 3.7.1", "3.5.35 3.6.15 3.7.2"),
        ("#17425", "3.4.30 3.5.12", "3.4.31 3.5.13 3.6.0"),
        ("#20615", "3.4.37 3.5.22 3.6.4", "3.4.38 3.5.23 3.6.5"),
        ("#17612", "3.4.30 3.5.12", "3.4.31 3.5.13 3.6.0"),
        ("#19249", "3.4.35 3.5.17", "3.4.36 3.5.18 3.6.0"),
        ("#20286", "3.4.37 3.5.21 3.6.1", "3.4.38 3.5.22 3.6.2"),
        ("#18842", "3.4.34 3.5.16", "3.4.35 3.5.17 3.6.0"),
        ("#21736", "3.4.45 3.5.30 3.6.11", "3.5.31 3.6.12 3.7.0"),
        ("#23079", "3.5.36 3.6.17 3.7.4", "3.4.45 3.5.37 3.6.18 3.7.5"),
        ("#22652", "3.5.35", "3.5.36 3.6.0"),
        ("#23150", "3.5.37 3.6.18 3.7.5", "3.5.38 3.6.19 3.7.6"),
        ("message order", "3.7.0 3.7.2", "3.6.18 3.7.3"),
        (advisory_table.OLD_LOG_CRASH_BUG, "3.7.0 3.7.3", "3.6.18 3.7.4"),
    ],
)
def test_advisory_matches_exactly_the_affected_releases(name: str, affected: str, unaffected: str) -> None:
    releases = [*affected.split(), *unaffected.split()]
    with_problem = [each for each in releases if advisories.has_problem(name, Version.parse(each))]
    assert with_problem == affected.split()


def test_advisory_names_affected_nodes_and_the_nearest_fix() -> None:
    hits = advisories.find_hits({"n1": Version(3, 5, 16), "n2": Version(3, 5, 37)})
    by_name = {hit.advisory.name: hit for hit in hits}
    assert by_name["#20650"].nodes == ("n1",)
    assert by_name["#20650"].nearest_fix == "3.5.23"
    assert by_name["#18667"].nodes == ("n1", "n2")
    assert by_name["#18667"].nearest_fix == "3.7.0"
    assert hits[0].advisory.security, "security advisories come first"

    hits_of_3_4 = advisories.find_hits({"n": Version(3, 4, 45)})
    (end_of_life,) = [hit for hit in hits_of_3_4 if hit.advisory.name == "end of life"]
    assert end_of_life.nearest_fix == "3.5.37"
