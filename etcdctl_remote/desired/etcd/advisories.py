"""Which of etcd's known bugs and vulnerabilities concern a version or a cluster. Pure."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from ..inventory.model import Version
from .advisory_table import ADVISORIES, HIDDEN, KILLED, Advisory


def cost(version: Version) -> str:
    """Say why a version should be avoided, as a warning before a change to it; empty if it is fine."""
    bad = [f"{each.what} ({each.name})" for each in ADVISORIES if each.avoid and each.hits(version)]
    return f"etcd {version} should be avoided: {'; '.join(bad)}" if bad else ""


def has(name: str, version: Version) -> bool:
    """Whether a version has the problem of that name."""
    return any(each.name == name and each.hits(version) for each in ADVISORIES)


def hides_status(version: Version) -> bool:
    """Whether a version denies `endpoint status` to users without the root role when auth is enabled."""
    return has(HIDDEN, version)


def diverges_when_killed(version: Version) -> bool:
    """Whether a member of this version may diverge if it is killed during a defragmentation."""
    return has(KILLED, version)


def known(version: Version) -> tuple[str, ...]:
    """List the other known problems of a version and their fixes, one line each, security first."""
    hits = [each for each in ADVISORIES if each.hits(version) and not each.avoid]
    return tuple(
        f"known issue in etcd {version}: {each.what} ({each.name}{_fixed_in(each.nearest_fix(version))})"
        for each in sorted(hits, key=lambda each: not each.security)
    )


def _fixed_in(release: str) -> str:
    return f", fixed in {release}" if release else ""


@dataclass(frozen=True)
class Hit:
    """An advisory that concerns a cluster."""

    advisory: Advisory
    nodes: tuple[str, ...]
    fixed: str
    """The nearest release without the problem; empty if there is none."""


def affecting(running: Mapping[str, Version]) -> tuple[Hit, ...]:
    """List the advisories that affect the running versions, with their nodes, security first."""
    found = []
    for advisory in sorted(ADVISORIES, key=lambda each: not each.security):
        if nodes := tuple(name for name, version in sorted(running.items()) if advisory.hits(version)):
            found.append(Hit(advisory, nodes, advisory.nearest_fix(min(running[name] for name in nodes))))
    return tuple(found)
