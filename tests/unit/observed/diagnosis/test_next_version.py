"""A replaced program, from each version to each other one. `upgrade` is the judge of what etcd allows."""

from dataclasses import replace
from itertools import permutations

import pytest

from etcdctl_remote.desired.inventory.model import Version
from etcdctl_remote.errors import Refused
from etcdctl_remote.features.releases.upgrade_path import find_upgrade_path
from etcdctl_remote.observed.diagnosis.next_start import read_next_start
from etcdctl_remote.observed.diagnosis.next_version import describe_next_change, with_forbidden_version
from etcdctl_remote.observed.diagnosis.start_obstacles import obstacles
from tests.unit.observed.host_states import UNIT_CONFIG, serving_host

VERSIONS = ("3.4.23", "3.5.9", "3.5.37", "3.6.4", "3.6.18", "3.7.5")
ATTACHED = replace(UNIT_CONFIG, connect=print)


def observed(running, coming, config):
    next_start = read_next_start([f"next-version={coming}"])
    return with_forbidden_version(
        replace(serving_host("n1", version=running), installed=config, next_start=next_start)
    )


def takes_one_step(running, coming):
    running, coming = map(Version.parse, (running, coming))
    try:
        return len(find_upgrade_path({"n1": running}, coming, back=coming < running)) == 1
    except Refused:
        return False


@pytest.mark.parametrize(("running", "coming"), list(permutations(VERSIONS, 2)))
def test_a_start_is_forbidden_unless_it_is_one_step_of_an_attached_member(running, coming):
    assert obstacles(observed(running, coming, UNIT_CONFIG))
    host = observed(running, coming, ATTACHED)
    assert bool(obstacles(host)) != takes_one_step(running, coming)
    (finding,) = obstacles(host) or [describe_next_change(host)]
    assert f"{running} to {coming}" in finding.problem


@pytest.mark.parametrize("config", [UNIT_CONFIG, ATTACHED])
def test_a_new_copy_of_the_same_version_is_no_change(config):
    host = observed("3.6.18", "3.6.18", config)
    assert (obstacles(host), describe_next_change(host)) == ((), None)
