"""One fault does not hide another, and a task's result does not report a fault that the same run has repaired.

`saved_cluster.restore` gives the lab a running cluster. `advice_codes` has a code for each piece of advice in `status`.
"""

import pytest

from etcdctl_remote.features.lab.hosts import execute
from tests.cluster import drive, saved_cluster
from tests.cluster.attached import kill_after
from tests.lab import faults

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]

KEY = f"{drive.PKI}/peer.key"


def advice_codes(lab):
    return drive.document(lab, "status")["advice_codes"]


def test_status_reports_auth_that_is_off_until_deploy_turns_it_on(lab3):
    saved_cluster.restore(lab3)
    drive.edit(lab3, auth="true")
    # The inventory now asks for auth. The task that cron runs stays silent about that, but `status` does not.
    cron = drive.must(lab3, "rotate-certs", "--if-needed", "-y")
    assert cron.out + cron.err == ""
    assert advice_codes(lab3) == ["auth-off"]

    drive.deploy(lab3)
    assert advice_codes(lab3) == []


def test_a_member_fails_during_a_killed_restore_and_is_started_while_a_host_is_off(lab3):
    saved_cluster.restore(lab3)
    n1, _, n3 = lab3.nodes
    drive.must(lab3, "backup")
    # Kill the restore once it has started the members.
    kill_after(lab3, "start etcd", f"restore --from latest --confirm {lab3.name}")
    # n1 starts once with the restored data, and then fails to start because it cannot read its key.
    execute(
        n1,
        'systemctl start etcd; systemctl stop etcd; chmod 0 "$1"; systemctl start etcd; systemctl stop etcd',
        KEY,
    )
    assert advice_codes(lab3) == ["restore-unfinished", "needs-repair"]

    execute(n1, 'chmod 640 "$1"', KEY)
    faults.power_off(n3)
    drive.shorten_connect_timeout(lab3)
    started = drive.must(lab3, "start", "-y")
    # `start` has repaired n1, so only its plan may tell of the fault, and not the result.
    assert len(list(drive.lines_with(started.out + started.err, "n1", KEY))) == 1, started
