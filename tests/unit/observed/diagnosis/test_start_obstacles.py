"""What keeps a member from starting: how the host's facts are read, and how each task reports them.

An *obstacle* is something on a host that would make etcd's next start fail. A *fact* is one `KEY=value` line that the
observing script prints about that start.
"""

import os
import subprocess
from dataclasses import replace
from datetime import UTC, datetime

import pytest

from etcdctl_remote import scripts
from etcdctl_remote.console.terminal.style import plain
from etcdctl_remote.engine.rollout.restart_member import restart_stages
from etcdctl_remote.errors import Refused
from etcdctl_remote.etcd.files.wal import HardState, Tail
from etcdctl_remote.features.backups.surviving_logs import Survivor
from etcdctl_remote.features.recovery.from_survivor import Choice, loss_note
from etcdctl_remote.features.recovery.lost_quorum import refuse_startable
from etcdctl_remote.features.status.report import status
from etcdctl_remote.features.status.views.reports import status_document, status_table
from etcdctl_remote.observed.diagnosis.log_patterns import Topic
from etcdctl_remote.observed.diagnosis.log_reader import Failure
from etcdctl_remote.observed.diagnosis.next_start import NextStart, read_next_start
from etcdctl_remote.observed.diagnosis.other_clusters import describe_cloned_host
from etcdctl_remote.observed.diagnosis.start_obstacles import obstacles
from etcdctl_remote.observed.host.file_state import Disk, Marker
from etcdctl_remote.observed.host.unit_state import UnitConfig, UnitState
from etcdctl_remote.observed.member.member_state import Endpoint, Member
from etcdctl_remote.observed.state import ClusterState, Data, HostState
from etcdctl_remote.plan.steps.node import CreateUser
from etcdctl_remote.values.fix import by_hand
from tests.cluster.drive import unfold_blocks
from tests.shells import runs, sh
from tests.simulation.fake_hosts import cluster_spec
from tests.unit.memory_folders import in_memory

UNIT = "/etc/systemd/system/etcd.service"
MEMBERS = tuple(Member(i, f"n{i}", (f"https://10.0.0.{i}:2380",), ("https://x:2379",)) for i in (1, 2, 3))
CLUSTER_ID = 9
CRASHING = UnitState("activating", "auto-restart", result="exit-code")


def member(number, *facts, **changes):
    """A healthy member whose host has printed these facts about its next start."""
    host = HostState(
        f"n{number}",
        unit=UnitState("active", "running", "enabled", pid=7, flags=("--name=x",)),
        installed=UnitConfig(
            data="/var/lib/etcd",
            wal="",
            config="/etc/etcd",
            etcdctl="/usr/local/bin/etcdctl",
            endpoint="https://x:2379",
        ),
        data=Data.MEMBER,
        marker=Marker("demo", CLUSTER_ID, number, f"n{number}"),
        endpoint=Endpoint(
            cluster_id=CLUSTER_ID,
            member_id=number,
            version="3.6.14",
            leader=1,
            raft_term=2,
            raft_index=5,
            raft_applied=5,
            db_size=100,
            db_in_use=100,
            learner=False,
            revision=3,
        ),
        members=MEMBERS,
        next_start=read_next_start(["user=etcd", "group=etcd", *facts]),
    )
    return replace(host, **changes)


def down(number, *facts, **changes):
    """A member that keeps crashing, and does not answer."""
    return member(number, *facts, **{"unit": CRASHING, "endpoint": None, "members": None, **changes})


def leaderless(number, **changes):
    """A member that answers, but has no leader."""
    host = member(number, members=None, **changes)
    return replace(host, endpoint=replace(host.endpoint, leader=0))


def state_with(*hosts):
    """Return the state of a healthy cluster in which these hosts replace those of the same name."""
    return ClusterState({host.node: host for host in (member(1), member(2), member(3), *hosts)})


def open_gate(state):
    """A gate returns its refusal, or None. This one never refuses."""


def status_text(state):
    return unfold_blocks(status_table(status(cluster_spec(), state, {})).text(plain))


# The words that the advice must have, and the facts that the host prints:
#   absent=ACCOUNTS            etcd's user or group does not exist
#   owner=UID GID USER GROUP   the owner of the data; UNKNOWN if no account has that ID
#   denied=PATH                etcd's user may not use it; `denied-data` if it is part of the data
#   limit=FILE|SETTING         a limit in the unit or a drop-in; a later one replaces an earlier one
#   needs=PATH|FILE            the drop-in FILE requires PATH, which is absent
OBSTACLES = {
    "sudo groupadd -r -g 996 etcd && sudo useradd -r -u 997 -g etcd": ["absent=user group", "owner=997 996 UNKNOWN UNKNOWN"],
    "`sudo useradd -r -g etcd": ["absent=user", "owner=997 996 other etcd"],
    "sudo mount -o remount,rw /data": ["read-only=/data", "denied-data=/var/lib/etcd"],
    "sudo chmod a+x /opt`": ["denied=/opt"],
    "`sudo chown -h etcd: /ssd/etcd && sudo -u etcd chmod u+rwx /ssd/etcd`": ["denied-data=/ssd/etcd"],
    "sudo chown -Rh etcd: /var/lib/etcd/member &&": ["denied-data=/var/lib/etcd/member/snap/db"],
    "/d/a.conf sets MemoryMax=8M": [f"limit={UNIT}|MemoryMax=1G", "limit=/d/a.conf|MemoryMax=8M"],
    "LimitNOFILE=16, and etcd needs more open files": ["limit=/d/a.conf|LimitNOFILE=16"],
    "TasksMax=3": ["limit=/d/a.conf|TasksMax=3", "limit=/d/a.conf|LimitNOFILE=16:4096"],
    "sudo mv /d/a.conf /d/a.conf.off": ["needs=/etc/mine|/d/a.conf"],
    "--lisen, which etcd does not know": ["flags= --name --lisen --quota-backend-bytes"],
    "LimitNPROC=2, and etcd needs more threads": ["limit=/d/a.conf|LimitNPROC=2"],
    "run `backup` at once": ["database=deleted"],
    "snap/db is damaged": ["database=damaged"],
}  # fmt: skip


@pytest.mark.parametrize("words", OBSTACLES)
def test_an_obstacle_is_a_warning_in_status_and_refuses_a_restart(words):
    state = state_with(member(2, *OBSTACLES[words]))
    assert len(obstacles(state.hosts["n2"])) == 1
    first, *_, last = status_text(state).splitlines()
    assert first == "demo is degraded: see n2 below"
    assert last.startswith("→ n2 is running but would not start again: ")
    assert words in last

    with pytest.raises(Refused, match="n2 would not start again") as refused:
        restart_stages("n2", state, (), stayed=open_gate, back=open_gate)
    assert words in refused.value.hosts["n2"]


def test_a_limit_that_may_be_enough_only_warns():
    state = state_with(member(2, "limit=/d/a.conf|MemoryMax=24M"))
    first, *_, last = status_text(state).splitlines()
    assert first.startswith("demo is healthy")
    assert last.startswith("→ n2 may not start again: /d/a.conf sets MemoryMax=24M")
    *_, restart = restart_stages("n2", state, (), stayed=open_gate, back=open_gate)
    assert restart.gate(state) is None


@pytest.mark.parametrize(
    ("changed", "needs_reload", "refused"),
    [
        pytest.param(800, False, False, id="changed before the start"),
        pytest.param(950, False, True, id="changed after the start"),
        pytest.param(800, True, True, id="not loaded by systemd"),
    ],
)
def test_a_limit_with_which_the_member_has_started_is_no_obstacle(changed, needs_reload, refused):
    # etcd started at second 900: the clock shows 1000, and its age is 100. `changed` is when the drop-in last changed.
    host = member(2, "limit=/d/a.conf|MemoryMax=8M", f"changed=/d/a.conf|{changed}")
    host = replace(host, clock=1000.0, unit=replace(host.unit, age=100.0, needs_reload=needs_reload))
    assert bool(obstacles(host)) == refused


def test_an_obstacle_that_the_plan_removes_must_be_gone_before_the_restart():
    state = state_with(member(2, "denied=/etc/etcd/pki/current/peer.key"))
    prepare, restart = restart_stages(
        "n2", state, [CreateUser("n2", "etcd", "/")], stayed=open_gate, back=open_gate
    )
    assert prepare.gate(state) is None
    assert "n2 would not start again" in restart.gate(state)
    assert restart.gate(state_with()) is None  # the obstacle is gone


@pytest.mark.parametrize(
    "lines",
    [
        pytest.param(
            ["limit=/d/a.conf|MemoryMax=8M", "limit=/c/b.conf|MemoryMax=infinity"],
            id="lifted by a later file",
        ),
        pytest.param([f"limit={UNIT}|MemoryMax=8M", "limit=/d/a.conf|MemoryMax="], id="reset"),
        pytest.param(["limit=/d/a.conf|MemoryMax=1%"], id="a percentage"),
        pytest.param(["limit=/d/a.conf|MemoryLow=8M"], id="no upper limit"),
        pytest.param(["user=a;b", "absent=user"], id="invalid user name"),
    ],
)
def test_overridden_or_unknown_settings_are_no_obstacle(lines):
    assert obstacles(member(2, *lines)) == ()


def test_a_kill_for_memory_names_the_limit_and_its_file():
    killed = Failure(("oom-kill",), "the kernel killed etcd", by_hand("add more"), Topic.OWN, ended=True)
    output = status_text(state_with(down(2, "limit=/d/a.conf|MemoryMax=100M", failure=killed)))
    assert "n2 keeps crashing: /d/a.conf sets MemoryMax=100M" in output
    assert "add more" not in output


def test_a_kill_that_systemd_does_not_lay_to_memory_is_not_blamed_on_an_ample_limit():
    killed = Failure(
        ("code=killed, status=9/KILL",), "etcd was killed", by_hand("look"), Topic.OWN, ended=True
    )
    assert "MemoryMax" not in status_text(state_with(down(2, "limit=/d/a.conf|MemoryMax=1G", failure=killed)))


def test_low_inodes_are_a_warning_and_no_inodes_a_fault():
    few = status_text(state_with(member(2, inodes=Disk("/", size=1000, free=30))))
    none = status_text(state_with(member(2, inodes=Disk("/", size=1000, free=0))))
    assert few.startswith("demo is healthy\n")
    assert "only 30 of 1000 inodes left (`df -i /`)" in few
    assert "has no inodes left" in none


def test_two_damaged_members_of_three_need_recover():
    state = state_with(leaderless(1), down(2, "database=damaged"), down(3, "database=damaged"))
    output = status_text(state)
    assert output.startswith("demo is down\n")
    assert "`recover`" in output
    assert "`start`" not in output
    assert "replace-node" not in output
    refuse_startable(cluster_spec(), state)  # `recover` does not refuse


def test_three_damaged_members_are_salvaged():
    state = state_with(*(down(number, "database=damaged") for number in (1, 2, 3)))
    assert "`recover`, which salvages" in status_text(state)
    assert "`restore" not in status_text(state)


def test_a_voter_outside_the_inventory_counts_without_a_quorum():
    # n1's own member list has a fourth voter, which never started.
    listed = (*MEMBERS, Member(4, "", ("https://10.0.0.4:2380",), ()))
    lost = down(3, data=Data.EMPTY, unit=UnitState())
    output = status_text(state_with(leaderless(1, own_members=listed), leaderless(2), lost))
    assert "https://10.0.0.4:2380 is not in the inventory, but it is one of 4 voters" in output
    assert "`recover`" in output


def test_running_members_that_cannot_be_asked_are_not_called_down():
    lacking = (
        member(n, endpoint=None, members=None, missing_files=("/usr/local/bin/etcdctl",)) for n in (1, 2, 3)
    )
    report = status(cluster_spec(), state_with(*lacking), {})
    assert (report.tolerates, status_document(report)["state"]) == (None, "unknown")
    assert [line[:13] for line in report.advice] == ["n1 is running", "n2 is running", "n3 is running"]

    refusing = (
        member(n, endpoint=None, members=None, endpoint_error="certificate has expired") for n in (1, 2, 3)
    )
    assert status(cluster_spec(), state_with(*refusing), {}).state == "unknown"


def test_a_member_list_may_be_out_of_date_while_a_member_with_data_is_stopped():
    # n1 lists five members, but the stopped n2 may have a newer list.
    old = (*MEMBERS, *(Member(n, f"n{n}", (f"https://10.0.0.{n}:2380",), ()) for n in (4, 5)))
    output = status_text(
        state_with(leaderless(1, own_members=old), down(2, unit=UnitState()), down(3, data=Data.EMPTY))
    )
    assert "`start`" in output
    assert "recover" not in output


def test_damage_in_an_old_log_leads_to_start_and_not_to_recover():
    logged = Failure(
        ("panic",), "its data directory is damaged", by_hand("replace it"), Topic.DATA, ended=True, at=1000.0
    )

    # The damage was logged at second 1000. `clock` is the time on the hosts.
    def status_at(clock):
        return status_text(state_with(leaderless(1), *(down(n, failure=logged, clock=clock) for n in (2, 3))))

    fresh = status_at(1004.0)
    old = status_at(5000.0)
    assert "`recover`" in fresh
    assert "`start`" in old
    assert "recover" not in old


def test_etcd_starts_without_etcdctl():
    host = member(2, missing_files=("/usr/local/bin/etcdctl",))
    assert obstacles(host) == ()
    assert "n2 is running, but /usr/local/bin/etcdctl is missing run `deploy`" in status_text(
        state_with(host)
    )


def survivor(number, index, cluster_id=CLUSTER_ID):
    """Return a member whose log ends at this index."""
    tail = Tail(term=2, index=index, state=HardState(term=2), end=0, crc=0, member=number, cluster=cluster_id)
    return Survivor(
        f"n{number}",
        tail,
        last_file_name="0.wal",
        written=datetime(2030, 1, 1, tzinfo=UTC),
        database_bytes=100,
    )


def test_a_recovery_from_a_named_member_reports_the_entries_of_a_damaged_one():
    state = state_with(leaderless(1), down(2, "database=damaged"), down(3, "database=damaged"))
    logs = {each.node: each for each in (survivor(1, index=10), survivor(2, index=15), survivor(3, index=10))}
    note = loss_note(state, size=3, choice=Choice(logs, logs["n1"]))
    assert "still on n2 (log entries: 5); its data is damaged, but `recover --node n2` may keep them" in note


def test_under_an_alarm_no_tolerance_is_claimed():
    full = replace(member(2).endpoint, errors=("memberID:2 alarm:NOSPACE",))
    output = status_text(state_with(member(2, endpoint=full)))
    assert output.startswith("demo is degraded: writes are refused\n")
    assert "tolerates" not in output


def test_cloned_host_is_called_a_copy_only_if_the_original_is_healthy():
    clone = replace(down(1), node="n4")  # n4 has n1's marker and data
    assert describe_cloned_host(state_with(clone), "n4").problem.startswith("is a copy of n1")
    assert describe_cloned_host(state_with(clone), "n1") is None

    # The original has lost its data.
    assert describe_cloned_host(state_with(clone, down(1, data=Data.EMPTY)), "n4") is None

    # Only the marker was copied: n2's data is its own.
    assert describe_cloned_host(state_with(member(2, marker=member(1).marker)), "n2") is None
    assert describe_cloned_host(state_with(replace(member(1), node="n3")), "n3") is None, (
        "both nodes lead to one machine"
    )

    # Two nodes lead to each other's machines.
    swapped = state_with(replace(member(1), node="n2"), replace(member(2), node="n1"))
    assert describe_cloned_host(swapped, "n2") is None


def test_no_facts_are_no_obstacle():
    assert read_next_start([]) == NextStart()


@pytest.mark.skipif(os.geteuid() != 0, reason="becomes another user, so it runs as root only")
@runs("observe/denied.owner")
@pytest.mark.parametrize(
    "closed", [None, "bin", "bin/etcd", "pki/peer.key", "data/member", "data/member/wal/0.wal"]
)
def test_the_path_that_keeps_the_user_out_is_printed(tmp_path, closed):
    """`closed` is the one path that only root may use. A missing file, such as the database here, is not reported."""
    with in_memory(tmp_path) as place:
        for name in ("bin/etcd", "pki/peer.key", "data/member/wal/0.wal"):
            (place / name).parent.mkdir(parents=True)
            (place / name).touch()
        for path in (place, *place.rglob("*")):
            path.chmod(0o700 if closed and path == place / closed else 0o777)
        # The script takes etcd's binary, its certificates, its data, and the directory that holds `wal`.
        paths = (f"{place}/{name}" for name in ("bin/etcd", "pki", "data", "data/member"))
        command = sh(scripts.load("observe/denied.owner"), *paths)
        process = subprocess.run(command, user=1, group=1, capture_output=True, text=True, check=True)
        assert process.stdout == (f"{place}/{closed}\n" if closed else "")
