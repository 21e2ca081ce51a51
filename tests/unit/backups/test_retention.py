"""Which backups are kept, for any history and any policy."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import astuple, replace
from datetime import datetime, timedelta, timezone

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from etcdctl_remote.backups.agreement import Agreement, Confirmation
from etcdctl_remote.backups.manifest import Manifest, pki_of
from etcdctl_remote.backups.retention import decide_retention
from etcdctl_remote.desired.inventory.model import KeepSpec, Version

from .manifests import NOW, manifest

LATER = NOW + timedelta(days=2)
"""When the policy is applied."""
COUNTS = st.integers(0, 5)
POLICIES = st.builds(KeepSpec, COUNTS, COUNTS, COUNTS, COUNTS, COUNTS)


@st.composite
def histories(draw: st.DrawFn) -> list[Manifest]:
    """Draw up to thirty backups within some months, including failed ones, a former cluster's, and several in an hour."""
    minutes = st.one_of(st.integers(0, 600), st.integers(0, 60 * 24 * 200))
    ages = draw(st.lists(minutes, max_size=30, unique=True))
    found = [
        manifest(NOW - timedelta(minutes=age), drilled=draw(st.sampled_from([True, False, None])))
        for age in ages
    ]
    return [
        replace(
            each,
            cluster_id=draw(st.sampled_from([1, 1, 1, 2])),
            pki=draw(st.sampled_from(["", "", pki_of(each.name)])),
        )
        for each in found
    ]


def kept(found: Iterable[Manifest], policy: KeepSpec) -> set[str]:
    return {each.manifest.name for each in decide_retention(found, policy, LATER) if each.reasons}


def newest(found: Iterable[Manifest]) -> Manifest | None:
    return max(found, key=lambda each: each.taken_at, default=None)


@settings(deadline=None)
@given(histories(), POLICIES)
def test_newest_backup_of_each_kind_is_always_kept(found: list[Manifest], policy: KeepSpec) -> None:
    drilled = [each for each in found if each.drilled]
    with_pki = [each for each in found if each.pki]
    for one in map(newest, (found, drilled, with_pki)):
        assert one is None or one.name in kept(found, policy)


@settings(deadline=None)
@given(histories(), POLICIES)
def test_backups_selected_by_the_policy_are_kept(found: list[Manifest], policy: KeepSpec) -> None:
    stay = kept(found, policy)
    in_order = sorted(found, key=lambda each: each.taken_at)
    assert {each.name for each in in_order[len(found) - policy.last :]} <= stay
    periods: list[tuple[int, Callable[[datetime], tuple[int, ...]]]] = [
        (policy.hourly, lambda at: (at.year, at.month, at.day, at.hour)),
        (policy.daily, lambda at: (at.year, at.month, at.day)),
        (policy.weekly, lambda at: tuple(at.isocalendar())[:2]),
        (policy.monthly, lambda at: (at.year, at.month)),
    ]
    for count, period in periods:
        for chosen in sorted({period(each.taken_at) for each in found})[::-1][:count]:
            there = [each for each in found if period(each.taken_at) == chosen]
            assert any(each.name in stay for each in there)
            good = [each for each in there if each.drilled]
            assert not good or any(each.name in stay for each in good)


@settings(deadline=None)
@given(histories(), POLICIES)
def test_second_prune_deletes_nothing(found: list[Manifest], policy: KeepSpec) -> None:
    stay = kept(found, policy)
    assert kept([each for each in found if each.name in stay], policy) == stay


@settings(deadline=None)
@given(histories(), POLICIES, POLICIES)
def test_larger_keep_counts_never_delete_more(found: list[Manifest], one: KeepSpec, other: KeepSpec) -> None:
    more = KeepSpec(*map(max, astuple(one), astuple(other)))
    assert kept(found, one) | kept(found, other) <= kept(found, more)


@settings(deadline=None)
@given(histories(), POLICIES, st.randoms(use_true_random=False))
def test_listing_order_does_not_affect_retention(
    found: list[Manifest], policy: KeepSpec, random: object
) -> None:
    shuffled = list(found)
    random.shuffle(shuffled)  # type: ignore[attr-defined]
    assert decide_retention(shuffled, policy, LATER) == decide_retention(found, policy, LATER)


@pytest.mark.slow
def test_default_policy_keeps_28_of_a_year_of_hourly_backups() -> None:
    year = [manifest(NOW - timedelta(hours=hours)) for hours in range(365 * 24)]
    stay = [each for each in decide_retention(year, KeepSpec(), LATER) if each.reasons]
    assert stay[0].reasons == ("newest", "newest drilled", "last", "daily", "weekly", "monthly")
    counts = {reason: sum(reason in each.reasons for each in stay) for reason in stay[0].reasons[2:]}
    assert counts == {"last": 7, "daily": 7, "weekly": 5, "monthly": 12}
    assert len(stay) == 28


def test_a_failed_drill_does_not_displace_a_good_backup() -> None:
    good = manifest(NOW)
    bad = manifest(NOW + timedelta(hours=3), drilled=False)
    later = manifest(NOW + timedelta(days=1))
    assert kept([good, bad, later], KeepSpec(0, 0, 2, 0, 0)) == {good.name, later.name}


def test_newest_backup_with_certificates_is_kept() -> None:
    old = manifest(NOW - timedelta(days=900))
    since = [manifest(NOW - timedelta(days=days)) for days in range(400)]
    *_, last = decide_retention([*since, replace(old, pki=pki_of(old.name))], KeepSpec(), LATER)
    assert (last.manifest.name, last.reasons) == (old.name, ("newest certificates",))


def test_future_dated_backup_is_kept_and_displaces_no_other_backup() -> None:
    good = manifest(NOW)
    old = manifest(NOW - timedelta(days=1))
    ahead = manifest(NOW + timedelta(days=1500))
    first, *rest = decide_retention([old, ahead, good], KeepSpec(1, 0, 0, 0, 0), NOW - timedelta(minutes=4))
    assert (first.manifest, first.reasons) == (ahead, ("its age is not known",))
    assert "dated 2031-01-28 10:15 UTC, but the time on this computer is 2026-12-20 10:11 UTC" in first.ahead
    assert [(each.manifest, each.reasons, each.ahead) for each in rest] == [
        (good, ("newest", "newest drilled", "last"), ""),
        (old, (), ""),
    ]


def test_daily_retention_uses_utc_days() -> None:
    """The laptop's time zone may change between two runs."""
    east = timezone(timedelta(hours=2))
    late = datetime(2026, 12, 21, 1, 30, tzinfo=east)
    found = [manifest(at) for at in (late, late - timedelta(hours=12), late - timedelta(days=1))]
    assert kept(found, KeepSpec(0, 0, 2, 0, 0)) == {found[0].name, found[2].name}


@settings(deadline=None)
@given(histories(), histories(), POLICIES)
def test_unverified_backups_never_displace_verified_backups(
    ours: list[Manifest], theirs: list[Manifest], policy: KeepSpec
) -> None:
    taken = {each.name for each in ours}
    unproven = [each for each in theirs if each.name not in taken]
    names = {each.name for each in unproven}
    stay = {
        each.manifest.name
        for each in decide_retention([*ours, *unproven], policy, LATER, names)
        if each.reasons
    }
    assert kept(ours, policy) <= stay
    left = [each for each in (*ours, *unproven) if each.name in stay]
    assert {
        each.manifest.name for each in decide_retention(left, policy, LATER, names) if each.reasons
    } == stay


def test_unsigned_certificate_backups_stay_until_a_signed_backup_has_some() -> None:
    old, forged, ours = (manifest(NOW + timedelta(days=days)) for days in (-900, 0, 1))
    old, forged = (replace(each, pki=pki_of(each.name)) for each in (old, forged))

    def stay(newest: Manifest) -> set[str]:
        found = decide_retention(
            [old, forged, newest], KeepSpec(1, 0, 0, 0, 0), LATER, {old.name, forged.name}
        )
        return {each.manifest.name for each in found if each.reasons}

    assert stay(ours) == {old.name, forged.name, ours.name}
    assert stay(replace(ours, pki=pki_of(ours.name))) == {ours.name}


def test_backups_of_a_long_outage_push_out_no_confirmed_one():
    outage = Agreement(Confirmation.UNCONFIRMED, ("n1",), why="there was no quorum")
    found = [manifest(NOW - timedelta(hours=hours)) for hours in range(6)]
    found[:3] = [replace(each, agreement=outage) for each in found[:3]]
    kept = [bool(each.reasons) for each in decide_retention(found, KeepSpec(2, 0, 0, 0, 0), LATER)]
    assert kept == [True, True, False, True, True, False]


def test_after_a_downgrade_the_newest_backup_that_restores_stays():
    older, old = (replace(manifest(NOW - timedelta(days=days)), version="3.5.37") for days in (2, 1))
    found = decide_retention(
        [manifest(), old, older], KeepSpec(1, 0, 0, 0, 0), LATER, version=Version(3, 5, 37)
    )
    assert [each.manifest for each in found if not each.reasons] == [older]


@settings(deadline=None)
@given(histories(), POLICIES)
def test_backups_that_failed_their_drill_push_out_no_other(found, policy):
    others = [each for each in found if not each.failed]
    counting = {each.name for each in others if each.counts}
    assert kept(others, policy) & counting <= kept(found, policy)


def test_a_week_of_failed_drills_keeps_the_good_days_before_it():
    found = [manifest(NOW - timedelta(days=days), drilled=days >= 7) for days in range(14)]
    assert kept(found, KeepSpec(0, 0, 7, 0, 0)) == {each.name for each in found}
