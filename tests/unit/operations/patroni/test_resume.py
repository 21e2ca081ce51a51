"""When the pause ends, and which member is asked to lead."""

from __future__ import annotations

import json

import pytest

from etcdctl_remote.operations.patroni.resume import next_write
from tests.unit.operations.patroni.patroni_keys import PREFIX, member, scopes

STREAMING = member(replication_state="streaming")
STANDBY = {"standby_cluster": {"host": "far"}}


def written(members, waited=21, **named):
    key = next_write(scopes(members, **named)[PREFIX], [b"a", b"b"], waited)
    return key and (key.key.removeprefix(PREFIX).decode(), json.loads(key.value))


@pytest.mark.parametrize(("role", "config"), [("primary", {}), ("master", {}), ("standby_leader", STANDBY)])
def test_the_pause_ends_once_the_primary_leads(role, config):
    assert written({"a": member(role)}, 0, leader="a", config={**config, "pause": "on"}) == ("config", config)


def test_an_old_configuration_does_not_turn_a_primary_into_a_standby():
    assert written({"a": member("primary"), "b": STREAMING}, leader="a", config=STANDBY) is None


@pytest.mark.parametrize("other", [STREAMING, member(wal=99), member(timeline=1, wal=900)])
def test_a_demoted_primary_is_asked_to_lead_after_all_had_time_to_report(other):
    assert written({"a": other, "b": member()}, 19) is None
    assert written({"a": other, "b": member()}) == ("failover", {"member": "b"})


@pytest.mark.parametrize(
    "members",
    [
        pytest.param({"a": member()}, id="one is absent"),
        pytest.param({"a": member(), "b": member(wal=None)}, id="one is stopped"),
        pytest.param({"a": member(), "b": member()}, id="a tie"),
        pytest.param({"a": member(), "b": member("primary", wal=1)}, id="a primary runs"),
        pytest.param({"a": member(wal=1), "b": STREAMING}, id="an unknown source"),
    ],
)
def test_in_doubt_no_member_is_promoted(members):
    assert written(members) is None


@pytest.mark.parametrize("recorded", [{"status": {"optime": 101}}, {"sync": {"leader": "absent"}}])
def test_replica_of_an_absent_primary_is_not_promoted(recorded):
    members = {"a": member(wal=99), "b": member()}
    assert written(members, status={"optime": 100}, sync={"leader": "b"}) == ("failover", {"member": "b"})
    assert written(members, **recorded) is None


def test_only_a_single_member_is_promoted_without_its_timeline():
    assert next_write(scopes({"a": member(timeline=None)})[PREFIX], [b"a"], 21).value == b'{"member": "a"}'
    assert written({"a": member(timeline=None), "b": member()}) is None


def test_no_member_is_promoted_if_none_was_known():
    assert next_write(scopes({"b": member()})[PREFIX], [], 21) is None


def test_the_pause_stays_while_there_are_two_primaries():
    assert written({"a": member("primary", timeline=1), "b": member("primary")}, leader="a") is None
