"""All addresses have changed, and no member reaches another. The cluster is rebuilt with every acknowledged write.

`moved_deployment` is a simulated cluster whose hosts and inventory have the new addresses. A machine's `log` is its data:
the list of written keys, or None. At the start there is one key, `first`.
"""

import re
import shutil
from copy import deepcopy
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from etcdctl_remote.engine.rollout import planner
from etcdctl_remote.engine.rollout.desired_state import DesiredState
from etcdctl_remote.engine.rollout.host_notes import stamp_of
from etcdctl_remote.errors import Refused
from etcdctl_remote.features.deploy.start_stop import plan_start
from etcdctl_remote.features.recovery import recover
from etcdctl_remote.observed.host.file_state import PathState
from tests.simulation.addresses import moved_deployment, proven_session, readdress
from tests.simulation.cluster import Crash
from tests.simulation.consent import unattended_consent
from tests.simulation.machine import DATA, Machine


def test_readdress_of_all_members_keeps_every_acknowledged_write(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    deployment = moved_deployment(tmp_path, monkeypatch)
    assert not deployment.world.has_quorum()
    readdress(deployment, tmp_path)
    assert deployment.world.holds() == [["first"]] * 3  # the keys in each host's data
    assert deployment.world.has_quorum()


@pytest.mark.parametrize(
    # The run is killed after every `stride`-th step.
    ("n3_is_blank", "stride"),
    [
        (True, 9),
        pytest.param(True, 1, marks=pytest.mark.long),
        pytest.param(False, 1, marks=pytest.mark.long),
    ],
)
def test_readdress_killed_after_any_step_is_finished_by_a_rerun(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, n3_is_blank: bool, stride: int
) -> None:
    deployment = moved_deployment(tmp_path, monkeypatch)
    if n3_is_blank:
        deployment.world.stop("n3")
        deployment.world.machines["n3"] = Machine("n3", deployment.world.machines["n3"].peer)
    before = deepcopy(deployment.world)
    certs = tmp_path / "before"
    shutil.copytree(deployment.store.root, certs, symlinks=True)

    for kill_step in range(0, readdress(deployment, tmp_path, dry_run=True).changes, stride):
        # Return the hosts and the certificate store to their state before the readdress.
        deployment.world = deepcopy(before)
        shutil.rmtree(deployment.store.root)
        shutil.copytree(certs, deployment.store.root, symlinks=True)

        deployment.world.steps_until_kill = kill_step
        with pytest.raises(Crash):
            readdress(deployment, tmp_path)
        deployment.world.steps_until_kill = None
        if deployment.world.has_quorum():
            deployment.world.write("between")

        acknowledged = list(deployment.world.acknowledged)
        readdress(deployment, tmp_path)
        assert deployment.world.holds() == [acknowledged] * 3, f"killed at step {kill_step}"
        assert all(machine.ready for machine in deployment.world.machines.values()), (
            f"killed at step {kill_step}"
        )


def test_readdress_is_refused_if_a_host_has_data_of_an_older_cluster(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The cluster was rebuilt without n3, at a low term. So the old log of n3 looks newer, although it has less data."""
    deployment = moved_deployment(tmp_path, monkeypatch)
    world = deployment.world
    world.machines["n3"].token = "before"  # the token of the older cluster
    world.machines["n3"].log = ["old"]
    world.snapshots.terms = {"before": 7}  # the raft term of that cluster
    world.machines["n1"].log = world.machines["n2"].log = ["first", "second"]
    with pytest.raises(Refused, match="data of different clusters or histories") as caught:
        readdress(deployment, tmp_path)
    # The hint has two commands in backticks, one for each of the two clusters.
    assert sorted(re.findall("`(.*?)`", caught.value.hint)) == ["recover --node n2", "recover --node n3"]

    # Follow the advice, with a node that has the newer data.
    recover.recover(
        proven_session(deployment), unattended_consent(deployment.shown, confirm="demo"), tmp_path, "n2"
    )
    assert world.holds() == [["first", "second"]] * 3
    # The plan does not warn that another host has writes that would be lost.
    assert not any("to keep them" in note for note in deployment.shown[-1].note_texts)


def test_outdated_unit_does_not_make_a_minority_count_as_a_quorum(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """n1 was unreachable while n4 and n5 joined, so its unit lists three members. But two of five are no majority."""
    deployment = moved_deployment(tmp_path, monkeypatch, size=5)
    world = deployment.world
    for name in ("n3", "n4", "n5"):
        world.stop(name)
        world.machines[name].log = None
    unit = world.machines["n1"].paths["/etc/systemd/system/etcd.service"]
    assert unit.text
    with_three_members = unit.text.replace(",n4=https://10.0.0.4:2380,n5=https://10.0.0.5:2380", "")
    assert with_three_members != unit.text
    world.machines["n1"].paths["/etc/systemd/system/etcd.service"] = PathState(
        "file", text=with_three_members
    )
    with pytest.raises(Refused, match="only 2 of 5 members of demo have their data") as caught:
        readdress(deployment, tmp_path)
    assert "`recover --node n2`" in caught.value.hint


@pytest.mark.parametrize("hours_ago", [0, 2])
def test_rerun_after_a_kill_at_the_very_end_restarts_no_member(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, hours_ago: int
) -> None:
    deployment = moved_deployment(tmp_path, monkeypatch)
    readdress(deployment, tmp_path)

    # Imitate a run that has not recorded its end: each host has the note that a rebuild has begun, and the old data that it
    # has moved aside.
    began = datetime.now(UTC) - timedelta(hours=hours_ago)
    path = deployment.cluster.paths.restore_note
    for machine in deployment.world.machines.values():
        machine.paths[path] = PathState("file", text=f"{stamp_of(began)} readdress\n")
        machine.paths[f"{DATA}/moved-aside.{stamp_of(began)}/whole"] = PathState("other")
    starts = deployment.starts()

    readdress(deployment, tmp_path)
    plan = readdress(deployment, tmp_path)

    assert "every member already has the address given in inventory.yaml" in plan.note_texts
    assert deployment.starts() == starts


def test_stopped_members_are_advised_start_before_readdress(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    deployment = moved_deployment(tmp_path, monkeypatch)
    deployment.world.stop_all()
    desired = DesiredState(deployment.cluster, proven_session(deployment).certs.prepare(), {})
    # The first hint is for stopped members, and the second for members that run.
    for hint in ("run `start`, then `readdress` to move", "run `readdress`"):
        with pytest.raises(Refused) as caught:
            planner.plan(desired, deployment.world.observe())
        assert caught.value.hint.startswith(hint)
        state = deployment.world.observe()
        if hint.startswith("run `start`"):
            assert plan_start(deployment.cluster, state, desired.generation).changes == 3
        for name in deployment.world.machines:
            deployment.world.start(name)
