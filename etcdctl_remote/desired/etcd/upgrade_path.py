"""By which releases a cluster gets from what it runs to another: pure.

etcd goes one minor line at a time, and some lines can only be entered from a patch that is new enough.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from ...errors import Refused, UsageError
from ..inventory.model import Version
from . import versions

FLOORS: dict[str, tuple[str, str]] = {
    "3.5": (
        "3.5.32",
        "3.6 takes its members from where older patches kept them incompletely (#20793, #20967)",
    ),
    "3.6": ("3.6.11", "etcd's guide to 3.7 asks for it"),
}
"""Which patch every member must run before the next line is begun, and why."""
BY_HAND = "https://etcd.io/docs/v3.5/downgrades/downgrade_3_5/"
"""etcd's guide from 3.5 to 3.4."""


def asked_for(text: str) -> Version:
    """Read `--to` of an upgrade; UsageError on what is no release, or one of a line that we do not know.

    A patch may be newer than our table; whether there is one shows when it is fetched, before anything stops.
    """
    try:
        return versions.wanted(text)
    except ValueError as error:
        raise UsageError(f"--to: {error}", "`versions` lists the newest release of each line") from error


def line_of(text: str) -> Version:
    """Read `--to` of a downgrade, a line; the newest release of it. UsageError on anything else."""
    line = text.removeprefix("v")
    if line not in versions.lines():
        known = ", ".join(versions.lines())
        raise UsageError(f"--to {text}: no such line is known", f"expected one of {known}")
    return versions.newest(line)


def upward(running: Mapping[str, Version], target: Version, *, back: bool = False) -> tuple[Version, ...]:
    """List the releases that all members run one after the other, the target last; empty if they do.

    `running` is by node. A half-done upgrade, members on two releases, is gone on with. Refused
    where there is no way. `back` allows an older patch of the same line, and nothing newer.
    """
    low, high = min(running.values()), max(running.values())
    _refuse_unknown_lines(running)
    if target < high and (target.line != high.line or not back):
        raise Refused(
            f"{_members_on(running, high)} already: {target} is older; nothing was changed",
            f"`downgrade --to {target.line if target.line != high.line else target}`",
        )
    if back and target > high:
        raise Refused(
            f"{_members_on(running, high)}: going to {target} is `upgrade`", f"`upgrade --to {target}`"
        )
    if low == high == target:
        return ()
    lines = versions.lines()[versions.lines().index(low.line) : versions.lines().index(target.line) + 1]
    _refuse_too_far_apart(running, low, high)
    stops = [*_before_leaving(low, high, target)]
    stops += [
        max(versions.newest(line), high) if line == high.line else versions.newest(line)
        for line in lines[1:-1]
    ]
    return (*stops, target)


def stop_overs(running: Mapping[str, Version], stops: Sequence[Version]) -> dict[Version, str]:
    """Name the releases of a way that nobody asked for, and why each is needed."""
    left = min(running.values()).line
    return {stop: _needed(stop, left) for stop in stops[:-1]}


def _needed(stop: Version, left: str) -> str:
    if stop.line != left:
        return "etcd goes one minor line at a time"
    floor, why = FLOORS[left]
    return f"every member has to run {floor} or newer before the next line: {why}"


def _before_leaving(low: Version, high: Version, target: Version) -> tuple[Version, ...]:
    """Name the stop in the line that is left, if some member is too old for the next one."""
    if low.line == target.line or low.line not in FLOORS or low >= Version.parse(FLOORS[low.line][0]):
        return ()
    return (max(versions.newest(low.line), high),) if high.line == low.line else ()


def _refuse_unknown_lines(running: Mapping[str, Version]) -> None:
    strange = {
        node: f"runs etcd {version}, of a line that is not known here"
        for node, version in running.items()
        if version.line not in versions.lines()
    }
    if strange:
        known = f"known lines: {', '.join(versions.lines())}"
        raise Refused("not every member runs a release that is known; nothing was changed", known, strange)


def _refuse_too_far_apart(running: Mapping[str, Version], low: Version, high: Version) -> None:
    """Refuse members that no release fits any more."""
    lines = versions.lines()
    apart = lines.index(high.line) - lines.index(low.line)
    seen = {node: f"runs etcd {version}" for node, version in sorted(running.items())}
    if apart > 1:
        raise Refused(
            f"members are {apart} lines apart, and etcd takes one at a time; nothing was changed",
            f"put back by hand what was changed by hand: no member above {lines[lines.index(low.line) + 1]}",
            seen,
        )
    floor, why = FLOORS.get(low.line, ("0.0.0", ""))
    if apart == 1 and low < Version.parse(floor):
        raise Refused(
            f"somebody began {high.line} while a member runs {low}, which must run {floor} first; nothing was changed",
            f"{why}: put those on {high.line} back on {versions.newest(low.line)} by hand while the cluster still is "
            f"{low.line}, then upgrade again",
            seen,
        )


def downward(running: Mapping[str, Version], target: Version) -> bool:
    """Whether there is anything to do to get to a line; Refused where there is no way."""
    _refuse_unknown_lines(running)
    lines = versions.lines()
    low, high = min(running.values()), max(running.values())
    apart = lines.index(high.line) - lines.index(target.line)
    if lines.index(low.line) < lines.index(target.line):
        raise Refused(
            f"{_members_on(running, low)}: going to {target.line} is `upgrade`", f"`upgrade --to {target}`"
        )
    if apart > 1:
        raise Refused(
            f"{_members_on(running, high)}, and etcd goes back one line at a time; nothing was changed",
            f"`downgrade --to {lines[lines.index(high.line) - 1]}` first",
        )
    if apart == 1 and low.line != target.line:
        _refuse_3_4(target)
    return apart == 1


def back_to(running: Mapping[str, Version], newest: Version) -> Version:
    """Return the release by which a cluster goes back to a line: what members still run of it, else the newest known."""
    return max((version for version in running.values() if version.line == newest.line), default=newest)


def _refuse_3_4(target: Version) -> None:
    """Refuse a line to which we take no cluster back."""
    if target.line == "3.4":
        raise Refused(
            "going back from 3.5 to 3.4 is not supported here: no etcdctl can begin it; nothing was changed",
            "stay on 3.5; etcd's own way is by hand, 3.4.32 or newer with --next-cluster-version-compatible; its danger "
            f"is etcd's auth, which 3.5 logs in another format: that has to be off before ({BY_HAND})",
        )


def _members_on(running: Mapping[str, Version], version: Version) -> str:
    return f"{', '.join(sorted(n for n, runs in running.items() if runs == version))} runs etcd {version}"
