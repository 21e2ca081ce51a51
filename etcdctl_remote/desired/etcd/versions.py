"""The known etcd versions: the minor versions or *lines* (such as 3.6), their newest patches, and the patches to avoid.

The table of flags (`flags.json`) covers exactly these minor versions. An unknown one may have dropped any
flag, so it is refused. A newer patch of a known one is accepted: etcd adds and removes flags in minor
versions, and hardly ever in a patch.
"""

import json
from functools import cache
from pathlib import Path
from typing import Any

from ..inventory.model import Version
from .advisory_table import ADVISORIES

FIRST_SAFE_PATCH: dict[str, str] = {"3.5": "3.5.37", "3.6": "3.6.18", "3.7": "3.7.1"}
"""The first patch of each maintained minor version without a known vulnerability."""
FLOORS: dict[str, tuple[str, str]] = {
    "3.5": (
        "3.5.32",
        "older patches may store the member list incompletely where 3.6 reads it (#20793, #20967)",
    ),
    "3.6": ("3.6.11", "etcd's upgrade guide for 3.7 requires it"),
}
"""The patch that every member must run before an upgrade to the next minor version, and why."""


@cache
def table() -> dict[str, Any]:
    text = Path(__file__).with_name("flags.json").read_text("utf-8")
    return dict(json.loads(text))


@cache
def minor_versions() -> tuple[str, ...]:
    """List the known minor versions, oldest first: 3.4, 3.5, …"""
    return tuple(sorted(table()["newest"], key=_numbers))


@cache
def newest(line: str | None = None) -> Version:
    """Return the newest known patch of a minor version, by default of the newest one."""
    return Version.parse(table()["newest"][line or minor_versions()[-1]])


def date() -> str:
    """Return the day on which the versions, flags and advisories were last compared with etcd's."""
    return str(table()["date"])


def is_listed(version: Version) -> bool:
    """Whether the table covers a version. Nothing is known about a newer one."""
    return version.minor_version in minor_versions() and version <= newest(version.minor_version)


def parse_known(text: str) -> Version:
    """Read the inventory's `version`; ValueError says what is wrong and what was expected."""
    newest_patches = ", ".join(str(newest(line)) for line in minor_versions())
    try:
        version = Version.parse(text)
    except ValueError:
        if text.removeprefix("v") in minor_versions():
            full = newest(text.removeprefix("v"))
            message = f'{text!r} has no patch number; expected a full version such as "{full}"'
        else:
            message = f"{text!r} is not a version number; expected X.Y.Z, for example {newest_patches}"
        raise ValueError(message) from None
    if version.minor_version not in minor_versions():
        raise ValueError(f"etcd {version.minor_version} is not known; expected one of {newest_patches}")
    return version


def next_minor(line: str) -> str | None:
    """Return the next minor version, if one is known."""
    following = [other for other in minor_versions() if _numbers(other) > _numbers(line)]
    return following[0] if following else None


def is_below_floor(version: Version) -> bool:
    """Whether a patch is too old to run beside the next minor version."""
    if version.minor_version not in FLOORS:
        return False
    floor, _ = FLOORS[version.minor_version]
    return version < Version.parse(floor)


@cache
def advice(version: Version) -> tuple[str, ...]:
    """List the reasons not to run this version, one sentence each; empty if there are none."""
    reasons = [
        f"etcd {version}: {advisory.what} ({advisory.name})"
        for advisory in ADVISORIES
        if advisory.avoid and advisory.affects(version)
    ]
    safe = FIRST_SAFE_PATCH.get(version.minor_version)
    if safe is None:
        reasons.append(
            f"etcd {version.minor_version} gets no more fixes; {newest(version.minor_version)} was its last version"
        )
    elif version < Version.parse(safe):
        reasons.append(f"etcd {version} has known vulnerabilities; use {safe} or newer")
    return tuple(reasons)


def _numbers(line: str) -> tuple[int, ...]:
    return tuple(int(part) for part in line.split("."))
