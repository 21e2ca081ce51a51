"""When the pause ends, and which member is asked to lead.

A task pauses Patroni during an outage of etcd, and ends the pause once exactly one primary leads. If none does, it asks
for a failover to the member with the newest data. `member()` is a replica on timeline 2 at WAL position 100. A scope is
all keys of one Patroni cluster; other keyword arguments, such as `leader`, are keys of that name.
"""

import json

import pytest

from etcdctl_remote.features.patroni.last_primary import describe, describe_wait
from etcdctl_remote.features.patroni.record import PauseRecord
from etcdctl_remote.features.patroni.resume import failover_request
from tests.unit.features.patroni.patroni_keys import PREFIX, member, scopes

STREAMING = member(replication_state="streaming")
STANDBY = {"standby_cluster": {"host": "far"}}  # the configuration of a cluster that follows another
NO_PRIMARY = PauseRecord(members=[b"a", b"b"])  # at the pause, a and b were members, and neither led
B_LED = PauseRecord([b"a", b"b"], primary=b"b", timeline=2)  # at the pause, b was the primary


def scope_of(members, **named):
    return scopes(members, **named)[PREFIX]


def failover_key(members, waited=21, record=NO_PRIMARY, **named):
    """Return the key and value that ask for a failover, or None. Members get 20 s to report, so `waited` is just over."""
    key = failover_request(scope_of(members, **named), record, waited)
    if key is None:
        return None
    return key.key.removeprefix(PREFIX).decode(), json.loads(key.value)


@pytest.mark.parametrize(("role", "config"), [("primary", {}), ("master", {}), ("standby_leader", STANDBY)])
def test_the_pause_ends_once_the_primary_leads(role, config):
    assert scope_of({"a": member(role)}, leader="a", config=config).has_one_leader


def test_an_old_configuration_does_not_turn_a_primary_into_a_standby():
    assert not scope_of({"a": member("primary"), "b": STREAMING}, leader="a", config=STANDBY).has_one_leader


@pytest.mark.parametrize(
    "other",
    [
        pytest.param(STREAMING, id="streaming"),
        pytest.param(member(wal=99), id="less WAL"),
        pytest.param(member(timeline=1, wal=900), id="older timeline"),
    ],
)
def test_a_demoted_primary_is_asked_to_lead_after_all_had_time_to_report(other):
    assert failover_key({"a": other, "b": member()}, waited=19) is None
    assert failover_key({"a": other, "b": member()}) == ("failover", {"member": "b"})


@pytest.mark.parametrize(
    "members",
    [
        pytest.param({"a": member()}, id="one is absent"),
        pytest.param({"a": member(), "b": member(wal=None)}, id="one is stopped"),
        pytest.param({"a": member(), "b": member()}, id="a tie"),
        pytest.param({"a": member(), "b": member("primary", wal=1)}, id="a primary runs"),
        pytest.param({"a": member(wal=1), "b": STREAMING}, id="b streams from an unknown server"),
    ],
)
def test_in_doubt_no_member_is_promoted(members):
    assert failover_key(members) is None


# Signs of an absent primary: a WAL position beyond b's 100, or a leader that is not among the members.
@pytest.mark.parametrize("recorded", [{"status": {"optime": 101}}, {"sync": {"leader": "absent"}}])
def test_replica_of_an_absent_primary_is_not_promoted(recorded):
    members = {"a": member(wal=99), "b": member()}
    assert failover_key(members, status={"optime": 100}, sync={"leader": "b"}) == (
        "failover",
        {"member": "b"},
    )
    assert failover_key(members, **recorded) is None


def test_only_a_single_member_is_promoted_without_its_timeline():
    assert (
        failover_request(scope_of({"a": member(timeline=None)}), PauseRecord([b"a"]), waited=21).value
        == b'{"member": "a"}'
    )
    assert failover_key({"a": member(timeline=None), "b": member()}) is None


def test_no_member_is_promoted_if_none_was_known():
    assert failover_request(scope_of({"b": member()}), PauseRecord([]), waited=21) is None


def test_the_pause_stays_while_there_are_two_primaries():
    assert not scope_of(
        {"a": member("primary", timeline=1), "b": member("primary")}, leader="a"
    ).has_one_leader


def test_the_recorded_primary_wins_a_tie_only_on_its_own_timeline():
    assert failover_key({"a": member(), "b": member()}, record=B_LED) == ("failover", {"member": "b"})
    assert failover_key({"a": member(timeline=3), "b": member(timeline=3)}, record=B_LED) is None


def test_newer_wal_counts_more_than_the_record():
    assert failover_key({"a": member(timeline=3), "b": member()}, record=B_LED) == (
        "failover",
        {"member": "a"},
    )


@pytest.mark.parametrize(
    ("members", "reason", "primary"),
    [
        ({"a": member(wal=1), "b": member()}, "takes no writes", "--candidate b`"),
        ({"a": member()}, "b did not report", "names is b; "),
        ({"a": member(), "b": member(wal=None)}, "on b reports no WAL", "names is b; "),
        ({"a": member("primary"), "b": member("primary")}, "a, b all run as primaries", "names is b; "),
        ({"b": member(timeline=3)}, "a did not report", "the server that began timeline 3"),
    ],
)
def test_the_advice_gives_the_reason_and_the_last_primary(members, reason, primary):
    advice = describe(scope_of(members), B_LED, "Patroni is paused").sentence
    first_step = "stop PostgreSQL on all but one" if "primaries" in reason else "`start`"
    for words in (reason, primary, first_step):
        assert words in advice


@pytest.mark.parametrize(
    ("members", "remedy"),
    [
        ({"a": member()}, "If Patroni is stopped there, start it"),
        ({"a": member(), "b": member(wal=None)}, "starts a stopped PostgreSQL"),
        ({"a": member("primary"), "b": member("primary")}, "stop PostgreSQL on all but one"),
    ],
)
def test_the_wait_names_what_the_operator_can_do_meanwhile(members, remedy):
    assert remedy in describe_wait(scope_of(members), B_LED)
