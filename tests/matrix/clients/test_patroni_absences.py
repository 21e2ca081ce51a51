"""A real Patroni keeps its primary if a restore cannot reach a client's host, or if a colleague has to end the restore.

A task pauses Patroni before an outage of etcd, records that under /etcdctl-remote/paused, and resumes it afterwards.
`patroni_pair.running_pair` deploys etcd, and starts the primary pg1 and its replica pg2. With `declared`, Patroni is a
client in the inventory. `pair.keeping(NAME)` asserts that NAME is the primary after the block, with all rows. Its
PostgreSQL must also never have stopped, unless `running=False`.
"""

import pytest
import yaml

from etcdctl_remote.features.lab.hosts import execute
from tests import exit_codes
from tests.cluster import declared_clients, drive, folders, patroni_pair
from tests.cluster.compatibility import advice_codes
from tests.cluster.follow_advice import follow
from tests.cluster.killing import KILLED, PROGRAM_KILLED_AT
from tests.lab import faults

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled, pytest.mark.alone, pytest.mark.timeout(900)]

LONG_TIMEOUTS = {"ttl": 62, "loop_wait": 2, "retry_timeout": 30}
"""Timeouts for Patroni that outlast the switch to the new data."""
RESTORE = ("restore", "--from", "latest")


def recorded_pauses(lab):
    return execute(lab.nodes[0], "etcdctl.sh get --prefix /etcdctl-remote/paused")


def test_patroni_is_resumed_although_the_host_of_another_client_is_down(lab_factory, programs):
    lab = lab_factory(nodes=2)
    host = lab.node("n2")
    drive.list_only_nodes(lab, "n1")
    drive.shorten_connect_timeout(lab)
    with patroni_pair.running_pair(lab, programs, declared=True, auth=True, pace=LONG_TIMEOUTS) as pair:
        declared = yaml.safe_load(lab.inventory.read_text())["clients"]
        web = {"kind": "gateway", "hosts": {"web1": host.address}, "prefix": "/app/"}
        declared_clients.declare(lab, auth=True, **declared, web=web)
        drive.deploy(lab)
        drive.must(lab, "backup")
        faults.power_off(host)
        with pair.keeping("pg1", running=False):
            done = drive.ends(lab, exit_codes.FAILED, *RESTORE, "--confirm", lab.name)
        assert done.json()["incomplete"], done
        assert execute(lab.nodes[0], "cat /etc/etcd/before-restore").split().count("done") == 1
        assert not recorded_pauses(lab)

        faults.power_on(host)
        with pair.keeping("pg1"):
            drive.deploy(lab)
        assert advice_codes(lab) == []


def test_an_outdated_folder_shows_the_pause_of_a_killed_restore(lab_factory, programs, tmp_path):
    lab = lab_factory(nodes=1)
    with patroni_pair.running_pair(lab, programs, declared=True, auth=True, pace=LONG_TIMEOUTS) as pair:
        drive.must(lab, "backup")
        # A colleague's copy of the folder, which misses the new passwords.
        outdated = folders.copy(lab, tmp_path / "colleague")
        drive.must(lab, "rotate-certs", "--passwords", "-y")
        with pair.keeping("pg1", running=False):
            words = (*RESTORE, "--confirm", lab.name)
            # Kill the run once all hosts have done this step.
            kill_point = ("all", "record * that the data is in place", "after")  # a step's title
            killed = drive.run(lab, *kill_point, *words, program=PROGRAM_KILLED_AT)
            assert killed.code == KILLED, killed
            assert {"restore-unfinished", "patroni-paused", "store-outdated"} <= set(advice_codes(outdated))
            drive.must(outdated, "certs.restore", "--from-hosts")
            # `follow` runs the advice of `status` until none is left, and returns the commands.
            assert follow(outdated) == ["start"]
        assert not recorded_pauses(lab)
