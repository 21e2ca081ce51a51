"""The quick observation of a host that was fully read a few seconds ago.

It asks systemd only whether anything has happened to the unit. `host.add` creates a fake program, and `host.run` runs a
script among such programs, with the paths in `swapped` replaced.
"""

from types import SimpleNamespace

import pytest

from etcdctl_remote.observed.host.unit_state import UnitState
from etcdctl_remote.observed.observe import same_activity
from etcdctl_remote.observed.state import HostState
from tests.shells import runs
from tests.simulation.fake_hosts import command_result


@runs("observe/activity")
@pytest.mark.parametrize(
    "change", ["", "MainPID=8", "Job=12", "ActiveState=deactivating", "SystemState=stopping"]
)
def test_a_new_process_a_job_and_a_shutdown_are_noticed(host, tmp_path, change):
    # systemd reports the state of `previous` below, and then the change, which overrides it.
    host.add("systemctl", f"printf '%s\\n' ActiveState=active MainPID=7 Job= {change}")
    elsewhere = {"/var/lib/": f"{tmp_path}/", "/run/": f"{tmp_path}/"}

    def run(command):
        return command_result(host.run("observe/activity", *command.args, swapped=elsewhere).stdout)

    previous = HostState("n1", unit=UnitState("active", pid=7), old_unit="old.service")
    assert same_activity(previous, SimpleNamespace(run=run)) == (not change)
    assert host.calls[0].startswith("systemctl show old.service ")
