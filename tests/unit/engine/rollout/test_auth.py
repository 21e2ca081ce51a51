"""Deploy and start where etcd's own auth denies us the status of members.

A *world* simulates the hosts: `observe()` returns their state, and `run` executes a plan on them. An empty plan is
false. A stage's *gate* is checked before its steps, and its `until` is awaited after them. Both return a reason to hold
on, or None to go ahead.
In a host's state, `endpoint` is the member's answer to `endpoint status`. `listed_by` has the cluster ID and the member
ID from its answer to `member list`. The *marker* is the file on a host which says that its member has run, and with
which IDs.
"""

from collections.abc import Collection
from dataclasses import replace
from pathlib import Path

import pytest

from etcdctl_remote.engine.rollout.planner import plan
from etcdctl_remote.errors import Refused
from etcdctl_remote.features.deploy.start_stop import plan_start
from etcdctl_remote.observed.state import ClusterState
from etcdctl_remote.plan import conditions
from etcdctl_remote.plan.permit import permit
from etcdctl_remote.plan.quorum_gate import Act, Intent
from tests.simulation.builders import deployed_world, desired_cluster

ALL = ("n1", "n2", "n3")
DENIAL = "etcd's auth is enabled and denies `endpoint status` to the certificate etcdctl-"


def with_status_denied(state: ClusterState, nodes: Collection[str] = ALL) -> ClusterState:
    """Return the state as seen by a user without the role root. 3.5.30 still gives such a user the member list."""
    hosts = dict(state.hosts)
    for node in nodes:
        host = hosts[node]
        if host.endpoint:
            ids = host.endpoint.cluster_id, host.endpoint.member_id
            error = "etcdserver: user name not found"
            hosts[node] = replace(
                host, endpoint=None, endpoint_error=error, listed_by=ids if host.members else None
            )
    return replace(state, hosts=hosts)


def test_unchanged_cluster_has_an_empty_plan_when_status_is_denied(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path)
    assert not plan(desired, with_status_denied(deployed_world(desired).observe()))


def test_member_ids_come_from_the_member_list_when_status_is_denied(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path)
    state = with_status_denied(deployed_world(desired).observe())
    host = state.hosts["n2"]
    assert host.marker
    # n2 has another ID than its marker says, and only the member list shows that.
    hosts = {**state.hosts, "n2": replace(host, listed_by=(host.marker.cluster_id, 0xBEEF))}
    members = tuple(replace(each, id=0xBEEF) if each.name == "n2" else each for each in state.members)
    hosts = {name: replace(each, members=members) for name, each in hosts.items()}

    (step,) = plan(desired, replace(state, hosts=hosts)).steps

    assert step.host == "n2"
    assert "beef" in step.diff  # the step writes the new ID into n2's file


@pytest.mark.parametrize("nodes", [ALL, ("n2",)])
def test_restart_is_refused_when_auth_denies_the_status(tmp_path: Path, nodes: tuple[str, ...]) -> None:
    """Without the status, we cannot see who has caught up. The error names the users to create."""
    world = deployed_world(desired_cluster(tmp_path))
    desired = desired_cluster(tmp_path, settings="snapshot-count: 5000")
    with pytest.raises(Refused) as caught:
        plan(desired, with_status_denied(world.observe(), nodes))
    problem = caught.value
    assert "nothing was changed" in problem.message
    assert problem.hosts == {node: f"{DENIAL}{node} (user name not found)" for node in nodes}
    assert f"user add etcdctl-{nodes[0]} --no-password" in problem.hint
    assert f"user grant-role etcdctl-{nodes[0]} root" in problem.hint
    assert plan(desired, world.observe())  # with the status, the same change is planned


def test_auth_enabled_during_a_deploy_closes_the_gates(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path)
    state = with_status_denied(deployed_world(desired).observe(), ["n3"])
    for gate in (permit(Intent(Act.RESTART, "n1")), conditions.caught_up(["n1"])):
        assert gate(state) == f"n3: {DENIAL}n3 (user name not found)"


def test_a_start_is_done_when_reads_go_through(tmp_path: Path) -> None:
    """`start` does not wait for the status, which it may never get."""
    desired = desired_cluster(tmp_path)
    world = deployed_world(desired)
    world.stop_all()
    deploy_plan = plan_start(desired.cluster, with_status_denied(world.observe()), desired.generation)
    (stage,) = deploy_plan.stages
    assert stage.until
    assert stage.until(with_status_denied(world.observe())) is not None  # a reason to keep waiting

    for step in stage.steps:
        world.apply(step)
    assert stage.until(with_status_denied(world.observe())) is None


def test_unknown_quorum_under_auth_is_refused_with_advice_to_start(tmp_path: Path) -> None:
    """Only one member runs, and denies us. `start` comes first, because no user can be created without a quorum."""
    desired = desired_cluster(tmp_path)
    world = deployed_world(desired)
    world.stop("n2")
    world.stop("n3")
    with pytest.raises(Refused) as caught:
        plan(desired, with_status_denied(world.observe()))
    problem = caught.value
    assert "cannot determine whether there is a quorum" in problem.message
    assert problem.hosts["n1"] == f"{DENIAL}n1 (user name not found)"
    assert problem.hint.startswith("run `start` to start the members that are down. ")
