"""What forbids the next start of an attached member, and its restart.

An *attached* member was installed by somebody else, its owner. `overrides` lists the settings that would make its next
start dangerous. An `Operator` runs whole tasks on a simulated cluster, which has the keys "first" and "second".
"""

from types import SimpleNamespace

import pytest

from etcdctl_remote.engine.installation.discovery.found import FoundEtcd
from etcdctl_remote.engine.installation.discovery.platforms import BY_UNIT
from etcdctl_remote.errors import Refused
from etcdctl_remote.features.attach.installation.next_start import overrides
from etcdctl_remote.features.attach.installation.owners_only import refuse_owners_restart
from etcdctl_remote.remote.runners import Unit
from tests.simulation.rebuilds import Operator, new_operator

FORCE_NEW_CLUSTER = "force-new-cluster"


@pytest.fixture
def operator(tmp_path, monkeypatch):
    return new_operator("attached", tmp_path, monkeypatch)


def starts(operator):
    """Return how often etcd has been started on each host."""
    return [machine.starts for machine in operator.world.machines.values()]


# `flags` are those of the running process, and `changed` names those in which its unit now differs.
@pytest.mark.parametrize(
    ("flags", "changed", "program", "forbidden"),
    [
        pytest.param(
            {FORCE_NEW_CLUSTER: "true"}, (), "/bin/etcd", True, id="the process and the unit have the flag"
        ),
        pytest.param({}, (FORCE_NEW_CLUSTER,), "/bin/etcd", True, id="the unit has gained the flag"),
        pytest.param(
            {FORCE_NEW_CLUSTER: "true"},
            (FORCE_NEW_CLUSTER,),
            "/bin/etcd",
            False,
            id="the unit has lost the flag",
        ),
        pytest.param({}, ("data-dir",), "/bin/etcd", True, id="the unit names other data"),
        pytest.param({}, ("config-file",), "", False, id="a script hides the next settings"),
    ],
)
def test_the_next_start_counts_and_not_the_last(flags, changed, program, forbidden):
    etcd = FoundEtcd(Unit("a.service"), flags, program=program, differs_from_unit=changed)
    assert any(overrides(etcd)) == forbidden


def test_k3s_is_not_restarted():
    etcd = FoundEtcd(Unit("k3s.service"), {"data-dir": "/d"}, platform=BY_UNIT["k3s.service"])
    with pytest.raises(Refused, match="only its owner restarts"):
        refuse_owners_restart("n1", SimpleNamespace(etcd=etcd))


@pytest.mark.parametrize("task", [Operator.restart, Operator.restore])
def test_bad_settings_of_the_last_member_stop_none(operator, task):
    before = starts(operator)
    operator.world.attached.bad_settings.add(operator.world.leader)  # the leader restarts last

    with pytest.raises(Refused, match="would not start"):
        task(operator)

    assert starts(operator) == before
    operator.assert_serves("first", "second")


@pytest.mark.slow
def test_a_killed_restart_is_finished_by_the_next(operator):
    # `killed_everywhere` yields one copy of the cluster for each step before which the task can be killed.
    for killed in operator.killed_everywhere(Operator.restart):
        before = starts(killed)
        killed.restart()
        assert starts(killed) == [count + 1 for count in before]
        killed.assert_serves("first", "second")
