"""`status` advises no task that an attached cluster refuses."""

from dataclasses import replace
from itertools import combinations_with_replacement

import pytest

from etcdctl_remote.desired.inventory.abilities import ON_ATTACHED
from etcdctl_remote.features.status.report import status
from etcdctl_remote.observed.diagnosis.split import without_split
from etcdctl_remote.observed.state import ClusterState, Data
from etcdctl_remote.remote.runners import Unit
from tests.simulation.endings import commands_in
from tests.unit.observed import host_states
from tests.unit.observed.host_states import IDS, NAMES, RUNNING, member, serving_host, stopped_host

THEIRS = replace(host_states.UNIT_CONFIG, runner=Unit("theirs.service"), connect=print)
CLUSTER = replace(host_states.cluster_spec(), managed=False, cluster_id=0xC1)
KINDS = {
    "serves": serving_host,
    "serves alone": lambda name: serving_host(name, (member(name),), leader=IDS[name]),
    "has no leader": lambda name: serving_host(name, None, leader=0),
    "hangs": lambda name: stopped_host(name, unit=RUNNING, endpoint_error="context deadline exceeded"),
    "is stopped": stopped_host,
    "is empty": lambda name: stopped_host(name, data=Data.ABSENT, marker=None),
    "is away": None,
}


def findings_on(kinds):
    builders = dict(zip(NAMES, map(KINDS.get, kinds), strict=True))
    hosts = {name: replace(build(name), installed=THEIRS) for name, build in builders.items() if build}
    away = {name: "no route to host" for name in NAMES if name not in hosts}
    return status(CLUSTER, without_split(ClusterState(hosts, away)), cert_days={}).findings


@pytest.mark.parametrize("first", KINDS)
def test_only_tasks_of_an_attached_cluster_are_advised(first):
    advised = {
        command.split()[0]: others
        for others in combinations_with_replacement(KINDS, 2)
        for command in commands_in(finding.sentence for finding in findings_on((first, *others)))
    }
    assert advised
    assert {task: others for task, others in advised.items() if task not in ON_ATTACHED} == {}
