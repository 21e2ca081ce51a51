"""The planner of `recover` on a simulated cluster: which members are examined, and whose data is used."""

from __future__ import annotations

import tracemalloc
from collections.abc import Mapping
from dataclasses import replace
from datetime import UTC, datetime, timedelta, tzinfo
from itertools import takewhile
from pathlib import Path

import pytest
from invoke.exceptions import Exit

from etcdctl_remote.engine.installation.ours import OurInstallation
from etcdctl_remote.engine.rollout import apply
from etcdctl_remote.engine.rollout.desired_state import DesiredState
from etcdctl_remote.engine.rollout.restore_state import MovedAside, RestoreNote, read_moved_aside
from etcdctl_remote.engine.session.session import Session
from etcdctl_remote.engine.session.user_interface import UserInterface
from etcdctl_remote.errors import Failed, Refused
from etcdctl_remote.observed.host.file_state import PathState
from etcdctl_remote.observed.host.unit_state import UnitConfig
from etcdctl_remote.observed.member.member_state import Served
from etcdctl_remote.observed.state import ClusterState, Data, HostState
from etcdctl_remote.operations.backups.surviving_logs import Survivor, furthest, read_logs, require_log
from etcdctl_remote.operations.recovery import from_survivor, other_members, resume, undo_renames
from etcdctl_remote.operations.recovery import recover as module
from etcdctl_remote.operations.recovery.from_survivor import Choice, hint_next_best, loss_note, plan
from etcdctl_remote.operations.recovery.hints import UNDO_HINT, hint_on_failure
from etcdctl_remote.operations.recovery.lost_quorum import refuse_quorum, refuse_startable
from etcdctl_remote.operations.recovery.revisions import PACE
from etcdctl_remote.pki.authority import Credential
from etcdctl_remote.plan.step import Plan
from etcdctl_remote.plan.steps.recover import SnapshotFromData, Unreadable
from etcdctl_remote.plan.steps.snapshot import Incomplete
from etcdctl_remote.remote.host import Command, Host
from etcdctl_remote.tasks.runner.flags import report_problems
from tests.simulation.addresses import moved_deployment, proven_session
from tests.simulation.builders import deployed_world, desired_cluster
from tests.simulation.cluster import Crash, run
from tests.simulation.consent import unattended_consent
from tests.simulation.deployment import SimulatedSession, new_deployment
from tests.simulation.fake_hosts import (
    CannedHost,
    LocalHost,
    Take,
    command_result,
    fake_session,
)
from tests.simulation.kills import killed_runs
from tests.simulation.snapshots import SnapshotWorld
from tests.unit.observed.wal_records import Log
from tests.unit.operations.recovery.restore_plans import (
    BACKUP,
    close_run,
    observe_for_restore,
    ours,
    plan_restore,
    rebuild_job,
    survivor,
    survivor_logs,
)

AT = datetime(2026, 11, 21, 5, 0, 0, tzinfo=UTC)


def struck(want: DesiredState, gone: int = 2) -> SnapshotWorld:
    """Return a cluster in which this many members have lost their data and their programs."""
    world = SnapshotWorld(**vars(deployed_world(want)))
    for machine in list(world.machines.values())[len(world.machines) - gone :]:
        world.stop(machine.name)
        machine.paths = {}
        machine.log = None
        machine.releases = set()
    return world


def refuse_alive(want: DesiredState, now: ClusterState, node: str) -> None:
    refuse_quorum(want.cluster, now)
    if not node:
        refuse_startable(want.cluster, now)


def planned(want: DesiredState, now: ClusterState, found: Mapping[str, Survivor], at: datetime = AT) -> Plan:
    best = furthest(found)
    recovery = rebuild_job(want, now, Path("recovered.db"), at, "recover")
    return plan(
        recovery,
        Choice(found, best),
        loss_note(now, len(want.cluster.nodes), Choice(found, best)),
    )


def recovering(want: DesiredState, world: SnapshotWorld, at: datetime = AT) -> Plan:
    now = observe_for_restore(want, world)
    if note := resume.note_to_continue(ours(want, world), now, {}):
        now = resume.with_old_data(now, note, read_moved_aside(want.cluster, note, world.observe))
    refuse_alive(want, now, "")
    return planned(want, now, survivor_logs(world, now), at)


def test_recover_rebuilds_the_cluster_from_one_surviving_member(tmp_path: Path) -> None:
    want = desired_cluster(tmp_path)
    world = struck(want)
    todo = recovering(want, world)
    assert [stage.title for stage in todo.stages][:5] == [
        "Prepare the hosts",
        "Record where the current data will be kept",
        "Stop all members",
        "Copy the data of n1",
        "Prepare the new data on all hosts, next to the current data",
    ]
    assert any(note.startswith("n1: term 2, entry 9") and note.endswith(", chosen") for note in todo.notes)
    assert "n2: no data (absent)" in todo.notes
    run(todo, world)
    assert world.holds() == [["first"]] * 3
    assert world.has_quorum()


def test_second_recovery_raises_revisions_by_time_not_cumulatively(tmp_path: Path) -> None:
    """The second bump starts from the first one's result. It does not repeat it, and stays within JSON's exact integers."""
    want = desired_cluster(tmp_path)
    world = struck(want)
    began = []
    for at in (AT, AT + timedelta(days=1)):
        for machine in list(world.machines.values())[1:]:
            world.stop(machine.name)
            machine.log = None
        world.stop_all()
        run(recovering(want, world, at), world)
        began.append(world.raised[world.machines["n1"].token] + 1)
    assert began == [int(at.timestamp()) * PACE for at in (AT, AT + timedelta(days=1))]
    assert max(began) < 1 << 53


@pytest.mark.slow
def test_recover_killed_after_any_step_is_finished_by_a_rerun(tmp_path: Path) -> None:
    want = desired_cluster(tmp_path)
    for cut, world in enumerate(killed_runs(struck(want), lambda world: recovering(want, world))):
        if not world.has_quorum():
            run(recovering(want, world, AT + timedelta(minutes=1)), world)
        assert world.holds() == [["first"]] * 3, f"killed at step {cut}"
        at = AT + timedelta(minutes=2)
        with pytest.raises(
            Refused, match="only n1 had data of demo: an undo would leave the cluster without a quorum"
        ):
            undo_renames.plan(ours(want, world), observe_for_restore(want, world), at)
        world.stop_all()
        run(undo_renames.plan(ours(want, world), observe_for_restore(want, world), at), world)
        assert world.holds() == [["first"], None, None], f"killed at step {cut}"


@pytest.mark.long
def test_killed_recover_keeps_the_newest_data_of_two_survivors(tmp_path: Path) -> None:
    want = desired_cluster(tmp_path, 5)
    start = struck(want, gone=3)
    start.stop("n2")
    start.machines["n1"].log = ["first", "second"]
    for cut, world in enumerate(killed_runs(start, lambda world: recovering(want, world))):
        if not world.has_quorum():
            run(recovering(want, world, AT + timedelta(minutes=1)), world)
        assert world.holds() == [["first", "second"]] * 5, f"killed at step {cut}"


def test_recover_is_refused_while_a_quorum_exists_or_can_be_started(tmp_path: Path) -> None:
    want = desired_cluster(tmp_path)
    for name, world, said, way in (
        ("serves", struck(want, gone=1), "has a quorum, so there is nothing to recover", "replace-node"),
        ("could", struck(want, gone=0), "3 of 3 members of demo still have their data", "`start`"),
    ):
        if name == "could":
            world.stop_all()
        with pytest.raises(Refused, match=said) as caught:
            refuse_alive(want, observe_for_restore(want, world), "")
        assert way in caught.value.hint
    stopped = struck(want, gone=0)
    stopped.stop_all()
    refuse_alive(want, observe_for_restore(want, stopped), "n1")
    now = struck(want).observe()
    silent = replace(now.hosts["n1"], endpoint=None, members=None)
    with pytest.raises(Refused, match="etcd runs on n1, but does not report whether demo has a quorum"):
        refuse_alive(want, replace(now, hosts={**now.hosts, "n1": silent}), "")


@pytest.mark.parametrize(
    ("data", "named"), [(Data.EMPTY, "n1"), (Data.MEMBER, "NODE"), (Data.UNKNOWN, "NODE")]
)
def test_advice_names_a_silent_member_only_if_no_other_host_may_have_data(tmp_path, data, named):
    want = desired_cluster(tmp_path)
    now = struck(want).observe()
    hosts = {
        "n1": replace(now.hosts["n1"], endpoint=None, members=None),
        "n2": replace(now.hosts["n2"], data=Data.EMPTY),
        "n3": replace(now.hosts["n3"], data=data),
    }
    with pytest.raises(Refused) as caught:
        refuse_alive(want, replace(now, hosts=hosts), "")
    assert f"`recover --node {named}`" in caught.value.hint


def test_rerun_after_a_kill_during_the_start_starts_the_remaining_members(tmp_path: Path) -> None:
    cluster = new_deployment(tmp_path)
    path = cluster.cluster.paths.restore_note
    stamp = f"{datetime.now(UTC):%Y%m%dT%H%M%S}"
    for machine in cluster.world.machines.values():
        machine.paths[path] = PathState("file", text=f"{stamp} recover\n")
        machine.paths[f"/var/lib/etcd/moved-aside.{stamp}/whole"] = PathState("file")
    cluster.world.stop("n3")
    module.recover(cluster.session(), unattended_consent([], confirm="demo"), tmp_path)
    assert all(machine.running for machine in cluster.world.machines.values())
    assert all(
        (machine.paths[path].text or "").endswith(" serving\n") for machine in cluster.world.machines.values()
    )
    close_run(OurInstallation(cluster.session()), cluster.world)
    with pytest.raises(Refused, match="has a quorum, so there is nothing to recover"):
        module.recover(cluster.session(), unattended_consent([], confirm="demo"), tmp_path)


def test_recover_stops_if_the_quorum_returns_after_planning(tmp_path: Path) -> None:
    want = desired_cluster(tmp_path)
    first = recovering(want, struck(want)).stages[1]
    assert first.gate
    assert first.gate(struck(want).observe()) is None
    assert "have elected a leader since" in str(first.gate(struck(want, gone=1).observe()))


@pytest.mark.parametrize("end", [Failed, KeyboardInterrupt])
@pytest.mark.parametrize(("ended", "expected"), [(0, False), (1, True)])
def test_undo_hint_is_printed_only_once_an_undo_is_possible(
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
    ended: int,
    expected: bool,
    end: type[BaseException],
) -> None:
    """This also holds at Ctrl-C. Until the old data is recorded, an undo would undo an earlier restore."""
    cluster = new_deployment(tmp_path)
    for name in ("n2", "n3"):
        cluster.world.stop(name)
        cluster.world.machines[name].log = None
    done: list[Plan] = []

    def execute(session: Session, todo: Plan) -> None:
        if len(done) == ended:
            raise end("")
        done.append(todo)

    monkeypatch.setattr(SimulatedSession, "execute", execute)
    monkeypatch.setattr(module, "read_logs", lambda session, now: {"n1": survivor("n1", 9)})
    monkeypatch.setattr(apply, "acquire_archives", lambda *given: {})
    with pytest.raises(Exit), report_problems("text", changes=True):
        module.recover(cluster.session(), unattended_consent([], confirm="demo"), tmp_path)
    assert ("`restore --undo` to get the previous data back" in capsys.readouterr().err) == expected


def test_recover_is_refused_if_the_database_exceeds_the_quota(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The new members would refuse writes, and that is known before any member stops. etcd's default quota is 2 GiB."""
    cluster = new_deployment(tmp_path)
    for name in ("n2", "n3"):
        cluster.world.stop(name)
        cluster.world.machines[name].log = None
    large = replace(survivor("n1", 9), size=2 << 30)
    monkeypatch.setattr(module, "read_logs", lambda session, now: {"n1": large})
    with pytest.raises(
        Refused, match=r"the database of n1 is 2 GiB, .* of 2 GiB would reject all writes"
    ) as caught:
        module.recover(cluster.session(), unattended_consent([], confirm="demo"), tmp_path)
    assert "more than 2149056512" in caught.value.hint
    assert cluster.world.machines["n1"].running


def test_survivor_with_the_newest_log_is_chosen_unless_a_node_is_named() -> None:
    """As in a Raft election, the later term wins, and then the higher index."""
    found = {
        one.node: one for one in (survivor("n1", 900), survivor("n2", 20, term=3), survivor("n3", 19, term=3))
    }
    assert furthest(found).node == "n2"
    assert require_log(found, "n1").node == "n1"
    with pytest.raises(Refused, match="n4 has no readable data"):
        require_log(found, "n4")


@pytest.mark.parametrize(
    ("why", "kind"),
    [
        ("fatal error: fault", Unreadable),
        ('{"level":"fatal","error":"walpb: crc mismatch: in file 0.wal"}', Unreadable),
        ("2026-12-20 18:59:28.582254 C | etcdmain: walpb: crc mismatch", Unreadable),
        ("/var/lib/etcd has 5 KiB free, a copy takes 9 KiB", Incomplete),
    ],
)
def test_damaged_survivor_data_is_reported_as_damaged(tmp_path: Path, why: str, kind: type[Failed]) -> None:
    places = ("/var/lib/etcd", "", "/opt/etcd/v3.6.14")
    step = SnapshotFromData("n1", *places, "0.wal", survivor("n1", 9).tail, tmp_path / "recovered.db")
    with pytest.raises(Failed) as caught:
        step.run(CannedHost("n1", {"copy": command_result(stderr=why, exit=1)}), lambda done, total: None)  # type: ignore[arg-type]
    assert type(caught.value) is kind
    assert "C |" not in caught.value.message
    assert ("n1: its data is damaged" in caught.value.message) == (kind is Unreadable)


def test_hint_after_damaged_data_names_the_next_best_survivor(tmp_path: Path) -> None:
    found = {one.node: one for one in (survivor("n1", 9), survivor("n2", 7))}
    with (
        pytest.raises(Unreadable) as caught,
        hint_next_best(found, found["n1"]),
        hint_on_failure(UNDO_HINT),
    ):
        raise Unreadable("n1: its data is damaged")
    assert caught.value.hint.startswith("run `recover --node n2` to use the data of n2, up to entry 7;")
    assert caught.value.hint.endswith("or restore a backup with `restore --from latest`")
    with pytest.raises(Unreadable) as caught, hint_next_best({"n1": found["n1"]}, found["n1"]):
        raise Unreadable("n1: its data is damaged")
    assert caught.value.hint.startswith("run `recover --salvage`")


def test_loss_note_says_which_writes_may_be_lost(tmp_path: Path) -> None:
    want = desired_cluster(tmp_path)
    now = observe_for_restore(want, struck(want))
    assert loss_note(now, 3, Choice({"n1": survivor("n1", 9)}, survivor("n1", 9))) == (
        "any writes that the other 2 members acknowledged after entry 9 of n1 (2026-11-21 05:00:00 UTC) will be lost"
    )
    fewer = replace(want, cluster=replace(want.cluster, nodes=want.cluster.nodes[:1]))
    alone = replace(now, hosts={"n1": now.hosts["n1"]})
    found = {"n1": survivor("n1", 9)}
    todo = planned(fewer, alone, found)
    assert any(
        "n2 (https://10.0.0.2:2380), n3 (https://10.0.0.3:2380). Keep each one off" in n for n in todo.notes
    )


def test_loss_note_names_the_nodes_that_have_newer_writes(tmp_path: Path) -> None:
    want = desired_cluster(tmp_path)
    now = observe_for_restore(want, struck(want))
    found = {one.node: one for one in (survivor("n1", 9), survivor("n2", 30), survivor("n3", 30))}
    assert loss_note(now, len(want.cluster.nodes), Choice(found, found["n1"])) == (
        "writes after entry 9 of n1 (2026-11-21 05:00:00 UTC) will be lost, although they are still on n2 and n3 "
        "(log entries: 21); to keep them, run `recover --node n3`"
    )
    assert "any writes that the other" in loss_note(now, len(want.cluster.nodes), Choice(found, found["n2"]))
    found["n3"] = survivor("n3", 8, term=3)
    assert " (log entries of the later term 3)" in loss_note(
        now, len(want.cluster.nodes), Choice(found, found["n1"])
    )


def test_a_growing_log_of_another_history_never_outranks_the_chosen_one(tmp_path, monkeypatch):
    """Members that have started empty elect a new leader while they stop, and so get a later term."""
    deployment = new_deployment(tmp_path)
    state = deployment.world.observe()
    planned_logs = {"n1": survivor("n1", 5), "n3": survivor("n3", 30)}
    monkeypatch.setattr(
        from_survivor, "read_logs", lambda *given: {**planned_logs, "n1": survivor("n1", 6, term=3)}
    )
    choice = Choice(planned_logs, planned_logs["n3"], named=True)
    with pytest.raises(Failed, match="the log of n1 has grown"):
        from_survivor._recheck_choice(deployment.session(), state, choice)
    choice = replace(choice, apart=["n1"])
    assert from_survivor._recheck_choice(deployment.session(), state, choice).node == "n3"
    assert loss_note(state, 3, choice).endswith("loses the writes that only n1 took")


def test_plan_reports_the_loss_for_the_named_node(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    cluster = new_deployment(tmp_path)
    cluster.world.stop_all()
    monkeypatch.setattr(
        module, "read_logs", lambda *given: {"n1": survivor("n1", 9), "n2": survivor("n2", 30)}
    )
    todo = module.recover(cluster.session(), unattended_consent([], dry_run=True), tmp_path, "n1")
    assert any(
        note.startswith("writes after entry 9 of n1") and "although they are still on n2 (" in note
        for note in todo.notes
    )


def test_plan_warns_to_keep_members_dropped_from_the_inventory_off(tmp_path: Path) -> None:
    """The inventory has as many nodes as before, but two are new. The old ones may still run where we cannot see them."""
    want = desired_cluster(tmp_path)
    now = observe_for_restore(want, struck(want))
    first, *others = want.cluster.nodes
    new = tuple(replace(node, address=f"10.9.0.{at}") for at, node in enumerate(others))
    moved = replace(want, cluster=replace(want.cluster, nodes=(first, *new)))
    found = {"n1": survivor("n1", 9)}
    for todo in (
        planned(moved, now, found),
        plan_restore(moved, now, BACKUP),
    ):
        assert any("n3 (https://10.0.0.3:2380). Keep each one off" in note for note in todo.notes)


def test_running_member_outside_the_inventory_is_refused(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    found = new_deployment(tmp_path)
    alone = replace(found.cluster, nodes=found.cluster.nodes[:1])
    found.world.stop("n1")
    now = found.world.observe()
    now = replace(now, hosts={"n1": now.hosts["n1"]})
    theirs = '[{"id":1,"peerURLs":["https://10.0.0.1:2380"],"name":"n1"}]'
    for answer in ("", theirs.replace("0.1:", "0.11:")):
        monkeypatch.setattr(
            other_members, "request_peer_url", lambda *asked, answer=answer: (Served(), answer)
        )
        other_members.refuse_running(OurInstallation(replace(found.session(), cluster=alone)), now)
    asked: list[str] = []

    def shown(host: Host, url: str, own: Credential, path: str) -> tuple[Served, str]:
        asked.append(url)
        return Served(), theirs if "10.0.0.3" in url else ""

    monkeypatch.setattr(other_members, "request_peer_url", shown)
    with pytest.raises(Refused, match=r"not in the inventory would keep running as a second demo: n3;"):
        other_members.refuse_running(OurInstallation(replace(found.session(), cluster=alone)), now)
    assert sorted(asked) == ["https://10.0.0.2:2380", "https://10.0.0.3:2380"]


@pytest.mark.parametrize("apart", [False, True])
def test_wal_is_read_from_its_directory_and_a_missing_wal_is_reported(tmp_path: Path, apart: bool) -> None:
    place = tmp_path / ("log" if apart else "data/member") / "wal"
    place.mkdir(parents=True)
    for name in ("data", "none"):
        (tmp_path / name).mkdir(exist_ok=True)
    before = Log().entry(2, 1).entry(2, 2)
    (place / "0.wal").write_bytes(before.file)
    (place / "1.wal").write_bytes(Log(before.crc).state(2, 0, 1).file)
    config = UnitConfig(str(tmp_path / "data"), str(tmp_path / "log") if apart else "", "", "", "")
    holding = HostState("n1", installed=config, data=Data.MEMBER)
    now = ClusterState(
        {
            "n1": holding,
            "n2": replace(holding, node="n2", installed=replace(config, data=f"{tmp_path}/none", wal="")),
            "n3": HostState("n3"),
        }
    )
    said: list[str] = []
    opened = replace(
        fake_session(LocalHost("n1"), LocalHost("n2"), LocalHost("n3")), ui=UserInterface(tell=said.append)
    )
    found = read_logs(opened, now)
    assert {name: (one.tail.index, one.last) for name, one in found.items()} == {"n1": (2, "1.wal")}
    assert len(said) == 1
    assert "n2" in said[0]
    assert f"there is no log in {tmp_path}/none/member/wal" in said[0]


@pytest.mark.parametrize("answers", ["out", "err"])
def test_endless_log_output_is_reported_without_filling_memory(tmp_path: Path, answers: str) -> None:
    class Endless(CannedHost):
        def stream(self, command: Command, stdin: object, out: Take, err: Take) -> int:
            for _ in range(1000):
                (out if answers == "out" else err)(b"x" * (1 << 20))
            return 1

    config = UnitConfig(str(tmp_path), "", "", "", "")
    said: list[str] = []
    opened = replace(fake_session(Endless("n1")), ui=UserInterface(tell=said.append))
    tracemalloc.start()
    assert not read_logs(opened, ClusterState({"n1": HostState("n1", installed=config, data=Data.MEMBER)}))
    most = tracemalloc.get_traced_memory()[1]
    tracemalloc.stop()
    assert len(said) == 1
    assert len(said[0]) < 4000
    assert most < 16 << 20


def test_unreadable_log_is_refused_unless_a_node_is_named(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """That log may be the newest, so no other is chosen silently. A named node is used without it."""
    cluster = new_deployment(tmp_path, 5)
    for name in ("n3", "n4", "n5"):
        cluster.world.stop(name)
        cluster.world.machines[name].log = None
    monkeypatch.setattr(module, "read_logs", lambda session, now: {"n1": survivor("n1", 9)})
    monkeypatch.setattr(apply, "acquire_archives", lambda *given: {})
    with pytest.raises(
        Refused, match=r"^the log of n2 could not be read, and it may have the newest"
    ) as caught:
        module.recover(cluster.session(), unattended_consent([], dry_run=True), tmp_path)
    assert "`sudo chown -R --reference=/var/lib/etcd /var/lib/etcd/member`" in caught.value.hint
    todo = module.recover(cluster.session(), unattended_consent([], dry_run=True), tmp_path, "n1")
    assert "n2: its log could not be read" in todo.notes


def test_data_of_an_interrupted_run_is_kept_once_a_leader_was_elected(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The run was interrupted, but its members elected a leader. Their log shows that: a restored one starts at term 1."""
    config = UnitConfig(str(tmp_path), "", "", "", "")
    now = ClusterState({"n1": HostState("n1", installed=config, data=Data.MEMBER), "n2": HostState("n2")})
    note = RestoreNote("20261121T050000", ("n1", "n2"), done=False, task="recover")
    monkeypatch.setattr(resume, "interrupted_run", lambda *given: note)
    monkeypatch.setattr(
        OurInstallation, "moved_aside", lambda *given: {"n1": MovedAside(member=True, cluster_id=1)}
    )
    opened = fake_session(LocalHost("n1"), LocalHost("n2"))
    log = tmp_path / "member/wal/0.wal"
    log.parent.mkdir(parents=True)
    log.write_bytes(Log().entry(1, 1).entry(1, 2).file)
    earlier, before = resume.find_data_to_recover(OurInstallation(opened), now)
    assert (earlier, before.hosts["n1"].installed.data) == (note, f"{tmp_path}/moved-aside.{note.stamp}")
    log.write_bytes(Log().entry(1, 1).entry(2, 2).file)
    assert resume.find_data_to_recover(OurInstallation(opened), now) == (None, now)


def test_third_recover_keeps_writes_made_between_two_interrupted_runs(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The first run's cluster took a write and lost its quorum, and the second run is killed after the swap."""
    found = moved_deployment(tmp_path, monkeypatch)
    world = found.world
    minutes = iter(range(10))

    class Clock(datetime):
        @classmethod
        def now(cls, tz: tzinfo | None = None) -> datetime:
            return datetime.now(tz) + timedelta(minutes=next(minutes))

    def cut_before(title: str) -> None:
        for name in ("n2", "n3"):
            world.stop(name)
            world.machines[name].log = None
        stages = module.recover(proven_session(found), unattended_consent([], dry_run=True), tmp_path).stages
        world.budget = sum(len(each.steps) for each in takewhile(lambda each: each.title != title, stages))
        with pytest.raises(Crash):
            module.recover(proven_session(found), unattended_consent([], confirm="demo"), tmp_path)
        world.budget = None

    monkeypatch.setattr(module, "datetime", Clock)
    cut_before("Record that the data is in place")
    world.write("second")
    cut_before("Start all members together")
    module.recover(proven_session(found), unattended_consent([], confirm="demo"), tmp_path)
    assert world.holds() == [["first", "second"]] * 3
