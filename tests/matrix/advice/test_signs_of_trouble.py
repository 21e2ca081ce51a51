"""`status` shows what happens to members that still run."""

import pytest

from etcdctl_remote.features.lab.hosts import execute
from tests.cluster import adopting, drive, follow_advice, saved_cluster, slowness
from tests.cluster.installers import INSTALLERS, installed_cluster
from tests.waiting import until

pytestmark = pytest.mark.cluster

DROP_IN = "/etc/systemd/system/etcd.service.d/mine.conf"


@pytest.fixture
def lab(lab3):
    saved_cluster.restore(lab3)
    return lab3


def evidence(lab, label):
    findings = drive.document(lab, "status")["findings"]
    return [clue["text"] for finding in findings for clue in finding["evidence"] if clue["label"] == label]


@pytest.mark.preinstalled
def test_a_kill_for_lack_of_memory_is_named_after_the_member_is_back(lab):
    node = lab.node("n3")
    killed = drive.pids(lab)["n3"]
    execute(
        node, "for n in $(seq 30); do head -c 700000 /dev/urandom | base64 -w0 | etcdctl.sh put big/$n; done"
    )
    with slowness.memory_limit(lab, node):
        read = "for _ in 1 2 3 4; do etcdctl.sh get --prefix big/ >/dev/null 2>&1 & done; wait"
        until(lambda: execute(node, read) or drive.pids(lab)["n3"] != killed)
    until(lambda: drive.document(lab, "status")["state"] == "healthy", pause=1)
    warnings = drive.document(lab, "status")["log_warnings"]
    assert ("n3", ["diagnose"]) in [
        (each["node"], follow_advice.commands_in(each["text"])) for each in warnings
    ]


@pytest.mark.preinstalled
def test_a_frequent_warning_is_shown_and_changes_no_state(lab):
    execute(lab.node("n1"), "for _ in $(seq 30); do etcdctl.sh lease revoke 7 2>/dev/null; done; :")
    status = drive.document(lab, "status")
    assert (status["state"], status["advice"]) == ("healthy", [])
    assert "n1" in {warning["node"] for warning in status["log_warnings"]}


@pytest.mark.preinstalled
def test_a_member_that_waits_for_its_database_shows_who_has_it(lab):
    database = "/var/lib/etcd/member/snap/db"
    hold = 'systemctl stop etcd; systemd-run -q -u holder flock "$1" sleep 120; sleep 1; systemctl start --no-block etcd'
    execute(lab.node("n3"), hold, database)
    holder = execute(lab.node("n3"), "systemctl show -P MainPID holder").strip()
    try:
        until(lambda: any(holder in text for text in evidence(lab, "waits for")), pause=1)
    finally:
        execute(lab.node("n3"), "systemctl stop holder")


@pytest.mark.preinstalled
def test_the_edit_that_has_broken_one_member_is_looked_for_on_the_others(lab):
    edit = 'mkdir -p "${1%/*}"; printf "[Service]\\nInaccessiblePaths=/var/lib/etcd\\n" >"$1"; systemctl daemon-reload'
    until(lambda: all(int(execute(node, "ps -C etcd -o etimes=")) > 2 for node in lab.nodes))
    for node in lab.nodes[:2]:
        execute(node, edit, DROP_IN)
    execute(lab.node("n1"), "systemctl restart --no-block etcd")
    until(lambda: evidence(lab, "changed too"), pause=1)
    (text,) = evidence(lab, "changed too")
    assert (DROP_IN in text, "n2" in text, "n3" in text) == (True, True, False)


def test_a_limit_on_processes_is_not_blamed_on_the_command(lab3, tmp_path):
    with installed_cluster(lab3, INSTALLERS["percona"], tmp_path):
        adopting.attach(lab3)
        limit = 'mkdir -p "${1%/*}"; printf "[Service]\\nLimitNPROC=2\\n" >"$1"; systemctl daemon-reload'
        execute(lab3.node("n3"), f"{limit}; systemctl restart etcd; :", DROP_IN)
        (finding,) = drive.document(lab3, "status")["findings"]
        assert [("LimitNPROC" in fix, "ExecStart" in fix) for fix in finding["fixes"]] == [(True, False)], (
            finding
        )
