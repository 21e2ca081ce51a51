"""A mistake in a drop-in of a managed member is named with its line. Once it is removed, the advice works."""

import pytest

from etcdctl_remote.lab.hosts import execute
from tests.cluster import drive, follow_advice, saved_cluster
from tests.waiting import until

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]

DROP_IN = "/etc/systemd/system/etcd.service.d/mine.conf"
PLANT = """mkdir -p "${1%/*}"; printf '[Service]\\n%s\\n' "$2" >"$1"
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
    execute(n2, PLANT, DROP_IN, option)
    until(lambda: execute(n2, "systemctl show -P SubState etcd").strip() == "auto-restart", "a failed start")
    (finding,) = drive.document(lab3, "status")["findings"]
    assert f"{FIXES[option]} {DROP_IN}:2" in finding["fixes"][0], finding  # line 2 of the drop-in
    # The evidence quotes no line of our own unit, which is correct.
    assert not [clue for clue in finding["evidence"] if "/etcd.service:" in clue["text"]], finding

    execute(n2, 'rm "$1"', DROP_IN)
    follow_advice.follow(lab3)
