"""The status of a cluster whose members run: its rows, versions, lag and certificates.

`serving_host` is a member of the cluster 0xC1 that runs 3.6.14 at index 100, with n1 as its leader. `status_of` says that
n1's certificate has 300 days left.
"""

from dataclasses import replace

from etcdctl_remote.features.status.report import Status, status
from etcdctl_remote.observed.health import EndpointHealth, HealthReport, StatusRow
from etcdctl_remote.observed.state import ClusterState
from tests.unit.observed.host_states import (
    IDS,
    NAMES,
    cluster_spec,
    healthy_hosts,
    serving_host,
    status_of,
)


def healthy_row(number, role, **fields):
    """Return the row of node `number`, with the values of `serving_host` and etcd's default quota."""
    name = f"n{number}"
    endpoint = f"https://10.0.0.1{number}:2379"
    return StatusRow(
        name,
        IDS[name],
        role,
        version="3.6.14",
        db_size=20480,
        db_in_use=16384,
        raft_term=3,
        raft_index=100,
        applied_lag=0,
        quota=2 << 30,
        endpoint=endpoint,
        **fields,
    )


def test_a_healthy_cluster_needs_no_advice() -> None:
    report = status_of(healthy_hosts())
    assert report == Status(
        "demo",
        cluster_id=0xC1,
        version="3.6.14",
        leader="n1",
        tolerates=1,
        members=(healthy_row(1, "leader", cert_days=300), healthy_row(2, "voter"), healthy_row(3, "voter")),
    )


def test_mixed_versions_count_as_the_lowest() -> None:
    """3.10.0 sorts before 3.6.14 as a text, but is the higher version."""
    hosts = {**healthy_hosts(), "n2": serving_host("n2", version="3.10.0")}
    report = status_of(hosts)
    assert report.version == "3.6.14"
    assert report.advice == (
        "mixed versions: 3.6.14 on n1 n3, 3.10.0 on n2. The cluster runs as the lowest version until all members match; "
        "run `upgrade --to 3.10.0`, or `downgrade --to 3.6` to bring all members to one version",
    )


def test_downgrade_in_progress_is_reported() -> None:
    hosts = healthy_hosts()
    endpoint = hosts["n2"].endpoint
    assert endpoint
    hosts["n2"] = replace(hosts["n2"], endpoint=replace(endpoint, downgrade="3.5.0"))
    assert status_of(hosts).advice == (
        "a downgrade to 3.5 is in progress, or was left over by an interrupted upgrade to 3.7; "
        "run `upgrade --to 3.6.14` to cancel it, or run `downgrade --to 3.5` to continue it",
    )


def test_half_finished_downgrade_is_not_reported_as_an_upgrade() -> None:
    hosts = {**healthy_hosts(), "n1": serving_host("n1", version="3.5.33")}
    endpoint = hosts["n2"].endpoint
    assert endpoint
    hosts["n2"] = replace(hosts["n2"], endpoint=replace(endpoint, downgrade="3.5.0"))
    assert status_of(hosts).advice == (
        "mixed versions: 3.5.33 on n1, 3.6.14 on n2 n3. The cluster runs as the lowest version until all members match",
        "a downgrade to 3.5 is in progress; run `upgrade --to 3.6.14` to cancel it, or run `downgrade --to 3.5` to "
        "continue it",
    )


def test_two_clusters_are_reported_first() -> None:
    report = status_of({**healthy_hosts(), "n3": serving_host("n3", cluster_id=0xC2)})
    assert report.advice[0].startswith("more than one cluster responds: c1 on n1 n2, c2 on n3")


def test_lag_is_measured_against_the_committed_index() -> None:
    hosts = {name: serving_host(name, raft_index=9000) for name in NAMES}
    hosts["n1"] = serving_host("n1", raft_index=9000, raft_applied=9000)
    report = status_of(hosts)
    assert [row.applied_lag for row in report.members] == [0, 8900, 8900]  # n2 and n3 have applied only 100
    assert (
        report.advice[0]
        == "n2 is 8900 entries behind: it has just started, or is slow; run `diagnose`, which looks for the cause"
    )

    # An absurd index of a single member does not make the others lag.
    report = status_of(
        {**healthy_hosts(), "n1": serving_host("n1", raft_index=1 << 62, raft_applied=1 << 62)}
    )
    assert [row.applied_lag for row in report.members] == [0, 0, 0]


def test_expired_certificates_are_reported() -> None:
    state = ClusterState(healthy_hosts())
    report = status(cluster_spec(), state, cert_days={"n1": 30, "n2": 12, "n3": -1})
    assert report.advice == ("n3: a certificate has expired; run `rotate-certs` to renew it",)


def test_expired_certificate_gets_advice_to_rotate_not_to_restart() -> None:
    """The members still use their old connections, so a manual restart would lose the quorum."""
    silent = {
        name: replace(host, endpoint=None, members=None, endpoint_error="x509: certificate has expired")
        for name, host in healthy_hosts().items()
    }
    while_valid = status(cluster_spec(), ClusterState(silent), cert_days=dict.fromkeys(NAMES, 300))
    once_expired = status(cluster_spec(), ClusterState(silent), cert_days=dict.fromkeys(NAMES, -5))
    assert any("systemctl restart" in line for line in while_valid.advice)
    assert once_expired.advice[0] == "n1: a certificate has expired; run `rotate-certs` to renew it"
    assert not any("systemctl restart" in line for line in once_expired.advice)


def test_health_needs_every_endpoint() -> None:
    healthy = EndpointHealth("n1", "https://a:2379", healthy=True, took_ms=1.0)
    unhealthy = EndpointHealth("n2", "https://b:2379", healthy=False)
    assert HealthReport("demo", (healthy, healthy)).healthy
    assert not HealthReport("demo", (healthy, unhealthy)).healthy
    assert not HealthReport("demo", ()).healthy
