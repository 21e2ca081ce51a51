"""The status of a cluster, from one observation."""

from __future__ import annotations

from dataclasses import replace

import pytest

from etcdctl_remote.desired.host.identity import member_id
from etcdctl_remote.observed.health import EndpointHealth, HealthReport, StatusRow
from etcdctl_remote.observed.host.file_state import Marker
from etcdctl_remote.observed.host.unit_state import UnitState
from etcdctl_remote.observed.member.member_state import NO_LEADER, Member
from etcdctl_remote.observed.report import Status, status
from etcdctl_remote.observed.state import ClusterState, Data, HostState
from tests.unit.observed.host_states import (
    HANGING_HOST,
    LIST,
    NAMES,
    UNIT_CONFIG,
    cluster_spec,
    healthy_hosts,
    member,
    serving_host,
    status_of,
    stopped_host,
)


def more(number):
    return {"quota": 2 << 30, "endpoint": f"https://10.0.0.1{number}:2379"}


def test_a_healthy_cluster_needs_no_advice() -> None:
    report = status_of(healthy_hosts())
    assert report == Status(
        "demo",
        0xC1,
        "3.6.14",
        "n1",
        1,
        (
            StatusRow("n1", 0xA1, "leader", "3.6.14", 20480, 16384, 3, 100, 0, cert_days=300, **more(1)),
            StatusRow("n2", 0xA2, "voter", "3.6.14", 20480, 16384, 3, 100, 0, **more(2)),
            StatusRow("n3", 0xA3, "voter", "3.6.14", 20480, 16384, 3, 100, 0, **more(3)),
        ),
    )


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
        "the state of n3 is unknown: 10.0.0.13:22: timed out; if it never comes back, put a new host at its address, "
        "then run `replace-node --name n3`",
    )


def test_changed_host_key_gets_its_own_advice_instead_of_replace_node() -> None:
    hosts = healthy_hosts()
    del hosts["n3"]
    now = ClusterState(hosts, {"n3": "its key has changed"}, hints={"n3": "`ssh-keygen -R n3`"})
    (line,) = status(cluster_spec(), now, {}).advice
    assert line == "the state of n3 is unknown: its key has changed; `ssh-keygen -R n3`"


def test_a_stopped_member_is_down() -> None:
    unit = UnitState("failed", "failed", result="exit-code")
    hosts = {**healthy_hosts(), "n2": HostState("n2", unit=unit, data=Data.MEMBER)}
    report = status_of(hosts)
    assert report.members[1] == StatusRow(
        "n2", 0xA2, "voter", error="etcd is failed (exit-code)", endpoint="https://10.0.0.12:2379"
    )
    assert report.advice == (
        "n2 is down: etcd is failed (exit-code). See `logs --node n2`, then run `deploy` or `start`",
    )


def test_hanging_member_gets_advice_to_restart_by_hand() -> None:
    """`deploy` and `start` do not touch a running member, so a manual restart is advised if that cannot cost the quorum."""
    report = status_of({**healthy_hosts(), "n3": HANGING_HOST})
    assert (report.tolerates, report.members[2].error) == (0, "context deadline exceeded")
    assert report.advice == (
        "n3 is running but unhealthy: context deadline exceeded. See `logs --node n3`. "
        "If it stays unhealthy, run `sudo systemctl restart --no-block etcd` on n3 (the others keep the quorum)",
    )
    alone = replace(serving_host("n3", None, leader=0), members_error="no leader")
    assert (
        status_of({**healthy_hosts(), "n3": alone})
        .advice[0]
        .startswith("n3 is running but unhealthy: no leader. See `logs")
    )


def test_hanging_members_without_a_quorum_are_restarted_one_at_a_time() -> None:
    report = status_of({name: replace(HANGING_HOST, node=name) for name in NAMES})
    assert report.advice[0] == "no member responds, although all of them run"
    assert all("(one node at a time, as the quorum may depend on it" in line for line in report.advice[1:])
    waiting = status_of({"n1": stopped_host("n1"), "n2": stopped_host("n2"), "n3": HANGING_HOST}).advice
    assert waiting[-1] == (
        "n3 is running but unhealthy: context deadline exceeded. See `logs --node n3`, then run `start`"
    )


def test_lost_quorum_gives_a_tolerance_of_minus_one() -> None:
    silent = serving_host("n1", None, leader=0, errors=("etcdserver: no leader",))
    stopped = HostState("n2", data=Data.MEMBER, marker=Marker("demo", 0xC1, 0xA2, "n2"))
    report = status_of({"n1": silent, "n2": stopped}, n3="timed out")
    assert report.tolerates == -1
    assert report.leader is None
    assert [row.role for row in report.members] == ["voter", "unknown", "unreachable"]
    assert [row.id for row in report.members] == [0xA1, 0xA2, None]
    assert report.members[0].error == "etcdserver: no leader"
    assert report.advice[0].startswith("there is no leader: a majority of the voters must run")


def test_members_whose_metrics_show_no_leader_get_the_same_advice_as_those_with_a_status() -> None:
    with_status = {name: serving_host(name, None, leader=0) for name in NAMES}
    by_metrics = {
        name: replace(host, endpoint=None, endpoint_error=NO_LEADER) for name, host in with_status.items()
    }
    report = status_of(by_metrics)
    assert (report.state, report.tolerates) == ("down", -1)
    assert report.advice[0] == status_of(with_status).advice[0]
    assert {row.error.code for row in report.members} == {"no-leader"}


def test_fresh_hosts_get_advice_to_deploy() -> None:
    report = status_of({name: HostState(name) for name in NAMES})
    assert (report.cluster_id, report.version, report.leader, report.tolerates) == (None, None, None, -1)
    assert {row.role for row in report.members} == {"unknown"}
    assert report.advice == ("etcd is not installed on n1 n2 n3: run `deploy`",)


def test_data_of_an_unknown_cluster_gets_advice_to_leave_it_untouched() -> None:
    report = status_of({name: HostState(name, data=Data.MEMBER) for name in NAMES})
    (advice,) = report.advice
    assert "/var/lib/etcd on n1 n2 n3 holds the data of an unknown etcd cluster" in advice
    assert "leave it untouched" in advice


def test_blank_hosts_of_a_former_cluster_get_no_advice_to_deploy() -> None:
    """`deploy` would refuse."""
    now = ClusterState({name: HostState(name) for name in NAMES})
    (advice,) = status(cluster_spec(), now, {}, "cluster abc, seen running on 2026-11-21").advice
    assert "cluster abc, seen running on 2026-11-21" in advice
    assert 'troubleshooting.md, "All hosts lost their data"' in advice
    assert "deploy" not in advice


def test_stopped_members_without_a_quorum_get_advice_to_start() -> None:
    down = "is down: etcd is inactive (dead). See `logs --node"
    report = status_of({name: stopped_host(name) for name in NAMES})
    assert report.advice == (
        "no member responds: run `start`",
        *(f"{name} {down} {name}`, then run `start`" for name in NAMES),
    )
    one = status_of(
        {"n1": serving_host("n1", None, leader=0), "n2": stopped_host("n2"), "n3": stopped_host("n3")}
    )
    assert one.advice[1:] == tuple(f"{name} {down} {name}`, then run `start`" for name in ("n2", "n3"))
    never = status_of({name: stopped_host(name, marker=None) for name in NAMES})
    assert never.advice[0] == "no member responds: run `deploy`"
    two = status_of({"n1": stopped_host("n1")}, n2="timed out", n3="timed out")
    assert two.advice[0].startswith("no member responds: make n2 n3 reachable, then run `start`.")


@pytest.mark.parametrize(
    ("changes", "what"),
    [
        ({"data": Data.ABSENT}, "/data does not exist"),
        ({"data": Data.OTHER}, "/data holds files but no etcd write-ahead log"),
        ({"installed": replace(UNIT_CONFIG, wal="/wal"), "wal": Data.EMPTY}, "/wal is empty"),
        ({"installed": None, "marker": None, "data": Data.EMPTY}, "/var/lib/etcd is empty"),
    ],
)
def test_member_without_data_gets_advice_to_replace_the_node(changes: dict[str, object], what: str) -> None:
    report = status_of({**healthy_hosts(), "n2": stopped_host("n2", **changes)})
    assert report.advice == (
        f"n2 has no data: {what}. Never start it without its data. If its disk is just not mounted, mount it. "
        "Otherwise replace it with `replace-node --name n2`",
    )


def test_lost_data_without_a_quorum_gets_advice_to_recover_or_restore() -> None:
    report = status_of(
        {"n1": stopped_host("n1"), **{n: stopped_host(n, data=Data.EMPTY) for n in ("n2", "n3")}}
    )
    assert [line.split()[0] for line in report.advice] == ["n2", "n3", "no", "n1"]
    assert all("`recover`" in line and "replace-node" not in line for line in report.advice)
    none = status_of({name: stopped_host(name, data=Data.EMPTY) for name in NAMES})
    assert all("`restore --from latest` (if `status` lists a better" in line for line in none.advice)


def test_unreachable_majority_gets_advice_to_start_or_recover() -> None:
    full = serving_host(
        "n1", None, leader=0, db_size=2000 * 1024**2, db_in_use=1024, errors=("alarm:NOSPACE",)
    )
    full = replace(full, marker=stopped_host("n1").marker)
    first, *others = status_of({"n1": full}, n2="timed out", n3="timed out").advice
    assert first == (
        "there is no leader: make n2 n3 reachable, then run `start`. If a host is permanently lost, put a blank host at "
        "its address or remove it from the inventory, then run `recover` to rebuild the cluster from "
        "the data that is left"
    )
    assert others == ["the state of n2 is unknown: timed out", "the state of n3 is unknown: timed out"]
    blank = status_of({"n1": full, "n2": HostState("n2"), "n3": HostState("n3")}).advice
    assert blank[0].startswith("there is no leader: run `recover` to rebuild")
    only = status_of(
        {"n2": HostState("n2"), "n3": stopped_host("n3", data=Data.EMPTY)}, n1="timed out"
    ).advice
    assert "no member responds: make n1 reachable, then run `recover`. If a host is" in only[1]
    assert "then run `restore --from latest`" in only[1]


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
    assert "replace it now" in report.advice[0]
    assert report.advice[1].startswith("n2 has no data")


def test_unknown_data_state_is_not_reported_as_data_loss() -> None:
    hosts = {**healthy_hosts(), "n1": replace(serving_host("n1"), installed=UNIT_CONFIG, data=Data.UNKNOWN)}
    assert status_of(hosts).advice == ()
    hosts["n2"] = stopped_host("n2", data=Data.UNKNOWN)
    assert status_of(hosts).advice[0].startswith("n2 is down")


def test_host_without_etcd_needs_deploy_or_first_the_quorum_back() -> None:
    first = status_of({"n1": stopped_host("n1", marker=None), "n2": HostState("n2"), "n3": HostState("n3")})
    assert first.advice[-1] == "etcd is not installed on n3: run `deploy`"
    later = status_of({"n1": stopped_host("n1"), "n2": stopped_host("n2"), "n3": HostState("n3")})
    assert later.advice[-1] == "etcd is not installed on n3: get the quorum back first: run `start`"


def test_unstarted_member_gets_advice_to_deploy_or_add_node() -> None:
    url = "https://10.0.0.13:2380"
    for id, expected, way in (
        (member_id([url], "t0"), UNIT_CONFIG, "run `deploy`"),
        (0xA3, UNIT_CONFIG, "run `add-node --name n3` to finish adding it"),
        (
            0xA3,
            None,
            "run `deploy` if a deploy was interrupted. If the member was added later, run `add-node --name n3`",
        ),
    ):
        found = (*LIST[:2], Member(id, "", (url,), ()))
        hosts = {name: replace(serving_host(name, found), installed=expected) for name in ("n1", "n2")}
        (line,) = status_of({**hosts, "n3": HostState("n3")}).advice
        assert line.startswith(f"n3 is in the member list but never started: {way}")
        begun = status_of({**hosts, "n3": HostState("n3", installed=expected, data=Data.MEMBER)}).advice
        assert begun == ("n3 is in the member list but never started: run `deploy`",)


@pytest.mark.parametrize("space", [" ", "  "])
def test_alarm_is_shown_only_on_the_member_that_raised_it(space: str) -> None:
    """Every answer lists every member's alarms; 3.7 puts one or two spaces between, at random."""
    said = (f"memberID:{0xA2}{space}alarm:NOSPACE ",)
    report = status_of({name: serving_host(name, errors=said) for name in NAMES})
    assert [row.alarms for row in report.members] == [(), ("NOSPACE",), ()]
    assert {row.error for row in report.members} == {""}
    (advice,) = report.advice
    assert advice.startswith("n2 raised NOSPACE: the cluster rejects writes. Run `alarms.resolve`")


def test_corrupt_alarm_gets_advice_to_compare_the_data() -> None:
    """Disarming the alarm would serve wrong data, so the member that differs must be found first."""
    report = status_of(
        {name: serving_host(name, errors=(f"memberID:{0xA3} alarm:CORRUPT ",)) for name in NAMES}
    )
    assert "n3 raised CORRUPT" in report.advice[0]
    assert "`alarms.resolve` to compare" in report.advice[0]


def test_alarm_without_a_member_is_reported_for_the_cluster() -> None:
    report = status_of({name: serving_host(name, errors=("alarm:CORRUPT ",)) for name in NAMES})
    assert {row.alarms for row in report.members} == {()}
    (line,) = report.advice
    assert line.startswith("the cluster raised CORRUPT")
    assert "`alarms.resolve` to compare them and see what to do" in line


def test_alarm_of_a_removed_member_is_reported() -> None:
    """etcd keeps the alarm of a removed member. Writes are then refused, and no member's row shows why."""
    report = status_of({name: serving_host(name, errors=("memberID:255 alarm:CORRUPT ",)) for name in NAMES})
    (line,) = report.advice
    assert line.startswith("member ff raised CORRUPT: the member was removed, but its alarm is still active")
    assert "`alarms.resolve`" in line
    alone = {"n1": serving_host("n1", None, errors=("memberID:163 alarm:CORRUPT ",))}
    advice = status_of(alone, n2="timed out", n3="timed out").advice
    assert not any("was removed" in line for line in advice), "an unseen member is not a removed one"


def test_a_down_member_keeps_its_alarm() -> None:
    hosts = {name: serving_host(name, errors=(f"memberID:{0xA2} alarm:NOSPACE ",)) for name in NAMES}
    hosts["n2"] = HostState("n2")
    assert status_of(hosts).members[1].alarms == ("NOSPACE",)


def test_members_without_a_node_are_shown() -> None:
    found = (*LIST, member("n4"))
    report = status_of({name: serving_host(name, found) for name in NAMES})
    assert report.members[3] == StatusRow(
        None, 0xA4, "voter", error="n4 at https://10.0.0.14:2380 is not in the inventory"
    )
    assert report.tolerates == 0
    assert report.advice == (
        "member a4: n4 at https://10.0.0.14:2380 is not in the inventory. Add it to the inventory, or run "
        "`remove-node --name n4`",
        "4 voters tolerate no more failures than 3: add another node to the inventory, then run `add-node`",
    )


def test_a_leader_outside_the_inventory_is_named() -> None:
    found = (*LIST, member("n4"))
    assert status_of({name: serving_host(name, found, leader=0xA4) for name in NAMES}).leader == "n4"


def test_node_outside_the_member_list_gets_advice_to_add_node() -> None:
    report = status_of({**healthy_hosts(), "n4": HostState("n4")}, want=cluster_spec(*NAMES, "n4"))
    assert report.members[3].role == "not a member"
    assert (
        "n4 is in the inventory but not in the member list: run `add-node --name n4` to add it"
        in report.advice
    )


def test_former_member_with_a_marker_gets_advice_to_replace_node() -> None:
    """A removal was interrupted after it had moved the data aside, so `add-node` would refuse the host."""
    was = HostState("n4", marker=Marker("demo", 1, 4, "n4"), data=Data.ABSENT)
    report = status_of({**healthy_hosts(), "n4": was}, want=cluster_spec(*NAMES, "n4"))
    assert (
        "n4 is in the inventory but not in the member list: run `replace-node --name n4` to add it"
        in report.advice
    )


def test_learners_and_unstarted_members_are_shown_with_their_roles() -> None:
    """A member without a name is found by its peer URL."""
    found = (member("n1"), member("n2", learner=True), member("n3", started=False))
    hosts = {
        "n1": serving_host("n1", found),
        "n2": serving_host("n2", None, learner=True),
        "n3": HostState("n3"),
    }
    report = status_of(hosts)
    assert [(row.id, row.role) for row in report.members] == [
        (0xA1, "leader"),
        (0xA2, "learner"),
        (0xA3, "unstarted"),
    ]
    assert "n3 is in the member list but never started: run `deploy`" in report.advice[0]


def test_mixed_versions_count_as_the_lowest() -> None:
    hosts = {**healthy_hosts(), "n2": serving_host("n2", version="3.10.0")}
    report = status_of(hosts)
    assert report.version == "3.6.14"
    assert report.advice == (
        "mixed versions: 3.6.14 on n1 n3, 3.10.0 on n2. The cluster runs as the lowest version until all members match: "
        "`upgrade --to 3.10.0` (or `downgrade --to 3.6`) brings all members to one version",
    )


def test_downgrade_in_progress_is_reported() -> None:
    hosts = healthy_hosts()
    endpoint = hosts["n2"].endpoint
    assert endpoint
    hosts["n2"] = replace(hosts["n2"], endpoint=replace(endpoint, downgrade="3.5.0"))
    assert status_of(hosts).advice == (
        "a downgrade to 3.5 is in progress, or was left over by an interrupted upgrade to 3.7: "
        "run `upgrade --to 3.6.14` to cancel it, or `downgrade --to 3.5` to continue it",
    )


def test_half_finished_downgrade_is_not_reported_as_an_upgrade() -> None:
    hosts = {**healthy_hosts(), "n1": serving_host("n1", version="3.5.33")}
    endpoint = hosts["n2"].endpoint
    assert endpoint
    hosts["n2"] = replace(hosts["n2"], endpoint=replace(endpoint, downgrade="3.5.0"))
    assert status_of(hosts).advice == (
        "mixed versions: 3.5.33 on n1, 3.6.14 on n2 n3. The cluster runs as the lowest version until all members match",
        "a downgrade to 3.5 is in progress: run `upgrade --to 3.6.14` to cancel it, or `downgrade --to 3.5` to "
        "continue it",
    )


def test_two_clusters_are_reported_first() -> None:
    report = status_of({**healthy_hosts(), "n3": serving_host("n3", cluster_id=0xC2)})
    assert report.advice[0].startswith("more than one cluster responds: c1 on n1 n2, c2 on n3")


def test_lag_is_measured_against_the_committed_index() -> None:
    hosts = {name: serving_host(name, raft_index=9000) for name in NAMES}
    hosts["n1"] = serving_host("n1", raft_index=9000, raft_applied=9000)
    report = status_of(hosts)
    assert [row.applied_lag for row in report.members] == [0, 8900, 8900]
    assert (
        report.advice[0]
        == "n2 is 8900 entries behind: it has just started, or is slow. `diagnose` looks for the cause"
    )
    report = status_of(
        {**healthy_hosts(), "n1": serving_host("n1", raft_index=1 << 62, raft_applied=1 << 62)}
    )
    assert [row.applied_lag for row in report.members] == [0, 0, 0]


@pytest.mark.parametrize(
    ("in_use", "fix"),
    [(10 * 1024**2, "`defrag`"), (1900 * 1024**2, "`compact --revision 5`, then run `defrag`")],
)
def test_nearly_full_database_is_reported_with_advice(in_use: int, fix: str) -> None:
    """The quota applies to the file's size, and a defragmentation reclaims the free pages in it."""
    hosts = {**healthy_hosts(), "n1": serving_host("n1", db_size=1900 * 1024**2, db_in_use=in_use)}
    (advice,) = status_of(hosts).advice
    assert advice.startswith("the database of n1 fills 92 % of its quota")
    assert fix in advice


def test_expiring_and_expired_certificates_are_reported() -> None:
    now = ClusterState(healthy_hosts())
    report = status(cluster_spec(), now, {"n1": 30, "n2": 12, "n3": -1})
    assert report.advice == (
        "n3: a certificate has expired. Run `rotate-certs` to renew it",
        "n2: a certificate expires in 12 days. Run `rotate-certs` to renew it",
    )


def test_expired_certificate_gets_advice_to_rotate_not_to_restart() -> None:
    """The members still use their old connections, so a manual restart would lose the quorum."""
    silent = {
        name: replace(found, endpoint=None, members=None, endpoint_error="x509: certificate has expired")
        for name, found in healthy_hosts().items()
    }
    before, after = (
        status(cluster_spec(), ClusterState(silent), dict.fromkeys(NAMES, days)) for days in (300, -5)
    )
    assert any("systemctl restart" in line for line in before.advice)
    assert after.advice[0] == "n1: a certificate has expired. Run `rotate-certs` to renew it"
    assert not any("systemctl restart" in line for line in after.advice)


def test_an_address_from_an_interface_is_no_obstacle() -> None:
    want = cluster_spec()
    nodes = tuple(replace(node, address=None, interface="wg0") for node in want.nodes)
    assert (
        status_of({**healthy_hosts(), "n2": HostState("n2")}, want=replace(want, nodes=nodes)).members[1].id
        == 0xA2
    )


def test_health_needs_every_endpoint() -> None:
    well = EndpointHealth("n1", "https://a:2379", True, 1.0)
    unhealthy = EndpointHealth("n2", "https://b:2379", False)
    assert HealthReport("demo", (well, well)).healthy
    assert not HealthReport("demo", (well, unhealthy)).healthy
    assert not HealthReport("demo", ()).healthy


def test_a_full_database_gets_only_the_advice_of_its_alarm():
    """`alarms.resolve` compacts first; advice to delete keys beside it would cost data for nothing."""
    full = {"db_size": 2 * 1024**3, "db_in_use": 2 * 1024**3, "errors": (f"memberID:{0xA1} alarm:NOSPACE ",)}
    (advice,) = status_of({name: serving_host(name, **full) for name in NAMES}).advice
    assert "`alarms.resolve`" in advice


def test_no_further_node_is_asked_for_once_the_inventory_has_it():
    """Two voters, and the third node waits for `add-node`."""
    two = {name: serving_host(name, LIST[:2]) for name in NAMES[:2]}
    assert any("add another node" in line for line in status_of(two, want=cluster_spec("n1", "n2")).advice)
    (advice,) = status_of({**two, "n3": HostState("n3", data=Data.ABSENT)}).advice
    assert "`add-node --name n3`" in advice


def test_a_member_between_two_crashes_is_not_called_activating():
    """systemd's word suggests that it is starting normally."""
    crashed = HostState(
        "n3", unit=UnitState("activating", "auto-restart", result="exit-code"), data=Data.MEMBER
    )
    assert status_of({**healthy_hosts(), "n3": crashed}).members[2].error == "etcd is crashing (exit-code)"


@pytest.mark.parametrize("known_by", ["its marker", "the units of the others"])
def test_a_cluster_that_has_lost_a_member_of_its_inventory_is_degraded(known_by):
    hosts = {name: serving_host(name, LIST[:2]) for name in ("n1", "n2")}
    assert status_of(hosts, n3="no route").state == "healthy"
    if known_by == "its marker":
        found = status_of(hosts | {"n3": stopped_host("n3")})
    else:
        hosts["n1"] = replace(hosts["n1"], installed=replace(UNIT_CONFIG, listed=("n1=", "n2=", "n3=")))
        found = status_of(hosts, n3="no route")
    assert (found.state, found.unhealthy) == ("degraded", ("n3",))
