"""Restores, undos, starts, reboots and kills in any order lose no data, and never split the cluster.

Hypothesis chooses a sequence of the methods of `Scenario`. After each, every key that was ever acknowledged must be in
some host's data: in place (`machine.log`) or moved aside (`world.snapshots.kept`). A machine's `token` names the cluster
that its data belongs to; each restore makes a new one.
"""

from collections.abc import Iterator
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from pathlib import Path

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from etcdctl_remote.engine.rollout.desired_state import DesiredState
from etcdctl_remote.errors import Refused
from etcdctl_remote.etcd.files.wal import HardState, Tail
from etcdctl_remote.features.backups.surviving_logs import RESTORED_TERM, Survivor
from etcdctl_remote.features.deploy.end_restore import refuse_half_swapped, with_restore_ended
from etcdctl_remote.features.deploy.start_stop import plan_start
from etcdctl_remote.features.recovery.restore import plan
from etcdctl_remote.features.recovery.resume import note_to_continue
from etcdctl_remote.plan.step import Plan
from tests.simulation.builders import desired_cluster
from tests.simulation.cluster import Crash, World, run
from tests.simulation.parts.part import Part
from tests.unit.features.recovery.restore_plans import (
    AT,
    BACKUP,
    close_run,
    observe_for_restore,
    ours,
    plan_undo,
    rebuild_job,
    world_with_backup,
)


@dataclass
class TimedLogs(Part):
    """Logs that record when their member last had a leader."""

    at: datetime = AT  # the simulated time
    led_at: dict[tuple[str, str | None], datetime] = field(default_factory=dict)
    """When each member last had a leader, by host and cluster token."""

    def after_settling(self) -> None:
        for machine in self.world.serving():
            self.led_at[machine.name, machine.token] = self.at

    def logs(self) -> dict[str, Survivor]:
        """Return where each host's log ends. Only the term and the time matter here; the other values are arbitrary."""
        logs = {}
        for name, machine in self.world.machines.items():
            written = self.led_at.get((name, machine.token))
            term = RESTORED_TERM + 1 if written else RESTORED_TERM  # the first election raises it
            if machine.log is not None:
                tail = Tail(term, index=9, state=HardState(term, vote=0, commit=1), end=100, crc=0, member=7)
                logs[name] = Survivor(
                    name, tail, last_file_name="0.wal", written=written or self.at, database_bytes=1
                )
        return logs


@dataclass
class Scenario:
    """An operator's actions, and the data that an undo has been promised to bring back."""

    desired: DesiredState
    world: World
    promised: list[str] | None = None
    """The keys that an undo must bring back, according to the plan of the last restore."""
    count: Iterator[int] = field(default_factory=lambda: iter(range(1000)))  # numbers the keys

    def completes(self, action_plan: Plan, kill_step: int | None) -> bool:
        """Run a plan, and return whether it completed without being killed."""
        self.world.steps_until_kill = kill_step
        try:
            run(action_plan, self.world)
        except Crash:
            return False
        finally:
            self.world.steps_until_kill = None
        return True

    def restore(self, kill_step: int | None) -> None:
        state = observe_for_restore(self.desired, self.world)
        at = self.world.custom.at
        earlier = note_to_continue(ours(self.desired, self.world), state, self.world.custom.logs())
        restore_plan = plan(
            replace(rebuild_job(self.desired, state, BACKUP.path, at), interrupted_run=earlier), BACKUP, None
        )
        before = list(self.world.acknowledged) if state.has_quorum else None
        resumes = any("was interrupted" in note for note in restore_plan.note_texts)
        ended = self.completes(restore_plan, kill_step)
        # A killed restore promises nothing, and one that continues an earlier run keeps the promise as it is.
        if not ended:
            self.promised = None
        elif not resumes:
            self.promised = before

    def undo(self, kill_step: int | None) -> None:
        """Run the undo, with a `start` before its last stage, and check that the promised keys are back."""
        cluster = self.desired.cluster
        undo_plan = plan_undo(self.desired, self.world, self.world.custom.at)
        data_stages = undo_plan.stages[:-1]
        last_stage = undo_plan.stages[-1:]
        if not self.completes(replace(undo_plan, stages=data_stages), kill_step):
            return
        run(
            plan_start(cluster, observe_for_restore(self.desired, self.world), self.desired.generation),
            self.world,
        )
        run(replace(undo_plan, stages=last_stage), self.world)
        close_run(ours(self.desired, self.world), self.world)
        assert len({machine.token for machine in self.world.machines.values()}) == 1
        if self.promised and data_stages:
            assert self.world.acknowledged[: len(self.promised)] == self.promised
        self.promised = None

    def start(self, kill_step: int | None) -> None:
        cluster = self.desired.cluster
        state = observe_for_restore(self.desired, self.world)
        refuse_half_swapped(ours(self.desired, self.world), state)
        start_plan = with_restore_ended(
            ours(self.desired, self.world), state, plan_start(cluster, state, self.desired.generation)
        )
        ran_before = {name for name, machine in self.world.machines.items() if machine.running}
        self.completes(start_plan, kill_step)
        machines = self.world.machines.values()
        # The members that serve, or that this `start` has started.
        running = [each for each in machines if each.running and (each.ready or each.name not in ran_before)]
        assert len({machine.token for machine in running}) <= 1, "it starts no member of a second cluster"

    def boot(self, kill_step: int | None) -> None:
        self.world.stop_all()
        for name, machine in self.world.machines.items():
            if machine.log is not None:
                self.world.start(name)

    def stop(self, kill_step: int | None) -> None:
        self.world.stop_all()

    def write(self, kill_step: int | None) -> None:
        if self.world.has_quorum():
            self.world.write(f"key {next(self.count)}")


# Restores and undos are listed twice, so that they are chosen more often.
ACTIONS = st.sampled_from(("restore", "restore", "undo", "undo", "start", "boot", "stop", "write"))
MINUTES = st.sampled_from((1, 50, 90, 3000))


@pytest.fixture(scope="module")
def desired(tmp_path_factory: pytest.TempPathFactory) -> DesiredState:
    folder: Path = tmp_path_factory.mktemp("desired")
    return desired_cluster(folder)


@pytest.mark.long
@settings(max_examples=600)
# Each action has a name, the minutes that pass before it, and the steps after which it is killed (None: no kill).
@example(
    actions=[("restore", 1, 21), ("restore", 1, 7), ("boot", 1, None), ("restore", 1, 7), ("start", 1, None)]
)
@given(actions=st.lists(st.tuples(ACTIONS, MINUTES, st.none() | st.integers(0, 27)), min_size=3, max_size=10))
def test_no_write_is_lost_in_any_sequence_of_restores_undos_and_kills(
    desired: DesiredState, actions: list[tuple[str, int, int | None]]
) -> None:
    world = world_with_backup(desired)
    world.custom = TimedLogs(world)
    scenario = Scenario(desired, world)
    written = {"first", "second"}
    for action, minutes, kill_step in actions:
        scenario.world.custom.at += timedelta(minutes=minutes)
        try:
            getattr(scenario, action)(kill_step)
        except Refused:
            continue
        written |= set(scenario.world.acknowledged)
        logs = [machine.log for machine in scenario.world.machines.values()]
        logs += [log for _, log in scenario.world.snapshots.kept.values()]
        assert written <= {key for log in logs for key in log or ()}
