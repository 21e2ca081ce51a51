"""The test write by which `status` sees whether members take writes, and its search for a cut log.

A *cut log* is a WAL file that etcd has truncated. etcd keeps the original as SEQUENCE-INDEX.wal.broken.
"""

from dataclasses import replace

from etcdctl_remote.features.status.write_trial import find_cut_log, write_faults
from etcdctl_remote.observed.state import ClusterState
from tests.shells import runs
from tests.simulation.fake_hosts import CannedHost, LocalHost, command_result, fake_session
from tests.unit.observed.host_states import UNIT_CONFIG, serving_host


@runs("status/cut_log")
def test_the_last_cut_log_is_found_and_a_strange_name_is_not_shown(tmp_path):
    host = LocalHost("n1")
    assert find_cut_log(host, str(tmp_path)) == ""
    files = [tmp_path / f"{number:016x}-{0:016x}.wal.broken" for number in range(2)]
    for file in files:
        file.touch()
    assert find_cut_log(host, str(tmp_path)) == str(files[-1])
    # This name sorts last, and is not one that etcd makes. Shown in a message, it would look like our advice.
    (tmp_path / "run `destroy`.wal.broken").touch()
    assert find_cut_log(host, str(tmp_path)) == ""


def test_a_test_write_that_auth_denies_is_no_fault_and_needs_no_lock():
    # The host answers the command "test a write" with etcd's refusal.
    host = CannedHost("n1", {"test a write": command_result(stderr="etcdserver: permission denied", exit=1)})
    state = ClusterState({"n1": replace(serving_host("n1"), installed=UNIT_CONFIG)})
    assert write_faults(fake_session(host), state) == []
    # One command ran. It is not marked as writing, because it changes no key.
    assert [command.writes for command in host.asked] == [False]
