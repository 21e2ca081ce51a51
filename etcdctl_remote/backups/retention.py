"""Which backups stay, and why. Pure.

Of each hour, day, week and month (UTC) that has any, one stays: the newest that was drilled, or else the newest. If
the cluster was made anew meanwhile, with another id, that goes for what was before and after, each.

What claims to be taken in the future counts for none of that, and stays.

Whoever may write into a store can lay any number of newer ones there. So where it is known who made some of them, the
policy is applied to those alone as well, and what either keeps stays: no other takes the place of one of ours.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime

from ..desired.inventory.model import KeepSpec
from .manifest import Manifest
from .order import newest_first

PERIODS = {"hourly": "%Y-%m-%d %H", "daily": "%Y-%m-%d", "weekly": "%G-%V", "monthly": "%Y-%m"}
"""What tells one period of each kind from another."""
NEWEST, DRILLED, CERTIFICATES = "newest", "newest drilled", "newest certificates"
ALWAYS = frozenset({NEWEST, DRILLED, CERTIFICATES})
"""What a backup stays for whatever the policy says."""


@dataclass(frozen=True)
class Verdict:
    """What becomes of one backup."""

    manifest: Manifest
    why: tuple[str, ...]
    """What it stays for; empty: it goes."""
    ahead: str = ""
    """Why nobody knows how old it is; empty if that is known."""


def judge(
    manifests: Iterable[Manifest],
    keep: KeepSpec,
    now: datetime,
    strange: Collection[str] = (),
    made: Sequence[str] = (),
) -> tuple[Verdict, ...]:
    """Judge the backups of one cluster in one store, the newest first; of the `strange` nobody knows who made them.

    Where dates and revisions disagree, what either of them keeps stays; not where it is known how they were `made`.

    Whatever the policy says, the newest stays, the newest that was drilled, and the newest with certificates beside it:
    they may be the last copy of the CAs' keys.
    """
    everything = sorted(manifests, key=lambda each: (each.taken_at, each.name), reverse=True)
    ahead = [Verdict(each, ("its age is not known",), why) for each in everything if (why := each.ahead(now))]
    known = everything[len(ahead) :]
    found, other = (newest_first(known, strange, made, by_revision=by) for by in (False, True))
    kept = [*_staying(found, keep, strange), *(_staying(other, keep, strange) if other != found else ())]
    judged = (
        Verdict(each, tuple(why for why in kept[0] if any(each in one[why] for one in kept)))
        for each in found
    )
    return (*ahead, *judged)


def _staying(
    found: list[Manifest], keep: KeepSpec, strange: Collection[str]
) -> Iterator[dict[str, list[Manifest]]]:
    """List what stays of all of them, then what stays of ours."""
    yield _kept(found, keep)
    ours = [each for each in found if each.name not in strange]
    of_ours = _kept(ours, keep)
    # Until one of ours has certificates, any of the others may have the last: they all stay.
    last = next((at for at, each in enumerate(found, 1) if each.pki and each in ours), len(found))
    of_ours[CERTIFICATES] = [each for each in found[:last] if each.pki] if strange else []
    yield of_ours


def _kept(found: list[Manifest], keep: KeepSpec) -> dict[str, list[Manifest]]:
    """List what stays, by the reason why."""
    return {
        NEWEST: found[:1],
        DRILLED: [each for each in found if each.drilled][:1],
        CERTIFICATES: [each for each in found if each.pki][:1],
        "last": found[: keep.last],
        **{period: list(_of_each(period, found, getattr(keep, period))) for period in PERIODS},
    }


def _of_each(period: str, newest_first: list[Manifest], count: int) -> Iterator[Manifest]:
    """Choose from each of so many periods."""
    periods: dict[str, dict[int, list[Manifest]]] = {}
    for each in newest_first:
        name = f"{each.taken_at.astimezone(UTC):{PERIODS[period]}}"
        periods.setdefault(name, {}).setdefault(each.cluster_id, []).append(each)
    for clusters in list(periods.values())[:count]:
        for own in clusters.values():
            yield next((each for each in own if each.drilled), own[0])
