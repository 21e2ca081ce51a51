"""Members that run but do not answer: which ones must be restarted by hand, and which must not.

`HANGING_HOST` is n3, whose etcd runs but lets every request time out.
"""

from dataclasses import replace

from etcdctl_remote.features.status.report import status
from etcdctl_remote.observed.diagnosis.member_cause import describe_unhealthy
from etcdctl_remote.observed.host.unit_state import UnitState
from etcdctl_remote.observed.state import ClusterState
from tests.unit.observed.host_states import HANGING_HOST, cluster_spec, healthy_hosts, stopped_host

MISSING_FILES = ("/usr/local/bin/etcd", "/usr/local/bin/etcdctl", "/etc/etcd/pki/current/ca.crt")
MISSING_TEXT = "/usr/local/bin/etcd, /usr/local/bin/etcdctl and 1 more are missing"


def test_without_its_programs_a_member_must_not_be_restarted() -> None:
    state = ClusterState({**healthy_hosts(), "n3": replace(HANGING_HOST, missing_files=MISSING_FILES)})
    message = describe_unhealthy(cluster_spec(), state, "n3").sentence
    assert message == (
        f"is running but would not start again: {MISSING_TEXT}. Do not restart it; "
        "run `deploy` to put back what is missing"
    )
    assert f"n3 {message}" in status(cluster_spec(), state, {}).advice

    # `status` gives the same description without a quorum.
    no_quorum = ClusterState(
        {
            **{name: stopped_host(name) for name in ("n1", "n2")},
            "n3": replace(HANGING_HOST, missing_files=MISSING_FILES),
        }
    )
    assert (
        f"n3 {describe_unhealthy(cluster_spec(), no_quorum, 'n3')}"
        in status(cluster_spec(), no_quorum, {}).advice
    )


def test_stopped_member_without_its_binary_gets_advice_to_deploy() -> None:
    state = ClusterState({**healthy_hosts(), "n3": stopped_host("n3", missing_files=MISSING_FILES[:1])})
    assert status(cluster_spec(), state, {}).advice == (
        "n3 is down and cannot start: /usr/local/bin/etcd is missing; run `deploy` to put back what is missing",
    )


def test_member_that_is_still_starting_must_not_be_restarted() -> None:
    """Loading a large database takes minutes; a restart would begin again."""
    loading = replace(HANGING_HOST, unit=UnitState("activating", "start", pid=7), endpoint_error="")
    message = describe_unhealthy(
        cluster_spec(), ClusterState({**healthy_hosts(), "n3": loading}), "n3"
    ).sentence
    assert "was started but is not ready" in message
    assert "Do not restart it" in message
    assert "systemctl restart" not in message
    assert "database" not in message

    # The size of its database is named if it is known.
    large = ClusterState({**healthy_hosts(), "n3": replace(loading, db_file_bytes=2 << 30)})
    assert "loading a database of 2 GiB" in describe_unhealthy(cluster_spec(), large, "n3").sentence


def test_crash_looping_member_is_not_reported_as_starting() -> None:
    """`crashes` is how often systemd has had to start etcd again."""
    crashing = replace(
        HANGING_HOST, unit=UnitState("activating", "start", pid=7, crashes=9), endpoint_error=""
    )
    message = describe_unhealthy(
        cluster_spec(), ClusterState({**healthy_hosts(), "n3": crashing}), "n3"
    ).sentence
    assert message == "keeps exiting and restarting (9 times so far); see `logs --node n3`"
