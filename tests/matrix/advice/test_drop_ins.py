"""A mistake in a drop-in of a managed member is named with its line. Once it is removed, the advice works.

A *drop-in* is a file that adds lines to a systemd unit. `saved_cluster.restore` gives the lab a running cluster.
"""

import re

import pytest

from etcdctl_remote.features.lab.hosts import execute, write
from tests.cluster import drive, follow_advice, saved_cluster
from tests.waiting import until

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]

DROP_IN = "/etc/systemd/system/etcd.service.d/mine.conf"
# Writes the drop-in $1 with the line $2, and restarts etcd.
ADD_DROP_IN = """mkdir -p "${1%/*}"; printf '[Service]\\n%s\\n' "$2" >"$1"
systemctl daemon-reload; systemctl restart --no-block etcd"""
EMPTY_DROP_IN = 'echo "[Service]" >"$1"'
WRONG_LINES = (
    "User=etcdd",
    "WorkingDirectory=/srv/nope",
    "ExecStartPre=/bin/false",
    "ReadOnlyPaths=/var/lib/etcd",
)


@pytest.fixture
def n2(lab3):
    saved_cluster.restore(lab3)
    return lab3.node("n2")


@pytest.mark.parametrize("option", WRONG_LINES)
def test_the_fix_names_the_line(lab3, n2, option):
    execute(n2, ADD_DROP_IN, DROP_IN, option)
    until(lambda: execute(n2, "systemctl show -P SubState etcd").strip() == "auto-restart", "a failed start")
    (finding,) = drive.document(lab3, "status")["findings"]
    assert option.partition("=")[0] in finding["fixes"][0], finding
    assert f"{DROP_IN}:2" in finding["fixes"][0], finding  # line 2 of the drop-in
    # Our own unit has no mistake, so the evidence must quote none of its lines.
    assert not [clue for clue in finding["evidence"] if "/etcd.service:" in clue["text"]], finding

    execute(n2, 'rm "$1"', DROP_IN)
    follow_advice.follow(lab3)  # fails unless the advice of `status` leads to a healthy cluster


def test_an_undone_mistake_only_needs_to_be_loaded(lab3, n2):
    execute(n2, ADD_DROP_IN, DROP_IN, "LimitAS=3G")
    until(lambda: execute(n2, "systemctl show -P SubState etcd").strip() == "auto-restart", "a failed start")
    execute(n2, EMPTY_DROP_IN, DROP_IN)
    (finding,) = drive.document(lab3, "status")["findings"]
    (fix,) = finding["fixes"]
    assert "LimitAS" not in fix
    follow_advice.follow(lab3)


def test_a_proxy_is_the_one_finding_and_its_fix_reloads_the_unit(lab3, n2):
    execute(n2, ADD_DROP_IN, DROP_IN, "UnsetEnvironment=\nEnvironment=HTTPS_PROXY=http://127.0.0.1:3999")
    until(
        lambda: "prober detected" in execute(n2, "journalctl -u etcd -o cat | grep proxyconnect; :"),
        "a proxy",
    )
    (finding,) = drive.document(lab3, "status")["findings"]
    assert list(drive.lines_with(finding["problem"], "HTTPS_PROXY", DROP_IN)), finding
    assert "Attributes" not in str(finding["evidence"])  # gRPC's words
    execute(n2, EMPTY_DROP_IN, DROP_IN)
    for command in re.findall("`(sudo [^`]+)`", finding["fixes"][0]):
        execute(n2, command)
    until(lambda: drive.document(lab3, "status")["state"] == "healthy", "a healthy cluster", pause=1)


def test_no_task_quotes_the_trace_of_a_failing_wrapper(lab3, n2):
    write(n2, "/usr/local/bin/prepare", b"#!/bin/sh\nset -x\nfalse login hunter2\n", mode=0o755)
    execute(n2, ADD_DROP_IN, DROP_IN, "ExecStartPre=/usr/local/bin/prepare")
    until(lambda: "+ false login hunter2" in execute(n2, "journalctl -u etcd -o cat"), "a failed start")
    until(lambda: execute(n2, "systemctl show -P SubState etcd").strip() == "auto-restart", "a failed start")
    status = drive.run(lab3, "status")
    assert f"{DROP_IN}:2" in status.out
    for done in (status, drive.run(lab3, "status", "-o", "json"), drive.run(lab3, "logs", "--node", "n2")):
        assert "hunter2" not in done.out + done.err
    execute(n2, 'rm "$1" /usr/local/bin/prepare', DROP_IN)
