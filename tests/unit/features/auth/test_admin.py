"""Passwords go through a member of 3.4 while there is one, also if etcd's auth does not let us ask for the versions."""

from dataclasses import replace
from pathlib import Path
from unittest import mock

import pytest

from etcdctl_remote.desired.inventory.model import ClusterSpec, NodeSpec, Version
from etcdctl_remote.engine.session import observer
from etcdctl_remote.features.auth.admin import absent_old_members, answering_nodes
from etcdctl_remote.observed.host.answer import parse
from etcdctl_remote.observed.member.member_state import Member, Served, Wire
from etcdctl_remote.observed.state import ClusterState
from tests.simulation.fake_hosts import CannedHost, fake_session

NODES = tuple(NodeSpec(f"n{number}", f"n{number}", address=f"10.0.0.{number}") for number in (1, 2, 3))
CLUSTER = ClusterSpec("auth", Version(3, 4, 45), NODES, Path("inventory.yaml"))
DENIED = Path(__file__).parents[2] / "observed/recorded/denied.txt"


def denying_members(**releases):
    """Return a state in which these nodes run these releases and deny `endpoint status`. The other hosts are away."""
    answer = DENIED.read_text("utf-8")
    return ClusterState(
        {node: parse(node, answer.replace("3.5.30", each)) for node, each in releases.items()}
    )


def absent_beside_n1(state, *, reported, inventory=CLUSTER):
    """Ask n1, whose peer port reports this cluster version."""
    session = fake_session(CannedHost("n1"), spec=inventory)
    with mock.patch.object(observer, "probe_ports", return_value=Wire(Served(), Served(), None, reported)):
        return absent_old_members(session, state, "n1")


def test_the_last_old_member_is_asked_first():
    state = denying_members(n1="3.5.30", n2="3.5.30", n3="3.4.45")
    assert answering_nodes(CLUSTER, state) == ["n3", "n1", "n2"]


@pytest.mark.parametrize(("release", "absent"), [("3.5.30", ("n3",)), ("3.4.45", ())])
def test_an_absent_member_matters_only_if_the_others_are_upgraded(release, absent):
    assert absent_beside_n1(denying_members(n1=release, n2=release), reported="3.4.0") == absent


@pytest.mark.parametrize(
    ("reported", "in_inventory", "absent"),
    [
        ("3.4.0", "3.5.30", ("n3",)),
        ("3.5.0", "3.4.45", ()),
        ("", "3.4.45", ("n3",)),
        ("3.0.0", "3.4.45", ("n3",)),
        ("", "3.5.30", ()),
    ],
)
def test_the_inventorys_version_counts_only_if_etcd_reports_none(reported, in_inventory, absent):
    state = denying_members(n1="3.5.30", n2="3.5.30")
    inventory = replace(CLUSTER, version=Version.parse(in_inventory))
    assert absent_beside_n1(state, reported=reported, inventory=inventory) == absent


def test_an_absent_member_matters_also_if_the_inventory_lacks_it():
    members = tuple(Member(number, f"n{number}", (), ("https://n:2379",)) for number in (1, 2, 3))
    state = denying_members(n1="3.5.30", n2="3.5.30")
    serving = replace(state.hosts["n1"], members=members)
    state = replace(state, hosts={**state.hosts, "n1": serving})
    assert absent_beside_n1(state, reported="3.4.0", inventory=replace(CLUSTER, nodes=NODES[:2])) == ("n3",)
