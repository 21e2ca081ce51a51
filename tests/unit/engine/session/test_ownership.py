"""Decide which cluster a host's data belongs to when only its log shows that.

The *marker* is the file on a host which says that its member has run, and with which IDs. It is a link to the *identity
file*, which has those IDs. If either is lost, `with_lost_markers` fills in the marker from `ids_in_log`: the cluster ID
and member ID in the write-ahead log. It does so only if those IDs are this node's own.
"""

from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path

import pytest

from etcdctl_remote.engine.session.ownership import with_lost_markers
from etcdctl_remote.observed.host.file_state import Marker
from etcdctl_remote.observed.host.unit_state import UnitState
from etcdctl_remote.observed.state import ClusterState, HostState
from etcdctl_remote.pki.generation import Formed
from tests.simulation.builders import deployed_world, desired_cluster

MARKER_WITHOUT_IDENTITY = Marker(cluster="", cluster_id=0, member_id=0, name="")


def reinstalled_host(host: HostState, written_by: tuple[int, int]) -> HostState:
    """Return the host as reinstalled, with a data disk whose log has the cluster ID and member ID in `written_by`."""
    return replace(
        host,
        installed=None,
        marker=None,
        unit=UnitState(),
        endpoint=None,
        members=None,
        listed_by=None,
        ids_in_log=written_by,
    )


# `whose` is the data on n3's disk. With "a copy of its own", n1 has the same data, so neither can be trusted.
# Without `serving`, no member answers.
@pytest.mark.parametrize("serving", [True, False])
@pytest.mark.parametrize("whose", ["its own", "n2's", "another cluster's", "a copy of its own"])
def test_reinstalled_host_is_recognised_only_by_its_own_members_data(
    tmp_path: Path, whose: str, serving: bool
) -> None:
    desired = desired_cluster(tmp_path)
    state = deployed_world(desired).observe()
    hosts = {
        name: host if serving else replace(host, endpoint=None, members=None)
        for name, host in state.hosts.items()
    }
    ids = {
        name: (host.marker.cluster_id, host.marker.member_id) for name, host in hosts.items() if host.marker
    }
    cluster, own_id = ids["n3"]
    ids_in_log = {
        "its own": ids["n3"],
        "a copy of its own": ids["n3"],
        "n2's": ids["n2"],
        "another cluster's": (cluster + 1, own_id),
    }[whose]
    hosts["n3"] = reinstalled_host(hosts["n3"], ids_in_log)
    if whose == "a copy of its own":
        hosts["n1"] = reinstalled_host(hosts["n1"], ids_in_log)

    with_markers: ClusterState = with_lost_markers(
        desired.cluster, replace(state, hosts=hosts), desired.generation
    )

    marker = with_markers.hosts["n3"].marker
    assert (marker is not None) is (whose == "its own")
    assert marker is None or (marker.cluster, marker.member_id, marker.name) == ("demo", own_id, "n3")


@pytest.mark.parametrize("whose", ["its own", "n2's", "another cluster's", "none"])
def test_a_marker_without_its_identity_file_is_completed_only_by_the_own_log(
    tmp_path: Path, whose: str
) -> None:
    desired = desired_cluster(tmp_path)
    state = deployed_world(desired).observe()
    own = state.hosts["n3"].marker
    second = state.hosts["n2"].marker

    ids_in_log = {
        "its own": (own.cluster_id, own.member_id),
        "n2's": (own.cluster_id, second.member_id),
        "another cluster's": (own.cluster_id + 1, own.member_id),
    }.get(whose)
    hosts = {
        **state.hosts,
        "n3": replace(state.hosts["n3"], marker=MARKER_WITHOUT_IDENTITY, ids_in_log=ids_in_log),
    }
    with_markers = with_lost_markers(desired.cluster, replace(state, hosts=hosts), desired.generation)
    assert with_markers.hosts["n3"].marker == (own if whose == "its own" else MARKER_WITHOUT_IDENTITY)


def test_a_host_without_its_identity_file_does_not_vouch_for_itself(tmp_path: Path) -> None:
    """The host may belong to another cluster, and be the only host that responds."""
    desired = desired_cluster(tmp_path)
    host = deployed_world(desired).observe().hosts["n3"]
    host = replace(host, marker=MARKER_WITHOUT_IDENTITY, ids_in_log=(host.cluster_id, host.member_id))
    assert with_lost_markers(desired.cluster, ClusterState({"n3": host}), None).hosts["n3"] == host


def test_replaced_member_without_a_marker_is_recognised_by_its_wal(tmp_path: Path) -> None:
    """Its ID is not the one that a first start would give, and it does not answer, so only its log identifies it."""
    desired = desired_cluster(tmp_path)
    state = deployed_world(desired).observe()
    host = state.hosts["n3"]
    assert host.marker
    ids = host.marker.cluster_id, 0xABC
    lost = replace(
        host,
        marker=None,
        endpoint=None,
        members=None,
        listed_by=None,
        ids_in_log=ids,
        missing_files=("/etc/etcd/pki",),
    )
    # The member list, as each host reports it, has the new ID for n3.
    listed = {
        name: replace(
            each, members=tuple(replace(m, id=0xABC) if m.name == "n3" else m for m in each.members or ())
        )
        for name, each in state.hosts.items()
    }
    with_markers = with_lost_markers(
        desired.cluster, replace(state, hosts={**listed, "n3": lost}), desired.generation
    )
    marker = with_markers.hosts["n3"].marker
    assert marker is not None
    assert (marker.cluster_id, marker.member_id) == ids

    # If no host has a marker or answers, the logs count only once the store records that the cluster has run.
    only_logs = {
        name: replace(lost, node=name, ids_in_log=(0xC5, 0xD0 + at)) for at, name in enumerate(state.hosts)
    }
    with_markers = with_lost_markers(desired.cluster, replace(state, hosts=only_logs), desired.generation)
    assert not any(host.marker for host in with_markers.hosts.values())
    # The store has the ID from before a restore. The hosts have our cluster token, so the ID in their logs counts too.
    recorded_run = Formed(cluster_id=0xC4, seen=datetime.now(UTC))
    served = replace(desired.generation, formed=recorded_run)
    with_markers = with_lost_markers(desired.cluster, replace(state, hosts=only_logs), served)
    assert {each.marker.cluster_id for each in with_markers.hosts.values() if each.marker} == {0xC5}
