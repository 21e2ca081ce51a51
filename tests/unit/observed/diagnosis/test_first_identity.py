"""Detect an etcd that first started as a cluster of one, and decide whether its data may be moved aside.

etcd keeps the IDs of its first start, whatever its settings say later. `IDENTITY` describes such an n3, in whose data no
v3 keys were counted. `ClusterState({})` is a cluster of which no member list is known.
"""

from dataclasses import replace

from etcdctl_remote.observed.diagnosis.first_identity import FirstIdentity, started_alone
from etcdctl_remote.observed.host.unit_state import UnitState
from etcdctl_remote.observed.state import ClusterState, HostState
from etcdctl_remote.remote.runners import OUR_UNIT
from tests.unit.observed.host_states import healthy_hosts

DEFAULT_IDS = (0xCDF818194E3A8C32, 0x8E9E05C52164694D)  # cluster and member of an etcd without flags
IDENTITY = FirstIdentity(node="n3", member="n3", runner=OUR_UNIT, data="/data", wal="", v3_keys=0)


def host(initial_cluster, ids=DEFAULT_IDS):
    """Return n3 with this `--initial-cluster`, and these IDs of cluster and member in its log."""
    return HostState("n3", unit=UnitState(flags=(f"--initial-cluster={initial_cluster}",)), ids_in_log=ids)


def test_started_alone_means_the_ids_of_a_cluster_of_one_and_settings_for_several():
    assert started_alone(host("a=http://a:1,b=http://b:1"))
    assert not started_alone(host("a=http://a:1,a=http://b:1"))  # one member with two URLs
    assert not started_alone(host("a=http://a:1,b=http://b:1", ids=(1, 2)))


def test_a_member_that_has_run_in_the_cluster_is_not_told_to_start_empty():
    advice = IDENTITY.finding(ClusterState(healthy_hosts())).sentence
    assert "do not start it empty" in advice
    assert "mv " not in advice


def test_uncounted_keys_are_not_moved():
    assert "mv " in IDENTITY.finding(ClusterState({})).sentence
    assert "mv " not in replace(IDENTITY, v3_keys=None).finding(ClusterState({})).sentence


def test_a_count_of_zero_is_not_taken_for_empty_data():
    """A count of zero proves nothing, so the advice still says what the move costs."""
    assert "holds" not in IDENTITY.symptom
    for identity in (IDENTITY, replace(IDENTITY, wal="/log")):
        assert "no longer see any keys" in identity.finding(ClusterState({})).sentence


def test_v2_keys_get_no_command_that_moves_them():
    for v3_keys in (0, 2):
        identity = replace(IDENTITY, v3_keys=v3_keys, shows_v2_use=True)
        advice = identity.finding(ClusterState({})).sentence
        assert "v2 API" in identity.symptom
        assert "first copy the v2 keys" in advice
        assert "`sudo" not in advice
        assert ("`restore" in advice) == bool(v3_keys)
