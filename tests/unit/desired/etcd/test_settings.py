"""Settings are validated as the inventory's release of etcd would validate them.

`settings.check` judges each setting alone, and `check_combinations` judges them together. `settings.resolve` merges
*layers* of settings over our defaults; the later layer wins. A setting may have several *spellings*: `experimental-x`
in an old release, and `x` or a feature gate in a newer one. A *managed* flag (`OWNED`) is one that the inventory may
not set.
"""

import pytest

from etcdctl_remote.desired.etcd import settings, versions
from etcdctl_remote.desired.etcd.owned import OWNED
from etcdctl_remote.desired.inventory.setting_checks import check_combinations

NEWEST_RELEASES = [str(versions.newest(minor)) for minor in versions.minor_versions()]


def errors(desired: dict[str, object], version: str) -> list[str]:
    """Return the errors that these settings have in this release, without the warnings."""
    return [
        mistake.text
        for mistake in settings.check(desired, versions.parse_known(version))
        if not mistake.warning
    ]


@pytest.mark.parametrize(
    ("desired", "version", "message"),
    [
        ({"enable-v2": True}, "3.6.14", "`enable-v2` was removed in etcd 3.6; remove it"),
        ({"debug": True}, "3.5.33", "`debug` was removed in etcd 3.5; use `log-level` instead"),
        # A duration needs a unit.
        ({"experimental-corrupt-check-time": 5}, "3.7.1", "`experimental-corrupt-check-time` is '5'"),
        ({"log-package-levels": "a=b"}, "3.5.33", "was removed in etcd 3.5; use `log-level` instead"),
        ({"feature-gates": {"SetMemberLocalAddr": True}}, "3.5.33", "3.5 has no feature gate `SetMember"),
        ({"feature-gates": {"CompactHashCheck": True}}, "3.5.4", "3.5 has no feature gate `CompactHash"),
        ({"feature-gates": {"LeaseCheckpoint": 1}}, "3.5.33", "is '1'; expected true or false"),
        (
            {"memory-mlock": True, "experimental-memory-mlock": False},
            "3.7.1",
            "`experimental-memory-mlock` and `memory-mlock` are the same setting",
        ),
        ({"max-learners": 2}, "3.5.33", "`max-learners` was added in etcd 3.6, and 3.5.33 does not have it"),
        ({"tls-min-version": "TLS1.2"}, "3.5.7", "`tls-min-version` needs etcd 3.5.8 or newer, not 3.5.7"),
        ({"tls-min-version": "TLS1.1"}, "3.6.14", "is 'TLS1.1'; expected TLS1.2 or TLS1.3"),
        ({"max_txn_ops": 3}, "3.6.14", "unknown etcd setting `max_txn_ops`; did you mean `max-txn-ops`?"),
        ({"frobnicate-the-quux": 3}, "3.6.14", "expected a flag from etcd --help"),
        ({"feature-gates": {"Nope": True}}, "3.6.14", "etcd 3.6 has no feature gate `Nope`; expected one of"),
        ({"feature-gates": "InitialCorruptChek=true"}, "3.6.14", "did you mean `InitialCorruptCheck`?"),
        ({"feature-gates": "CompactHashCheck=maybe"}, "3.6.14", "is 'maybe'; expected true or false"),
        (
            {"feature-gates": {"FastLeaseKeepAlive": True}},
            "3.6.14",
            "has no feature gate `FastLeaseKeepAlive`",
        ),
        ({"heartbeat-interval": "fast"}, "3.6.14", "`heartbeat-interval` is 'fast'; expected a whole number"),
        ({"heartbeat-interval": "fast"}, "3.6.14", "0 or more (in milliseconds), or a duration"),
        (
            {"quota-backend-bytes": "8 gigs"},
            "3.6.14",
            "expected a whole number, or a size such as 512MiB or 8GiB",
        ),
        ({"pre-vote": "yes"}, "3.6.14", "`pre-vote` is 'yes'; expected true or false"),
        ({"auto-compaction-retention": "5:30"}, "3.6.14", "is '5:30'; expected a whole number of hours"),
        ({"auto-compaction-retention": -1}, "3.6.14", "is '-1'; expected a whole number of hours"),
        ({"auto-compaction-retention": "-5m"}, "3.6.14", "is '-5m'; expected a whole number of hours"),
        ({"corrupt-check-time": 5}, "3.6.14", "`corrupt-check-time` is '5'; expected a duration"),
        ({"log-level": "loud"}, "3.6.14", "`log-level` is 'loud'; expected debug or info"),
        ({"auth-token": "a\nb"}, "3.6.14", "expected one line of text"),
        ({"auth-token": {"a": 1}}, "3.6.14", "`auth-token` takes one value"),
        ({"logger": "capnslog"}, "3.5.33", "capnslog was removed in 3.5; expected zap"),
        (
            {"memory-mlock": True, "experimental-memory-mlock": True},
            "3.6.14",
            "`experimental-memory-mlock` and `memory-mlock` are the same setting; expected only one",
        ),
        (
            {"experimental-compact-hash-check-enabled": True, "feature-gates": "CompactHashCheck=true"},
            "3.6.14",
            "`experimental-compact-hash-check-enabled` and `feature-gates: CompactHashCheck` are the same",
        ),
    ],
)
def test_settings_invalid_for_the_release_are_refused(
    desired: dict[str, object], version: str, message: str
) -> None:
    assert any(message in text for text in errors(desired, version)), errors(desired, version)


@pytest.mark.parametrize(
    ("desired", "version"),
    [
        ({"enable-v2": False}, "3.5.33"),
        ({"debug": True}, "3.4.45"),
        ({"log-output": "stderr", "experimental-initial-corrupt-check": True}, "3.7.1"),
        ({"compact-hash-check-time": "1m", "feature-gates": {"LeaseCheckpoint": True}}, "3.5.33"),
        ({"experimental-corrupt-check-time": "1h30m"}, "3.6.14"),
        ({"corrupt-check-time": "0"}, "3.7.1"),
        ({"logger": "capnslog"}, "3.4.45"),
        ({"cipher-suites": ["TLS_A", "TLS_B"]}, "3.6.14"),
        ({"quota-backend-bytes": -1}, "3.6.14"),
        ({"tls-max-version": ""}, "3.6.14"),
        ({"snapshot-count": None}, "3.6.14"),  # null resets a setting to etcd's default
        ({"max-learners": 2}, "3.6.99"),  # a patch that is newer than our table
    ],
)
def test_settings_valid_for_the_release_are_accepted(desired: dict[str, object], version: str) -> None:
    assert errors(desired, version) == []


@pytest.mark.parametrize("flag", sorted(OWNED))
def test_managed_flags_are_refused_with_the_alternative(flag: str) -> None:
    assert flag in settings.flags()
    # `OWNED` maps each flag to the advice on what to do instead.
    assert OWNED[flag].startswith(("use ", "remove it", "list the members", "write the member"))
    for version in NEWEST_RELEASES:
        assert f"`{flag}` is managed by etcdctl-remote; {OWNED[flag]}" in errors({flag: "x"}, version)


@pytest.mark.parametrize("version", NEWEST_RELEASES)
def test_our_defaults_are_known_to_each_release(version: str) -> None:
    desired: dict[str, object] = dict(settings.defaults(versions.parse_known(version)))
    assert settings.check(desired, versions.parse_known(version)) == []
    assert check_combinations(settings.resolve(versions.parse_known(version))) == []


def test_corruption_checks_are_spelled_for_each_release() -> None:
    spelled = {version: settings.resolve(versions.parse_known(version)) for version in NEWEST_RELEASES}
    gates = "CompactHashCheck=true,InitialCorruptCheck=true"
    assert spelled["3.6.18"]["feature-gates"] == gates
    assert spelled["3.6.18"] == spelled["3.7.5"]
    assert spelled["3.5.37"]["experimental-initial-corrupt-check"] == "true"
    assert spelled["3.5.37"]["experimental-compact-hash-check-enabled"] == "true"
    assert "feature-gates" not in spelled["3.5.37"]
    assert spelled["3.4.45"]["experimental-initial-corrupt-check"] == "true"
    assert "experimental-compact-hash-check-enabled" not in settings.resolve(versions.parse_known("3.5.4"))


def test_an_old_spelling_replaces_our_new_one() -> None:
    """etcd refuses to start with both a feature gate and its old flag, so only the operator's spelling is passed."""
    resolved = settings.resolve(versions.parse_known("3.6.14"), {"experimental-initial-corrupt-check": False})
    assert resolved["experimental-initial-corrupt-check"] == "false"
    assert resolved["feature-gates"] == "CompactHashCheck=true"


def test_a_later_layer_replaces_the_other_spelling() -> None:
    version = versions.parse_known("3.6.14")
    resolved = settings.resolve(
        version, {"experimental-corrupt-check-time": "1m"}, {"corrupt-check-time": "2m"}
    )
    assert (resolved.get("experimental-corrupt-check-time"), resolved["corrupt-check-time"]) == (None, "2m")

    resolved = settings.resolve(
        version, {"corrupt-check-time": "1m"}, {"experimental-corrupt-check-time": "2m"}
    )
    assert (resolved.get("corrupt-check-time"), resolved["experimental-corrupt-check-time"]) == (None, "2m")


@pytest.mark.parametrize(
    # `blamed` is the flag that the error names, or None if the settings fit together.
    ("merged", "blamed"),
    [
        # The election timeout (1000 ms by default) must be at least five heartbeats, and at most 50,000 ms.
        ({"heartbeat-interval": "300"}, "heartbeat-interval"),
        ({"heartbeat-interval": "300", "election-timeout": "1499"}, "election-timeout"),
        ({"heartbeat-interval": "300", "election-timeout": "1500"}, None),
        ({"election-timeout": "50001"}, "election-timeout"),
        ({"election-timeout": "50000"}, None),
        ({"heartbeat-interval": "0"}, "heartbeat-interval"),
        ({"quota-backend-bytes": "8"}, "quota-backend-bytes"),  # 8 bytes
        ({"quota-backend-bytes": "0"}, None),
        ({"tls-min-version": "TLS1.3", "cipher-suites": "X"}, "cipher-suites"),
        ({"tls-min-version": "TLS1.2", "cipher-suites": "X"}, None),
        ({"tls-min-version": "TLS1.3", "tls-max-version": "TLS1.2"}, "tls-max-version"),
        (
            {"auto-compaction-mode": "revision", "auto-compaction-retention": "1h"},
            "auto-compaction-mode",
        ),
        ({"auto-compaction-mode": "revision", "auto-compaction-retention": "1000"}, None),
        ({"auto-compaction-mode": "revision"}, None),
        ({"auto-compaction-mode": "periodic", "auto-compaction-retention": "1h"}, None),
    ],
)
def test_conflicting_settings_are_reported(merged: dict[str, str], blamed: str | None) -> None:
    assert [mistake.flag for mistake in check_combinations(merged)] == ([blamed] if blamed else [])


def test_values_become_what_the_command_line_takes() -> None:
    values = (True, False, 7, 1.5, ["a", 1], {"B": False, "A": True}, "x")
    assert [settings.as_text(value) for value in values] == [
        "true",
        "false",
        "7",
        "1.5",
        "a,1",
        "A=true,B=false",
        "x",
    ]
