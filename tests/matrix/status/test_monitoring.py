"""A real Prometheus on the files of `monitoring`, against real members.

`server.alerts()` has the firing alerts by name and node, and `server.alerts("pending")` those that have not lasted long
enough to fire. The second argument of `until` is what a timeout reports.
"""

from __future__ import annotations

import json
from functools import partial

import pytest

from etcdctl_remote.features.lab.hosts import execute
from tests import waiting
from tests.cluster import drive, prometheus

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]

until = partial(waiting.until, pause=1.0)
# Writes a value of 400 kB until the quota is exceeded.
FILL = "head -c 300000 /dev/urandom | base64 >/run/etcd-value; while etcdctl.sh put big </run/etcd-value; do :; done"


def assert_dashboard_filled_and_no_alert(server, folder):
    until(lambda: server.values("up") == ["1"] * 3, lambda: server.get("targets"))
    queries = [
        panel["targets"][0]["expr"] for panel in json.loads((folder / "dashboard.json").read_text())["panels"]
    ]

    def incomplete_queries():
        return [query for query in queries if len(server.values(query)) != 3]  # one series for each member

    until(lambda: not incomplete_queries(), incomplete_queries)
    assert server.alerts() == {}
    # The lab shares one busy disk, so alerts of slowness may be pending.
    assert [name for name, _ in server.alerts("pending") if "Slow" not in name] == []


def test_a_port_without_tls_needs_no_certificate(lab_factory, tmp_path):
    lab = lab_factory(version="3.5.37")
    drive.edit(lab, ports="{metrics: {port: 2381, tls: false}}")
    drive.assert_line(drive.deploy(lab), ":2381", "without a certificate", "no keys or values")
    assert "without a certificate" not in drive.deploy(lab).err  # only the first deploy warns
    assert "certs.issue" not in drive.must(lab, "monitoring", "--out", str(tmp_path)).out
    with prometheus.scraping(tmp_path) as server:
        assert_dashboard_filled_and_no_alert(server, tmp_path)


def test_alerts_fire_for_a_full_database_and_no_leader_and_a_member_down_is_pending(lab_factory, tmp_path):
    lab = lab_factory(version="3.7.5")
    n1, n2, n3 = lab.nodes
    drive.edit(lab, settings="{quota-backend-bytes: 32MiB}")
    drive.deploy(lab)
    assert "certs.issue --kind prometheus" in drive.must(lab, "monitoring", "--out", str(tmp_path)).out
    drive.must(lab, "certs.issue", "--kind", "prometheus", "--out", str(tmp_path))
    with prometheus.scraping(tmp_path) as server:

        def await_firing(*alerts):
            """Each alert is its name and its node, or None if it has no node."""
            until(lambda: {*alerts} <= server.alerts().keys(), server.alerts)

        assert_dashboard_filled_and_no_alert(server, tmp_path)

        # A full database, and one member down.
        execute(n1, FILL)
        execute(n3, "systemctl stop etcd")
        await_firing(("EtcdAlarm", None))
        until(lambda: ("EtcdMemberDown", "n3") in server.alerts("pending"), server.alerts)
        # This alert may be for any member, because their database files differ in size.
        assert "EtcdDatabaseFull" in {name for name, _ in server.alerts()}
        assert "`etcdctl-remote alarms.resolve`" in server.alerts()["EtcdAlarm", None]
        assert {name for name, _ in server.alerts()}.isdisjoint({"EtcdNoQuorum", "EtcdNoLeader"})

        # Two members down.
        execute(n2, "systemctl stop etcd")
        await_firing(("EtcdNoLeader", "n1"), ("EtcdNoQuorum", None))


def test_four_rolling_restarts_raise_no_alert_but_a_leader_that_keeps_changing_does(lab_factory, tmp_path):
    lab = lab_factory(version="3.5.37")
    drive.edit(lab, ports="{metrics: {port: 2381, tls: false}}")
    drive.deploy(lab)
    drive.must(lab, "monitoring", "--out", str(tmp_path))
    with prometheus.scraping(tmp_path) as server:
        drive.must(lab, "upgrade", "--to", "3.7.5", "-y", "--confirm", lab.name)
        drive.must(lab, "rotate-certs", "--ca", "-y", "--confirm", lab.name)
        until(lambda: server.values("up") == ["1"] * 3)
        # A plain count of the leader changes would have fired here.
        assert server.values("increase(etcd_server_leader_changes_seen_total[15m]) > 4")
        assert server.get("query", query='ALERTS{alertname="EtcdLeaderChanges"}[1h]')["result"] == []
        assert server.get("query", query='ALERTS{alertstate="firing"}[1h]')["result"] == []

        for node in lab.nodes * 2:
            drive.must(lab, "move-leader", "--to", node.name, "-y")
        until(lambda: ("EtcdLeaderChanges", None) in server.alerts("pending"), server.alerts)
