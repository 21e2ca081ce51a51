"""What `status` reports about members that are down, unreachable or without their data.

A bare `HostState` is a host without etcd, `stopped_host` has its data in /data, and `HANGING_HOST` is an n3 that runs but
does not answer. In `status_of(hosts, n3="timed out")`, a keyword marks a node as unreachable. A *marker* is the file that
says which member a host became.
"""

from dataclasses import replace

import pytest

from etcdctl_remote.features.status.report import status
from etcdctl_remote.observed.health import StatusRow
from etcdctl_remote.observed.host.file_state import Marker
from etcdctl_remote.observed.host.unit_state import UnitState
from etcdctl_remote.observed.member.member_state import NO_LEADER
from etcdctl_remote.observed.state import ClusterState, Data, HostState, NoAnswer
from etcdctl_remote.values.finding import Finding
from etcdctl_remote.values.fix import on_host
from tests.unit.observed.host_states import (
    HANGING_HOST,
    NAMES,
    UNIT_CONFIG,
    cluster_spec,
    healthy_hosts,
    serving_host,
    status_of,
    stopped_host,
)


def leaderless_host(name: str, **changes: object) -> HostState:
    """Return a host whose member answers, but has no leader and so no member list."""
    return serving_host(name, members=None, leader=0, **changes)


def test_an_unreachable_host_is_not_called_down() -> None:
    """Its member may well serve. The role says that its state is unknown, and its ID comes from the member list."""
    hosts = healthy_hosts()
    del hosts["n3"]
    report = status_of(hosts, n3="10.0.0.13:22: timed out")
    assert report.members[2] == StatusRow(
        "n3", 0xA3, "unreachable", error="10.0.0.13:22: timed out", endpoint="https://10.0.0.13:2379"
    )
    assert report.tolerates == 0
    assert report.advice == (
        "the state of n3 is unknown: 10.0.0.13:22: timed out; if etcd is down there too, for good, put a new host at "
        "its address, "
        "then run `replace-node --name n3`. For a host at a new address, add a node to the inventory, "
        "then run `replace-node --name n3 --with NEW`",
    )


def test_changed_host_key_gets_its_own_advice_instead_of_replace_node() -> None:
    hosts = healthy_hosts()
    del hosts["n3"]
    hint = Finding("unreachable", "its key has changed", on_host("", "ssh-keygen -R n3"))
    state = ClusterState(hosts, {"n3": "its key has changed"}, hints={"n3": hint})
    (line,) = status(cluster_spec(), state, {}).advice
    assert line == "the state of n3 is unknown: its key has changed; run `ssh-keygen -R n3`"


def test_a_stopped_member_is_down() -> None:
    unit = UnitState("failed", "failed", result="exit-code")
    hosts = {**healthy_hosts(), "n2": HostState("n2", unit=unit, data=Data.MEMBER)}
    report = status_of(hosts)
    assert report.members[1] == StatusRow(
        "n2", 0xA2, "voter", error="etcd is failed (exit-code)", endpoint="https://10.0.0.12:2379"
    )
    assert report.advice == (
        "n2 is down: etcd is failed (exit-code); see `logs --node n2`, then run `deploy`, or `start`",
    )


def test_a_member_that_was_only_stopped_needs_no_deploy() -> None:
    unit = UnitState("inactive", "dead", result="success")
    (advice,) = status_of({**healthy_hosts(), "n2": HostState("n2", unit=unit, data=Data.MEMBER)}).advice
    assert advice.endswith("then run `start`, or `deploy`")


def test_hanging_member_gets_advice_to_restart_by_hand() -> None:
    """`deploy` and `start` do not touch a running member, so a manual restart is advised if that cannot cost the quorum."""
    report = status_of({**healthy_hosts(), "n3": HANGING_HOST})
    assert (report.tolerates, report.members[2].error) == (0, "context deadline exceeded")
    assert report.advice == (
        "n3 is running but unhealthy: context deadline exceeded; see `logs --node n3`. "
        "If it stays unhealthy, run `sudo systemctl restart --no-block etcd` on n3 (the others keep the quorum)",
    )

    leaderless = replace(leaderless_host("n3"), members_error="no leader")
    report = status_of({**healthy_hosts(), "n3": leaderless})
    assert report.advice[0].startswith("n3 is running but unhealthy: no leader; see `logs")


def test_hanging_members_without_a_quorum_are_restarted_one_at_a_time() -> None:
    report = status_of({name: replace(HANGING_HOST, node=name) for name in NAMES})
    assert report.advice[0] == "no member responds, although all of them run"
    assert all("(one node at a time, as the quorum may depend on it" in line for line in report.advice[1:])

    # If the others are stopped, the hanging member is not restarted: they are started.
    waiting = status_of({"n1": stopped_host("n1"), "n2": stopped_host("n2"), "n3": HANGING_HOST}).advice
    assert waiting[-1] == (
        "n3 is running but unhealthy: context deadline exceeded; see `logs --node n3`, then run `start`"
    )


def test_lost_quorum_gives_a_tolerance_of_minus_one() -> None:
    leaderless = leaderless_host("n1", errors=("etcdserver: no leader",))
    stopped = HostState("n2", data=Data.MEMBER, marker=Marker("demo", 0xC1, 0xA2, "n2"))
    report = status_of({"n1": leaderless, "n2": stopped}, n3="timed out")
    assert report.tolerates == -1
    assert report.leader is None
    assert [row.role for row in report.members] == ["voter", "unknown", "unreachable"]
    assert [row.id for row in report.members] == [0xA1, 0xA2, None]
    assert report.members[0].error == "etcdserver: no leader"
    assert report.advice[0].startswith("there is no leader: a majority of the voters must run")


def test_members_whose_metrics_show_no_leader_get_the_same_advice_as_those_with_a_status() -> None:
    with_status = {name: leaderless_host(name) for name in NAMES}
    by_metrics = {
        name: replace(host, endpoint=None, endpoint_error=NO_LEADER, no_answer=NoAnswer.LEADERLESS)
        for name, host in with_status.items()
    }
    report = status_of(by_metrics)
    assert (report.state, report.tolerates) == ("down", -1)
    assert report.advice[0] == status_of(with_status).advice[0]
    assert {row.error.code for row in report.members} == {"no-leader"}


def test_fresh_hosts_get_advice_to_deploy() -> None:
    report = status_of({name: HostState(name) for name in NAMES})
    assert (report.cluster_id, report.version, report.leader, report.tolerates) == (None, None, None, -1)
    assert {row.role for row in report.members} == {"unknown"}
    assert report.advice == ("etcd is not installed on n1 n2 n3; run `deploy`",)


def test_data_of_an_unknown_cluster_gets_advice_to_leave_it_untouched() -> None:
    report = status_of({name: HostState(name, data=Data.MEMBER) for name in NAMES})
    (advice,) = report.advice
    assert "/var/lib/etcd on n1 n2 n3 holds the data of an unknown etcd cluster" in advice
    assert "leave it untouched" in advice


def test_blank_hosts_of_a_former_cluster_get_no_advice_to_deploy() -> None:
    """`deploy` would refuse."""
    state = ClusterState({name: HostState(name) for name in NAMES})
    # `served` is the certificate store's record that the cluster has run.
    (advice,) = status(
        cluster_spec(), state, cert_days={}, served="cluster abc, seen running on 2026-11-21"
    ).advice
    assert "cluster abc, seen running on 2026-11-21" in advice
    assert 'troubleshooting.md, "All hosts lost their data"' in advice
    assert "deploy" not in advice


def test_stopped_members_without_a_quorum_get_advice_to_start() -> None:
    down = "is down: etcd is inactive (dead); see `logs --node"
    report = status_of({name: stopped_host(name) for name in NAMES})
    assert report.advice == (
        "no member responds; run `start`",
        *(f"{name} {down} {name}`, then run `start`" for name in NAMES),
    )

    one_running = status_of({"n1": leaderless_host("n1"), "n2": stopped_host("n2"), "n3": stopped_host("n3")})
    assert one_running.advice[1:] == tuple(
        f"{name} {down} {name}`, then run `start`" for name in ("n2", "n3")
    )

    # Without a marker, no member has ever run.
    never_ran = status_of({name: stopped_host(name, marker=None) for name in NAMES})
    assert never_ran.advice[0] == "no member responds; run `deploy`"

    two_unreachable = status_of({"n1": stopped_host("n1")}, n2="timed out", n3="timed out")
    assert two_unreachable.advice[0].startswith("no member responds; make n2 n3 reachable, then run `start`.")


@pytest.mark.parametrize(
    ("changes", "what"),
    [
        ({"data": Data.ABSENT}, "/data does not exist"),
        ({"data": Data.OTHER}, "/data holds files but no etcd write-ahead log"),
        ({"installed": replace(UNIT_CONFIG, wal="/wal"), "wal": Data.EMPTY}, "/wal is empty"),
        ({"installed": None, "marker": None, "data": Data.EMPTY}, "/var/lib/etcd is empty"),
        (
            {"data": Data.EMPTY, "moved_aside": ("/data/moved-aside.1",)},
            "/data holds no data in use (keep the moved-aside data in /data/moved-aside.1)",
        ),
    ],
)
def test_member_without_data_gets_advice_to_replace_the_node(changes: dict[str, object], what: str) -> None:
    report = status_of({**healthy_hosts(), "n2": stopped_host("n2", **changes)})
    assert report.advice == (
        f"n2 has no data: {what}; never start it without its data. If its disk is just not mounted, mount it. "
        "Otherwise, run `replace-node --name n2`",
    )


def test_lost_data_without_a_quorum_gets_advice_to_recover_or_restore() -> None:
    report = status_of(
        {"n1": stopped_host("n1"), **{n: stopped_host(n, data=Data.EMPTY) for n in ("n2", "n3")}}
    )
    # The lost data comes first, then "no member responds", then the stopped member.
    assert [line.split()[0] for line in report.advice] == ["n2", "n3", "no", "n1"]
    assert all("`recover`" in line and "replace-node" not in line for line in report.advice)

    all_empty = status_of({name: stopped_host(name, data=Data.EMPTY) for name in NAMES})
    assert all("`restore --from latest` (if `status` lists a better" in line for line in all_empty.advice)


def test_unreachable_majority_gets_advice_to_start_or_recover() -> None:
    # n1's database is also full, but without a quorum that gets no advice.
    full = leaderless_host("n1", db_size=2000 * 1024**2, db_in_use=1024, errors=("alarm:NOSPACE",))
    full = replace(full, marker=stopped_host("n1").marker)
    first, *others = status_of({"n1": full}, n2="timed out", n3="timed out").advice
    assert first == (
        "there is no leader; make n2 n3 reachable, then run `start`. If a host is permanently lost, put a blank host at "
        "its address or remove it from the inventory, then run `recover` to rebuild the cluster from "
        "the data that is left"
    )
    assert others == ["the state of n2 is unknown: timed out", "the state of n3 is unknown: timed out"]

    others_blank = status_of({"n1": full, "n2": HostState("n2"), "n3": HostState("n3")}).advice
    assert others_blank[0].startswith("there is no leader; run `recover` to rebuild")

    only_data_unreachable = status_of(
        {"n2": HostState("n2"), "n3": stopped_host("n3", data=Data.EMPTY)}, n1="timed out"
    ).advice
    assert (
        "no member responds; make n1 reachable, then run `recover`. If a host is" in only_data_unreachable[1]
    )
    assert "then run `restore --from latest`" in only_data_unreachable[1]


@pytest.mark.parametrize("data", [Data.ABSENT, Data.EMPTY, Data.OTHER])
def test_running_member_whose_data_was_removed_is_the_first_warning(data: Data) -> None:
    """It serves from its open files only until it restarts, which makes this the most urgent warning."""
    hosts = {
        **healthy_hosts(),
        "n1": replace(serving_host("n1"), installed=UNIT_CONFIG, data=data),
        "n2": stopped_host("n2", data=data),
    }
    report = status_of(hosts)
    assert report.advice[0].startswith("n1 is running, but /data ")
    assert "Do not restart it: it will not come back" in report.advice[0]
    assert "`replace-node --name n1` now" in report.advice[0]
    assert report.advice[1].startswith("n2 has no data")


def test_unknown_data_state_is_not_reported_as_data_loss() -> None:
    hosts = {**healthy_hosts(), "n1": replace(serving_host("n1"), installed=UNIT_CONFIG, data=Data.UNKNOWN)}
    assert status_of(hosts).advice == ()
    hosts["n2"] = stopped_host("n2", data=Data.UNKNOWN)
    assert status_of(hosts).advice[0].startswith("n2 is down")


def test_host_without_etcd_needs_deploy_or_first_the_quorum_back() -> None:
    never_ran = status_of(
        {"n1": stopped_host("n1", marker=None), "n2": HostState("n2"), "n3": HostState("n3")}
    )
    assert never_ran.advice[-1] == "etcd is not installed on n3; run `deploy`"

    has_run = status_of({"n1": stopped_host("n1"), "n2": stopped_host("n2"), "n3": HostState("n3")})
    assert has_run.advice[-1] == "etcd is not installed on n3; to get the quorum back first, run `start`"


def test_a_member_between_two_crashes_is_not_called_activating():
    """systemd's word suggests that it is starting normally."""
    crashed = HostState(
        "n3", unit=UnitState("activating", "auto-restart", result="exit-code"), data=Data.MEMBER
    )
    assert status_of({**healthy_hosts(), "n3": crashed}).members[2].error == "etcd is crashing (exit-code)"
