"""Restores, undos, starts, reboots and kills in any order lose no data, and never split the cluster."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from pathlib import Path

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from etcdctl_remote.engine.rollout.desired_state import DesiredState
from etcdctl_remote.errors import Refused
from etcdctl_remote.etcd_files.wal import HardState, Tail
from etcdctl_remote.operations.backups.surviving_logs import RESTORED, Survivor
from etcdctl_remote.operations.deploy.end_restore import refuse_half_swapped, with_restore_ended
from etcdctl_remote.operations.deploy.start_stop import plan_start
from etcdctl_remote.operations.recovery.restore import plan
from etcdctl_remote.operations.recovery.resume import note_to_continue
from etcdctl_remote.plan.step import Plan
from tests.simulation.builders import desired_cluster
from tests.simulation.cluster import Crash, run
from tests.simulation.snapshots import SnapshotWorld
from tests.unit.operations.recovery.restore_plans import (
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
class Ageing(SnapshotWorld):
    """A world whose logs record when their member last had a leader."""

    at: datetime = AT
    led_at: dict[tuple[str, str | None], datetime] = field(default_factory=dict)
    """By host and cluster."""

    def settle(self) -> None:
        super().settle()
        for machine in self._met(self.leader) if self.leader else ():
            self.led_at[machine.name, machine.token] = self.at

    def logs(self) -> dict[str, Survivor]:
        found = {}
        for name, machine in self.machines.items():
            written = self.led_at.get((name, machine.token))
            term = RESTORED + bool(written)
            if machine.log is not None:
                tail = Tail(term, 9, HardState(term, 0, 1), 100, 0, 7)
                found[name] = Survivor(name, tail, "0.wal", written or self.at, 1)
        return found


@dataclass
class Story:
    """An operator's actions, and the data that an undo has been promised to bring back."""

    want: DesiredState
    world: Ageing
    promised: list[str] | None = None
    """What an undo puts back, by the plan of the last restore."""
    count: Iterator[int] = field(default_factory=lambda: iter(range(1000)))

    def ends(self, todo: Plan, cut: int | None) -> bool:
        """Run a plan, and return whether it completed without being killed."""
        self.world.budget = cut
        try:
            run(todo, self.world)
        except Crash:
            return False
        finally:
            self.world.budget = None
        return True

    def restore(self, cut: int | None) -> None:
        now = observe_for_restore(self.want, self.world)
        at = self.world.at
        earlier = note_to_continue(ours(self.want, self.world), now, self.world.logs())
        todo = plan(replace(rebuild_job(self.want, now, BACKUP.path, at), earlier=earlier), BACKUP, None)
        before = list(self.world.acknowledged) if now.has_quorum else None
        goes_on = any("was interrupted" in note for note in todo.notes)
        ended = self.ends(todo, cut)
        self.promised = (self.promised if goes_on else before) if ended else None

    def undo(self, cut: int | None) -> None:
        cluster = self.want.cluster
        todo = plan_undo(self.want, self.world, self.world.at)
        back, last = todo.stages[:-1], todo.stages[-1:]
        if not self.ends(replace(todo, stages=back), cut):
            return
        run(plan_start(cluster, observe_for_restore(self.want, self.world), self.want.generation), self.world)
        run(replace(todo, stages=last), self.world)
        close_run(ours(self.want, self.world), self.world)
        assert len({machine.token for machine in self.world.machines.values()}) == 1
        if self.promised and back:
            assert self.world.acknowledged[: len(self.promised)] == self.promised
        self.promised = None

    def start(self, cut: int | None) -> None:
        cluster = self.want.cluster
        now = observe_for_restore(self.want, self.world)
        refuse_half_swapped(ours(self.want, self.world), now)
        todo = with_restore_ended(
            ours(self.want, self.world), now, plan_start(cluster, now, self.want.generation)
        )
        before = {name for name, machine in self.world.machines.items() if machine.running}
        self.ends(todo, cut)
        machines = self.world.machines.values()
        running = [each for each in machines if each.running and (each.ready or each.name not in before)]
        assert len({machine.token for machine in running}) <= 1, "it starts no member of a second cluster"

    def boot(self, cut: int | None) -> None:
        self.world.stop_all()
        for name, machine in self.world.machines.items():
            if machine.log is not None:
                self.world.start(name)

    def stop(self, cut: int | None) -> None:
        self.world.stop_all()

    def write(self, cut: int | None) -> None:
        if self.world.has_quorum():
            self.world.write(f"key {next(self.count)}")


DEEDS = st.sampled_from(("restore", "restore", "undo", "undo", "start", "boot", "stop", "write"))
MINUTES = st.sampled_from((1, 50, 90, 3000))


@pytest.fixture(scope="module")
def want(tmp_path_factory: pytest.TempPathFactory) -> DesiredState:
    folder: Path = tmp_path_factory.mktemp("wish")
    return desired_cluster(folder)


@pytest.mark.long
@settings(max_examples=600)
@example(
    deeds=[("restore", 1, 21), ("restore", 1, 7), ("boot", 1, None), ("restore", 1, 7), ("start", 1, None)]
)
@given(deeds=st.lists(st.tuples(DEEDS, MINUTES, st.none() | st.integers(0, 27)), min_size=3, max_size=10))
def test_no_write_is_lost_in_any_sequence_of_restores_undos_and_kills(
    want: DesiredState, deeds: list[tuple[str, int, int | None]]
) -> None:
    story = Story(want, Ageing(**vars(world_with_backup(want))))
    written = {"first", "second"}
    for deed, minutes, cut in deeds:
        story.world.at += timedelta(minutes=minutes)
        try:
            getattr(story, deed)(cut)
        except Refused:
            continue
        written |= set(story.world.acknowledged)
        logs = [machine.log for machine in story.world.machines.values()]
        logs += [log for _, log in story.world.kept.values()]
        assert written <= {key for log in logs for key in log or ()}
