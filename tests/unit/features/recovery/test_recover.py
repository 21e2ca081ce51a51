"""The planner of `recover` on a simulated cluster: its plan, its refusals, and reruns after a kill.

The cluster has the key `first`. In `world_after_loss`, the last `gone` members, by default n2 and n3, have lost their
data. A machine's `log` is its data: the list of written keys, or None if it has no data. `world.holds()` lists the keys
in each host's data; None stands for no data. `refuse_if_alive` makes the first checks of `recover`, and `node` is its
`--node`. A run's note is the file on each host that records the run and how far it has come.
"""

from dataclasses import replace
from datetime import UTC, datetime, timedelta, tzinfo
from itertools import takewhile
from pathlib import Path

import pytest
from invoke.exceptions import Exit

from etcdctl_remote.engine.installation.ours import OurInstallation
from etcdctl_remote.engine.rollout import apply
from etcdctl_remote.engine.rollout.restore_state import MovedAside, RestoreNote
from etcdctl_remote.engine.session.session import Session
from etcdctl_remote.errors import Failed, Refused
from etcdctl_remote.features.recovery import other_members, recover, resume, undo_renames
from etcdctl_remote.features.recovery.revisions import REVISIONS_PER_SECOND
from etcdctl_remote.observed.host.file_state import PathState
from etcdctl_remote.observed.host.unit_state import UnitConfig
from etcdctl_remote.observed.member.member_state import Served
from etcdctl_remote.observed.state import ClusterState, Data, HostState
from etcdctl_remote.pki.authority import Credential
from etcdctl_remote.plan.step import Plan
from etcdctl_remote.remote.host import Host
from etcdctl_remote.tasks.runner.flags import report_problems
from tests.simulation.addresses import moved_deployment, proven_session
from tests.simulation.builders import desired_cluster
from tests.simulation.cluster import Crash, run
from tests.simulation.consent import unattended_consent
from tests.simulation.deployment import SimulatedSession, new_deployment
from tests.simulation.fake_hosts import (
    LocalHost,
    fake_session,
)
from tests.simulation.kills import killed_runs
from tests.unit.features.recovery.recover_plans import (
    plan_from_logs,
    plan_recovery,
    refuse_if_alive,
    world_after_loss,
)
from tests.unit.features.recovery.restore_plans import (
    AT,
    BACKUP,
    close_run,
    observe_for_restore,
    ours,
    plan_restore,
    survivor,
)
from tests.unit.observed.wal_records import Log


def test_recover_rebuilds_the_cluster_from_one_surviving_member(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path)
    world = world_after_loss(desired)
    recovery = plan_recovery(desired, world)
    assert [stage.title for stage in recovery.stages][:5] == [
        "Prepare the hosts",
        "Record where the current data will be kept",
        "Stop all members",
        "Copy the data of n1",
        "Prepare the new data on all hosts, next to the current data",
    ]
    assert any(
        note.startswith("n1: term 2, entry 9") and note.endswith(", chosen") for note in recovery.note_texts
    )
    assert "n2: no data (absent)" in recovery.note_texts
    run(recovery, world)
    assert world.holds() == [["first"]] * 3  # the keys in each host's data
    assert world.has_quorum()


def test_second_recovery_raises_revisions_by_time_not_cumulatively(tmp_path: Path) -> None:
    """A recovered cluster starts at a revision that depends only on the time. So it stays below 2^53, exact in JSON."""
    desired = desired_cluster(tmp_path)
    world = world_after_loss(desired)
    first_revisions = []
    for at in (AT, AT + timedelta(days=1)):
        for machine in list(world.machines.values())[1:]:
            world.stop(machine.name)
            machine.log = None
        world.stop_all()
        run(plan_recovery(desired, world, at), world)
        raised_by = world.snapshots.raised[world.machines["n1"].token]  # the token names the new cluster
        first_revisions.append(raised_by + 1)  # the log has 1 write
    assert first_revisions == [
        int(at.timestamp()) * REVISIONS_PER_SECOND for at in (AT, AT + timedelta(days=1))
    ]
    assert max(first_revisions) < 1 << 53


@pytest.mark.slow
def test_recover_killed_after_any_step_is_finished_by_a_rerun(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path)
    for kill_step, world in enumerate(
        killed_runs(world_after_loss(desired), lambda world: plan_recovery(desired, world))
    ):
        if not world.has_quorum():
            run(plan_recovery(desired, world, AT + timedelta(minutes=1)), world)
        assert world.holds() == [["first"]] * 3, f"killed at step {kill_step}"

        # An undo is refused while the cluster serves. Once it is stopped, only n1 gets data back.
        at = AT + timedelta(minutes=2)
        with pytest.raises(
            Refused, match="only n1 had data of demo: an undo would leave the cluster without a quorum"
        ):
            undo_renames.plan(ours(desired, world), observe_for_restore(desired, world), at)
        world.stop_all()
        run(undo_renames.plan(ours(desired, world), observe_for_restore(desired, world), at), world)
        assert world.holds() == [["first"], None, None], f"killed at step {kill_step}"


@pytest.mark.long
def test_killed_recover_keeps_the_newest_data_of_two_survivors(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path, size=5)
    start = world_after_loss(desired, gone=3)
    start.stop("n2")
    start.machines["n1"].log = ["first", "second"]
    for kill_step, world in enumerate(killed_runs(start, lambda world: plan_recovery(desired, world))):
        if not world.has_quorum():
            run(plan_recovery(desired, world, AT + timedelta(minutes=1)), world)
        assert world.holds() == [["first", "second"]] * 5, f"killed at step {kill_step}"


def test_recover_is_refused_while_a_quorum_exists_or_can_be_started(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path)

    serving = world_after_loss(desired, gone=1)
    with pytest.raises(Refused, match="has a quorum, so there is nothing to recover") as caught:
        refuse_if_alive(desired, observe_for_restore(desired, serving), node="")
    assert "replace-node" in caught.value.hint

    stopped = world_after_loss(desired, gone=0)
    stopped.stop_all()
    with pytest.raises(Refused, match="3 of 3 members of demo still have their data") as caught:
        refuse_if_alive(desired, observe_for_restore(desired, stopped), node="")
    assert "`start`" in caught.value.hint
    refuse_if_alive(desired, observe_for_restore(desired, stopped), node="n1")  # a named node overrules that

    state = world_after_loss(desired).observe()
    silent = replace(state.hosts["n1"], endpoint=None, members=None)
    with pytest.raises(Refused, match="etcd runs on n1, but does not report whether demo has a quorum"):
        refuse_if_alive(desired, replace(state, hosts={**state.hosts, "n1": silent}), node="")


@pytest.mark.parametrize(
    ("data", "named"), [(Data.EMPTY, "n1"), (Data.MEMBER, "NODE"), (Data.UNKNOWN, "NODE")]
)
def test_advice_names_a_silent_member_only_if_no_other_host_may_have_data(tmp_path, data, named):
    desired = desired_cluster(tmp_path)
    state = world_after_loss(desired).observe()
    hosts = {
        "n1": replace(state.hosts["n1"], endpoint=None, members=None),
        "n2": replace(state.hosts["n2"], data=Data.EMPTY),
        "n3": replace(state.hosts["n3"], data=data),
    }
    with pytest.raises(Refused) as caught:
        refuse_if_alive(desired, replace(state, hosts=hosts), node="")
    assert f"`recover --node {named}`" in caught.value.hint


def test_rerun_after_a_kill_during_the_start_starts_the_remaining_members(tmp_path: Path) -> None:
    deployment = new_deployment(tmp_path)
    # Imitate the killed run: each host has its note and has moved its old data aside, but n3 was not started.
    path = deployment.cluster.paths.restore_note
    stamp = f"{datetime.now(UTC):%Y%m%dT%H%M%S}"
    for machine in deployment.world.machines.values():
        machine.paths[path] = PathState("file", text=f"{stamp} recover\n")
        machine.paths[f"/var/lib/etcd/moved-aside.{stamp}/whole"] = PathState("file")
    deployment.world.stop("n3")
    recover.recover(deployment.session(), unattended_consent([], confirm="demo"), tmp_path)
    assert all(machine.running for machine in deployment.world.machines.values())
    assert all(
        (machine.paths[path].text or "").endswith(" serving\n")
        for machine in deployment.world.machines.values()
    )

    # Once the run is closed, there is nothing to continue.
    close_run(OurInstallation(deployment.session()), deployment.world)
    with pytest.raises(Refused, match="has a quorum, so there is nothing to recover"):
        recover.recover(deployment.session(), unattended_consent([], confirm="demo"), tmp_path)


def test_recover_stops_if_the_quorum_returns_after_planning(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path)
    record_stage = plan_recovery(desired, world_after_loss(desired)).stages[1]
    assert record_stage.gate  # the safety check, which returns None or the reason to stop
    assert record_stage.gate(world_after_loss(desired).observe()) is None
    assert "have elected a leader since" in str(
        record_stage.gate(world_after_loss(desired, gone=1).observe())
    )


@pytest.mark.parametrize("error_type", [Failed, KeyboardInterrupt])
@pytest.mark.parametrize(("plans_before_error", "expected"), [(0, False), (1, True)])
def test_undo_hint_is_printed_only_once_an_undo_is_possible(
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
    plans_before_error: int,
    expected: bool,
    error_type: type[BaseException],
) -> None:
    """The task runs several plans, and the first records the old data. Before that, an undo would undo an earlier run."""
    deployment = new_deployment(tmp_path)
    for name in ("n2", "n3"):
        deployment.world.stop(name)
        deployment.world.machines[name].log = None
    executed: list[Plan] = []

    def execute(session: Session, recovery: Plan) -> None:
        if len(executed) == plans_before_error:
            raise error_type("")
        executed.append(recovery)

    monkeypatch.setattr(SimulatedSession, "execute", execute)
    monkeypatch.setattr(recover, "read_logs", lambda session, state: {"n1": survivor("n1", index=9)})
    monkeypatch.setattr(apply, "acquire_archives", lambda *args: {})
    with pytest.raises(Exit), report_problems("text", changes=True):
        recover.recover(deployment.session(), unattended_consent([], confirm="demo"), tmp_path)
    assert ("`restore --undo` to get the previous data back" in capsys.readouterr().err) == expected


def test_recover_is_refused_if_the_database_exceeds_the_quota(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The new members would refuse writes, and that is known before any member stops. etcd's default quota is 2 GiB."""
    deployment = new_deployment(tmp_path)
    for name in ("n2", "n3"):
        deployment.world.stop(name)
        deployment.world.machines[name].log = None
    large = replace(survivor("n1", index=9), database_bytes=2 << 30)
    monkeypatch.setattr(recover, "read_logs", lambda session, state: {"n1": large})
    with pytest.raises(
        Refused, match=r"the database of n1 is 2 GiB, .* of 2 GiB would reject all writes"
    ) as caught:
        recover.recover(deployment.session(), unattended_consent([], confirm="demo"), tmp_path)
    assert "more than 2149056512" in caught.value.hint  # 2 GiB and 1.5 MiB for one write
    assert deployment.world.machines["n1"].running


def test_plan_warns_to_keep_members_dropped_from_the_inventory_off(tmp_path: Path) -> None:
    """The inventory has as many nodes as before, but two are new. The old ones may still run where we cannot see them."""
    desired = desired_cluster(tmp_path)
    state = observe_for_restore(desired, world_after_loss(desired))
    first, *others = desired.cluster.nodes
    new = tuple(replace(node, address=f"10.9.0.{number}") for number, node in enumerate(others))
    moved = replace(desired, cluster=replace(desired.cluster, nodes=(first, *new)))
    logs = {"n1": survivor("n1", index=9)}
    for recovery in (
        plan_from_logs(moved, state, logs),
        plan_restore(moved, state, BACKUP),
    ):
        assert any("n3 (https://10.0.0.3:2380). Keep each one off" in note for note in recovery.note_texts)


def test_running_member_outside_the_inventory_is_refused(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    deployment = new_deployment(tmp_path)
    alone = replace(deployment.cluster, nodes=deployment.cluster.nodes[:1])
    deployment.world.stop("n1")
    state = deployment.world.observe()
    state = replace(state, hosts={"n1": state.hosts["n1"]})
    member_list = '[{"id":1,"peerURLs":["https://10.0.0.1:2380"],"name":"n1"}]'
    list_without_our_members = member_list.replace("0.1:", "0.11:")
    # The inventory has only n1. n2 and n3 are no danger if they do not answer, or belong to another cluster.
    for answer in ("", list_without_our_members):
        monkeypatch.setattr(
            other_members, "request_peer_url", lambda *args, answer=answer: (Served(), answer)
        )
        other_members.refuse_running(OurInstallation(replace(deployment.session(), cluster=alone)), state)

    # Now n3 answers with a list that has our member n1.
    urls: list[str] = []

    def request_peer_url(host: Host, url: str, own: Credential, path: str) -> tuple[Served, str]:
        urls.append(url)
        return Served(), member_list if "10.0.0.3" in url else ""

    monkeypatch.setattr(other_members, "request_peer_url", request_peer_url)
    with pytest.raises(Refused, match=r"not in the inventory would keep running as a second demo: n3;"):
        other_members.refuse_running(OurInstallation(replace(deployment.session(), cluster=alone)), state)
    assert sorted(urls) == ["https://10.0.0.2:2380", "https://10.0.0.3:2380"]


def test_data_of_an_interrupted_run_is_kept_once_a_leader_was_elected(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The run was interrupted, but its members elected a leader. Their log shows that: a restored one starts at term 1."""
    config = UnitConfig(data=str(tmp_path), wal="", config="", etcdctl="", endpoint="")
    state = ClusterState({"n1": HostState("n1", installed=config, data=Data.MEMBER), "n2": HostState("n2")})
    note = RestoreNote("20261121T050000", ("n1", "n2"), done=False, task="recover")
    monkeypatch.setattr(resume, "interrupted_run", lambda *args: note)
    monkeypatch.setattr(
        OurInstallation, "moved_aside", lambda *args: {"n1": MovedAside(had_data=True, cluster_id=1)}
    )
    session = fake_session(LocalHost("n1"), LocalHost("n2"))
    log = tmp_path / "member/wal/0.wal"
    log.parent.mkdir(parents=True)
    log.write_bytes(Log().entry(term=1, index=1).entry(term=1, index=2).file)  # no election yet
    # Without an election, the interrupted run is continued from the data that it has moved aside.
    earlier, before = resume.find_data_to_recover(OurInstallation(session), state)
    assert (earlier, before.hosts["n1"].installed.data) == (note, f"{tmp_path}/moved-aside.{note.stamp}")
    log.write_bytes(Log().entry(term=1, index=1).entry(term=2, index=2).file)  # term 2: a leader was elected
    assert resume.find_data_to_recover(OurInstallation(session), state) == (None, state)


def test_third_recover_keeps_writes_made_between_two_interrupted_runs(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The first run's cluster took a write and lost its quorum, and the second run is killed after the swap."""
    deployment = moved_deployment(tmp_path, monkeypatch)
    world = deployment.world
    minutes = iter(range(10))

    class Clock(datetime):
        """A clock that advances by a minute at each reading, so that each run has its own stamp."""

        @classmethod
        def now(cls, tz: tzinfo | None = None) -> datetime:
            return datetime.now(tz) + timedelta(minutes=next(minutes))

    def kill_recover_before(title: str) -> None:
        for name in ("n2", "n3"):
            world.stop(name)
            world.machines[name].log = None
        stages = recover.recover(
            proven_session(deployment), unattended_consent([], dry_run=True), tmp_path
        ).stages
        # Count the steps before the stage with this title.
        world.steps_until_kill = sum(
            len(each.steps) for each in takewhile(lambda each: each.title != title, stages)
        )
        with pytest.raises(Crash):
            recover.recover(proven_session(deployment), unattended_consent([], confirm="demo"), tmp_path)
        world.steps_until_kill = None

    monkeypatch.setattr(recover, "datetime", Clock)
    kill_recover_before("Record that the data is in place")
    world.write("second")
    kill_recover_before("Start all members together")
    recover.recover(proven_session(deployment), unattended_consent([], confirm="demo"), tmp_path)
    assert world.holds() == [["first", "second"]] * 3
