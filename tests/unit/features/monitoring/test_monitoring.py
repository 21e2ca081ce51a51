"""The task `monitoring` writes files for Prometheus: a scrape job, its targets, and alerts that each advise a command."""

import json
from dataclasses import replace

import pytest
import yaml

from etcdctl_remote.desired.inventory.model import TlsSpec
from etcdctl_remote.errors import Refused
from etcdctl_remote.features.monitoring.alerts import alerts_of
from etcdctl_remote.features.monitoring.monitoring import write
from etcdctl_remote.tasks import namespace
from tests.unit.desired.inventories import parse_inventory


@pytest.mark.parametrize("alert", alerts_of(parse_inventory()), ids=lambda alert: alert.name)
def test_an_alert_names_a_real_command(alert):
    task, *words = alert.command.split()
    # Invoke has one parser context for each task. It lists the task's flags.
    (context,) = (each for each in namespace.to_contexts() if task in (each.name, *each.aliases))
    assert {word for word in words if word.startswith("-")} <= set(context.flags)


@pytest.mark.parametrize(
    ("inventory_line", "scheme", "port"),
    [
        ("", "https", "2379"),
        ("ports: {metrics: 2381}", "https", "2381"),
        ("ports: {metrics: {port: 2381, tls: false}}", "http", "2381"),
        # Other hosts cannot reach 127.0.0.1, so the job uses the client port.
        ("listen: {metrics: ['http://127.0.0.1:2381']}", "https", "2379"),
        ("tls: {clients: off}", "http", "2379"),
    ],
)
def test_the_job_scrapes_a_port_that_other_hosts_reach(tmp_path, inventory_line, scheme, port):
    written = write(parse_inventory(extra=f"{inventory_line}\n"), tmp_path)
    (job,) = yaml.safe_load((tmp_path / "prometheus.yml").read_text())["scrape_configs"]
    first = json.loads((tmp_path / "targets.json").read_text())[0]
    assert job["scheme"] == scheme
    assert first["targets"][0].endswith(f":{port}")
    assert first["labels"] == {"node": "n1"}
    uses_tls = scheme == "https"
    assert ("tls_config" in job) == uses_tls
    assert written.lacks_certificate == uses_tls  # none has been issued for Prometheus


@pytest.mark.parametrize("name", ["prometheus.yml", "alerts.yml"])
def test_only_our_own_files_are_replaced(tmp_path, name):
    for _ in range(2):  # the second run replaces the files of the first
        write(parse_inventory(), tmp_path / "ours")
    (tmp_path / name).write_text("theirs")
    with pytest.raises(Refused, match="was not written for"):
        write(parse_inventory(), tmp_path)
    assert [path.read_text() for path in tmp_path.glob("*.*")] == ["theirs"]


def test_the_first_row_of_the_dashboard_has_the_limits_of_this_cluster(tmp_path):
    write(parse_inventory(extra="backup: {max_age: 6h}\npki: {leaf_days: 10}\n"), tmp_path)
    panels = json.loads((tmp_path / "dashboard.json").read_text())["panels"]
    row = [panel for panel in panels if panel["gridPos"]["y"] == 0]
    colours = {
        panel["title"]: [
            tuple(step.values()) for step in panel["fieldConfig"]["defaults"]["thresholds"]["steps"]
        ]
        for panel in row
    }
    assert colours == {
        "Members up, of 3": [(None, "red"), (2, "orange"), (3, "green")],
        "Leader": [(None, "red"), (1, "green")],
        "Quota, fullest member": [(None, "green"), (0.8, "orange"), (0.95, "red")],
        "Age of the backup": [(None, "green"), (6 * 3600, "red")],
        "Days of the certificates": [(None, "red"), (0.625, "orange"), (2.5, "green")],
    }
    assert sum(panel["gridPos"]["w"] for panel in row) == 24
    assert len({panel["id"] for panel in panels}) == len(panels)
    assert "a certificate expires within 2.5 days" in (tmp_path / "alerts.yml").read_text()


def test_a_cluster_without_tls_is_not_asked_for_certificates(tmp_path):
    write(replace(parse_inventory(), tls=TlsSpec(clients="off", peers="off")), tmp_path)
    for name in ("alerts.yml", "dashboard.json"):
        text = (tmp_path / name).read_text()
        assert "etcdctl_remote_backup" in text
        assert "certificate" not in text
