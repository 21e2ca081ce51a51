"""Member lists with former members, or with other members than the rest."""

import json
from dataclasses import replace

import pytest

from etcdctl_remote.engine.rollout.membership import refuse_wrong_lists
from etcdctl_remote.errors import Refused
from etcdctl_remote.features.members.leave import zombie_dangers
from etcdctl_remote.features.members.target import Target
from etcdctl_remote.observed.diagnosis.member_lists import lists_member_without_node, without_zombies
from etcdctl_remote.observed.member.answers import replicated_ids
from etcdctl_remote.observed.state import ClusterState
from tests.unit.observed.host_states import (
    IDS,
    LIST,
    NAMES,
    cluster_spec,
    healthy_hosts,
    member,
    serving_host,
    status_of,
)

IN_RAFT = {IDS[name] for name in NAMES}
FORMER = tuple(replace(present, id=present.id + 0x10) for present in LIST)
"""The same hosts before a restore."""


def listing(*extra, on=NAMES):
    return ClusterState(healthy_hosts() | {name: serving_host(name, (*extra, *LIST)) for name in on})


def with_one_zombie(upgraded, asks_raft):
    """Observe a cluster in which these members run 3.7. The leader is n1."""
    listed = (FORMER[0], *LIST)
    hosts = {
        name: serving_host(name, listed, version="3.7.5" if name in upgraded else "3.6.18") for name in NAMES
    }
    in_raft = {*IN_RAFT, FORMER[0].id} if "n1" in upgraded else IN_RAFT
    return without_zombies(ClusterState(hosts), in_raft if asks_raft else ())


@pytest.mark.parametrize("asks_raft", [True, False])
@pytest.mark.parametrize("upgraded", [(), ("n1",), ("n2", "n3"), NAMES])
def test_a_zombie_votes_once_any_member_runs_3_7_and_is_removed_once_all_do(upgraded, asks_raft):
    status = status_of(with_one_zombie(upgraded, asks_raft).hosts)
    assert status.tolerates == (0 if upgraded else 1)
    assert (f"remove-node --name {FORMER[0].id:x}" in " ".join(status.advice)) == (upgraded == NAMES)
    assert ("wrong-member-list" in {advice.code for advice in status.advice}) == (upgraded != NAMES)


@pytest.mark.parametrize("in_raft", [IN_RAFT, ()], ids=["by raft", "by their URLs"])
@pytest.mark.parametrize("on", [("n3",), ("n2", "n3"), NAMES])
def test_zombies_are_named_and_do_not_count_for_the_quorum(on, in_raft):
    state = listing(*FORMER, on=on)
    assert lists_member_without_node(cluster_spec(), state)
    state = without_zombies(state, in_raft)
    status = status_of(state.hosts)
    assert (status.state, status.tolerates, status.unhealthy) == ("degraded", 1, on)
    (advice,) = status.advice
    assert advice.code == "wrong-member-list"
    assert [word for word in ("b1, b2, b3", "#20967", "`recover --node n1`") if word not in advice] == []
    with pytest.raises(Refused, match="can crash every member"):
        refuse_wrong_lists(state)


def test_zombies_are_named_although_auth_hides_the_versions():
    hosts = listing(*FORMER).hosts.items()
    hidden = {name: replace(host, endpoint=None, listed_by=(0xC1, IDS[name])) for name, host in hosts}
    assert without_zombies(ClusterState(hidden), in_raft=()).hosts["n1"].zombies == FORMER


def test_only_raft_tells_a_zombie_at_another_address_from_a_dead_member():
    state = listing(member("n4"))
    assert without_zombies(state, IN_RAFT).hosts["n1"].zombies == (member("n4"),)
    assert without_zombies(state, {*IN_RAFT, IDS["n4"]}) == state
    assert without_zombies(state, in_raft=()) == replace(state, may_have_zombies=True)


@pytest.mark.parametrize(("in_raft", "codes"), [((), ["maybe-zombie"]), ({*IN_RAFT, IDS["n4"]}, [])])
def test_a_removal_that_raft_cannot_vouch_for_is_a_danger(in_raft, codes):
    state = without_zombies(listing(member("n4")), in_raft)
    assert [danger.code for danger in zombie_dangers(Target("n4", None, member("n4")), state)] == codes


def test_a_member_whose_addition_the_leader_has_not_applied_is_no_zombie():
    state = listing(member("n4", started=False), on=("n3",))
    assert without_zombies(state, IN_RAFT) == state


def test_no_removal_is_advised_while_the_lists_differ():
    status = status_of(listing(member("n4"), on=("n2", "n3")).hosts)
    assert status.advice[0].code == "wrong-member-list"
    assert "on n1: a1, a2, a3; on n2 and n3: a1, a2, a3, a4" in status.advice[0]
    assert "remove-node" not in " ".join(status.advice)


def test_raft_is_not_asked_if_each_member_has_a_node():
    hosts = healthy_hosts()
    assert not lists_member_without_node(cluster_spec(), ClusterState(hosts))
    del hosts["n3"]
    assert not lists_member_without_node(cluster_spec(), ClusterState(hosts, {"n3": "no route"}))


@pytest.mark.parametrize(
    ("page", "ids"),
    [
        (json.dumps({"raft.status": {"progress": {"a1": {"match": 9}, "a2": {"match": 0}}}}), {0xA1, 0xA2}),
        (json.dumps({"raft.status": {"progress": {}}}), set()),
        (json.dumps({"raft.status": {"progress": {"a1": {}, "-1": {}}}}), set()),
        (json.dumps({"raft.status": None}), set()),
        ("404 page not found", set()),
    ],
)
def test_only_a_leaders_valid_page_names_members(page, ids):
    assert replicated_ids(page) == ids
