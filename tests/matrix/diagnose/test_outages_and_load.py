"""`diagnose` with members that do not serve, and with clients that misuse sound members."""

import os
from contextlib import closing

import pytest

from etcdctl_remote.features.lab.hosts import execute
from tests import exit_codes
from tests.cluster import declared_clients, drive, saved_cluster, slowness
from tests.cluster.database_load import GatewayClient, tls_context, to_base64
from tests.lab import faults
from tests.waiting import until

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled, pytest.mark.alone]


@pytest.fixture
def lab(lab3):
    saved_cluster.restore(lab3)
    return lab3


def current_findings(lab):
    """Return the findings that have not ended, in order, by code and node."""
    done = drive.run(lab, "diagnose", "-o", "json")
    findings = done.json()["findings"]
    assert done.code == (exit_codes.FAILED if findings else 0), done
    return {(finding["code"], finding["node"]): finding for finding in findings if finding["until"] is None}


def test_stopped_members_come_first_and_then_the_lost_quorum(lab):
    execute(lab.node("n3"), "systemctl stop etcd")
    findings = current_findings(lab)
    assert list(findings)[:1] == [("stopped", "n3")]
    assert "`start`" in findings["stopped", "n3"]["help"]

    execute(lab.node("n2"), "systemctl stop etcd")
    findings = list(current_findings(lab))
    assert findings[:2] == [("stopped", "n2"), ("stopped", "n3")]
    assert findings[-1] == ("no-quorum", "n1")

    drive.must(lab, "start", "-y")
    assert not {code for code, _ in current_findings(lab)} & {"stopped", "crashing", "no-quorum"}


def test_crashing_member_comes_first_and_the_advice_shows_its_cause(lab):
    node = lab.node("n2")
    execute(
        node, "systemctl stop etcd; chmod 0 /var/lib/etcd/member/snap/db; systemctl start --no-block etcd"
    )
    until(lambda: int(execute(node, "systemctl show -P NRestarts etcd")) > 1, pause=0.5)
    findings = current_findings(lab)
    assert list(findings)[:1] == [("crashing", "n2")]
    assert "`status`" in findings["crashing", "n2"]["help"]
    assert "/var/lib/etcd/member/snap/db" in drive.must(lab, "status").out


def test_unreachable_host_comes_first(lab):
    drive.shorten_connect_timeout(lab)
    with faults.frozen(lab.node("n1")):
        assert list(current_findings(lab))[:1] == [("unreachable", "n1")]


def test_client_that_logs_in_for_every_request_is_found(lab):
    declared_clients.enable_by_hand(lab, *lab.nodes)
    with slowness.many_logins(lab, lab.node("n2"), "root:secret"):
        findings = current_findings(lab)
    assert [node for code, node in findings if code == "many-logins"] == ["n2"], findings


def test_ten_thousand_watches_are_found(lab):
    with slowness.many_watches(lab, lab.node("n2")):
        until(lambda: "10,000" in drive.run(lab, "diagnose").out)
        assert [node for code, node in current_findings(lab) if code == "many-watches"] == ["n2"]


def test_large_log_is_found_and_shrinks_as_advised(lab, tmp_path):
    n1 = lab.node("n1")

    def write(count, size):
        """Write one key `count` times with `size` random bytes, and return the last revision."""
        with closing(GatewayClient(n1, tls_context(n1, tmp_path))) as client:
            for _ in range(count):
                reply = client("/v3/kv/put", {"key": to_base64(b"key"), "value": to_base64(os.urandom(size))})
        return reply["header"]["revision"]

    def wal_bytes():
        return sum(map(int, execute(n1, "stat -c %s /var/lib/etcd/member/wal/*").split()))

    write(count=270, size=1_000_000)  # 270 MB in the log, but a compaction leaves only one value
    revision = write(count=1, size=1)
    execute(
        n1, 'etcdctl.sh --command-timeout=60s compact --physical "$1" && etcdctl.sh defrag', str(revision)
    )

    finding = current_findings(lab)["large-log", "n1"]
    assert drive.document(lab, "usage", "--node", "n1")["wal"] == wal_bytes()
    # Six files of 64 MB are 366 MiB.
    assert " 366" in drive.must(lab, "usage", "--node", "n1").out

    # Apply the settings that the finding's help has in backticks.
    drive.edit(lab, settings=finding["help"].partition("`settings: ")[2].partition("`")[0])
    drive.deploy(lab)
    write(count=1000, size=1)  # etcd drops old log files only after more writes
    until(lambda: wal_bytes() < 200 << 20, pause=1)  # 200 MiB
    assert ("large-log", "n1") not in current_findings(lab)
