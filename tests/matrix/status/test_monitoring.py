"""A real Prometheus on the files of `monitoring`, against real members.

`server.alerts()` has the firing alerts by name and node, and `server.alerts("pending")` those that have not lasted long
enough to fire. The second argument of `until` is what a timeout reports.
"""

import json
import re
from functools import partial

import pytest
import yaml

from etcdctl_remote.features.lab.hosts import execute
from tests import waiting
from tests.cluster import drive, prometheus, saved_cluster

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]

until = partial(waiting.until, pause=1.0)
# Writes a value of 400 kB until the quota is exceeded.
FILL = "head -c 300000 /dev/urandom | base64 >/run/etcd-value; while etcdctl.sh put big </run/etcd-value; do :; done"


ABSENT = {"EtcdCertificateMetricsAbsent", "EtcdBackupMetricsAbsent"}
UNCHECKED = {"EtcdCertificatesUnchecked", "EtcdBackupsUnchecked"}


def queries_of(folder, kind):
    panels = json.loads((folder / "dashboard.json").read_text())["panels"]
    return [panel["targets"][0]["expr"] for panel in panels if panel["type"] == kind]


def assert_dashboard_filled_and_no_alert(server, folder):
    until(lambda: server.values("up") == ["1"] * 3, lambda: server.get("targets"))
    queries = queries_of(folder, "timeseries")

    def incomplete_queries():
        return [query for query in queries if len(server.values(query)) != 3]  # one series for each member

    until(lambda: not incomplete_queries(), incomplete_queries)
    assert server.alerts() == {}
    # The lab shares one busy disk, so alerts of slowness may be pending. Nothing serves the file of metrics here.
    assert {name for name, _ in server.alerts("pending") if "Slow" not in name} == ABSENT


def test_a_port_without_tls_needs_no_certificate(lab_factory, tmp_path):
    lab = lab_factory(version="3.5.37")
    drive.edit(lab, ports="{metrics: {port: 2381, tls: false}}")
    drive.assert_line(drive.deploy(lab), ":2381", "/metrics")
    assert "/metrics" not in drive.deploy(lab).err  # only the first deploy warns of the open port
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
        drive.stop_members(n3)
        await_firing(("EtcdAlarm", None))
        until(lambda: ("EtcdMemberDown", "n3") in server.alerts("pending"), server.alerts)
        # This alert may be for any member, because their database files differ in size.
        assert "EtcdDatabaseFull" in {name for name, _ in server.alerts()}
        assert "`etcdctl-remote alarms.resolve`" in server.alerts()["EtcdAlarm", None]
        assert {name for name, _ in server.alerts()}.isdisjoint({"EtcdNoQuorum", "EtcdNoLeader"})

        # Two members down.
        drive.stop_members(n2)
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


def fire_at_once(rule_file, names):
    """Take away the hours for which these rules wait, which `test_alert_rules.py` tests. Return all expressions."""
    content = yaml.safe_load(rule_file.read_text())
    (group,) = content["groups"]
    for rule in group["rules"]:
        if rule["alert"] in names:
            rule["for"] = "0m"
    rule_file.write_text(yaml.safe_dump(content))
    return [rule["expr"] for rule in group["rules"]]


def test_alerts_fire_while_the_file_of_metrics_is_absent_or_stale_and_else_every_rule_has_data(
    lab3, tmp_path
):
    saved_cluster.restore(lab3)
    assert "--metrics FILE" in drive.must(lab3, "monitoring", "--out", str(tmp_path)).out
    drive.must(lab3, "certs.issue", "--kind", "prometheus", "--out", str(tmp_path))
    expressions = fire_at_once(tmp_path / "alerts.yml", ABSENT | UNCHECKED)
    file = tmp_path / "etcd.prom"
    with prometheus.node_exporter(tmp_path) as job, prometheus.scraping(tmp_path, job) as server:

        def await_only(names):
            until(lambda: {name for name, _ in server.alerts()} == names, server.alerts)

        def tiles():
            return [value for query in queries_of(tmp_path, "stat") for value in server.values(query)]

        await_only(ABSENT)
        assert tiles()[3:] == ["NaN", "NaN"]

        drive.must(lab3, "maintain", "-y", "--metrics", str(file))
        await_only(set())
        selectors = set(re.findall(r"\w+\{.*?\}", " ".join(expressions)))
        empty = [each for each in selectors if not server.values(each)]
        assert empty == []
        members, leader, quota, age, days = map(float, tiles())
        assert (members, leader) == (3, 1)
        assert 0 < quota < 0.8
        assert 0 < age < 600
        assert 300 < days < 366

        # The file as it is three hours after cron's last run.
        last_run = re.compile(r"^(\w+_last_(?:run|look)_\S+) (\d+)$", re.M)
        file.write_text(last_run.sub(lambda line: f"{line[1]} {int(line[2]) - 3 * 3600}", file.read_text()))
        await_only(UNCHECKED)
        assert tiles()[3:] == ["NaN", "NaN"]
