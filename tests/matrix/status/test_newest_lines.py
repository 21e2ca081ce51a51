"""`logs` shows the end of the journal with whole lines, and `etcdctl` finds a member that runs."""

import pytest

from etcdctl_remote.features.lab.hosts import execute, write
from tests.cluster import drive, saved_cluster

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]

DROP_IN = "/etc/systemd/system/etcd.service.d/last-words.conf"
LONG_LINE = "x" * 5000


def test_a_stopped_member_shows_its_last_lines_and_is_not_asked(lab3):
    saved_cluster.restore(lab3)
    n1 = lab3.node("n1")
    execute(n1, 'mkdir -p "${1%/*}"', DROP_IN)
    write(
        n1, DROP_IN, f"[Service]\nExecStopPost=/bin/sh -c 'echo {LONG_LINE}; sleep 1'\n".encode(), mode=0o644
    )
    execute(
        n1,
        'systemctl daemon-reload; systemctl stop etcd; rm "$1"; systemctl daemon-reload; journalctl --sync',
        DROP_IN,
    )

    last = ("logs", "--node", "n1", "--lines", "5", "--raw")
    shown = drive.must(lab3, *last).out
    assert LONG_LINE[:1000] in shown
    assert drive.must(lab3, *last, "--since", "1h").out == shown

    assert drive.must(lab3, "etcdctl", "-c", "put a b").out.strip() == "OK"
