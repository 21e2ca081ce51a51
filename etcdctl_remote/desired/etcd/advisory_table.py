"""Known bugs and vulnerabilities of etcd: the affected versions, the effect, the fix and the source. Pure data.

Lists only what can affect a cluster that this tool runs. For example, GHSA-3wh4-j44w-pg92 is left out: it needs the flag
`listen-client-http-urls`, which our members never get, just like `force-new-cluster`. Numbers with `#` are threads in
etcd-io/etcd. Each row of `ADVISORIES` has: name, effect, affected ranges, first fixed patches, and optionally a source.
"""

from dataclasses import dataclass

from ..inventory.model import Version

END_OF_3_4 = "3.4.99"  # ends a range if 3.4 never got the fix
# The names of the advisories that other code asks about:
HIDDEN_STATUS_BUG = "#21815"
KILLED_DEFRAG_BUG = "#14685"
UNSYNCED_DEFRAG_BUG = "defrag rename"
OLD_LOG_CRASH_BUG = "3.5 log entries"


@dataclass(frozen=True)
class Advisory:
    """One problem of some releases."""

    name: str
    """A CVE, a GHSA, the thread that describes it, or else a few words."""
    what: str  # the effect, as it is shown to the operator
    ranges: tuple[tuple[str, str], ...]
    """The first and the last affected patch, one pair for each minor version."""
    fixed: tuple[str, ...]
    """The first fixed patch of each minor version that has one."""
    source: str
    security: bool = False
    avoid: bool = False
    """Whether an inventory that asks for an affected version gets a warning that names this problem."""

    def affects(self, version: Version) -> bool:
        return any(Version.parse(low) <= version <= Version.parse(high) for low, high in self.ranges)

    def nearest_fix(self, version: Version) -> str:
        """Name the next release with the fix, if possible of the same minor version; empty if there is none."""
        later = [Version.parse(text) for text in self.fixed if Version.parse(text) > version]
        same_minor = [fix for fix in later if fix.minor_version == version.minor_version]
        return str(min(same_minor or later)) if later else ""


def _bug(name: str, what: str, ranges: str, fixed: str, source: str = "", *, avoid: bool = False) -> Advisory:
    return Advisory(
        name, what, _ranges(ranges), tuple(fixed.split()), source or f"etcd-io/etcd {name}", avoid=avoid
    )


def _vuln(name: str, what: str, ranges: str, fixed: str, source: str = "") -> Advisory:
    reference = source or "etcd's security advisory; etcd changelogs"
    return Advisory(name, what, _ranges(ranges), tuple(fixed.split()), reference, security=True)


def _ranges(text: str) -> tuple[tuple[str, str], ...]:
    """Read ranges such as `3.4.0-3.4.20 3.5.3` as pairs of the first and the last version."""
    pairs = (part.split("-") for part in text.split())
    return tuple((pair[0], pair[-1]) for pair in pairs)


ADVISORIES: tuple[Advisory, ...] = (
    _bug("#13766", "data can become inconsistent in a crash under load", "3.5.0-3.5.2", "3.5.4", avoid=True),
    _bug("#13946", "etcd panics at start if authentication is enabled", "3.5.3", "3.5.4", avoid=True),
    _bug(
        "#14370",
        "acknowledged writes of a one-node cluster can be lost in a crash",
        "3.4.0-3.4.20 3.5.0-3.5.4",
        "3.4.21 3.5.5",
        avoid=True,
    ),
    _bug(
        KILLED_DEFRAG_BUG,
        "revisions can diverge if a member is killed during a defragmentation",
        "3.5.0-3.5.5",
        "3.5.6",
        avoid=True,
    ),
    _bug(
        "#14571",
        "data can diverge if a member is added while authentication is enabled",
        "3.4.20-3.4.21 3.5.5",
        "3.4.22 3.5.6",
        "kubernetes #114064; etcd-io/etcd #14571",
    ),
    _bug(
        "token fix",
        "contains a faulty fix for authentication tokens, which was later reverted",
        "3.4.22-3.4.24 3.5.6",
        "3.4.25 3.5.7",
        "CHANGELOG-3.4, CHANGELOG-3.5",
        avoid=True,
    ),
    _bug(
        "#17780",
        "the revision can decrease after a crash during a compaction",
        "3.4.0-3.4.31 3.5.0-3.5.13",
        "3.4.32 3.5.14",
    ),
    _bug(
        "data dir 0700",
        "etcd refuses a data directory unless its mode is exactly 0700",
        "3.4.10-3.4.12",
        "3.4.13",
        "CHANGELOG-3.4",
    ),
    _bug(
        "#19557",
        "a learner's promotion is not stored where 3.6 reads it, which blocks or breaks an upgrade to 3.6",
        "3.5.1-3.5.19",
        "3.5.20",
    ),
    _bug(
        "#20793",
        "a learner's promotion may still be stored incompletely after upgrades, which blocks or breaks an upgrade to 3.6",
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
    _bug("#20387", "a first start fails when it replays a learner's promotion", "3.6.0-3.6.3", "3.6.4"),
    _bug("#20370", "the check for v2 content is wrong", "3.6.0-3.6.2", "3.6.3"),
    _bug("#21355", "etcd uses much more memory with many watchers", "3.6.0-3.6.8", "3.6.9"),
    _bug(
        "#20418",
        "linearizable reads can be stale after a process pause or a leader change",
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
        HIDDEN_STATUS_BUG,
        "`endpoint status` needs the root role if authentication is enabled",
        f"3.4.42-{END_OF_3_4} 3.5.28-3.5.31 3.6.0-3.6.11",
        "3.5.32 3.6.12",
    ),
    _bug(
        "#21667",
        "no member can be added while one is down",
        f"3.4.0-{END_OF_3_4} 3.5.0-3.5.29 3.6.0-3.6.10",
        "3.5.30 3.6.11",
    ),
    _bug(
        "#18667",
        "members can diverge if a transaction reads a compacted revision and also writes",
        f"3.4.0-{END_OF_3_4} 3.5.0-3.5.99 3.6.0-3.6.99",
        "3.7.0",
    ),
    _bug(
        "snapshot rename",
        "a snapshot received from the leader can be lost in a crash of the host, and the member may then not start",
        f"3.4.0-{END_OF_3_4} 3.5.0-3.5.34 3.6.0-3.6.14 3.7.0-3.7.1",
        "3.5.35 3.6.15 3.7.2",
        "etcd's source, SaveDBFrom",
    ),
    _bug(
        "message order",
        "each batch of raft messages is sent in reverse order",
        "3.7.0-3.7.2",
        "3.7.3",
        "etcd's source, processMessages",
    ),
    _bug(
        OLD_LOG_CRASH_BUG,
        "etcd crashes at start if its log still has entries of 3.5; etcdctl-remote avoids this when it changes the version",
        "3.7.0-3.7.3",
        "3.7.4",
        "etcd's source, legacyv2",
    ),
    _bug(
        UNSYNCED_DEFRAG_BUG,
        "a crash of the host after a defragmentation can bring back the old database; `defrag` syncs the directory, "
        "but etcdctl does not",
        f"3.4.0-{END_OF_3_4} 3.5.0-3.5.36 3.6.0-3.6.17 3.7.0-3.7.4",
        "3.5.37 3.6.18 3.7.5",
        "etcd's source, fsyncDBDir",
    ),
    _bug(
        "#17425",
        "a former leader can revoke leases that are in use",
        "3.4.0-3.4.30 3.5.0-3.5.12",
        "3.4.31 3.5.13",
    ),
    _bug(
        "#20615",
        "a renewal can succeed although the lease is revoked",
        "3.4.0-3.4.37 3.5.0-3.5.22 3.6.0-3.6.4",
        "3.4.38 3.5.23 3.6.5",
    ),
    _bug(
        "#17612", "a watch can lose events after a compaction", "3.4.0-3.4.30 3.5.0-3.5.12", "3.4.31 3.5.13"
    ),
    _bug(
        "#19249",
        "a watch that starts at the revision of a compaction misses a deletion",
        "3.4.0-3.4.35 3.5.0-3.5.17",
        "3.4.36 3.5.18",
    ),
    _bug(
        "#20286",
        "a watch from a future revision can get older events",
        "3.4.0-3.4.37 3.5.0-3.5.21 3.6.0-3.6.1",
        "3.4.38 3.5.22 3.6.2",
    ),
    _bug(
        "#18842", "etcd panics after a failed defragmentation", "3.4.0-3.4.34 3.5.0-3.5.16", "3.4.35 3.5.17"
    ),
    _bug(
        "#21736",
        "`etcdctl member update` promotes a learner",
        f"3.4.0-{END_OF_3_4} 3.5.0-3.5.30 3.6.0-3.6.11",
        "3.5.31 3.6.12",
    ),
    _bug(
        "#23079",
        "the timeouts of connections between members are not applied",
        "3.5.0-3.5.36 3.6.0-3.6.17 3.7.0-3.7.4",
        "3.5.37 3.6.18 3.7.5",
    ),
    _bug("#22652", "a leader that has removed itself gives stale reads", "3.5.0-3.5.35", "3.5.36"),
    _bug(
        "end of life",
        "etcd 3.4 gets no more fixes",
        f"3.4.0-{END_OF_3_4}",
        "3.5.37",
        "CHANGELOG-3.4 (June 2026)",
    ),
    _vuln(
        "CVE-2020-15106, -15112 to -15115, -15136",
        "vulnerabilities found in the 2020 security audit",
        "3.4.0-3.4.9",
        "3.4.10",
        "golang/vulndb #2283, #2484, #2489, #2528; kubernetes/kubernetes#94141",
    ),
    _vuln(
        "CVE-2021-28235",
        "a password appears in the debug log",
        "3.4.0-3.4.24 3.5.0-3.5.7",
        "3.4.25 3.5.8",
        "golang/vulndb #1771; changelogs of 3.4 and 3.5",
    ),
    _vuln(
        "CVE-2023-32082",
        "key names can be read through leases without permission",
        "3.4.0-3.4.25 3.5.0-3.5.8",
        "3.4.26 3.5.9",
    ),
    _vuln(
        "CVE-2026-33413, CVE-2026-33343",
        "authentication can be bypassed",
        "3.4.0-3.4.41 3.5.0-3.5.27 3.6.0-3.6.8",
        "3.4.42 3.5.28 3.6.9",
    ),
    _vuln(
        "CVE-2026-33186",
        "a vulnerability in grpc-go",
        "3.4.0-3.4.41 3.5.0-3.5.27 3.6.0-3.6.8",
        "3.4.42 3.5.28 3.6.9",
    ),
    _vuln(
        "CVE-2026-44283",
        "nested transactions can read previous values and leases without permission",
        "3.4.0-3.4.43 3.5.0-3.5.29 3.6.0-3.6.10",
        "3.4.44 3.5.30 3.6.11",
    ),
    _vuln(
        "GHSA-xg4h-6gfc-h4m8",
        "a watch on all keys from a given key onward can see more than its role allows",
        f"3.4.0-{END_OF_3_4} 3.5.0-3.5.32 3.6.0-3.6.13 3.7.0",
        "3.5.33 3.6.14 3.7.1",
    ),
    _vuln(
        "CVE-2026-73500 (GHSA-6vch-q96h-7gc3)",
        "any client that can reach a port can exhaust etcd's resources with handshakes",
        f"3.4.0-{END_OF_3_4} 3.5.0-3.5.32 3.6.0-3.6.13 3.7.0",
        "3.5.33 3.6.14 3.7.1",
    ),
    _vuln(
        "auth under NOSPACE",
        "once a NOSPACE alarm is raised, deletes and changes to users and roles need no permission",
        f"3.4.0-{END_OF_3_4} 3.5.0-3.5.35",
        "3.5.36",
        "etcd's source, newApplierV3Capped",
    ),
    # 3.7.5 has the same change, but the decoder of 3.7 already takes an empty field for an absent one.
    _vuln(
        "empty range_end",
        "a request with an empty range_end needs permission for one key, but reads or deletes all keys from there on",
        f"3.4.0-{END_OF_3_4} 3.5.0-3.5.36 3.6.0-3.6.17",
        "3.5.37 3.6.18",
        "etcd's source, mkGteRange",
    ),
    _vuln(
        "#23150",
        "with auth, a client whose certificate has no common name can act as the user that the server's certificate names",
        "3.5.0-3.5.37 3.6.0-3.6.18 3.7.0-3.7.5",
        "",
        "etcd-io/etcd #23150 to #23152",
    ),
)
