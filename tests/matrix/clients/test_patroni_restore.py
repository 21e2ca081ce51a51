"""No task that brings old keys back changes PostgreSQL's primary, although the replica lags and was the primary before.

A task pauses Patroni before an outage of etcd, records that under /etcdctl-remote/paused, and resumes it afterwards.
`patroni_pair.running_pair` deploys etcd, and starts the primary pg1 and its replica pg2. With `declared`, Patroni is a
client in the inventory. `pair.keeping(NAME)` asserts that NAME is the primary after the block, with all rows. Its
PostgreSQL must also never have stopped, unless `running=False`. `pair.lag(NAME)` commits rows on the primary NAME that the
replica does not get.
"""

import pytest

from etcdctl_remote.features.lab.hosts import execute
from tests import exit_codes
from tests.cluster import drive, patroni_pair
from tests.cluster.folders import run_with_confirm
from tests.cluster.killing import KILLED, PROGRAM_KILLED_AT
from tests.lab import faults

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled, pytest.mark.alone, pytest.mark.timeout(900)]

LONG_TIMEOUTS = {"ttl": 62, "loop_wait": 2, "retry_timeout": 30}
"""Timeouts for Patroni that outlast the switch to the new data."""
RESTORE = ("restore", "--from", "latest")


@pytest.mark.parametrize(("version", "declared"), [("3.6.18", True), ("3.4.23", False)])
def test_a_running_primary_lasts_through_a_restore_and_its_undo(lab_factory, programs, version, declared):
    lab = lab_factory(nodes=3, version=version)
    with patroni_pair.running_pair(lab, programs, declared=declared, auth=True, pace=LONG_TIMEOUTS) as pair:
        # Another application's key with a lease. Unlike Patroni's keys, it comes back.
        execute(
            lab.nodes[0], 'etcdctl.sh put /lock me --lease "$(etcdctl.sh lease grant 900 | cut -d" " -f2)"'
        )
        drive.must(lab, "backup")
        pair.switch_over("pg2")
        # A change of Patroni's settings after the backup must survive the restore.
        pair.patronictl("edit-config --force -s primary_start_timeout=77")
        pair.lag("pg2")
        with pair.keeping("pg2"):
            restored = run_with_confirm(lab, *RESTORE)
        assert pair.config == {**LONG_TIMEOUTS, "primary_start_timeout": 77}

        # The same for the undo, with the roles reversed.
        pair.switch_over("pg1")
        pair.lag("pg1")
        with pair.keeping("pg1"):
            undone = run_with_confirm(lab, "restore", "--undo")

        for done in (restored, undone):
            returning = " ".join(drive.lines_with(done.err, "/lock"))  # the note on the keys with a lease
            assert returning, done
            assert patroni_pair.SCOPE not in returning
        assert not execute(lab.nodes[0], "etcdctl.sh get --prefix /etcdctl-remote/paused")


def test_start_lets_patroni_in_after_a_killed_restore_of_older_passwords(lab3, programs):
    with patroni_pair.running_pair(lab3, programs, declared=True, auth=True, pace=LONG_TIMEOUTS) as pair:
        drive.must(lab3, "backup")
        drive.must(lab3, "rotate-certs", "--passwords", "-y")
        with pair.keeping("pg1", running=False):  # PostgreSQL may stop meanwhile
            words = (*RESTORE, "--confirm", lab3.name)
            # Kill the run after this step, when the new data is in place and no member runs.
            kill_point = ("all", "write /etc/etcd/identity", "after")
            killed = drive.run(lab3, *kill_point, *words, program=PROGRAM_KILLED_AT)
            assert killed.code == KILLED, killed
            drive.must(lab3, "start", "-y")
        assert drive.document(lab3, "status")["advice_codes"] == []


def test_a_primary_that_demoted_itself_comes_back_on_blank_hosts(lab3, programs):
    with patroni_pair.running_pair(lab3, programs, declared=False, namespace="/our db/eu/") as pair:
        drive.must(lab3, "backup")
        pair.switch_over("pg2")
        pair.lag("pg2")
        with pair.keeping("pg2", running=False):
            faults.reset(lab3)  # wipes all hosts
            pair.until(lambda: pair.primaries == [])
            run_with_confirm(lab3, *RESTORE)
        with pair.keeping("pg2", running=False):
            run_with_confirm(lab3, "destroy")
            pair.until(lambda: pair.primaries == [])
            done = drive.must(lab3, "destroy", "--undo", "-y")
        drive.assert_line(done, "/sql/leader", "/sql/members/pg1", "/sql/members/pg2")  # these keys come back


@pytest.mark.parametrize("synchronous", [False, True])
def test_a_recovery_from_a_member_that_missed_the_switchover(lab3, programs, synchronous):
    with patroni_pair.running_pair(
        lab3, programs, declared=True, pace={**LONG_TIMEOUTS, "retry_timeout": 8}
    ) as pair:
        pair.patronictl(f"edit-config --force -s synchronous_mode={synchronous}")
        drive.stop_members(lab3.node("n1"))
        pair.switch_over("pg2")
        if not synchronous:
            pair.lag("pg2")
        with pair.keeping("pg2", running=False):
            for node in lab3.nodes[1:]:
                execute(node, "systemctl stop etcd; rm -rf /var/lib/etcd/*")
            pair.until(lambda: pair.primaries == [])
            run_with_confirm(lab3, "recover")
        # Synchronous mode is as it was set.
        pair.until(lambda: ("Sync Standby" in pair.patronictl("list")) == synchronous)


def test_without_its_primary_patroni_stays_paused_and_the_printed_commands_help(lab3, programs):
    with patroni_pair.running_pair(lab3, programs, declared=True) as pair:
        drive.must(lab3, "backup")
        pair.switch_over("pg2")
        pair.lag("pg2")
        with pair.keeping("pg2", running=False):
            run_with_confirm(lab3, "stop")
            pair.until(lambda: pair.primaries == [])
            pair.stop("pg2")
            done = drive.run(lab3, *RESTORE, "--confirm", lab3.name)
            assert done.code == exit_codes.FAILED, done
            drive.assert_line(done, patroni_pair.SCOPE, "pg2", "`patronictl failover")
            assert "patroni-paused" in drive.document(lab3, "status")["advice_codes"]

            # Bring the primary back by hand.
            pair.start("pg2")
            pair.until(lambda: "pg2" in pair.patronictl("list"))
            pair.patronictl("restart sql pg2 --force")
            pair.until(lambda: "stopped" not in pair.patronictl("list"))
            pair.patronictl("failover --candidate pg2 --force")
            pair.patronictl("resume")
        assert "patroni-paused" not in drive.document(lab3, "status")["advice_codes"]


def test_an_old_request_for_a_failover_does_not_come_back(lab3, programs):
    with patroni_pair.running_pair(lab3, programs, declared=False, pace=LONG_TIMEOUTS) as pair:
        pair.switch_over("pg2")
        # Find the revision at which the first switchover wrote its request.
        history = "timeout 2 etcdctl.sh watch --rev 1 /service/sql/failover -w fields | grep -m 1 ModRevision"
        revision = execute(lab3.nodes[0], history).split()[-1]
        pair.switch_over("pg1")
        with pair.keeping("pg1"):
            done = run_with_confirm(
                lab3, "restore", "--revision", revision, "--prefix", "/service/", "--overwrite"
            )
        assert "/service/sql/failover" in done.err  # a note names it as left out
