"""What must be done before the sides of a split meet, and before `recover`."""

from dataclasses import replace

import pytest

from etcdctl_remote.observed.diagnosis.split import describe_split, without_answers
from etcdctl_remote.observed.state import ClusterState
from etcdctl_remote.values.finding import Finding
from tests.unit.observed.host_states import IDS, UNIT_CONFIG, member, serving_host


def advice_on_split(installed=UNIT_CONFIG, **fields):
    """n1 and n2 each serve alone, under one cluster ID."""
    hosts = {name: serving_host(name, (member(name),), leader=IDS[name]) for name in ("n1", "n2")}
    hosts = {name: replace(host, installed=installed) for name, host in hosts.items()}
    return str(describe_split(without_answers(ClusterState(hosts, **fields))).fix)


@pytest.mark.parametrize(
    ("connect", "stop"), [(None, "run `stop`"), (print, "stop etcd on all hosts")], ids=["ours", "attached"]
)
def test_the_sides_are_stopped_before_a_firewall_is_opened(connect, stop):
    assert f"{stop} before you open it" in advice_on_split(replace(UNIT_CONFIG, connect=connect))


def test_recover_is_not_said_to_save_a_host_that_it_refuses():
    hints = {"n3": Finding("first-identity", "has the identity of its first start")}
    advice = advice_on_split(unreachable={"n3": "it belongs to another cluster"}, hints=hints)
    assert "n3, which no task replaces or saves" in advice.partition("`recover")[0]
