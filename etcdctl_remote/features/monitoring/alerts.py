"""The alert rules. Each names the command that helps.

In an expression, `JOB` selects the members' metrics, and `CLUSTER` those that `maintain --metrics` writes into a file.
`ELECTION` is the election timeout in seconds, and `NOTICE` the result of `notice_days`. In a text, `NODE` stands for the
member's name.

A rule without data is silent. So each source of metrics has a rule that fires if they are absent, and one that fires if
they are no longer renewed.

Routine work, such as a rolling restart, must fire no rule. So a rule's `lasting` (Prometheus' `for`) is longer than one
short event stays visible: for the whole window of a rate, and as a single sample for a minute, by default.
"""

import re
from collections.abc import Sequence
from typing import Literal, NamedTuple

from ...desired.inventory.model import ClusterSpec


class Alert(NamedTuple):
    name: str
    severity: Literal["warning", "critical"]
    expression: str
    lasting: str
    summary: str
    command: str  # a task of etcdctl-remote, with its flags


def quantile(histogram: str, window: str = "5m") -> str:
    """Return the expression for each member's 99th percentile."""
    return f"histogram_quantile(0.99, sum by (instance, node, le) (rate(etcd_{histogram}_seconds_bucket{{JOB}}[{window}])))"


FSYNC = quantile("disk_wal_fsync_duration")
ROUND_TRIP = quantile("network_peer_round_trip_time", "10m")
QUOTA_USED = "etcd_mvcc_db_total_size_in_bytes{JOB} / etcd_server_quota_backend_bytes{JOB}"
_VOTERS = "up{JOB} unless on (instance) last_over_time(etcd_server_is_learner{JOB}[1d]) == 1"  # no learners
DAY = 86400
CERTIFICATE_ENDS = "etcdctl_remote_certificate_not_after_timestamp_seconds{CLUSTER}"
BACKUP_TIMES = "etcdctl_remote_backup_newest_drilled_timestamp_seconds{CLUSTER}"
_STALE = 2 * 3600  # seconds; cron rewrites the file each hour
CERTIFICATES_STALE = f"time() - etcdctl_remote_certs_last_run_timestamp_seconds{{CLUSTER}} > {_STALE}"
BACKUPS_UNCHECKED = (
    f"time() - etcdctl_remote_backup_last_look_timestamp_seconds{{CLUSTER}} > {_STALE} "
    "or etcdctl_remote_backup_store_up{CLUSTER} == 0"
)
_CHANGES = "etcd_server_leader_changes_seen_total{JOB}"  # counted by each process since its start
_FLAPPING = f"increase({_CHANGES}[15m]) > 4 and ({_CHANGES} > 5 or increase({_CHANGES}[1h]) > 15)"
"""The condition for a leader that changes too often.

A rolling restart raises the counter too: for the transfer of leadership, and for the first leader that a new process sees.
But a restart also resets the counter, so the condition requires that one process has counted more than five changes.
Leaders that crash in turn reset their counters as well, so more than 15 changes in an hour also fire the rule.
"""
_REFUSED_BY_ALARM = 'grpc_server_handled_total{JOB,grpc_type="unary",grpc_code=~"ResourceExhausted|DataLoss"}'
"""The requests that an alarm has refused. etcd's own metric for alarms outlasts the repair, and is lost in a restart."""
_GROWING = " and ".join(
    f"predict_linear(etcd_mvcc_db_total_size_in_bytes{{JOB}}[{window}], 4 * 3600) > etcd_server_quota_backend_bytes{{JOB}}"
    for window in ("4h", "20m")
)
"""The condition for a database that will exceed its quota within four hours, predicted from two windows.

A restore or a new member makes the size jump once. In the long window alone, that would look like growth for hours.
"""

_OF_MEMBERS = (
    Alert(
        name="MemberDown",
        severity="warning",
        expression="up{JOB} == 0",
        lasting="15m",
        summary="NODE does not answer",
        command="status",
    ),
    Alert(
        name="NoQuorum",
        severity="critical",
        expression=f"sum({_VOTERS}) <= count({_VOTERS}) / 2 or absent(up{{JOB}})",
        lasting="1m",
        summary="no majority of the voters answers Prometheus",
        command="status",
    ),
    Alert(
        name="NoLeader",
        severity="critical",
        expression="etcd_server_has_leader{JOB} == 0",
        lasting="1m",
        summary="NODE has no leader, and accepts no writes",
        command="status",
    ),
    Alert(
        name="LeaderChanges",
        severity="warning",
        expression=f"max({_FLAPPING})",
        lasting="5m",
        summary="the leader keeps changing",
        command="logs --level warn --since 30m",
    ),
    Alert(
        name="Alarm",
        severity="critical",
        expression=f"sum(rate({_REFUSED_BY_ALARM}[5m])) > 0",
        lasting="30s",
        summary="etcd refuses writes, as it does after an alarm",
        command="alarms.resolve",
    ),
    Alert(
        name="DatabaseFull",
        severity="critical",
        expression=f"{QUOTA_USED} > 0.95",
        lasting="30s",
        summary="the database of NODE is at its quota, where writes stop",
        command="status",
    ),
    Alert(
        name="DatabaseNearlyFull",
        severity="warning",
        expression=f"0.8 < {QUOTA_USED} <= 0.95",
        lasting="10m",
        summary="the database of NODE takes over 80 % of its quota",
        command="status",
    ),
    Alert(
        name="DatabaseGrowing",
        severity="warning",
        expression=f"{_GROWING} and {QUOTA_USED} > 0.5",
        lasting="30m",
        summary="the database of NODE will reach its quota within four hours",
        command="compact",
    ),
    Alert(
        name="DatabaseFragmented",
        severity="warning",
        expression="etcd_mvcc_db_total_size_in_use_in_bytes{JOB} / etcd_mvcc_db_total_size_in_bytes{JOB} < 0.5 "
        f"and {QUOTA_USED} > 0.5",
        lasting="6h",
        summary="most of the large database of NODE is free pages",
        command="defrag",
    ),
    Alert(
        name="DiskSlow",
        severity="warning",
        expression=f"0.02 < {FSYNC} <= 0.1",
        lasting="15m",
        summary="NODE needs over 20 ms to sync its log; etcd asks for 10",
        command="diagnose",
    ),
    Alert(
        name="DiskVerySlow",
        severity="critical",
        expression=f"{FSYNC} > 0.1",
        lasting="10m",
        summary="NODE needs over 100 ms to sync its log, which can cause elections",
        command="diagnose",
    ),
    Alert(
        name="PeersSlow",
        severity="warning",
        expression=f"{ROUND_TRIP} > ELECTION / 5",
        lasting="15m",
        summary="a round trip from NODE takes over a fifth of the election timeout",
        command="status --watch",
    ),
    Alert(
        name="ProposalsFailing",
        severity="warning",
        expression="rate(etcd_server_proposals_failed_total{JOB}[5m]) > 0.1",
        lasting="15m",
        summary="writes through NODE keep failing",
        command="logs --node NODE --level warn --since 30m",
    ),
    Alert(
        name="Learner",
        severity="warning",
        expression="etcd_server_is_learner{JOB} == 1",
        lasting="1h",
        summary="NODE is still a learner, and does not vote",
        command="promote --name NODE",
    ),
    Alert(
        name="MixedVersions",
        severity="warning",
        expression="count(count by (server_version) (etcd_server_version{JOB})) > 1",
        lasting="1h",
        summary="the members run different versions",
        command="versions",
    ),
)
_OF_CERTIFICATES = (
    Alert(
        name="CertificateExpiring",
        severity="warning",
        expression=f"min({CERTIFICATE_ENDS}) - time() < NOTICE * {DAY}",
        lasting="0m",
        summary="a certificate expires within NOTICE days",
        command="certs",
    ),
    Alert(
        name="CertificateWrong",
        severity="critical",
        expression="min(etcdctl_remote_certificate_ok{CLUSTER}) == 0 or min(etcdctl_remote_ca_ok{CLUSTER}) == 0",
        lasting="1h",
        summary="a certificate is expired, missing or does not fit",
        command="certs",
    ),
    Alert(
        name="CaExpiring",
        severity="warning",
        expression=f"min(etcdctl_remote_ca_not_after_timestamp_seconds{{CLUSTER}}) - time() < 400 * {DAY}",
        lasting="0m",
        summary="a CA expires within 400 days",
        command="rotate-certs --ca",
    ),
    Alert(
        name="CertificatesUnchecked",
        severity="warning",
        expression=f"{CERTIFICATES_STALE} or etcdctl_remote_certs_unreachable_hosts{{CLUSTER}} > 0",
        lasting="1h",
        summary="the cron job that checks the certificates has stopped, or misses a host",
        command="certs",
    ),
)
_OF_BACKUPS = (
    Alert(
        name="BackupOld",
        severity="critical",
        expression=f"time() - {BACKUP_TIMES} "
        "> on (cluster) group_left max by (cluster) (etcdctl_remote_backup_max_age_seconds{CLUSTER})",
        lasting="1h",
        summary="{{ $labels.store }} has no recent backup that passed a test restore",
        command="backup",
    ),
    Alert(
        name="BackupsUnchecked",
        severity="warning",
        expression=BACKUPS_UNCHECKED,
        lasting="1h",
        summary="the cron job that checks the backups has stopped, or cannot read them",
        command="backup.list",
    ),
)


def _when_absent(name: str, subject: str, guarded: Sequence[Alert]) -> Alert:
    """Return the rule that fires if any metric is absent that the `guarded` rules read from the file."""
    metrics = {metric for alert in guarded for metric in re.findall(r"\w+\{CLUSTER\}", alert.expression)}
    return Alert(
        name=name,
        severity="warning",
        expression=" or ".join(f"absent({metric})" for metric in sorted(metrics)),
        lasting="90m",  # longer than the wait for cron's first run
        summary=f"metrics of the {subject} do not reach Prometheus, so their alerts cannot fire",
        command="help monitoring",
    )


_CERTIFICATES_ABSENT = _when_absent("CertificateMetricsAbsent", "certificates", _OF_CERTIFICATES)
_BACKUPS_ABSENT = _when_absent("BackupMetricsAbsent", "backups", _OF_BACKUPS)


def alerts_of(cluster: ClusterSpec) -> tuple[Alert, ...]:
    of_certificates = (*_OF_CERTIFICATES, _CERTIFICATES_ABSENT) if has_certificates(cluster) else ()
    return (*_OF_MEMBERS, *of_certificates, *_OF_BACKUPS, _BACKUPS_ABSENT)


def has_certificates(cluster: ClusterSpec) -> bool:
    """Whether any port has TLS. An adopted cluster may have none."""
    return not (cluster.tls.plain_clients and cluster.tls.plain_peers)


def notice_days(cluster: ClusterSpec) -> float:
    """Return how long before its end a certificate needs a person. It was due for renewal with a third of its life left."""
    return min(30, cluster.pki.leaf_days / 4)


def job(cluster: ClusterSpec) -> str:
    return f"etcd-{cluster.name}"


def for_cluster(expression: str, cluster: ClusterSpec) -> str:
    """Replace `JOB`, `CLUSTER`, `ELECTION` and `NOTICE` in an expression or a text."""
    expression = expression.replace("NOTICE", f"{notice_days(cluster):g}")
    expression = expression.replace("ELECTION", f"{cluster.election_timeout:g}")
    expression = expression.replace("{CLUSTER}", f'{{cluster="{cluster.name}"}}')
    return expression.replace("{JOB", f'{{job="{job(cluster)}"')


def rules(cluster: ClusterSpec) -> dict[str, object]:
    """Return the content of a rule file."""

    def rule(alert: Alert) -> dict[str, object]:
        summary = for_cluster(alert.summary, cluster).replace("NODE", "{{ $labels.node }}")
        command = alert.command.replace("NODE", "{{ $labels.node }}")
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

    return {"groups": [{"name": job(cluster), "rules": list(map(rule, alerts_of(cluster)))}]}
