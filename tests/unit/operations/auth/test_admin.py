"""Passwords go through a member of 3.4 while there is one, also if etcd's auth does not let us ask for the versions."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import pytest

from etcdctl_remote.desired.inventory.model import ClusterSpec, NodeSpec, Version
from etcdctl_remote.observed.host.answer import parse
from etcdctl_remote.observed.state import ClusterState
from etcdctl_remote.operations.auth.admin import absent_old_members, answering_nodes

NODES = tuple(NodeSpec(f"n{number}", f"n{number}", address=f"10.0.0.{number}") for number in (1, 2, 3))
CLUSTER = ClusterSpec("auth", Version(3, 4, 45), NODES, Path("inventory.yaml"))
DENIED = Path(__file__).parents[2] / "observed/recorded/denied.txt"


def denying_members(**releases):
    """Return a state in which these nodes run these releases and deny `endpoint status`. The other hosts are away."""
    answer = DENIED.read_text("utf-8")
    return ClusterState(
        {node: parse(node, answer.replace("3.5.30", each)) for node, each in releases.items()}
    )


def test_the_last_old_member_is_asked_first():
    state = denying_members(n1="3.5.30", n2="3.5.30", n3="3.4.45")
    assert answering_nodes(CLUSTER, state) == ["n3", "n1", "n2"]
    assert absent_old_members(CLUSTER, state, "n3") == ()


@pytest.mark.parametrize(("release", "absent"), [("3.5.30", ("n3",)), ("3.4.45", ())])
def test_an_absent_member_matters_only_if_the_others_are_upgraded(release, absent):
    state = denying_members(n1=release, n2=release)
    assert absent_old_members(CLUSTER, state, "n1") == absent


def test_after_the_upgrade_an_absent_member_does_not_matter():
    upgraded = replace(CLUSTER, version=Version(3, 5, 30))
    assert absent_old_members(upgraded, denying_members(n1="3.5.30", n2="3.5.30"), "n1") == ()
