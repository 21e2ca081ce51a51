"""`status` tells a host whose login fails from one whose member is gone."""

import pytest
import yaml

from etcdctl_remote.features.lab.hosts import execute
from tests import exit_codes
from tests.cluster import adopting, drive, saved_cluster
from tests.cluster.installers import INSTALLERS, installed_cluster
from tests.lab import faults
from tests.waiting import until

pytestmark = pytest.mark.cluster

TIMEOUT = 300
"""Seconds of `ssh.timeout`. No test would wait them out."""


@pytest.fixture(params=[pytest.param("managed", marks=pytest.mark.preinstalled), "attached"])
def lab(request, lab3, tmp_path):
    if request.param == "managed":
        saved_cluster.restore(lab3)
        yield lab3
        return
    with installed_cluster(lab3, INSTALLERS["kubespray"], tmp_path):
        adopting.attach(lab3)
        yield lab3


def gives_up(done):
    return any(command.startswith(("replace-node", "remove-node")) for command in done.commands)


def verdict(lab):
    """Return the state, the tolerated failures, and whether n3 is advised to be given up."""
    done = drive.ends(lab, 0, "status", codes="unreachable")
    return done.json()["state"], done.json()["tolerates"], gives_up(done)


def test_only_a_member_that_is_down_too_is_given_up(lab):
    node = lab.node("n3")
    execute(node, "systemctl stop ssh.socket ssh 2>/dev/null; :")
    assert verdict(lab) == ("healthy", 1, False)
    drive.ends(lab, exit_codes.REFUSED, "may", "--node", "n1", codes="too-few-voters")
    assert not gives_up(drive.run(lab, "plan"))

    faults.close(node, 2379)  # only its links show that it runs
    assert verdict(lab) == ("degraded", 0, False)

    execute(node, "systemctl stop etcd")
    assert verdict(lab) == ("degraded", 0, True)
    faults.rejoin(lab)
    execute(node, "systemctl start ssh etcd")


def test_a_silent_host_keeps_its_timeout_until_the_members_have_lost_it(lab):
    node = lab.node("n3")
    faults.close(node, 22)
    assert drive.run(lab, "health").seconds >= 10
    assert verdict(lab) == ("healthy", 1, False)

    faults.isolate(lab, node)
    until(lambda: verdict(lab) == ("degraded", 0, True))
    adopting.edit(lab, ssh=yaml.safe_load(lab.inventory.read_text("utf-8"))["ssh"] | {"timeout": TIMEOUT})
    for task in ("health", "status", "members", "backup"):
        assert drive.run(lab, task).seconds < TIMEOUT, task
    faults.rejoin(lab)
