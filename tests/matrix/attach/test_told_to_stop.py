"""Something keeps sending etcd SIGTERM, and the member is healthy in between.

`status` and `diagnose` must report this with the code `told-to-stop`, and not as a crash.
"""

import re
from dataclasses import replace

import pytest

from etcdctl_remote.features.lab.hosts import execute
from tests.cluster import adopting, attached, drive
from tests.cluster.follow_advice import commands_in
from tests.cluster.installers import INSTALLERS, installed_cluster
from tests.waiting import until

pytestmark = pytest.mark.cluster

# Sends etcd SIGTERM, and waits until it has ended.
SIGNAL = 'pid=$(pgrep -x etcd); kill "$pid"; while [ -e "/proc/$pid" ]; do sleep 0.1; done'
# Restarts etcd three times, as somebody's timer would, and waits for the last start.
RESTART_LOOP = "for _ in 1 2 3; do sleep 10; systemctl restart --no-block etcd; done; systemctl start etcd"


def evidence_by_code(lab):
    return {
        finding["code"]: finding["evidence"]
        for finding in drive.run(lab, "diagnose", "-o", "json").json()["findings"]
    }


def first_number(text):
    return int(re.search(r"\b\d+\b", text)[0])


@pytest.mark.parametrize("version", ["3.6.18", "3.4.23"])
def test_signals_are_counted_while_an_attached_member_is_up_and_forgotten_once_they_end(
    lab_factory, tmp_path, version
):
    lab = lab_factory(nodes=1)
    (node,) = lab.nodes
    with installed_cluster(lab, replace(INSTALLERS["percona"], version=version), tmp_path):
        adopting.attach(lab)
        for _ in range(3):
            execute(node, f"sleep 2; {SIGNAL}; sleep 1")
            until(lambda: execute(node, "systemctl is-active etcd; :").strip() == "active", "the restart")
        status = attached.status(lab)
        evidence = evidence_by_code(lab)
        assert (status["state"], status["advice_codes"]) == ("degraded", ["told-to-stop"]), evidence
        assert first_number(status["advice"][0]) == first_number(evidence["told-to-stop"]) == 3
        assert "crashing" not in evidence
        # The advice has one shell command, which shows the stops in etcd's log.
        (command,) = commands_in(status["advice"][0])
        assert "shutting down" in execute(node, command)  # etcd's words
        attached.await_healthy(lab)


@pytest.mark.preinstalled
def test_our_own_restarts_are_no_finding_but_those_of_a_timer_and_a_signal_are(lab_factory):
    lab = lab_factory(nodes=1)
    (node,) = lab.nodes
    drive.deploy(lab)
    for _ in range(6):
        drive.must(lab, "restart", "--confirm", lab.name)
    assert drive.document(lab, "status")["advice"] == []
    assert "told-to-stop" not in evidence_by_code(lab)

    execute(node, RESTART_LOOP)
    status = drive.document(lab, "status")
    assert (status["advice_codes"], first_number(status["advice"][0])) == (["told-to-stop"], 3)

    # Our unit does not restart an etcd that ended cleanly, so the member stays down until `start`.
    execute(node, f"sleep 3; {SIGNAL}")
    assert first_number(evidence_by_code(lab)["told-to-stop"]) == 1
    drive.must(lab, "start", "--yes")
    assert drive.document(lab, "status")["advice"] == []
