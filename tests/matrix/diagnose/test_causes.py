"""Each cause of slowness, on the leader and on a follower: `diagnose` names it first, on the right host.

Each function of `slowness` is a context manager that causes one kind of trouble on a node. The tests call it `plant`.
`diagnose` measures the LASTING_CAUSES while they last, and finds the LOGGED_CAUSES in etcd's log after they have ended.
"""

import time

import pytest

from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import Shape, each
from tests import exit_codes
from tests.cluster import database_load, drive, slowness
from tests.lab.fixture_types import NEWEST
from tests.reporting import SUMMARY_LINE

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled, pytest.mark.alone]

ROLES = pytest.mark.parametrize("role", ["leader", "follower"])
# Each pair: the function that causes the slowness, and the code of the finding that names it.
LASTING_CAUSES = (
    (slowness.slow_disk, "slow-disk"),
    (slowness.busy_neighbour, "busy-neighbour"),
    (slowness.cpu_limit, "cpu-limit"),
    (slowness.memory_limit, "memory-limit"),
    (slowness.lossy_link, "bad-link"),
    (slowness.slow_link, "bad-link"),
    (slowness.pause_etcd, "paused"),
    (slowness.large_lists, "large-lists"),
    (slowness.far_away, "short-timeouts"),
)
LOGGED_CAUSES = (
    (slowness.stalling_disk, "slow-disk"),
    (slowness.cut_link, "bad-link"),
    (slowness.large_lists, "large-lists"),
    (slowness.pause_etcd, "paused"),
)


@pytest.fixture(scope="module")
def filled_cluster(lab_for_module, tmp_path_factory):
    lab = lab_for_module(Shape(nodes=3), NEWEST)
    drive.deploy(lab)
    context = database_load.tls_context(lab.nodes[0], tmp_path_factory.mktemp("client"))
    client = database_load.GatewayClient(lab.nodes[0], context)
    slowness.fill(client)
    client.close()
    return lab, context


@pytest.fixture
def lab(filled_cluster):
    """The cluster under ordinary load, with new processes and empty logs."""
    lab, context = filled_cluster
    for node in lab.nodes:
        execute(node, slowness.RESTART)
    each(lab.nodes, lambda node: execute(node, "journalctl -q --rotate --vacuum-time=1us 2>/dev/null"))
    with slowness.load(lab, context):
        yield lab


def node_with_role(lab, role):
    leader = drive.document(lab, "status")["leader"]
    assert leader
    wants_leader = role == "leader"
    return next(node for node in reversed(lab.nodes) if (node.name == leader) == wants_leader)


def run_diagnose(lab):
    done = drive.run(lab, "diagnose", "-o", "json")
    findings = done.json()["findings"]
    assert done.code == (exit_codes.FAILED if findings else 0), done
    return findings, done


def assert_first_finding(lab, node, code):
    """Assert that `diagnose` puts this cause on this node first. Return a line for the summary of the test run."""
    findings, done = run_diagnose(lab)
    assert [(first["code"], first["node"]) for first in findings[:1]] == [(code, node.name)], str(done)
    if code == "large-lists":
        assert slowness.lister(lab, node).address in findings[0]["evidence"], str(done)
        assert slowness.PREFIX in findings[0]["evidence"], str(done)
    return f"{done.seconds:.1f} s: {findings[0]['evidence']}"


def test_a_healthy_cluster_under_load_has_no_finding(lab):
    drive.must(lab, "restart", "-y")
    findings, done = run_diagnose(lab)
    assert findings == [], str(done)
    assert done.json()["not_seen"] == []  # nothing was out of its sight
    assert {moment["node"] for moment in done.json()["timeline"]} == {"n1", "n2", "n3"}  # each has restarted


@ROLES
@pytest.mark.parametrize(
    ("plant", "code"), LASTING_CAUSES, ids=[plant.__name__ for plant, _ in LASTING_CAUSES]
)
def test_a_cause_that_lasts_is_the_first_finding(lab, role, plant, code, record_property):
    node = node_with_role(lab, role)
    with plant(lab, node):
        time.sleep(4)  # for the cause to take effect
        record_property(SUMMARY_LINE, assert_first_finding(lab, node, code))


def test_status_names_diagnose_for_a_throttled_leader(lab):
    with slowness.cpu_limit(lab, node_with_role(lab, "leader")):
        time.sleep(10)
        done = drive.must(lab, "status")
    assert "`diagnose`" in done.out + done.err, str(done)


@ROLES
def test_a_cause_that_has_ended_is_found_in_the_logs(lab, role):
    planted = set()
    for plant, code in LOGGED_CAUSES:
        node = node_with_role(lab, role)
        with plant(lab, node):
            time.sleep(10)
        time.sleep(11)
        assert_first_finding(lab, node, code)
        planted.add((code, node.name))

    # Two minutes later, the logs still show all four causes.
    time.sleep(120)
    findings, done = run_diagnose(lab)
    assert {(finding["code"], finding["node"]) for finding in findings} == planted, str(done)
    assert all(finding["until"] for finding in findings)  # each has an end
