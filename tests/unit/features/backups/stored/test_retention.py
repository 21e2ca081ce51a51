"""Which backups are kept, for any history and any policy.

A decision with `reasons` keeps its backup. A drill is a test restore: `drilled` is True if it passed (the default), False if
it failed, and None if there was none. A backup with `pki` also has a copy of the certificate store.
"""

from collections.abc import Callable, Collection, Iterable
from dataclasses import astuple, replace
from datetime import datetime, timedelta, timezone

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from etcdctl_remote.desired.inventory.model import KeepSpec, Version
from etcdctl_remote.features.backups.stored.agreement import Agreement, Confirmation
from etcdctl_remote.features.backups.stored.manifest import Manifest, pki_of
from etcdctl_remote.features.backups.stored.retention import decide_retention

from .manifests import NOW, manifest

LATER = NOW + timedelta(days=2)
"""The time at which the policy is applied."""
COUNTS = st.integers(0, 5)
POLICIES = st.builds(KeepSpec, COUNTS, COUNTS, COUNTS, COUNTS, COUNTS)


@st.composite
def histories(draw: st.DrawFn) -> list[Manifest]:
    """Draw up to thirty backups within some months, including failed ones, a former cluster's, and several in an hour."""
    minutes = st.one_of(st.integers(0, 600), st.integers(0, 60 * 24 * 200))
    ages = draw(st.lists(minutes, max_size=30, unique=True))
    backups = [
        manifest(NOW - timedelta(minutes=age), drilled=draw(st.sampled_from([True, False, None])))
        for age in ages
    ]
    return [
        replace(
            backup,
            cluster_id=draw(st.sampled_from([1, 1, 1, 2])),
            pki=draw(st.sampled_from(["", "", pki_of(backup.name)])),
        )
        for backup in backups
    ]


def keep_only(*, last: int = 0, daily: int = 0) -> KeepSpec:
    return KeepSpec(last=last, hourly=0, daily=daily, weekly=0, monthly=0)


def kept_names(backups: Iterable[Manifest], policy: KeepSpec, unproven: Collection[str] = ()) -> set[str]:
    """Return the backups that stay. `unproven` names those whose origin is not proven."""
    decisions = decide_retention(backups, policy, LATER, unproven)
    return {decision.manifest.name for decision in decisions if decision.reasons}


def newest(backups: Iterable[Manifest]) -> Manifest | None:
    return max(backups, key=lambda backup: backup.taken_at, default=None)


@settings(deadline=None)
@given(histories(), POLICIES)
def test_newest_backup_of_each_kind_is_always_kept(backups: list[Manifest], policy: KeepSpec) -> None:
    drilled = [backup for backup in backups if backup.drilled]
    with_pki = [backup for backup in backups if backup.pki]
    for backup in map(newest, (backups, drilled, with_pki)):
        assert backup is None or backup.name in kept_names(backups, policy)


@settings(deadline=None)
@given(histories(), POLICIES)
def test_backups_selected_by_the_policy_are_kept(backups: list[Manifest], policy: KeepSpec) -> None:
    kept = kept_names(backups, policy)
    by_age = sorted(backups, key=lambda backup: backup.taken_at, reverse=True)
    assert {backup.name for backup in by_age[: policy.last]} <= kept

    # Each of the newest periods keeps a backup, and a drilled one if it has any.
    periods: list[tuple[int, Callable[[datetime], tuple[int, ...]]]] = [
        (policy.hourly, lambda at: (at.year, at.month, at.day, at.hour)),
        (policy.daily, lambda at: (at.year, at.month, at.day)),
        (policy.weekly, lambda at: tuple(at.isocalendar())[:2]),
        (policy.monthly, lambda at: (at.year, at.month)),
    ]
    for count, period_of in periods:
        newest_first = sorted({period_of(backup.taken_at) for backup in backups}, reverse=True)
        for chosen in newest_first[:count]:
            in_period = [backup for backup in backups if period_of(backup.taken_at) == chosen]
            assert any(backup.name in kept for backup in in_period)
            good = [backup for backup in in_period if backup.drilled]
            assert not good or any(backup.name in kept for backup in good)


@settings(deadline=None)
@given(histories(), POLICIES)
def test_second_prune_deletes_nothing(backups: list[Manifest], policy: KeepSpec) -> None:
    kept = kept_names(backups, policy)
    assert kept_names([backup for backup in backups if backup.name in kept], policy) == kept


@settings(deadline=None)
@given(histories(), POLICIES, POLICIES)
def test_larger_keep_counts_never_delete_more(
    backups: list[Manifest], first: KeepSpec, second: KeepSpec
) -> None:
    larger = KeepSpec(*map(max, astuple(first), astuple(second), strict=True))
    assert kept_names(backups, first) | kept_names(backups, second) <= kept_names(backups, larger)


@settings(deadline=None)
@given(histories(), POLICIES, st.randoms(use_true_random=False))
def test_listing_order_does_not_affect_retention(
    backups: list[Manifest], policy: KeepSpec, random: object
) -> None:
    shuffled = list(backups)
    random.shuffle(shuffled)  # type: ignore[attr-defined]
    assert decide_retention(shuffled, policy, LATER) == decide_retention(backups, policy, LATER)


@pytest.mark.slow
def test_default_policy_keeps_28_of_a_year_of_hourly_backups() -> None:
    year = [manifest(NOW - timedelta(hours=hours)) for hours in range(365 * 24)]
    kept = [decision for decision in decide_retention(year, KeepSpec(), LATER) if decision.reasons]
    assert kept[0].reasons == ("newest", "newest drilled", "last", "daily", "weekly", "monthly")
    # Count the backups for each of the policy's four reasons, which follow the two "newest".
    counts = {reason: sum(reason in decision.reasons for decision in kept) for reason in kept[0].reasons[2:]}
    assert counts == {"last": 7, "daily": 7, "weekly": 5, "monthly": 12}
    assert len(kept) == 28  # 7 + 7 + 5 + 12, less 3 because the newest is in all four groups


def test_a_failed_drill_does_not_displace_a_good_backup() -> None:
    good = manifest(NOW)
    bad = manifest(NOW + timedelta(hours=3), drilled=False)
    later = manifest(NOW + timedelta(days=1))
    assert kept_names([good, bad, later], keep_only(daily=2)) == {good.name, later.name}


def test_newest_backup_with_certificates_is_kept() -> None:
    old = manifest(NOW - timedelta(days=900))
    since = [manifest(NOW - timedelta(days=days)) for days in range(400)]
    *_, last = decide_retention([*since, replace(old, pki=pki_of(old.name))], KeepSpec(), LATER)
    assert (last.manifest.name, last.reasons) == (old.name, ("newest certificates",))


def test_future_dated_backup_is_kept_and_displaces_no_other_backup() -> None:
    good = manifest(NOW)
    old = manifest(NOW - timedelta(days=1))
    ahead = manifest(NOW + timedelta(days=1500))
    # This computer's clock is four minutes behind `good`, which is within the tolerance. `ahead` of a decision is its
    # warning.
    first, *rest = decide_retention([old, ahead, good], keep_only(last=1), NOW - timedelta(minutes=4))
    assert (first.manifest, first.reasons) == (ahead, ("its age is not known",))
    assert "dated 2031-01-28 10:15 UTC, but the time on this computer is 2026-12-20 10:11 UTC" in first.ahead
    assert [(decision.manifest, decision.reasons, decision.ahead) for decision in rest] == [
        (good, ("newest", "newest drilled", "last"), ""),
        (old, (), ""),
    ]


def test_daily_retention_uses_utc_days() -> None:
    """The laptop's time zone may change between two runs."""
    east = timezone(timedelta(hours=2))
    late = datetime(2026, 12, 21, 1, 30, tzinfo=east)  # still December 20 in UTC
    backups = [manifest(at) for at in (late, late - timedelta(hours=12), late - timedelta(days=1))]
    assert kept_names(backups, keep_only(daily=2)) == {backups[0].name, backups[2].name}


@settings(deadline=None)
@given(histories(), histories(), POLICIES)
def test_unverified_backups_never_displace_verified_backups(
    ours: list[Manifest], theirs: list[Manifest], policy: KeepSpec
) -> None:
    our_names = {each.name for each in ours}
    unproven = [each for each in theirs if each.name not in our_names]
    unproven_names = {each.name for each in unproven}

    kept = kept_names([*ours, *unproven], policy, unproven_names)
    assert kept_names(ours, policy) <= kept

    # A second prune deletes nothing more.
    left = [each for each in (*ours, *unproven) if each.name in kept]
    assert kept_names(left, policy, unproven_names) == kept


def test_unsigned_certificate_backups_stay_until_a_signed_backup_has_some() -> None:
    old, forged, ours = (manifest(NOW + timedelta(days=days)) for days in (-900, 0, 1))
    old, forged = (replace(each, pki=pki_of(each.name)) for each in (old, forged))

    def survivors(newest: Manifest) -> set[str]:
        return kept_names([old, forged, newest], keep_only(last=1), unproven={old.name, forged.name})

    assert survivors(ours) == {old.name, forged.name, ours.name}
    assert survivors(replace(ours, pki=pki_of(ours.name))) == {ours.name}


def test_backups_of_a_long_outage_push_out_no_confirmed_one():
    outage = Agreement(Confirmation.UNCONFIRMED, ("n1",), why="there was no quorum")
    backups = [manifest(NOW - timedelta(hours=hours)) for hours in range(6)]
    backups[:3] = [replace(each, agreement=outage, seconds=0.4) for each in backups[:3]]
    is_kept = [bool(each.reasons) for each in decide_retention(backups, keep_only(last=2), LATER)]
    # Newest first: three from the outage, then three from before it. The newest two of each group stay.
    assert is_kept == [True, True, False, True, True, False]


def test_after_a_downgrade_the_newest_backup_that_restores_stays():
    # The newest backup is of 3.6, which the cluster's 3.5 could not restore.
    older, old = (replace(manifest(NOW - timedelta(days=days)), version="3.5.37") for days in (2, 1))
    decisions = decide_retention(
        [manifest(), old, older], keep_only(last=1), LATER, version=Version(3, 5, 37)
    )
    assert [decision.manifest for decision in decisions if not decision.reasons] == [older]


@settings(deadline=None)
@given(histories(), POLICIES)
def test_backups_that_failed_their_drill_push_out_no_other(backups, policy):
    others = [backup for backup in backups if not backup.failed]
    counting = {backup.name for backup in others if backup.counts}  # drilled, and without an objection
    assert kept_names(others, policy) & counting <= kept_names(backups, policy)


def test_a_week_of_failed_drills_keeps_the_good_days_before_it():
    # The drills of the last seven days failed, and those of the seven days before passed.
    backups = [manifest(NOW - timedelta(days=days), drilled=days >= 7) for days in range(14)]
    assert kept_names(backups, keep_only(daily=7)) == {backup.name for backup in backups}


@pytest.mark.parametrize(("days", "is_kept"), [(29, True), (31, False)])
def test_the_last_backup_of_a_former_version_stays_for_30_days(days, is_kept):
    first, last, *later = (manifest(NOW + timedelta(hours=hour)) for hour in range(4))
    former = [replace(backup, version="3.5.37") for backup in (first, last)]
    decisions = decide_retention([*former, *later], keep_only(last=1), NOW + timedelta(days=days))
    kept = {decision.manifest.name for decision in decisions if decision.reasons}
    assert kept == {later[-1].name, *([last.name] if is_kept else [])}
