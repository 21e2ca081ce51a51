"""A disaster comes before an adoption has given every host our files."""

from dataclasses import replace

import pytest

from etcdctl_remote.errors import Refused
from etcdctl_remote.observed.state import Data
from etcdctl_remote.operations.adoption.undo import _turns
from etcdctl_remote.operations.rollout.checks.identity import refuse_early_repair


@pytest.fixture
def deployment(make_deployment):
    return make_deployment()


def stopped_under_old_units(deployment, **changes_on_n3):
    for name in deployment.world.machines:
        deployment.world.stop(name)
    state = deployment.world.observe()
    hosts = {name: replace(host, old_unit="old.service", paths={}) for name, host in state.hosts.items()}
    hosts["n3"] = replace(hosts["n3"], **changes_on_n3)
    return replace(state, hosts=hosts)


def test_the_repair_is_through_attach_and_an_undo_starts_no_member(deployment):
    state = stopped_under_old_units(deployment, installed=None, old_unit="")
    with pytest.raises(Refused, match="run `attach --cluster demo "):
        refuse_early_repair(deployment.cluster, state.hosts)
    assert _turns(state) == ()


def test_an_undo_starts_no_old_unit_that_has_lost_its_data(deployment):
    state = stopped_under_old_units(deployment, data=Data.ABSENT)
    assert {name for stage in _turns(state) for name in stage.hosts} == {"n1", "n2"}
