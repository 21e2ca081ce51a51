"""A mistake in a drop-in of a managed member is named with its line. Once it is removed, the advice works.

A *drop-in* is a file that adds lines to a systemd unit. `saved_cluster.restore` gives the lab a running cluster.
"""

import pytest

from etcdctl_remote.features.lab.hosts import execute, write
from tests.cluster import drive, follow_advice, saved_cluster
from tests.waiting import until

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]

DROP_IN = "/etc/systemd/system/etcd.service.d/mine.conf"
# Writes the drop-in $1 with the line $2, and restarts etcd.
ADD_DROP_IN = """mkdir -p "${1%/*}"; printf '[Service]\\n%s\\n' "$2" >"$1"
systemctl daemon-reload; systemctl restart --no-block etcd"""
# For each wrong line, how the advised fix begins.
FIXES = {
    "User=etcdd": "correct User in",
    "WorkingDirectory=/srv/nope": "correct WorkingDirectory in",
    "ExecStartPre=/bin/false": "correct ExecStartPre in",
    "ReadOnlyPaths=/var/lib/etcd": "take /var/lib/etcd out of ReadOnlyPaths in",
}


@pytest.mark.parametrize("option", FIXES)
def test_the_fix_names_the_line(lab3, option):
    saved_cluster.restore(lab3)
    n2 = lab3.node("n2")
    execute(n2, ADD_DROP_IN, DROP_IN, option)
    until(lambda: execute(n2, "systemctl show -P SubState etcd").strip() == "auto-restart", "a failed start")
    (finding,) = drive.document(lab3, "status")["findings"]
    assert f"{FIXES[option]} {DROP_IN}:2" in finding["fixes"][0], finding  # line 2 of the drop-in
    # Our own unit has no mistake, so the evidence must quote none of its lines.
    assert not [clue for clue in finding["evidence"] if "/etcd.service:" in clue["text"]], finding

    execute(n2, 'rm "$1"', DROP_IN)
    follow_advice.follow(lab3)  # fails unless the advice of `status` leads to a healthy cluster


def test_no_task_quotes_the_trace_of_a_failing_wrapper(lab3):
    saved_cluster.restore(lab3)
    n2 = lab3.node("n2")
    write(n2, "/usr/local/bin/prepare", b"#!/bin/sh\nset -x\nfalse login hunter2\n", mode=0o755)
    execute(n2, ADD_DROP_IN, DROP_IN, "ExecStartPre=/usr/local/bin/prepare")
    until(lambda: "+ false login hunter2" in execute(n2, "journalctl -u etcd -o cat"), "a failed start")
    until(lambda: execute(n2, "systemctl show -P SubState etcd").strip() == "auto-restart", "a failed start")
    status = drive.run(lab3, "status")
    assert f"correct ExecStartPre in {DROP_IN}:2" in status.out
    for done in (status, drive.run(lab3, "status", "-o", "json"), drive.run(lab3, "logs", "--node", "n2")):
        assert "hunter2" not in done.out + done.err
    execute(n2, 'rm "$1" /usr/local/bin/prepare', DROP_IN)
