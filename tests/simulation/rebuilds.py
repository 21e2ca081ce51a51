"""Run `restore`, its undo, `recover` and `start` on a simulated cluster of either installation."""

from copy import deepcopy
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from functools import partial
from itertools import count
from pathlib import Path

import pytest

from etcdctl_remote.engine.installation.choice import installation_of
from etcdctl_remote.engine.rollout import apply
from etcdctl_remote.engine.session.records import Records
from etcdctl_remote.engine.session.task_policy import rebuild_policy, upkeep_policy
from etcdctl_remote.features.attach.installation.record import read_restores
from etcdctl_remote.features.backups import copy_survey, drill, newer_advice, newer_data
from etcdctl_remote.features.backups.fetch import FetchedBackup
from etcdctl_remote.features.deploy import empty_members, never_ran, start_refusals
from etcdctl_remote.features.deploy.restart import restart
from etcdctl_remote.features.deploy.start_stop import start
from etcdctl_remote.features.members import readdress_rebuild
from etcdctl_remote.features.patroni import old_keys
from etcdctl_remote.features.recovery import (
    from_survivor,
    rebuild,
    recover,
    restore,
    resume,
    undo,
    undo_renames,
    verify_members,
)
from etcdctl_remote.observed.host.change_record import HostRecord
from etcdctl_remote.tasks.deploy import START
from etcdctl_remote.tasks.runner.parts import run_with_parts
from tests.simulation.attached import attached_session
from tests.simulation.builders import FAKE_ARCHIVE
from tests.simulation.cluster import Crash
from tests.simulation.consent import unattended_consent
from tests.simulation.deployment import Deployment, new_deployment
from tests.simulation.kills import worlds_before_steps
from tests.simulation.parts.attached import Attached
from tests.simulation.parts.snapshots import Snapshots
from tests.simulation.settling import skip_settling
from tests.simulation.shortcuts import take_shortcuts

RESTORE = rebuild_policy("restore", outdated=False)  # as without the flag `--outdated`
LOG_READERS = (
    recover,
    from_survivor,
    resume,
    undo,
    readdress_rebuild,
    newer_data,
    newer_advice,
    copy_survey,
    never_ran,
    empty_members,
    start_refusals,
)
"""The modules that import `read_logs`."""
INSTALLATIONS = ("ours", "attached")


@dataclass
class Operator:
    """Runs tasks on a cluster with the keys `first` and `second`.

    The backup `old` has the key `first`, and the backup `other` has the key `other`.
    """

    deployment: Deployment
    folder: Path
    waits: list[timedelta] = field(default_factory=list)
    """The time that has passed between the runs."""
    allow: str = ""
    """The codes that each run gives as `--allow`."""

    @property
    def world(self):
        return self.deployment.world

    def session(self):
        if self.world.attached:
            return attached_session(self.deployment.cluster, self.world)
        return self.deployment.session()

    def restore(self, backup="old"):
        return self._run(RESTORE, restore.restore, FetchedBackup(self.folder / backup, backup), self.folder)

    def undo(self):
        return self._run(RESTORE, undo.undo, self.folder)

    def recover(self, node="", **options):
        return self._run(
            rebuild_policy("recover", outdated=False), partial(recover.recover, **options), self.folder, node
        )

    def start(self):
        return self._run(START, start)

    def restart(self):
        return self._run(upkeep_policy("restart"), restart, ())

    def wait(self, **span):
        self.waits.append(timedelta(**span))

    def note(self):
        return installation_of(self.session()).read_note(self.world.observe())

    def copy(self):
        return replace(self, deployment=replace(self.deployment, world=deepcopy(self.world)))

    def killed_everywhere(self, task):
        """For each step of the task, return a copy of this operator whose task was killed before that step."""
        copy = self.copy()
        worlds = worlds_before_steps(copy.world, lambda: task(copy))
        return [replace(self, deployment=replace(self.deployment, world=world)) for world in worlds]

    def kill_before(self, title, task):
        """Kill the task before the first stage whose title starts with `title`."""
        self.world.stage_of_kill = title
        self.kill(task, steps=None)
        self.world.stage_of_kill = ""

    def kill(self, task, steps):
        """Run `task(self)`, and kill it after this many steps."""
        self.world.steps_until_kill = steps
        with pytest.raises(Crash):
            task(self)
        self.world.steps_until_kill = None

    def assert_serves(self, *keys, killed_at_end=False):
        """Assert that every member serves these keys, and that no run is unfinished.

        With `killed_at_end`, one host had already recorded the run's ending. etcd's programs may then remain until `start`.
        """
        assert self.world.holds() == [list(keys)] * len(self.world.machines)
        assert self.world.observe().serving.keys() == self.world.machines.keys()
        assert self.note() is None or self.note().done
        if self.world.attached:
            assert not self.world.attached.stopped_api_servers
            reported_by_status = read_restores(self.session()).returned_hosts if killed_at_end else ()
            assert self.world.attached.tools.keys() <= set(reported_by_status)

    def _run(self, policy, operation, *arguments):
        session = self.session()
        if session.cluster.managed:
            session = replace(session, records=self._records(session.cluster.paths.restore_note))
        consent = unattended_consent([], confirm="demo", allow=self.allow)
        return run_with_parts(session, consent, policy, lambda *shared: operation(*shared, *arguments))

    def _records(self, path):
        """Read the hosts' notes, as a login does."""
        files = {name: machine.paths.get(path) for name, machine in self.world.machines.items()}
        return Records({name: HostRecord(restore_note=file.text) for name, file in files.items() if file})


def new_operator(installation, folder, monkeypatch, size=3):
    """Deploy a cluster and return its `Operator`. `installation` is "ours" or "attached"."""
    take_shortcuts(monkeypatch)
    deployment = new_deployment(folder, size)
    snapshots = {folder / "old": ["first"], folder / "other": ["other"]}
    for path in snapshots:
        path.write_text(path.name)
    world = deployment.world
    world.snapshots = Snapshots(world, snapshots)
    world.attached = {"ours": None, "attached": Attached(world)}[installation]
    world.write("second")
    operator = Operator(deployment, folder)
    read_simulated_data(monkeypatch, lambda session: session.world, operator.waits)
    return operator


def read_simulated_data(monkeypatch, world_of, waits=()):
    """Replace all code that reads etcd's files, because simulated data is not in files."""

    def read_logs(session, state, **_):
        return world_of(session).snapshots.logs(state)

    for module in LOG_READERS:
        monkeypatch.setattr(module, "read_logs", read_logs)
    for reader in ("read_from_file", "read_from_host"):
        monkeypatch.setattr(old_keys, reader, lambda *_: old_keys.OldKeys(revision=2))
    for module in (verify_members, rebuild):
        monkeypatch.setattr(module, "verify_members", lambda *_, **__: None)
    monkeypatch.setattr(drill.DrillSite, "has_version", False)
    monkeypatch.setattr(apply, "acquire_for_hosts", lambda *_: FAKE_ARCHIVE)
    skip_settling(monkeypatch)
    _advance_clocks(monkeypatch, waits)


def _advance_clocks(monkeypatch, waits):
    """Patch the operations' clocks, so that no two runs begin in the same second."""
    seconds = count()

    class Clock(datetime):
        @classmethod
        def now(cls, tz=None):
            return datetime.now(tz) + sum(waits, timedelta(seconds=next(seconds)))

    for module in (recover, restore, undo, undo_renames):
        monkeypatch.setattr(module, "datetime", Clock)
