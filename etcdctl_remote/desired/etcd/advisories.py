"""Known-bad releases and security holes: which releases, what breaks, fixed where, says who. Data, pure.

Only what a cluster run by this tool can meet: `listen-client-http-urls`, with which etcd ignores lists of revoked
certificates (GHSA-3wh4-j44w-pg92), and `force-new-cluster` are never set for its members. Numbers with `#` are
threads of etcd-io/etcd.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from ..inventory.model import Version

NEVER = "3.4.99"
"""Upper end where a line never got the fix."""
HIDDEN = "#21815"
"""What hides from this tool how members fare, where etcd's auth is on."""

KILLED = "#14685"
"""What lets members part that are killed while they are defragmented."""


@dataclass(frozen=True)
class Advisory:
    """One problem of some releases."""

    name: str
    """A CVE, a GHSA, or the thread that has it."""
    what: str
    ranges: tuple[tuple[str, str], ...]
    """First and last bad patch, a pair a line."""
    fixed: tuple[str, ...]
    """First good patch of each line that has one."""
    source: str
    security: bool = False
    avoid: bool = False
    """Whether an inventory that wants such a release is warned of it by name."""

    def hits(self, version: Version) -> bool:
        """Whether this release has the problem."""
        return any(Version.parse(low) <= version <= Version.parse(high) for low, high in self.ranges)

    def way_out(self, version: Version) -> str:
        """Name the nearest release without the problem; empty if there is none."""
        later = [Version.parse(text) for text in self.fixed if Version.parse(text) > version]
        same = [found for found in later if found.line == version.line]
        return str(min(same or later)) if later else ""


def _bug(name: str, what: str, ranges: str, fixed: str, source: str = "", *, avoid: bool = False) -> Advisory:
    return Advisory(
        name, what, _ranges(ranges), tuple(fixed.split()), source or f"etcd-io/etcd {name}", avoid=avoid
    )


def _hole(name: str, what: str, ranges: str, fixed: str, source: str = "") -> Advisory:
    said = source or "its security advisory; etcd changelogs"
    return Advisory(name, what, _ranges(ranges), tuple(fixed.split()), said, security=True)


def _ranges(text: str) -> tuple[tuple[str, str], ...]:
    pairs = (part.split("-") for part in text.split())
    return tuple((pair[0], pair[-1]) for pair in pairs)


ADVISORIES: tuple[Advisory, ...] = (
    _bug("#13766", "data can become inconsistent in a crash under load", "3.5.0-3.5.2", "3.5.4", avoid=True),
    _bug("#13946", "panics at start with authentication on", "3.5.3", "3.5.4", avoid=True),
    _bug(
        "#14370",
        "acknowledged writes of a one-node cluster can be lost in a crash",
        "3.4.0-3.4.20 3.5.0-3.5.4",
        "3.4.21 3.5.5",
        avoid=True,
    ),
    _bug(
        KILLED,
        "revisions can diverge when killed during a defragmentation",
        "3.5.0-3.5.5",
        "3.5.6",
        avoid=True,
    ),
    _bug(
        "#14571",
        "data can diverge where authentication is on and a member is added",
        "3.4.20-3.4.21 3.5.5",
        "3.4.22 3.5.6",
        "kubernetes #114064; etcd-io/etcd #14571",
    ),
    _bug(
        "token fix",
        "the authentication token fix was wrong and was taken back",
        "3.4.22-3.4.24 3.5.6",
        "3.4.25 3.5.7",
        "CHANGELOG-3.4, CHANGELOG-3.5",
        avoid=True,
    ),
    _bug(
        "#17780",
        "the revision can go back after a crash during a compaction",
        "3.4.0-3.4.31 3.5.0-3.5.13",
        "3.4.32 3.5.14",
    ),
    _bug(
        "data dir 0700",
        "refuses a data directory that is not exactly 0700",
        "3.4.10-3.4.12",
        "3.4.13",
        "CHANGELOG-3.4",
    ),
    _bug(
        "#19557",
        "a promotion of a learner is not kept where 3.6 looks: it blocks or spoils an upgrade to 3.6",
        "3.5.1-3.5.19",
        "3.5.20",
    ),
    _bug(
        "#20793",
        "a promotion may still be kept incompletely after upgrades: it blocks or spoils one to 3.6",
        "3.5.20-3.5.23",
        "3.5.24",
    ),
    _bug("#20967", "removed members reappear in an upgrade to 3.6", "3.5.0-3.5.25", "3.5.26"),
    _bug(
        "#20650",
        "a snapshot applied during a defragmentation corrupts data",
        "3.4.0-3.4.37 3.5.0-3.5.22 3.6.0-3.6.4",
        "3.4.38 3.5.23 3.6.5",
        avoid=True,
    ),
    _bug("#20387", "a first start fails on replaying the promotion of a learner", "3.6.0-3.6.3", "3.6.4"),
    _bug("#20370", "the check for v2 content is wrong", "3.6.0-3.6.2", "3.6.3"),
    _bug("#21355", "takes much more memory with many watchers", "3.6.0-3.6.8", "3.6.9"),
    _bug(
        "#20418",
        "linearizable reads can be stale after a pause of the process or a change of leader",
        "3.4.20-3.4.41 3.5.0-3.5.27 3.6.0-3.6.8",
        "3.4.42 3.5.28 3.6.9",
    ),
    _bug(
        "member list",
        "users other than root cannot list members or alarms",
        "3.4.42 3.5.28 3.6.9",
        "3.4.43 3.5.29 3.6.10",
        "CHANGELOG-3.4 to 3.6",
        avoid=True,
    ),
    _bug(
        HIDDEN,
        "`endpoint status` needs the root role where authentication is on",
        f"3.4.42-{NEVER} 3.5.28-3.5.31 3.6.0-3.6.11",
        "3.5.32 3.6.12",
    ),
    _bug(
        "#21667",
        "no member can be added while one is down",
        f"3.4.0-{NEVER} 3.5.0-3.5.29 3.6.0-3.6.10",
        "3.5.30 3.6.11",
    ),
    _bug(
        "#18667",
        "members can diverge by a transaction that reads a compacted revision and writes",
        f"3.4.0-{NEVER} 3.5.0-3.5.99 3.6.0-3.6.99",
        "3.7.0",
    ),
    _bug(
        "end of life",
        "etcd 3.4 gets no more fixes",
        f"3.4.0-{NEVER}",
        "3.5.33",
        "CHANGELOG-3.4 (June 2026)",
    ),
    _hole(
        "CVE-2020-15106, -15112 to -15115, -15136",
        "holes of the audit of 2020",
        "3.4.0-3.4.9",
        "3.4.10",
        "golang/vulndb #2283, #2484, #2489, #2528; kubernetes/kubernetes#94141",
    ),
    _hole(
        "CVE-2021-28235",
        "a password shows in the debug log",
        "3.4.0-3.4.24 3.5.0-3.5.7",
        "3.4.25 3.5.8",
        "golang/vulndb #1771; changelogs of 3.4 and 3.5",
    ),
    _hole(
        "CVE-2023-32082",
        "key names can be read by way of leases without the right to",
        "3.4.0-3.4.25 3.5.0-3.5.8",
        "3.4.26 3.5.9",
    ),
    _hole(
        "CVE-2026-33413, CVE-2026-33343",
        "authentication can be gone around",
        "3.4.0-3.4.41 3.5.0-3.5.27 3.6.0-3.6.8",
        "3.4.42 3.5.28 3.6.9",
    ),
    _hole(
        "CVE-2026-33186",
        "a hole in grpc-go",
        "3.4.0-3.4.41 3.5.0-3.5.27 3.6.0-3.6.8",
        "3.4.42 3.5.28 3.6.9",
    ),
    _hole(
        "CVE-2026-44283",
        "previous values and leases can be read in nested transactions without the right to",
        "3.4.0-3.4.43 3.5.0-3.5.29 3.6.0-3.6.10",
        "3.4.44 3.5.30 3.6.11",
    ),
    _hole(
        "GHSA-xg4h-6gfc-h4m8",
        "a watch from a key on can see more than its role may",
        f"3.4.0-{NEVER} 3.5.0-3.5.32 3.6.0-3.6.13 3.7.0",
        "3.5.33 3.6.14 3.7.1",
    ),
    _hole(
        "CVE-2026-73500 (GHSA-6vch-q96h-7gc3)",
        "anybody who reaches a port can exhaust etcd by handshakes",
        f"3.4.0-{NEVER} 3.5.0-3.5.32 3.6.0-3.6.13 3.7.0",
        "3.5.33 3.6.14 3.7.1",
    ),
)


def cost(version: Version) -> str:
    """Say why a release is to be avoided, for whoever brings a cluster to it; empty if it is not."""
    bad = [f"{each.what} ({each.name})" for each in ADVISORIES if each.avoid and each.hits(version)]
    return f"etcd {version} is to be avoided: {'; '.join(bad)}" if bad else ""


def hides_status(version: Version) -> bool:
    """Whether a release denies `endpoint status` to whoever is no root user, once etcd's auth is on."""
    return any(each.name == HIDDEN and each.hits(version) for each in ADVISORIES)


def diverges_when_killed(version: Version) -> bool:
    """Whether a member of this release may part from the others if it is killed while it is defragmented."""
    return any(each.name == KILLED and each.hits(version) for each in ADVISORIES)


def known(version: Version) -> tuple[str, ...]:
    """Tell what else is known of a release, a line each, and where it is mended; security first."""
    hits = [each for each in ADVISORIES if each.hits(version) and not each.avoid]
    return tuple(
        f"known of etcd {version}: {each.what} ({each.name}{_mended(each.way_out(version))})"
        for each in sorted(hits, key=lambda each: not each.security)
    )


def _mended(release: str) -> str:
    return f", mended in {release}" if release else ""


@dataclass(frozen=True)
class Hit:
    """An advisory that concerns a cluster."""

    advisory: Advisory
    nodes: tuple[str, ...]
    fixed: str
    """The nearest release without the problem; empty if there is none."""


def affecting(running: Mapping[str, Version]) -> tuple[Hit, ...]:
    """List what concerns the releases that run, by node: security first."""
    found = []
    for advisory in sorted(ADVISORIES, key=lambda each: not each.security):
        if nodes := tuple(name for name, version in sorted(running.items()) if advisory.hits(version)):
            found.append(Hit(advisory, nodes, advisory.way_out(min(running[name] for name in nodes))))
    return tuple(found)
