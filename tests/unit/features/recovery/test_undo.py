"""A whole undo: which member's old data is used, and what happens if that is damaged.

The old data has the key `first`, and the restored data only `since`.

`world.holds()` lists the keys in each host's data; None stands for no data. An undo rebuilds the cluster from a snapshot
of one host's old data, and then each host swaps that in. If that is impossible, it may fall back to renaming each host's
old data back into place, which cannot raise the revision. The restore's note is the file on each host that records the
run and how far it has come.
"""

import re
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path

import pytest

from etcdctl_remote.desired.inventory.model import ClusterSpec
from etcdctl_remote.engine.installation.ours import OurInstallation
from etcdctl_remote.engine.rollout.desired_state import DesiredState
from etcdctl_remote.engine.rollout.restore_state import read_note
from etcdctl_remote.engine.session.session import Session
from etcdctl_remote.errors import Problem, Refused
from etcdctl_remote.etcd.files.stored_cluster import StoredCluster
from etcdctl_remote.features.backups.steps.recover import SnapshotFromData, Unreadable
from etcdctl_remote.features.backups.surviving_logs import Survivor
from etcdctl_remote.features.deploy.end_restore import with_restore_ended
from etcdctl_remote.features.patroni import old_keys, patroni
from etcdctl_remote.features.patroni.old_keys import OldKeys
from etcdctl_remote.features.recovery import undo
from etcdctl_remote.observed.state import ClusterState
from etcdctl_remote.plan.step import Plan, Step
from etcdctl_remote.plan.steps.restore import PrepareData, SwapData
from etcdctl_remote.plan.steps.snapshot import Incomplete
from tests.simulation.cluster import Crash, World, run
from tests.simulation.consent import unattended_consent
from tests.simulation.deployment import Deployment, new_deployment
from tests.simulation.parts.part import Part
from tests.simulation.parts.snapshots import Snapshots
from tests.unit.features.patroni.patroni_keys import member, scopes
from tests.unit.features.recovery.restore_plans import (
    BACKUP,
    close_run,
    plan_restore,
    survivor,
    survivor_logs,
    without_old_data,
)


@dataclass
class Faults(Part):
    """Some hosts' old data is too damaged for etcd to start."""

    damaged: set[str] = field(default_factory=set)
    fails: dict[type[Step], Problem] = field(default_factory=dict)
    """Kinds of steps that fail, each with its error."""
    killed_in_swap: str = ""
    """The host whose swap is interrupted by a kill: it then has the new member's identity, but no data."""

    def do(self, step: Step) -> bool:
        if isinstance(step, SnapshotFromData) and step.host in self.damaged:
            raise Unreadable(f"{step.host}: its data is damaged")
        if type(step) in self.fails:
            raise self.fails[type(step)]
        if isinstance(step, SwapData) and step.host == self.killed_in_swap:
            self.killed_in_swap = ""
            self.world.snapshots.do(step)
            self.world.machines[step.host].log = None
            raise Crash
        return False


def restored_deployment(
    folder: Path,
    monkeypatch: pytest.MonkeyPatch,
    *,
    damaged: Collection[str] = (),
    size: int = 3,
    empty: Collection[str] = (),
) -> tuple[Deployment, World]:
    """Return a cluster that was restored from an empty backup and written to since. The hosts in `empty` had no old data."""
    deployment = new_deployment(folder, size)
    world = deployment.world
    world.snapshots = Snapshots(world, {BACKUP.path: []})
    world.custom = Faults(world, damaged=set(damaged))
    for name in empty:
        world.stop(name)
        world.machines[name].log = None

    def read(session: Session, state: ClusterState) -> Mapping[str, Survivor]:
        return survivor_logs(world, state)

    # Replace all that reads real files of etcd.
    monkeypatch.setattr(undo, "read_logs", read)
    monkeypatch.setattr(undo.resume, "read_logs", read)
    monkeypatch.setattr(old_keys, "read_from_host", lambda *args: OldKeys(revision=2))
    monkeypatch.setattr(undo.rebuild, "verify_members", lambda *args: None)
    desired = DesiredState(deployment.cluster, deployment.session().certs.prepare(), {})
    run(plan_restore(desired, world.observe(), BACKUP), world)
    world.write("since")
    return deployment, world


def test_undo_uses_another_members_data_if_one_copy_is_damaged(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    deployment, world = restored_deployment(tmp_path, monkeypatch, damaged=["n3"])
    undo.undo(deployment.session(), unattended_consent([], confirm="demo"), tmp_path)
    assert world.holds() == [["first"]] * 3  # the keys in each host's data
    assert any(
        "n3: its data is damaged; using the data of n2 instead" in line for line in deployment.messages
    )


def test_undo_changes_nothing_if_a_majority_of_copies_is_damaged(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    deployment, world = restored_deployment(tmp_path, monkeypatch, damaged=["n2", "n3"])
    with pytest.raises(Unreadable) as caught:
        undo.undo(deployment.session(), unattended_consent([], confirm="demo"), tmp_path)
    assert "backup.list" in caught.value.hint
    assert world.holds() == [["since"]] * 3
    assert world.has_quorum()


def test_second_undo_is_refused_and_changes_nothing(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    deployment, world = restored_deployment(tmp_path, monkeypatch)
    undo.undo(deployment.session(), unattended_consent([], confirm="demo"), tmp_path)
    close_run(OurInstallation(deployment.session()), world)
    with pytest.raises(Refused, match="no host of demo has a record of a restore") as caught:
        undo.undo(deployment.session(), unattended_consent([], confirm="demo"), tmp_path)
    # The undo has moved the restored data aside, under a stamp with this ending.
    (stamp,) = {stamp for _, stamp in world.snapshots.kept if stamp.endswith("-undone")}
    assert caught.value.hint.endswith(f"run `restore --from n1:moved-aside.{stamp}`")
    assert world.holds() == [["first"]] * 3


def test_undo_is_refused_unless_a_majority_of_logs_is_readable(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Three of five hosts have old data. The two readable logs may lack an acknowledged write that only the third has."""
    deployment, world = restored_deployment(tmp_path, monkeypatch, size=5, empty=("n4", "n5"))
    read = undo.read_logs
    monkeypatch.setattr(
        undo, "read_logs", lambda *args: {n: log for n, log in read(*args).items() if n != "n3"}
    )
    with pytest.raises(Refused, match="could not be read on a majority") as caught:
        undo.undo(deployment.session(), unattended_consent([], confirm="demo"), tmp_path)
    assert list(caught.value.hosts) == ["n3"]
    assert world.holds() == [["since"]] * 5


def kill_undo_during_swap(folder: Path, monkeypatch: pytest.MonkeyPatch) -> tuple[Deployment, World]:
    """Kill an undo in the middle of the last host's swap, when that host has no data."""
    deployment, world = restored_deployment(folder, monkeypatch)
    world.custom.killed_in_swap = "n3"
    with pytest.raises(Crash):
        undo.undo(deployment.session(), unattended_consent([], confirm="demo"), folder)
    assert world.holds() == [["first"], ["first"], None]
    return deployment, world


def test_undo_killed_during_the_swap_is_finished_by_a_rerun(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    deployment, world = kill_undo_during_swap(tmp_path, monkeypatch)
    undo.undo(deployment.session(), unattended_consent([], confirm="demo"), tmp_path)
    assert world.holds() == [["first"]] * 3
    assert world.has_quorum()


@pytest.mark.parametrize("serves", [True, False])
def test_rerun_of_an_undo_killed_during_the_swap_keeps_new_writes(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, serves: bool
) -> None:
    deployment, world = kill_undo_during_swap(tmp_path, monkeypatch)
    for name in ("n1", "n2"):
        world.start(name)
    world.write("fourth")
    if not serves:
        world.stop_all()
        monkeypatch.setattr(undo.resume, "read_logs", lambda *args: {"n1": survivor("n1", index=9)})
    undo.undo(deployment.session(), unattended_consent([], confirm="demo"), tmp_path)
    assert world.holds() == [["first", "fourth"], ["first", "fourth"], None]
    assert world.has_quorum()


def test_undo_killed_before_the_swap_leaves_the_restored_data_in_place(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    deployment, world = restored_deployment(tmp_path, monkeypatch)
    world.steps_until_kill = 1 + 3 * 3  # copy the old data; then prepare, record and stop on each host
    with pytest.raises(Crash):
        undo.undo(deployment.session(), unattended_consent([], confirm="demo"), tmp_path)
    world.steps_until_kill = None
    assert world.holds() == [["since"]] * 3

    # `start` ends the undo, and keeps the restore's note.
    session = deployment.session()
    path = deployment.cluster.paths.restore_note

    def observe() -> ClusterState:
        return world.observe(dict.fromkeys(world.machines, (path,)))

    note = read_note(deployment.cluster, observe())
    assert note
    start = with_restore_ended(OurInstallation(session), observe(), Plan("start demo", ()))
    assert start.note_texts[0].startswith("the data on n1, n2, n3 is from the restore that started on")
    run(start, world)
    assert read_note(deployment.cluster, observe()) == replace(note, undo_cluster_id=0, serving=True)


@pytest.mark.parametrize(
    ("step", "problem"),
    [
        pytest.param(
            PrepareData,
            Refused("n1: it cannot be restored there: /var/lib/etcd has 9 KiB free, 99 KiB are needed"),
            id="no room",
        ),
        pytest.param(
            SnapshotFromData,
            Incomplete("n3", about="save all it holds", why="etcdserver: user name not found", size=0),
            id="no root of etcd's auth",
        ),
    ],
)
def test_undo_falls_back_to_renames_if_the_data_cannot_be_rebuilt(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, step: type[Step], problem: Problem
) -> None:
    deployment, world = restored_deployment(tmp_path, monkeypatch)
    world.custom.fails[step] = problem
    shown: list[Plan] = []
    undo.undo(
        deployment.session(), unattended_consent(shown, confirm="demo", allow="revisions-go-back"), tmp_path
    )
    assert world.holds() == [["first"]] * 3
    assert world.has_quorum()
    rebuild_notes, rename_notes = ("\n".join(plan.note_texts) for plan in shown)
    assert "restart every client that watches keys" not in rebuild_notes
    assert "restart every client that watches keys" in rename_notes
    reason_without_host = problem.message.partition(": ")[2]
    assert reason_without_host in rename_notes
    assert "restart every client that watches keys" in deployment.messages[-1]


def test_an_undo_that_cannot_work_advises_the_old_data_and_not_to_remove_a_member(tmp_path, monkeypatch):
    """The old data of n1 and n2 differs, so it could only be renamed back. But n3 was replaced, and has none."""
    deployment, world = restored_deployment(tmp_path, monkeypatch)
    without_old_data(world, "n3")

    def refuse(*_):
        raise Refused("a refusal that only leads to the next")

    monkeypatch.setattr(undo, "keep_agreeing_logs", refuse)
    monkeypatch.setattr(undo.other_members, "refuse_running", refuse)
    with pytest.raises(Refused, match="no data from before the last restore of demo on n3") as caught:
        undo.undo(deployment.session(), unattended_consent([], confirm="demo"), tmp_path)
    assert re.findall(r"`restore --from (\w+):moved-aside", caught.value.hint) == ["n1", "n2"]
    assert "inventory" not in caught.value.hint


@pytest.mark.parametrize("with_patroni", [False, True])
def test_a_release_that_cannot_raise_revisions_renames_unless_patroni_uses_it(
    tmp_path, monkeypatch, with_patroni
):
    deployment, _ = restored_deployment(tmp_path, monkeypatch)
    monkeypatch.setattr(undo.revisions, "can_raise", lambda version: False)
    monkeypatch.setattr(
        patroni, "read_scopes", lambda session: scopes({"a": member()}) if with_patroni else {}
    )
    plan = undo.undo(deployment.session(), unattended_consent([], confirm="demo"), tmp_path)
    assert any(isinstance(step, SwapData) for step in plan.steps) == with_patroni


def test_undo_does_not_fall_back_to_renames_while_patroni_runs(tmp_path, monkeypatch):
    deployment, world = restored_deployment(tmp_path, monkeypatch)
    world.custom.fails[PrepareData] = Refused("n1: there is no room")
    monkeypatch.setattr(patroni, "read_scopes", lambda session: scopes({"a": member()}))
    with pytest.raises(Refused, match=r"no room.*promote a replica"):
        undo.undo(deployment.session(), unattended_consent([], confirm="demo"), tmp_path)
    assert world.holds() == [["since"]] * 3


@pytest.mark.parametrize(
    ("old", "reason"),
    [
        pytest.param(OldKeys(), "could be downloaded and read", id="the old data is unreadable"),
        pytest.param(
            OldKeys(revision=2, cluster=StoredCluster(frozenset({"https://gone:2380"}))),
            "lacks: https://gone:2380",
            id="it has a member that the inventory lacks",
        ),
        pytest.param(
            OldKeys(revision=2, cluster=StoredCluster(auth=True)),
            "older root password",
            id="it may have an older root password",
        ),
    ],
)
def test_data_that_may_be_outdated_is_not_renamed_back(tmp_path, monkeypatch, old, reason):
    """The rebuild fails, and `old` is what was read from the old data. Here etcd knows us only by the root password."""
    deployment, world = restored_deployment(tmp_path, monkeypatch)
    world.custom.fails[SnapshotFromData] = Refused("n1: there is no room")
    monkeypatch.setattr(old_keys, "read_from_host", lambda *args: old)
    monkeypatch.setattr(ClusterSpec, "knows_certificates", False)
    with pytest.raises(Refused, match=reason):
        undo.undo(deployment.session(), unattended_consent([], confirm="demo"), tmp_path)
    assert world.holds() == [["since"]] * 3
    assert world.has_quorum()
