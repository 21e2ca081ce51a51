"""A restore or a replacement is advised only for a member that is seen to skip log entries."""

from dataclasses import replace

import pytest

from etcdctl_remote.features.status.failed_writes import WriteTimeouts, explain, waits_for_own_write
from etcdctl_remote.observed.diagnosis.log_patterns import Topic
from etcdctl_remote.observed.diagnosis.log_reader import Failure
from etcdctl_remote.observed.host.unit_state import UnitState
from etcdctl_remote.observed.state import ClusterState, HostState
from tests.unit.observed.host_states import NAMES, cluster_spec, healthy_hosts, serving_host


def timeouts_of(*names, **changes):
    """Return the observations around test writes that timed out on these nodes.

    Before the write, each member is in term 3, at applied index 100 and revision 5. Without `changes`, each has then
    applied two more entries, but its revision is still 5: it has skipped the write.
    """
    during = {name: serving_host(name, **{"raft_applied": 102, **changes}) for name in NAMES}
    return WriteTimeouts(
        before=ClusterState(healthy_hosts()),
        during=ClusterState(during),
        waiting=names,
        cut_logs=dict.fromkeys(names, ""),
    )


@pytest.mark.parametrize(
    ("names", "command"),
    [
        (["n2"], "`replace-node --name n2`"),
        (["n1", "n2"], "`compare`"),
        (NAMES, "`restore --from latest`"),
    ],
)
def test_the_remedy_depends_on_how_many_members_are_sound(names, command):
    faults = explain(cluster_spec(), timeouts_of(*names))
    assert [fault.node for fault in faults if command in str(fault.fix)] == list(names)


@pytest.mark.parametrize(
    "timeouts",
    [
        pytest.param(timeouts_of("n2", raft_applied=100), id="nothing applied"),
        pytest.param(timeouts_of("n2", revision=6), id="other writes applied"),
        pytest.param(timeouts_of("n2", raft_term=4), id="an election"),
        pytest.param(timeouts_of("n2", members=None), id="reads wait too"),
        pytest.param(replace(timeouts_of("n2"), waiting=()), id="observed too late"),
    ],
)
def test_a_slow_member_is_not_called_damaged(timeouts):
    (fault,) = explain(cluster_spec(), timeouts)
    assert fault.problem == "n2 takes no writes: it answered a read, but not a test write within 5 s"


def test_an_old_cut_log_is_not_blamed_while_a_member_loads_its_data_or_is_frozen():
    """A cut log is blamed only if the sole member of a cluster waits for a write that it has skipped."""
    starting = HostState("n1", unit=UnitState("activating", pid=7))
    assert not waits_for_own_write(starting)
    # A sole member has no peers, so a timeout that it logs is about its own write.
    assert waits_for_own_write(replace(starting, failure=Failure((), kind=Topic.PEERS)))
    assert not waits_for_own_write(HostState("n1", unit=UnitState("active", pid=7, frozen="signal")))
