"""promtool checks the rules, and runs each on series that must fire it and on series that must not.

A series is given as a name and its values. The name is a metric, and after a space its own labels: `up node="n2"`. Without
that label it belongs to n1.
"""

import json
import re

import pytest
import yaml

from etcdctl_remote.features.monitoring.alerts import alerts_of
from etcdctl_remote.features.monitoring.monitoring import write
from tests.cluster.prometheus import promtool
from tests.unit.desired.inventories import parse_inventory

CLUSTER = parse_inventory()
MINUTES = 420  # the length of every series
DAY = 86400
SIZE = "etcd_mvcc_db_total_size_in_bytes"
QUOTA = {"etcd_server_quota_backend_bytes": 1000}
FSYNC = "etcd_disk_wal_fsync_duration_seconds_bucket"
ROUND_TRIP = "etcd_network_peer_round_trip_time_seconds_bucket"
REFUSED = 'grpc_server_handled_total grpc_type="unary",grpc_code="ResourceExhausted"'
OURS = "etcdctl_remote_"  # the prefix of the metrics that our tasks write
ONE_ALERT = [{"labels": "{}", "value": 1}]
"""promtool's samples for a count of one."""
# The file of a sound cluster, which cron keeps rewriting. promtool's clock starts at 0, and `0+60` follows it.
CERTIFICATES = {
    f"{OURS}certificate_not_after_timestamp_seconds": 100 * DAY + MINUTES * 60,
    f"{OURS}certificate_ok": 1,
    f"{OURS}ca_not_after_timestamp_seconds": 3000 * DAY,
    f"{OURS}ca_ok": 1,
    f"{OURS}certs_last_run_timestamp_seconds": "0+60",
    f"{OURS}certs_unreachable_hosts": 0,
}
BACKUPS = {
    f"{OURS}backup_store_up": 1,
    f"{OURS}backup_newest_drilled_timestamp_seconds": 60,
    f"{OURS}backup_max_age_seconds": DAY,
    f"{OURS}backup_last_look_timestamp_seconds": "0+60",
}
FILE = CERTIFICATES | BACKUPS
STALE_FILE = {name: 0 if value == "0+60" else value for name, value in FILE.items()}


def histogram_between(histogram, low, high):
    """Return the series of a histogram whose observations all lie between two bounds, at 60 a minute."""
    return {
        f'{histogram} le="{low}"': 0,
        f'{histogram} le="{high}"': "0+60",
        f'{histogram} le="+Inf"': "0+60",
    }


def per_member(metric, *values):
    """Return one series for each value: the first for n1, the second for n2, and so on."""
    return {f'{metric} node="n{number}"': value for number, value in enumerate(values, 1)}


# For each alert: series that fire it, then series that do not. A value is a constant, or `START+STEP` a minute.
CASES = {
    "MemberDown": ({"up": 0}, {"up": 1}),
    # Learners do not count: one voter of three is up, and then two of three.
    "NoQuorum": (
        per_member("up", 1, 0, 0, 1, 1) | per_member("etcd_server_is_learner", 0, 0, 0, 1, 1),
        per_member("up", 1, 1, 0, 0) | per_member("etcd_server_is_learner", 0, 0, 0, 1),
    ),
    "NoLeader": ({"etcd_server_has_leader": 0}, {"etcd_server_has_leader": 1}),
    "LeaderChanges": tuple({"etcd_server_leader_changes_seen_total": each} for each in ("0+0.5", "0+0.1")),
    "Alarm": tuple({REFUSED: each, "etcd_debugging_server_alarms": 4} for each in ("0+1", 5)),
    "DatabaseFull": ({SIZE: 960, **QUOTA}, {SIZE: 940, **QUOTA}),
    "DatabaseNearlyFull": ({SIZE: 850, **QUOTA}, {SIZE: 750, **QUOTA}),
    "DatabaseGrowing": ({SIZE: "0+1.8", **QUOTA}, {SIZE: 750, **QUOTA}),
    "DatabaseFragmented": tuple(
        {SIZE: each, "etcd_mvcc_db_total_size_in_use_in_bytes": 100, **QUOTA} for each in (600, 400)
    ),
    "DiskSlow": (histogram_between(FSYNC, 0.032, 0.064), histogram_between(FSYNC, 0.008, 0.016)),
    "DiskVerySlow": (histogram_between(FSYNC, 0.128, 0.256), histogram_between(FSYNC, 0.032, 0.064)),
    "PeersSlow": (
        histogram_between(ROUND_TRIP, 0.2048, 0.4096),
        histogram_between(ROUND_TRIP, 0.0512, 0.1024),
    ),
    "ProposalsFailing": tuple({"etcd_server_proposals_failed_total": each} for each in ("0+60", 500)),
    "Learner": ({"etcd_server_is_learner": 1}, {"etcd_server_is_learner": 0}),
    "MixedVersions": tuple(
        {
            'etcd_server_version server_version="3.6.18"': 1,
            f'etcd_server_version node="n2",server_version="{each}"': 1,
        }
        for each in ("3.7.5", "3.6.18")
    ),
    # promtool's clock starts at 0, so a timestamp of 29 days is that long after the start of the series.
    "CertificateExpiring": tuple(
        {f"{OURS}certificate_not_after_timestamp_seconds": each * DAY} for each in (29, 32)
    ),
    "CertificateWrong": ({f"{OURS}ca_ok": 0}, {f"{OURS}ca_ok": 1, f"{OURS}certificate_ok": 1}),
    "CaExpiring": tuple({f"{OURS}ca_not_after_timestamp_seconds": each * DAY} for each in (399, 402)),
    "CertificatesUnchecked": tuple({f"{OURS}certs_last_run_timestamp_seconds": each} for each in (0, "0+60")),
    "BackupOld": tuple(
        {f"{OURS}backup_newest_drilled_timestamp_seconds": 0, f"{OURS}backup_max_age_seconds": each}
        for each in (3600, DAY)
    ),
    "BackupsUnchecked": tuple({f"{OURS}backup_store_up": each} for each in (0, 1)),
    "CertificateMetricsAbsent": (BACKUPS, CERTIFICATES),
    "BackupMetricsAbsent": (CERTIFICATES, BACKUPS),
}

LEADER_CHANGES = "etcd_server_leader_changes_seen_total"
FIRES = True
STAYS_QUIET = False
# For each event: the alert, the series, and whether it fires. A list has a value for each minute, and the last one stays.
EVENTS = {
    # The counter of leader changes starts again when the member restarts.
    "two rolling restarts and a transfer": (
        "LeaderChanges",
        {LEADER_CHANGES: [40] * 20 + [41, 1, 2, 1, 2]},
        STAYS_QUIET,
    ),
    "six rolling restarts": ("LeaderChanges", {LEADER_CHANGES: [40] * 20 + [1, 2] * 6}, STAYS_QUIET),
    "five elections": ("LeaderChanges", {LEADER_CHANGES: [1] * 20 + [2, 3, 4, 5, 6]}, FIRES),
    "elections after a restart": ("LeaderChanges", {LEADER_CHANGES: [40] * 20 + [1, 3, 6]}, FIRES),
    "leaders crash in turn": ("LeaderChanges", {LEADER_CHANGES: [1, 1, 2, 2, 3, 3] * 8}, FIRES),
    "a slow reboot": ("MemberDown", {"up": [1] + [0] * 14 + [1]}, STAYS_QUIET),
    "a host that stays down": ("MemberDown", {"up": [1] + [0] * 16 + [1]}, FIRES),
    "one sample during a start": ("NoLeader", {"etcd_server_has_leader": [1, 0, 1]}, STAYS_QUIET),
    "two samples without a leader": ("NoLeader", {"etcd_server_has_leader": [1, 0, 0, 1]}, FIRES),
    "a restore of more data": ("DatabaseGrowing", {SIZE: [100] * 240 + [700], **QUOTA}, STAYS_QUIET),
    "a new member gets the data": ("DatabaseGrowing", {SIZE: [1, 1, 700], **QUOTA}, STAYS_QUIET),
    "the hour before cron's first run": (
        "BackupMetricsAbsent",
        {name: ["_"] * 65 + [1] for name in BACKUPS},
        STAYS_QUIET,
    ),
    "a file that is gone for two hours": (
        "BackupMetricsAbsent",
        {name: [1] + ["_"] * 120 + [1] for name in BACKUPS},
        FIRES,
    ),
    "three minutes of copying": (
        "DiskVerySlow",
        histogram_between(FSYNC, 0.128, 0.256)
        | {f'{FSYNC} le="{bound}"': [0] * 10 + [60, 120, 180] for bound in (0.256, "+Inf")},
        STAYS_QUIET,
    ),
}


def series(name, value):
    """Return an input series for promtool, whose `START+STEPxCOUNT` means START and then COUNT more values."""
    metric, _, own_labels = name.partition(" ")
    labels = {
        "job": f"etcd-{CLUSTER.name}",
        "cluster": CLUSTER.name,
        "node": "n1",
        **dict(re.findall(r'(\w+)="(.*?)"', own_labels)),
    }
    labels["instance"] = labels["node"]
    text = ",".join(f'{label}="{label_value}"' for label, label_value in labels.items())
    if isinstance(value, list):
        values = " ".join(map(str, value)) + f"+0x{MINUTES - len(value)}"
    elif isinstance(value, str):
        values = f"{value}x{MINUTES}"
    else:
        values = f"{value}+0x{MINUTES}"
    return {"series": f"{metric}{{{text}}}", "values": values}


@pytest.fixture
def folder(tmp_path):
    write(CLUSTER, tmp_path)
    return tmp_path


def test_the_configuration_and_its_rules_are_valid(folder):
    for name in ("ca.crt", "prometheus.crt", "prometheus.key"):
        (folder / name).touch()
    promtool(folder, "check", "config", "prometheus.yml")


@pytest.mark.parametrize("name", [alert.name for alert in alerts_of(CLUSTER)])
def test_an_alert_fires_only_when_it_should(folder, name):
    count = f'count(ALERTS{{alertname="Etcd{name}", alertstate="firing"}})'
    tests = [
        {
            "interval": "1m",
            "input_series": [series(*item) for item in inputs.items()],
            "promql_expr_test": [{"expr": count, "eval_time": f"{MINUTES}m", "exp_samples": expected}],
        }
        for inputs, expected in zip(CASES[name], (ONE_ALERT, []), strict=True)
    ]
    (folder / "test.yml").write_text(
        yaml.safe_dump({"rule_files": ["alerts.yml"], "evaluation_interval": "1m", "tests": tests})
    )
    promtool(folder, "test", "rules", "test.yml")


@pytest.mark.parametrize("event", EVENTS)
def test_planned_work_fires_at_no_time_but_a_similar_fault_does(folder, event):
    name, inputs, fires = EVENTS[event]
    ever_fired = f'count(count_over_time(ALERTS{{alertname="Etcd{name}", alertstate="firing"}}[{MINUTES}m]))'
    expected = ONE_ALERT if fires else []
    test = {
        "interval": "1m",
        "input_series": [series(*item) for item in inputs.items()],
        "promql_expr_test": [{"expr": ever_fired, "eval_time": f"{MINUTES}m", "exp_samples": expected}],
    }
    (folder / "test.yml").write_text(
        yaml.safe_dump({"rule_files": ["alerts.yml"], "evaluation_interval": "30s", "tests": [test]})
    )
    promtool(folder, "test", "rules", "test.yml")


def assert_at_the_end(folder, inputs, expected):
    """Check the samples of each expression in `expected`, which are given as their values by their labels."""
    queries = [
        {
            "expr": expression,
            "eval_time": f"{MINUTES}m",
            "exp_samples": [{"labels": labels, "value": value} for labels, value in samples.items()],
        }
        for expression, samples in expected.items()
    ]
    test = {
        "interval": "1m",
        "input_series": [series(*item) for item in inputs.items()],
        "promql_expr_test": queries,
    }
    (folder / "test.yml").write_text(
        yaml.safe_dump({"rule_files": ["alerts.yml"], "evaluation_interval": "5m", "tests": [test]})
    )
    promtool(folder, "test", "rules", "test.yml")


def assert_firing(folder, file, *names):
    firing = {f'{{alertname="Etcd{name}"}}': 1 for name in names}
    assert_at_the_end(
        folder, {"up": 1, **file}, {'count by (alertname) (ALERTS{alertstate="firing"})': firing}
    )


@pytest.mark.parametrize("lost", FILE)
def test_the_loss_of_any_one_metric_fires_an_alert(folder, lost):
    others = {name: value for name, value in FILE.items() if name != lost}
    assert_firing(folder, others, "BackupMetricsAbsent" if lost in BACKUPS else "CertificateMetricsAbsent")


def test_only_a_fresh_file_of_this_cluster_is_quiet(folder):
    assert_firing(folder, FILE)
    assert_firing(folder, STALE_FILE, "CertificatesUnchecked", "BackupsUnchecked")
    of_another = {f'{name} cluster="other"': value for name, value in FILE.items()}
    assert_firing(folder, of_another, "CertificateMetricsAbsent", "BackupMetricsAbsent")


MEMBERS = {
    **per_member("up", 1, 1, 0),
    **per_member("etcd_server_is_leader", 0, 1),
    **per_member(SIZE, 250, 500),
    **per_member("etcd_server_quota_backend_bytes", 1000, 1000),
}
UNKNOWN = {}
OF_MEMBERS = ({"{}": 2}, {'{node="n2"}': 1}, {"{}": 0.5})


@pytest.mark.parametrize(
    ("inputs", "expected"),
    [
        pytest.param(MEMBERS | FILE, (*OF_MEMBERS, {"{}": MINUTES * 60 - 60}, {"{}": 100}), id="all known"),
        pytest.param(MEMBERS | STALE_FILE, (*OF_MEMBERS, UNKNOWN, UNKNOWN), id="cron has stopped"),
        pytest.param(
            MEMBERS | FILE | {f'{OURS}backup_store_up store="nas"': 0, f"{OURS}certs_unreachable_hosts": 1},
            (*OF_MEMBERS, UNKNOWN, {"{}": 100}),
            id="a location and a host are not read",
        ),
        pytest.param({}, (UNKNOWN, {'{node="none"}': 0}, UNKNOWN, UNKNOWN, UNKNOWN), id="no metrics"),
    ],
)
def test_a_tile_has_a_number_only_while_it_is_known(folder, inputs, expected):
    panels = json.loads((folder / "dashboard.json").read_text())["panels"]
    tiles = [panel["targets"][0]["expr"] for panel in panels if panel["type"] == "stat"]
    numbers = {
        f"({tile}) > -Inf": samples for tile, samples in zip(tiles, expected, strict=True)
    }  # drops NaN
    assert_at_the_end(folder, inputs, numbers | {f"count({tile})": {"{}": 1} for tile in tiles})
