"""Each cause of slowness, on the leader and on a follower: `diagnose` names it first, on the right host."""

from __future__ import annotations

import time

import pytest

from etcdctl_remote.lab.hosts import execute
from etcdctl_remote.lab.model import Shape, each
from tests.cluster import database_load, drive, slowness
from tests.lab.fixture_types import NEWEST
from tests.reporting import SUMMARY_LINE

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled, pytest.mark.alone]

ROLES = pytest.mark.parametrize("role", ["leader", "follower"])
LASTING = (
    (slowness.slow_disk, "slow-disk"),
    (slowness.busy_neighbour, "busy-neighbour"),
    (slowness.cpu_limit, "cpu-limit"),
    (slowness.memory_limit, "memory-limit"),
    (slowness.lossy_link, "bad-link"),
    (slowness.slow_link, "bad-link"),
    (slowness.paused, "paused"),
    (slowness.large_lists, "large-lists"),
    (slowness.far_away, "short-timeouts"),
)
LOGGED = (
    (slowness.stalling_disk, "slow-disk"),
    (slowness.cut_link, "bad-link"),
    (slowness.large_lists, "large-lists"),
    (slowness.paused, "paused"),
)


@pytest.fixture(scope="module")
def filled(lab_for_module, tmp_path_factory):
    lab = lab_for_module(Shape(3), NEWEST)
    drive.deploy(lab)
    context = database_load.trusted(lab.nodes[0], tmp_path_factory.mktemp("client"))
    slowness.fill(ask := database_load.GatewayClient(lab.nodes[0], context))
    ask.close()
    return lab, context


@pytest.fixture
def lab(filled):
    """The cluster under ordinary load, with new processes and empty logs."""
    lab, context = filled
    for node in lab.nodes:
        execute(node, slowness.RESTART)
    each(lab.nodes, lambda node: execute(node, "journalctl -q --rotate --vacuum-time=1us 2>/dev/null"))
    with slowness.load(lab, context):
        yield lab


def having(lab, role):
    leader = drive.document(lab, "status")["leader"]
    assert leader
    return next(node for node in reversed(lab.nodes) if (node.name == leader) == (role == "leader"))


def findings(lab):
    done = drive.run(lab, "diagnose", "-o", "json")
    found = done.json()["findings"]
    assert done.code == int(bool(found)), done
    return found, done


def assert_first(lab, node, code):
    found, done = findings(lab)
    assert [(first["code"], first["node"]) for first in found[:1]] == [(code, node.name)], str(done)
    if code == "large-lists":
        assert slowness.lister(lab, node).address in found[0]["evidence"], str(done)
        assert f"listed {slowness.PREFIX} " in found[0]["evidence"], str(done)
    return f"{done.seconds:.1f} s: {found[0]['evidence']}"


def test_a_healthy_cluster_under_load_has_no_finding(lab):
    drive.must(lab, "restart", "-y")
    found, done = findings(lab)
    assert found == [], str(done)
    assert done.json()["not_seen"] == []
    events = [moment["event"] for moment in done.json()["timeline"]]
    assert events.count("etcd starts") == 3
    assert any(event.startswith("was handed leadership") for event in events)
    assert "no cause found" in drive.must(lab, "diagnose").out


@ROLES
@pytest.mark.parametrize(("plant", "code"), LASTING, ids=[plant.__name__ for plant, _ in LASTING])
def test_a_cause_that_lasts_is_the_first_finding(lab, role, plant, code, record_property):
    node = having(lab, role)
    with plant(lab, node):
        time.sleep(4)
        record_property(SUMMARY_LINE, assert_first(lab, node, code))


def test_status_names_diagnose_for_a_throttled_leader(lab):
    with slowness.cpu_limit(lab, having(lab, "leader")):
        time.sleep(10)
        done = drive.must(lab, "status")
    assert "`diagnose`" in done.out + done.err, str(done)


@ROLES
def test_a_cause_that_has_ended_is_found_in_the_logs(lab, role):
    planted = set()
    for plant, code in LOGGED:
        node = having(lab, role)
        with plant(lab, node):
            time.sleep(10)
        time.sleep(11)
        assert_first(lab, node, code)
        planted.add((code, node.name))
    time.sleep(120)
    found, done = findings(lab)
    assert {(each["code"], each["node"]) for each in found} == planted, str(done)
    assert all(each["until"] for each in found)
