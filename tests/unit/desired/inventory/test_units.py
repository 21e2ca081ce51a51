"""A size, duration or number with a unit or in quotes means the same as the plain number."""

from pathlib import Path

import pytest

from etcdctl_remote.desired.inventory import reader
from etcdctl_remote.desired.inventory.model import ClusterSpec
from etcdctl_remote.errors import UsageError


def parse(line: str) -> ClusterSpec:
    """Parse a valid inventory of one node that begins with this line."""
    return reader.parse(
        f'{line}\ncluster: demo\nversion: "3.6.14"\nnodes: {{n1: 10.0.0.1}}\n', Path("inv.yaml")
    )


@pytest.mark.parametrize(
    # `line` has `%s` in the place of the value. `typed` and `plain` are two ways to write the same value.
    ("line", "typed", "plain"),
    [
        *(
            ("settings: {quota-backend-bytes: %s}", typed, "8589934592")
            for typed in ("8GiB", "8 GiB", "8Gi", "8G", "8gib", "8192MiB", '"8589934592"')
        ),
        ("settings: {max-request-bytes: %s}", "1.5MiB", "1572864"),
        ("settings: {max-request-bytes: %s}", "10MB", "10000000"),
        ("settings: {experimental-bootstrap-defrag-threshold-megabytes: %s}", "1GiB", "1024"),
        ("settings: {heartbeat-interval: %s}", "150ms", "150"),
        ("settings: {election-timeout: %s}", "2.5s", "2500"),
        ("settings: {auth-token-ttl: %s}", "1h30m", "5400"),
        ("settings: {auto-compaction-retention: %s}", "7d", "168h"),
        ("settings: {grpc-keepalive-timeout: %s}", "20 seconds", "20s"),
        ("service: {MemoryMax: %s}", "2GiB", "2147483648"),
        ("ssh: {port: %s}", '"22"', "22"),
        ("ssh: {timeout: %s}", '"2.5"', "2.5"),
        ("ssh: {timeout: %s}", "1m", "60"),
        ("ports: {client: %s}", "'12379'", "12379"),
        ("pki: {leaf_days: %s}", "90d", "90"),
        ("pki: {ca_days: %s}", "20y", "7300"),
        ("backup: {keep: {last: %s}}", '"3"', "3"),
        ("backup: {max_age: %s}", "1.5 days", "36h"),
    ],
)
def test_a_unit_or_quotes_give_the_same_cluster(line: str, typed: str, plain: str) -> None:
    """systemd's unit file is then the same too, and no member restarts."""
    assert parse(line % typed) == parse(line % plain)


def test_values_passed_to_etcd_and_systemd_keep_their_spelling() -> None:
    """A value that they read as it is stays unconverted. Converting it would change the unit, and restart clusters."""
    cluster = parse("settings: {auto-compaction-retention: 60m}\nservice: {MemoryMax: 2G, Environment: 1GiB}")
    assert cluster.nodes[0].settings["auto-compaction-retention"] == "60m"
    assert (cluster.service["MemoryMax"], cluster.service["Environment"]) == (("2G",), ("1GiB",))


def test_a_decimal_quota_is_pointed_out() -> None:
    """etcd's manual writes 8GB where it means 8 GiB, so an operator who copies that gets less than intended."""
    (warning,) = (line for line in parse("settings: {quota-backend-bytes: 8GB}").warnings if "8GB" in line)
    assert "8GB is 8000000000 bytes" in warning


@pytest.mark.parametrize(
    ("line", "message"),
    [
        ("settings: {heartbeat-interval: 1.5ms}", "a duration of whole milliseconds"),
        ("settings: {heartbeat-interval: 1GiB}", "a duration of whole milliseconds"),
        ("settings: {heartbeat-interval: 1s}", "less than 5 heartbeats of 1000 ms"),
        ("settings: {quota-backend-bytes: 8s}", "a size such as 512MiB or 8GiB"),
        ("settings: {snapshot-count: 10k}", "expected a whole number"),
        ('ports: {client: "2380"}', "port 2380 is used for both"),
        ('ssh: {port: "70000"}', "expected at most 65535"),
        ("ssh: {port: 22s}", "expected a whole number"),
        ("pki: {leaf_days: 11y}", "would expire after their CA"),
        ('backup: {keep: {last: "0", daily: 0, weekly: 0, monthly: 0}}', "would keep no backups"),
    ],
)
def test_a_converted_value_is_checked_like_a_plain_one(line: str, message: str) -> None:
    with pytest.raises(UsageError, match=message):
        parse(line)
