"""Following the advice resolves faults whose advice once went in a circle: a blocked link, a full database.

All tests share one lab of four nodes, three of them members. Each test but the last leaves the cluster healthy.

`follow_advice.follow` runs what `status` advises until no advice is left, and returns the commands that it ran.
`release(VERSION)` gets that release's archive, or skips the test.
"""

from collections.abc import Callable
from pathlib import Path

import pytest

from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import Lab, LabNode, Shape
from tests import exit_codes
from tests.cluster import database_load, drive, follow_advice, full_database, invariants
from tests.lab import faults
from tests.lab.fixture_types import NEWEST, Release

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]

BLOCK_PEER = 'iptables -w -I INPUT -s "$1" -p tcp --dport 2380 -j DROP'


@pytest.fixture(scope="module")
def lab(lab_for_module: Callable[[Shape, str], Lab]) -> Lab:
    """Return a cluster of three members, and a spare host."""
    lab = lab_for_module(Shape(nodes=4), NEWEST)
    drive.list_only_nodes(lab, "n1", "n2", "n3")
    # QUOTA is in megabytes.
    drive.edit(lab, settings=f'{{quota-backend-bytes: "{full_database.QUOTA}000000"}}')
    drive.shorten_connect_timeout(lab)
    drive.deploy(lab)
    drive.put(lab.node("n1"), "precious", "kept")
    return lab


def assert_data_kept(*nodes: LabNode) -> None:
    """Assert that these nodes have the written key, and the same data."""
    assert {drive.get(node, "precious") for node in nodes} == {"kept"}
    invariants.assert_consistent(list(nodes))


def test_advice_fixes_a_blocked_link_between_two_followers(lab: Lab, release: Release) -> None:
    release(NEWEST)
    leader = drive.document(lab, "status")["leader"]
    first, second = (node for node in lab.nodes[:3] if node.name != leader)
    execute(first, BLOCK_PEER, second.address)
    execute(second, BLOCK_PEER, first.address)

    # `tolerates` is the number of members that may fail. Without the leader, the two followers could not form a quorum.
    assert drive.document(lab, "status")["tolerates"] == 0
    answer = drive.ends(lab, exit_codes.REFUSED, "may", "--act", "restart", "--node", leader).json()
    assert answer["refusal_codes"] == ["too-few-voters"]
    assert {name for member in answer["members"] for name in member["no_link_to"]} == {
        first.name,
        second.name,
    }

    commands = follow_advice.follow(lab)
    # One rule on each follower.
    assert [command.partition(" -s")[0] for command in commands] == ["sudo iptables -I INPUT"] * 2
    assert drive.document(lab, "status")["tolerates"] == 1


def test_advice_resolves_a_full_database_with_a_lost_host(lab: Lab, release: Release, tmp_path: Path) -> None:
    release(NEWEST)
    first, second, gone = (
        lab.node(row["node"]) for row in drive.document(lab, "members")["members"] if row["node"]
    )
    client = database_load.GatewayClient(first, database_load.tls_context(first, tmp_path))
    faults.power_off(gone)
    full_database.overfill(client, prefix="again", megabytes=1)

    refused = drive.ends(lab, exit_codes.REFUSED, "alarms.resolve", "-y")
    assert {f"remove-node --name {gone.name}", "alarms.resolve"} <= set(refused.commands)

    consent = ("-y", "--confirm", lab.name)
    drive.must(lab, "remove-node", "--name", gone.name, *consent)
    drive.must(lab, "alarms.resolve", *consent)
    drive.put(second, "after", "all")
    assert_data_kept(first, second)
    assert drive.document(lab, "alarms")["alarms"] == []
