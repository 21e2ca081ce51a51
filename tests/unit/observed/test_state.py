"""What one observation says of the whole cluster.

`cluster_state` makes the nodes n1, n2, … of its `Voter`s, in the cluster 0xC1.
"""

import itertools
from dataclasses import replace

import pytest

from etcdctl_remote.observed.host.unit_state import UnitState
from etcdctl_remote.observed.member.member_state import Endpoint, Member
from etcdctl_remote.observed.state import ClusterState, HostState, quorum
from tests.unit.plan.clusters import Voter, cluster_state


@pytest.mark.parametrize(("voters", "needed"), [(1, 1), (2, 2), (3, 2), (4, 3), (5, 3), (6, 4), (7, 4)])
def test_quorum_is_the_smallest_majority(voters: int, needed: int) -> None:
    assert quorum(voters) == needed
    assert 2 * needed > voters


@pytest.mark.parametrize(("alive", "total", "spare"), [(1, 1, 0), (2, 3, 0), (3, 3, 1), (5, 5, 2), (3, 5, 0)])
def test_tolerates_counts_the_voters_that_may_still_fail(alive: int, total: int, spare: int) -> None:
    state = cluster_state([Voter(alive=number < alive) for number in range(total)])
    assert state.tolerates == spare
    assert state.has_quorum


def test_tolerates_is_minus_one_without_a_quorum() -> None:
    state = cluster_state([Voter(alive=False)] * 3)
    assert (state.tolerates, state.has_quorum) == (-1, False)
    assert (state.members, state.voters, state.leader) == ((), (), None)


def test_learners_do_not_vote() -> None:
    state = cluster_state([Voter(), Voter(), Voter(alive=False), Voter(learner=True)])
    assert len(state.members) == 4
    assert len(state.voters) == 3
    assert state.tolerates == 0


def test_leader_is_known_only_from_its_own_status() -> None:
    state = cluster_state([Voter(), Voter(), Voter()], leader=1)  # counted from 0
    assert state.leader == "n2"
    others = {name: host for name, host in state.hosts.items() if name != "n2"}
    assert ClusterState(others).leader is None


def test_cluster_ids_map_to_the_nodes_that_reported_them() -> None:
    state = cluster_state([Voter(), Voter(cluster=0xC2), Voter()])
    assert state.cluster_ids == {0xC1: ("n1", "n3"), 0xC2: ("n2",)}


def test_serving_needs_both_a_status_and_a_member_list() -> None:
    endpoint = Endpoint(
        cluster_id=1,
        member_id=2,
        version="3.6.14",
        leader=2,
        raft_term=1,
        raft_index=1,
        raft_applied=1,
        db_size=1,
        db_in_use=1,
        learner=False,
        revision=1,
    )
    listed = (Member(id=2, name="n1", peer_urls=("p",), client_urls=("c",)),)
    assert HostState("n1", endpoint=endpoint, members=listed).health.serves_reads
    assert not HostState("n1", endpoint=endpoint).health.serves_reads
    assert not HostState("n1", members=listed).health.serves_reads


def test_member_is_matched_to_its_node_by_id() -> None:
    state = cluster_state([Voter(), Voter(alive=False), Voter()])
    assert [state.node_of(member) for member in state.members] == ["n1", None, "n3"]


def test_started_needs_a_name_and_urls_and_running_needs_a_process() -> None:
    assert Member(id=1, name="n1", peer_urls=("p",), client_urls=("c",)).started
    assert not Member(id=1, name="n1", peer_urls=("p",), client_urls=()).started
    assert not Member(id=1, name="", peer_urls=("p",), client_urls=("c",)).started
    assert UnitState("activating", "start", pid=7).running
    assert not UnitState("active", "exited").running


# -- how far the log is committed ----------------------------------------------------------------

COMMITTED = 9000
LAGGING_INDEX = 100  # the index of a member that lags
FALSE_INDEX = 1 << 62


def with_indexes(*indexes: int | None) -> ClusterState:
    """Return the state of voters with these commit indexes. A voter with None does not answer."""
    state = cluster_state([Voter() for _ in indexes])
    hosts = {}
    for (name, host), index in zip(state.hosts.items(), indexes, strict=True):
        assert host.endpoint
        endpoint = None if index is None else replace(host.endpoint, raft_index=index, raft_applied=index)
        hosts[name] = replace(host, endpoint=endpoint)
    return replace(state, hosts=hosts)


@pytest.mark.parametrize("size", range(1, 7))
def test_committed_index_is_found_despite_silent_or_lying_members(size: int) -> None:
    for indexes in itertools.product((COMMITTED, LAGGING_INDEX, None), repeat=size):
        max_lagging = size - quorum(size)
        if indexes.count(LAGGING_INDEX) > max_lagging or COMMITTED not in indexes:
            continue  # fewer than a quorum can know the index, or no member reports it
        assert with_indexes(*indexes).commit_index == COMMITTED, indexes
        if size - indexes.count(None) > quorum(size):  # only then is a liar outvoted
            answering = [number for number, index in enumerate(indexes) if index is not None]
            for liar in answering:
                lying = (FALSE_INDEX if number == liar else index for number, index in enumerate(indexes))
                assert with_indexes(*lying).commit_index == COMMITTED, (indexes, liar)


def test_single_highest_index_counts_only_if_no_second_must_confirm_it() -> None:
    """The second highest index counts if more voters than a quorum answer. Otherwise the highest does."""
    for indexes in ((9000,), (9000, 100), (9000, 100, None), (100, None, 9000, None, 100)):
        assert with_indexes(*indexes).commit_index == 9000
    # If 9000 were committed, two of three would have it.
    assert with_indexes(9000, 100, 100).commit_index == 100

    for index in (100, FALSE_INDEX):
        state = with_indexes(9000, index)
        listed = state.members[0], replace(state.members[1], learner=True)
        hosts = {name: replace(host, members=listed) for name, host in state.hosts.items()}
        assert replace(state, hosts=hosts).commit_index == 9000, "a learner has no say"

    # Without a member list, the highest index counts.
    state = with_indexes(9000, 100, 100)
    lost = replace(state, hosts={name: replace(host, members=None) for name, host in state.hosts.items()})
    assert (lost.members, lost.commit_index) == ((), 9000)
    assert ClusterState({}).commit_index == 0


def test_apart_is_the_absolute_distance_from_the_committed_index() -> None:
    state = with_indexes(9000, 9000, 8990, 9020, None)
    # The silent member counts as being at index 0.
    assert [state.entries_apart(name) for name in state.hosts] == [0, 0, 10, 20, 9000]
