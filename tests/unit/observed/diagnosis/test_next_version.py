"""A replaced program, from each version to each other one. `upgrade` is the judge of what etcd allows."""

from dataclasses import replace
from itertools import permutations

import pytest

from etcdctl_remote.desired.inventory.model import Version
from etcdctl_remote.errors import Refused
from etcdctl_remote.features.releases.upgrade_path import find_upgrade_path
from etcdctl_remote.observed.diagnosis.next_start import read_next_start
from etcdctl_remote.observed.diagnosis.next_version import describe_next_change, with_forbidden_versions
from etcdctl_remote.observed.diagnosis.start_obstacles import obstacles
from etcdctl_remote.observed.state import ClusterState
from tests.unit.observed.host_states import cluster_spec, serving_host

VERSIONS = ("3.4.23", "3.5.9", "3.5.37", "3.6.4", "3.6.18", "3.7.5")
OURS = cluster_spec()
ATTACHED = replace(OURS, managed=False)


def observed(running, coming, cluster, beside=""):
    """Return n1, with n2 on the same version unless it is given."""
    host = replace(
        serving_host("n1", version=running), next_start=read_next_start([f"next-version={coming}"])
    )
    state = ClusterState({"n1": host, "n2": serving_host("n2", version=beside or running)})
    return with_forbidden_versions(cluster, state).hosts["n1"]


def takes_one_step(running, coming):
    running, coming = map(Version.parse, (running, coming))
    try:
        return len(find_upgrade_path({"n1": running}, coming, back=coming < running)) == 1
    except Refused:
        return False


@pytest.mark.parametrize(("running", "coming"), list(permutations(VERSIONS, 2)))
def test_a_start_is_forbidden_unless_it_is_one_step_of_an_attached_member(running, coming):
    assert obstacles(observed(running, coming, OURS))
    host = observed(running, coming, ATTACHED)
    assert bool(obstacles(host)) != takes_one_step(running, coming)
    (finding,) = obstacles(host) or [describe_next_change(host)]
    assert f"{running} to {coming}" in finding.problem


@pytest.mark.parametrize("cluster", [OURS, ATTACHED])
def test_a_new_copy_of_the_same_version_is_no_change(cluster):
    host = observed("3.6.18", "3.6.18", cluster)
    assert (obstacles(host), describe_next_change(host)) == ((), None)


def test_the_oldest_member_decides():
    assert not obstacles(observed("3.5.37", "3.4.23", ATTACHED, beside="3.4.23"))
    assert obstacles(observed("3.5.37", "3.6.18", ATTACHED, beside="3.4.23"))
    assert obstacles(observed("3.5.37", "3.6.18", ATTACHED, beside="3.5.9"))
