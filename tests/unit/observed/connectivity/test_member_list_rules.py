"""A stored member list that allows no quorum. `Cluster` is the evidence on n1 to n3, which a test breaks."""

from dataclasses import replace

import pytest

from etcdctl_remote.observed.diagnosis.log_reader import LogComplaint
from etcdctl_remote.observed.host.unit_state import UnitState
from etcdctl_remote.observed.state import Data
from tests.unit.observed.host_states import IDS, LIST, NAMES

from .evidence_builder import Cluster

FORMER_URL = "https://10.9.9.9:2380"
FAILED_DIAL = LogComplaint("dial tcp 10.9.9.9:2380: i/o timeout", count=5)


def advice_after_move(moved, complaints):
    """Return the advice for members that are not ready, and whose data lists the `moved` ones at a former URL."""
    cluster = Cluster()
    stored = tuple(
        replace(entry, peer_urls=(FORMER_URL,)) if entry.name in moved else entry for entry in LIST
    )
    cluster.stall(*NAMES)
    for name in NAMES:
        cluster.change(name, member_list=stored, complaints=complaints)
        cluster.change_observed(
            name, ids_in_log=(1, IDS[name]), unit=UnitState("activating", "start", pid=7, age=60)
        )
    return cluster.advice()


def test_a_majority_at_former_addresses_needs_a_recovery():
    (advice,) = advice_after_move(["n1", "n2"], (FAILED_DIAL,))
    assert f"the member list in the data still has n1 at {FORMER_URL}" in advice
    assert "`recover`" in advice


@pytest.mark.parametrize(
    ("moved", "complaints"),
    [(["n1"], (FAILED_DIAL,)), (["n1", "n2"], (LogComplaint("dial tcp 10.0.0.13:2380: refused", 5),))],
    ids=["the others are a majority", "NAT may forward the address"],
)
def test_no_recovery_is_advised_while_the_list_may_allow_a_quorum(moved, complaints):
    advice = " ".join(advice_after_move(moved, complaints))
    assert FORMER_URL in advice
    assert "`recover" not in advice


def test_a_member_that_cannot_join_is_not_told_to_begin_a_second_cluster():
    cluster = Cluster()
    cluster.set_flag("n2", "initial-cluster-state", "existing")
    cluster.crash("n2", "cannot fetch cluster info from peer urls")
    assert "initial-cluster-state" not in " ".join(cluster.advice())


def with_unjoined_n3():
    """Return a cluster without a quorum. It lists n3 as never started, whose host is stopped and has no data."""
    cluster = Cluster()
    cluster.stall(*NAMES)
    stored = (*LIST[:2], replace(LIST[2], name="", client_urls=()))
    for name in NAMES:
        cluster.change(name, member_list=() if name == "n3" else stored)
    cluster.change_observed("n3", data=Data.EMPTY, unit=UnitState())
    return cluster


def test_a_voter_that_has_never_joined_is_started_but_not_as_new():
    cluster = with_unjoined_n3()
    (advice,) = cluster.advice()
    assert "never joined; set --initial-cluster-state in the unit to existing, then run `status`" in advice
    cluster.set_flag("n3", "initial-cluster-state", "existing")
    (advice,) = cluster.advice()
    assert "systemctl start" in advice


@pytest.mark.parametrize("list_of_n2", [(), LIST], ids=["n2 is not asked", "n2 knows that it has started"])
def test_one_outdated_list_does_not_start_a_member_without_its_data(list_of_n2):
    cluster = with_unjoined_n3()
    cluster.change("n2", member_list=list_of_n2)
    assert "never joined" not in " ".join(cluster.advice())
