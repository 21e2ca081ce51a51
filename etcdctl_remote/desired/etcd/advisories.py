"""Which of etcd's known bugs and vulnerabilities concern a version or a cluster. Pure."""

from collections.abc import Mapping
from dataclasses import dataclass

from ..inventory.model import Version
from .advisory_table import ADVISORIES, HIDDEN_STATUS_BUG, KILLED_DEFRAG_BUG, Advisory


def why_avoid(version: Version) -> str:
    """Say why a version should be avoided, as a warning before a change to it; empty if it is fine."""
    reasons = [
        f"{advisory.what} ({advisory.name})"
        for advisory in ADVISORIES
        if advisory.avoid and advisory.affects(version)
    ]
    return f"etcd {version} should be avoided: {'; '.join(reasons)}" if reasons else ""


def has_problem(name: str, version: Version) -> bool:
    return any(advisory.name == name and advisory.affects(version) for advisory in ADVISORIES)


def hides_status(version: Version) -> bool:
    """Whether a version denies `endpoint status` to users without the root role when auth is enabled."""
    return has_problem(HIDDEN_STATUS_BUG, version)


def diverges_when_killed(version: Version) -> bool:
    """Whether a member of this version may diverge if it is killed during a defragmentation."""
    return has_problem(KILLED_DEFRAG_BUG, version)


def fixable(version: Version) -> list[Advisory]:
    """List a version's problems that some release has fixed. The others are no reason to choose another version."""
    return [advisory for advisory in ADVISORIES if advisory.affects(version) and advisory.fixed]


def known_issues(version: Version) -> tuple[str, ...]:
    """Describe a version's lesser problems (those not marked `avoid`), each with its fix. Vulnerabilities come first."""
    hits = [advisory for advisory in fixable(version) if not advisory.avoid]
    return tuple(
        f"known issue in etcd {version}: {advisory.what} ({advisory.name}{_fixed_in(advisory.nearest_fix(version))})"
        for advisory in sorted(hits, key=lambda advisory: not advisory.security)
    )


def _fixed_in(release: str) -> str:
    return f", fixed in {release}" if release else ""


@dataclass(frozen=True)
class Hit:
    """An advisory that concerns a cluster."""

    advisory: Advisory
    nodes: tuple[str, ...]
    nearest_fix: str  # the nearest release without the problem; empty if there is none


def find_hits(running: Mapping[str, Version]) -> tuple[Hit, ...]:
    """List the advisories that affect the running versions, with their nodes, security first."""
    hits = []
    for advisory in sorted(ADVISORIES, key=lambda advisory: not advisory.security):
        if nodes := tuple(name for name, version in sorted(running.items()) if advisory.affects(version)):
            oldest = min(running[name] for name in nodes)
            hits.append(Hit(advisory, nodes, advisory.nearest_fix(oldest)))
    return tuple(hits)
