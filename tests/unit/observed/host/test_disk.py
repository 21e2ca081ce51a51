"""For a member that exits at each start, a full disk is reported before any other cause."""

from dataclasses import replace

from etcdctl_remote.features.status.report import status
from etcdctl_remote.observed.diagnosis.log_reader import find_failure
from etcdctl_remote.observed.diagnosis.member_cause import describe_unhealthy, unhealthy_notes
from etcdctl_remote.observed.host.disk import disk, mounts
from etcdctl_remote.observed.host.file_state import Disk
from etcdctl_remote.observed.host.unit_state import UnitState
from etcdctl_remote.observed.state import ClusterState, Data
from etcdctl_remote.plan.explain import explain
from tests.unit.observed.host_states import HANGING_HOST, cluster_spec, healthy_hosts, stopped_host

# The output of `df` for the data directory, which is full, and for the log's directory.
DF = [
    "Filesystem     1024-blocks    Used Available Capacity Mounted on",
    "/dev/sdb1           409600  409600         0     100% /var/lib/etcd",
    "tmpfs             52428800     100  52428700       1% /wal",
]


def test_the_fuller_disk_counts() -> None:
    assert disk(DF) == Disk("/var/lib/etcd", size=400 << 20, free=0)
    assert disk(["df: /var/lib/etcd: No such file or directory"]) is None


def test_full_disk_is_reported_as_the_cause_of_crashes() -> None:
    crashing = replace(
        HANGING_HOST, unit=UnitState("activating", "auto-restart", pid=7, crashes=9), disk=disk(DF)
    )
    state = ClusterState({**healthy_hosts(), "n3": crashing})
    advice = status(cluster_spec(), state, {}).advice
    assert len(advice) == 1, advice
    assert advice[0].startswith(
        "n3 keeps crashing: the disk /var/lib/etcd on n3 is full (100 %, 0 B of 400 MiB free)"
    )
    assert "then run `start`" in advice[0]
    assert "/var/lib/etcd on n3 is full" in describe_unhealthy(cluster_spec(), state, "n3").problem

    # On a full disk, etcd reports intact data as damaged.
    journal = ['{"MESSAGE": "{\\"level\\":\\"fatal\\",\\"msg\\":\\"failed to recover v3 backend\\"}"}']
    logged = replace(crashing, failure=replace(find_failure("n3", journal), ended=True))
    problem = explain(cluster_spec(), ClusterState({**healthy_hosts(), "n3": logged}), "not serving")
    assert "is full" in problem.hosts["n3"]
    assert "damaged" not in problem.hosts["n3"]


def test_serving_member_that_crashed_on_a_full_disk_is_unsteady() -> None:
    """A member that serves now still gets a note if it has crashed and its disk is full."""
    host = replace(healthy_hosts()["n3"], installed=HANGING_HOST.installed)
    crashed = replace(host, unit=replace(host.unit, crashes=3), disk=disk(DF))
    assert set(unhealthy_notes(cluster_spec(), ClusterState({**healthy_hosts(), "n3": crashed}))) == {"n3"}
    assert (
        unhealthy_notes(cluster_spec(), ClusterState({**healthy_hosts(), "n3": replace(crashed, disk=None)}))
        == {}
    )


def test_unmounted_disk_gets_advice_to_mount_it_first() -> None:
    lines = [r"var-lib-my\x2detcd.mount /var/lib/my-etcd"]  # a mount unit that is not active, and its path
    unmounted = {
        name: replace(stopped_host(name), data=Data.EMPTY, unmounted=mounts(lines))
        for name in healthy_hosts()
    }
    advice = "\n".join(status(cluster_spec(), ClusterState(unmounted), {}).advice)
    assert r"`sudo systemctl start 'var-lib-my\x2detcd.mount'` on n3, then `start`" in advice
    assert "restore" not in advice
    assert advice.index("`sudo systemctl start") < advice.index("If that disk is lost, run `replace-node")
