"""The alert rules. Each names the command that helps.

In an expression, `JOB` stands for the members' label and `CLUSTER` for that of our own textfiles (`certs --metrics`,
`backup.list --metrics`). In a text, `NODE` stands for the member's name.

No planned task may fire a rule. So a rule about a rate lasts longer than its window, and one about a restart lasts
longer than Prometheus shows a single sample: a minute, by default.
"""

from __future__ import annotations

from typing import Literal, NamedTuple

from ..inventory.model import ClusterSpec


class Alert(NamedTuple):
    """One rule."""

    name: str
    severity: Literal["warning", "critical"]
    expression: str
    lasting: str
    summary: str
    command: str


def quantile(histogram: str, window: str = "5m") -> str:
    """Return the expression for each member's 99th percentile."""
    return f"histogram_quantile(0.99, sum by (instance, node, le) (rate(etcd_{histogram}_seconds_bucket{{JOB}}[{window}])))"


FSYNC = quantile("disk_wal_fsync_duration")
ROUND_TRIP = quantile("network_peer_round_trip_time", "10m")
QUOTA_USED = "etcd_mvcc_db_total_size_in_bytes{JOB} / etcd_server_quota_backend_bytes{JOB}"
_VOTERS = "up{JOB} unless on (instance) last_over_time(etcd_server_is_learner{JOB}[1d]) == 1"
_DAY = 86400
_LEADERS = "etcd_server_leader_changes_seen_total{JOB}"
_FLAPPING = f"increase({_LEADERS}[15m]) > 4 and ({_LEADERS} > 5 or increase({_LEADERS}[1h]) > 15)"
"""A rolling restart counts twice: the transfer, and the first leader that a new process sees. But it also resets the
counter, so one process must have seen all the changes. Leaders that crash in turn show by outlasting any task."""
_GROWING = " and ".join(
    f"predict_linear(etcd_mvcc_db_total_size_in_bytes{{JOB}}[{window}], 4 * 3600) > etcd_server_quota_backend_bytes{{JOB}}"
    for window in ("4h", "20m")
)
"""In the long window alone, the one jump of a restore or a new member looks like growth for hours."""

ALERTS = (
    Alert("MemberDown", "warning", "up{JOB} == 0", "15m", "NODE does not answer", "status"),
    Alert("NoQuorum", "critical", f"sum({_VOTERS}) <= count({_VOTERS}) / 2 or absent(up{{JOB}})", "1m",
          "no majority of the voters answers Prometheus", "status"),
    Alert("NoLeader", "critical", "etcd_server_has_leader{JOB} == 0", "1m",
          "NODE has no leader, and accepts no writes", "status"),
    Alert("LeaderChanges", "warning", f"max({_FLAPPING})", "5m",
          "the leader keeps changing", "logs --level warn --since 30m"),
    Alert("Alarm", "critical", "max by (alarm_type) (etcd_debugging_server_alarms{JOB}) > 0", "30s",
          "the alarm {{ $labels.alarm_type }} stops all writes", "alarms.resolve"),
    Alert("DatabaseFull", "critical", f"{QUOTA_USED} > 0.95", "30s",
          "the database of NODE is at its quota, where writes stop", "status"),
    Alert("DatabaseNearlyFull", "warning", f"0.8 < {QUOTA_USED} <= 0.95", "10m",
          "the database of NODE takes over 80 % of its quota", "status"),
    Alert("DatabaseGrowing", "warning", f"{_GROWING} and {QUOTA_USED} > 0.5", "30m",
          "the database of NODE will reach its quota within four hours", "compact"),
    Alert("DatabaseFragmented", "warning",
          "etcd_mvcc_db_total_size_in_use_in_bytes{JOB} / etcd_mvcc_db_total_size_in_bytes{JOB} < 0.5 "
          f"and {QUOTA_USED} > 0.5", "6h", "most of the large database of NODE is free pages", "defrag"),
    Alert("DiskSlow", "warning", f"0.02 < {FSYNC} <= 0.1", "15m",
          "NODE needs over 20 ms to sync its log; etcd asks for 10", "logs --node NODE --level warn --since 30m"),
    Alert("DiskVerySlow", "critical", f"{FSYNC} > 0.1", "10m",
          "NODE needs over 100 ms to sync its log, which can cause elections",
          "logs --node NODE --level warn --since 30m"),
    Alert("PeersSlow", "warning", f"{ROUND_TRIP} > ELECTION / 5", "15m",
          "a round trip from NODE takes over a fifth of the election timeout", "status --watch"),
    Alert("ProposalsFailing", "warning", "rate(etcd_server_proposals_failed_total{JOB}[5m]) > 0.1", "15m",
          "writes through NODE keep failing", "logs --node NODE --level warn --since 30m"),
    Alert("Learner", "warning", "etcd_server_is_learner{JOB} == 1", "1h",
          "NODE is still a learner, and does not vote", "promote --name NODE"),
    Alert("MixedVersions", "warning", "count(count by (server_version) (etcd_server_version{JOB})) > 1", "1h",
          "the members run different versions", "versions"),
    Alert("CertificateExpiring", "warning",
          f"min(etcdctl_remote_certificate_not_after_timestamp_seconds{{CLUSTER}}) - time() < 30 * {_DAY}", "0m",
          "a certificate expires within 30 days", "certs"),
    Alert("CertificateWrong", "critical",
          "min(etcdctl_remote_certificate_ok{CLUSTER}) == 0 or min(etcdctl_remote_ca_ok{CLUSTER}) == 0", "1h",
          "a certificate is expired, missing or does not fit", "certs"),
    Alert("CaExpiring", "warning",
          f"min(etcdctl_remote_ca_not_after_timestamp_seconds{{CLUSTER}}) - time() < 400 * {_DAY}", "0m",
          "a CA expires within 400 days", "rotate-certs --ca"),
    Alert("CertificatesUnchecked", "warning",
          "time() - etcdctl_remote_certs_last_run_timestamp_seconds{CLUSTER} > 7200 "
          "or etcdctl_remote_certs_unreachable_hosts{CLUSTER} > 0", "1h",
          "the cron job that checks the certificates has stopped, or misses a host", "certs"),
    Alert("BackupOld", "critical",
          "time() - etcdctl_remote_backup_newest_drilled_timestamp_seconds{CLUSTER} "
          "> on (cluster) group_left max by (cluster) (etcdctl_remote_backup_max_age_seconds{CLUSTER})", "1h",
          "{{ $labels.store }} has no recent backup that passed a test restore", "backup"),
    Alert("BackupsUnchecked", "warning",
          "time() - etcdctl_remote_backup_last_look_timestamp_seconds{CLUSTER} > 7200 "
          "or etcdctl_remote_backup_store_up{CLUSTER} == 0", "1h",
          "the cron job that checks the backups has stopped, or cannot read them", "backup.list"),
)  # fmt: skip


def job(cluster: ClusterSpec) -> str:
    """Name the cluster's scrape job."""
    return f"etcd-{cluster.name}"


def for_cluster(expression: str, cluster: ClusterSpec) -> str:
    """Fill in an expression."""
    timed = expression.replace("ELECTION", f"{cluster.election_timeout:g}")
    return timed.replace("{CLUSTER}", f'{{cluster="{cluster.name}"}}').replace(
        "{JOB}", f'{{job="{job(cluster)}"}}'
    )


def rules(cluster: ClusterSpec) -> dict[str, object]:
    """Return the content of a rule file."""

    def rule(alert: Alert) -> dict[str, object]:
        summary, command = (
            text.replace("NODE", "{{ $labels.node }}") for text in (alert.summary, alert.command)
        )
        return {
            "alert": f"Etcd{alert.name}",
            "expr": for_cluster(alert.expression, cluster),
            "for": alert.lasting,
            "labels": {"severity": alert.severity, "cluster": cluster.name},
            "annotations": {
                "summary": f"etcd {cluster.name}: {summary}",
                "description": f"With the inventory of {cluster.name}, run `etcdctl-remote {command}`",
            },
        }

    return {"groups": [{"name": job(cluster), "rules": list(map(rule, ALERTS))}]}
