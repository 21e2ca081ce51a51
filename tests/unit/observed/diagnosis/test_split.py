"""Members that serve apart from each other.

`without_split` drops the answers of such members, so that they count for no quorum. Each group is a *side* of the split.
"""

from dataclasses import replace

import pytest

from etcdctl_remote.features.status.views.reports import status_table
from etcdctl_remote.observed.diagnosis.split import (
    describe_split,
    is_split_under_one_id,
    several_serve_alone,
    sides_with_quorum,
    without_split,
)
from etcdctl_remote.observed.host.unit_state import UnitConfig
from etcdctl_remote.observed.state import ClusterState
from tests.unit.observed.host_states import (
    IDS,
    LIST,
    healthy_hosts,
    member,
    serving_host,
    status_of,
    stopped_host,
)


def restored_alone(name, revision):
    """Return a host that was restored by hand as a cluster of one. All such hosts have the same IDs."""
    host = serving_host(name, (member("n1"),), member_id=IDS["n1"], revision=revision)
    return replace(host, marker=stopped_host(name).marker)


def test_each_row_shows_its_own_side():
    state = without_split(
        ClusterState({"n1": restored_alone("n1", revision=5), "n2": restored_alone("n2", revision=9)})
    )
    status = status_of(state.hosts)
    assert [row.error for row in status.members[:2]] == [
        "n1 serves at revision 5 in a cluster of 1",
        "n2 serves at revision 9 in a cluster of 1",
    ]
    assert [advice.code for advice in status.advice] == ["several-clusters"]
    assert status_table(status).before[0].text.startswith("demo is split")
    assert not state.has_quorum


def test_two_nodes_that_lead_to_one_machine_are_no_split():
    host = restored_alone("n1", revision=5)
    assert not several_serve_alone(ClusterState({"n1": host, "n2": replace(host, node="n2")}))


@pytest.mark.parametrize(("revision", "serving"), [(2, {"n2", "n3"}), (900, set())])
def test_a_majority_outweighs_a_lone_member_only_if_that_is_not_ahead(revision, serving):
    # The other two members are at revision 5. A lone member that is ahead may be the side that clients have used.
    lone = restored_alone("n1", revision)
    lone = replace(lone, own_members=lone.members, unit=replace(lone.unit, flags=("--initial-cluster=n1=x",)))
    others = {name: serving_host(name, leader=IDS["n2"]) for name in ("n2", "n3")}
    assert without_split(ClusterState({"n1": lone, **others})).serving.keys() == serving


def with_n3(members, **changes):
    return ClusterState(healthy_hosts() | {"n3": serving_host("n3", members, **changes)})


def test_a_member_that_was_forced_into_a_new_cluster_is_a_side():
    state = with_n3((member("n3"),), leader=IDS["n3"])
    assert sides_with_quorum(state) == (("n1", "n2"), ("n3",))
    assert is_split_under_one_id(state)


def test_a_side_with_another_cluster_id_is_left_to_the_comparison_of_ids():
    state = with_n3((member("n4"),), cluster_id=0xC2, member_id=IDS["n4"], leader=IDS["n4"])
    assert sides_with_quorum(state) == (("n1", "n2"), ("n3",))
    assert not is_split_under_one_id(state)


@pytest.mark.parametrize(
    "state",
    [
        pytest.param(with_n3(LIST, raft_applied=1, revision=2), id="lags"),
        pytest.param(with_n3(None, leader=0), id="is cut off"),
        pytest.param(with_n3(LIST, leader=IDS["n3"]), id="answers after an election"),
        pytest.param(with_n3(LIST[1:], leader=IDS["n3"]), id="answers after the removal of the leader"),
        pytest.param(with_n3((*LIST, member("n4"))), id="answers after an addition"),
        pytest.param(
            with_n3((*LIST, *(replace(LIST[0], id=id) for id in range(1, 7)))), id="lists former members"
        ),
    ],
)
def test_a_member_of_the_same_cluster_is_no_side(state):
    assert sides_with_quorum(state) == ()


@pytest.mark.parametrize(
    ("founders", "cluster_id", "is_blamed"),
    [("", 2, True), ("n1=https://a:1,n2=https://b:1", 2, False), ("", 1, False)],
)
def test_initial_cluster_is_blamed_only_if_each_has_founded_a_cluster(founders, cluster_id, is_blamed):
    def attached(name, initial_cluster, cluster_id):
        host = replace(restored_alone(name, revision=1), ids_in_log=(cluster_id, IDS[name]))
        unit = replace(host.unit, flags=(f"--name={name}", f"--initial-cluster={initial_cluster}"))
        return replace(host, unit=unit, installed=UnitConfig("/d", "", "", "", "", connect=print))

    state = without_split(
        ClusterState({"n1": attached("n1", "", 1), "n2": attached("n2", founders, cluster_id)})
    )
    assert ("initial-cluster" in str(describe_split(state).fix)) == is_blamed


def test_hosts_with_etcds_default_identity_need_no_warning_about_a_firewall():
    def with_defaults(name):
        host = replace(restored_alone(name, revision=1), ids_in_log=(0xCDF8, 0x8E9E))
        return replace(host, unit=replace(host.unit, flags=(f"--name={name}",)))

    split = describe_split(without_split(ClusterState({name: with_defaults(name) for name in ("n1", "n2")})))
    assert "each has founded a cluster of its own" in split.description
    assert "firewall" not in str(split.fix)
