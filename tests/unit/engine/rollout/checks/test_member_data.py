"""A deploy is refused if a member's data is lost, or if a host has data that is not its member's.

A *world* simulates the hosts n1 to n3: blank, or after a deploy. Each test changes the world or the state observed from
it. `plan` and `refuse_unsafe` raise `Refused`, whose `hosts` has the reason for each host. The *marker* is the file on
a host which says that its member has run, and in which cluster.
In a world, `log = None` wipes the data of a member, and a new `Machine` is a reinstalled host. In a state,
`endpoint=None` means that the member does not answer.
"""

from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path

import pytest

from etcdctl_remote.desired.layout import Layout
from etcdctl_remote.engine.rollout.checks.safety import refuse_unsafe
from etcdctl_remote.engine.rollout.desired_state import DesiredState
from etcdctl_remote.engine.rollout.planner import plan
from etcdctl_remote.errors import Refused
from etcdctl_remote.features.status.report import status
from etcdctl_remote.observed.data.directory import describe_contents
from etcdctl_remote.observed.host.unit_state import UnitState
from etcdctl_remote.observed.state import Data
from etcdctl_remote.pki.generation import Formed
from tests.simulation.builders import (
    blank_world,
    deployed_world,
    desired_cluster,
    with_host,
    with_host_fields,
)
from tests.simulation.cluster import MARKER, Machine
from tests.unit.engine.rollout.refusals import deploy_refusal


@pytest.mark.parametrize("first_deploy", [True, False])
def test_data_directory_of_unknown_state_is_refused(tmp_path: Path, first_deploy: bool) -> None:
    desired = desired_cluster(tmp_path)
    state = (blank_world(desired) if first_deploy else deployed_world(desired)).observe()
    unknown = replace(state.hosts["n2"], data=Data.UNKNOWN)
    with pytest.raises(Refused) as caught:
        refuse_unsafe(desired, with_host(state, "n2", unknown))
    assert set(caught.value.hosts) == {"n2"}
    assert "/var/lib/etcd" in caught.value.hosts["n2"]


def test_advice_for_a_reinstalled_host_moves_both_data_and_wal_aside(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path)
    desired = replace(desired, cluster=replace(desired.cluster, paths=Layout(wal="/srv/wal")))
    state = deployed_world(desired).observe()
    reinstalled = replace(
        state.hosts["n2"], installed=None, marker=None, unit=UnitState(), wal=Data.MEMBER, endpoint=None
    )
    hosts = {**state.hosts, "n2": reinstalled}

    with pytest.raises(Refused) as caught:
        refuse_unsafe(desired, replace(state, hosts=hosts))
    advice = caught.value.hosts["n2"]
    assert "mv /var/lib/etcd/member /var/lib/etcd/moved-aside.old/" in advice
    assert "mv /srv/wal/*wal /srv/wal/moved-aside.old/" in advice

    # If no member answers, this data may be the only copy.
    silent = {name: replace(host, endpoint=None) for name, host in hosts.items()}
    with pytest.raises(Refused) as caught:
        refuse_unsafe(desired, replace(state, hosts=silent))
    assert "leave it untouched" in caught.value.hosts["n2"]


RECORDED_RUN = Formed(cluster_id=0xABC123, seen=datetime(2026, 11, 21, tzinfo=UTC))


def with_recorded_run(desired: DesiredState) -> DesiredState:
    """Return the desired state with a certificate store that records that the cluster has run."""
    return replace(desired, generation=replace(desired.generation, formed=RECORDED_RUN))


def test_cluster_that_once_ran_is_not_bootstrapped_again_on_blank_hosts(tmp_path: Path) -> None:
    """The hosts may only look blank because their disks are not mounted. Without a recorded run, they are bootstrapped."""
    desired = desired_cluster(tmp_path)
    world = blank_world(desired)
    assert plan(desired, world.observe())
    with pytest.raises(Refused) as caught:
        plan(with_recorded_run(desired), world.observe())
    assert "cluster abc123, seen running on 2026-11-21" in caught.value.message
    assert "nothing was changed" in caught.value.message
    assert caught.value.hosts == dict.fromkeys(("n1", "n2", "n3"), "/var/lib/etcd does not exist")
    for advice in ("mount", "restore", "`destroy`", "move certs/demo aside"):
        assert advice in caught.value.hint


def test_blank_hosts_do_not_bootstrap_beside_unidentified_data(tmp_path: Path) -> None:
    """One disk is left, without its marker. The two blank hosts would outvote it with an empty log."""
    desired = desired_cluster(tmp_path)
    world = deployed_world(desired)
    for name in ("n1", "n2", "n3"):
        world.stop(name)
    del world.machines["n1"].paths[MARKER]
    for name in ("n2", "n3"):
        world.machines[name] = Machine(name, world.machines[name].peer)
    with pytest.raises(Refused) as caught:
        plan(with_recorded_run(desired), world.observe())
    assert set(caught.value.hosts) == {"n1", "n2", "n3"}
    assert caught.value.hosts["n1"] == "/var/lib/etcd holds the data of an unknown cluster"


def test_recorded_cluster_id_does_not_block_ordinary_plans(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path)
    world = deployed_world(desired)
    assert not plan(with_recorded_run(desired), world.observe())

    world.stop("n2")
    assert plan(with_recorded_run(desired), world.observe()).changes == 1  # the start of n2

    changed = with_recorded_run(desired_cluster(tmp_path, settings="heartbeat-interval: 150"))
    assert plan(changed, world.observe())


def test_refuses_a_wiped_member(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path)
    world = deployed_world(desired)
    world.machines["n2"].log = None
    world.stop("n2")
    assert "mount it. Otherwise, run `replace-node" in deploy_refusal(desired, world).hosts["n2"]


@pytest.mark.parametrize(
    ("wiped", "advice"),
    [
        (("n3",), "`start`"),
        (("n2", "n3"), "`recover`"),
        (("n1", "n2", "n3"), "`restore --from"),
    ],
)
def test_without_a_quorum_the_advice_is_to_regain_the_quorum_first(
    tmp_path: Path, wiped: tuple[str, ...], advice: str
) -> None:
    """`replace-node` would be refused without a quorum."""
    desired = desired_cluster(tmp_path)
    world = deployed_world(desired)
    for name in ("n2", "n3", *wiped):  # n1 alone has no quorum
        world.stop(name)
    for name in wiped:
        world.machines[name].log = None
    reasons = deploy_refusal(desired, world).hosts
    assert set(reasons) == set(wiped)
    assert all(
        f"mount it. Otherwise, to get the quorum back first, run {advice}" in line
        for line in reasons.values()
    )


@pytest.mark.parametrize("answers", [True, False])
def test_a_wiped_member_that_runs_must_not_be_restarted(tmp_path: Path, answers: bool) -> None:
    desired = desired_cluster(tmp_path)
    state = deployed_world(desired).observe()
    host = replace(state.hosts["n2"], data=Data.EMPTY)
    if not answers:
        host = replace(host, endpoint=None, members=None)
    state = with_host(state, "n2", host)

    with pytest.raises(Refused) as caught:
        plan(desired, state)
    assert caught.value.hosts["n2"].startswith(
        "is running, but /var/lib/etcd is empty. Do not restart it: it will not come back"
    )
    # `status` gives the same advice.
    assert f"n2 {caught.value.hosts['n2']}" == status(desired.cluster, state, {}).advice[0]


def test_refuses_hosts_that_lost_everything(tmp_path: Path) -> None:
    """Two of three hosts reinstalled from scratch must not bootstrap beside the third."""
    desired = desired_cluster(tmp_path)
    world = deployed_world(desired)
    for name in ("n2", "n3"):
        world.machines[name] = Machine(name, world.machines[name].peer)
    world.settle()
    problem = deploy_refusal(desired, world)
    assert {"n2", "n3"} <= set(problem.hosts)


def test_refuses_a_host_that_was_reinstalled(tmp_path: Path) -> None:
    """The host itself shows nothing, but the others list it as a member that has started."""
    desired = desired_cluster(tmp_path)
    world = deployed_world(desired)
    world.machines["n2"] = Machine("n2", world.machines["n2"].peer)
    world.settle()
    assert "mount it. Otherwise, run `replace-node" in deploy_refusal(desired, world).hosts["n2"]


def test_refuses_foreign_data(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path)
    world = blank_world(desired)
    world.machines["n1"].foreign = world.machines["n3"].foreign = True
    assert set(deploy_refusal(desired, world).hosts) == {"n1", "n3"}


def test_refuses_leftover_files_of_another_etcd(tmp_path: Path) -> None:
    """A database without a log may be left by an interrupted first start, but only on a host that has our unit."""
    expected = "no write-ahead log with records, and no etcd installed by etcdctl-remote wrote these files"
    desired = desired_cluster(tmp_path)
    state = blank_world(desired).observe()
    with pytest.raises(Refused) as caught:
        plan(desired, with_host_fields(state, "n2", data=Data.NO_LOG))
    assert expected in caught.value.hosts["n2"]
    assert caught.value.hosts.keys() == {"n2"}


@pytest.mark.parametrize("data", [Data.NO_LOG, Data.EMPTY])
def test_former_member_without_usable_data_is_not_bootstrapped_again(tmp_path: Path, data: Data) -> None:
    desired = desired_cluster(tmp_path)
    state = deployed_world(desired).observe()
    with pytest.raises(Refused) as caught:
        plan(desired, with_host_fields(state, "n2", data=data))
    assert caught.value.hosts.keys() == {"n2"}
    assert describe_contents("/var/lib/etcd", data, moved_aside=()) in caught.value.hosts["n2"]


def test_refuses_data_of_another_etcd(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path)
    world = blank_world(desired)
    world.machines["n2"].log = ["somebody's"]
    assert "not part of this cluster" in deploy_refusal(desired, world).hosts["n2"]


def test_a_member_of_another_cluster_is_not_started_beside_the_one_that_serves(tmp_path: Path) -> None:
    """n3 was started as a new cluster by hand, and then stopped. Its log still shows that cluster's ID."""
    desired = desired_cluster(tmp_path)
    state = deployed_world(desired).observe()
    host = state.hosts["n3"]
    of_other_cluster = replace(
        host,
        unit=UnitState(),
        endpoint=None,
        members=None,
        listed_by=None,
        ids_in_log=(0xBAD, 0xA3),  # the cluster ID and member ID in its log
        data=Data.MEMBER,
    )
    with pytest.raises(Refused) as caught:
        refuse_unsafe(desired, with_host(state, "n3", of_other_cluster))
    assert "`replace-node --name n3` to move this data aside" in caught.value.hosts["n3"]
