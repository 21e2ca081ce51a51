"""A deploy is refused for unreachable hosts, a lost quorum, or an inventory or store that does not fit the cluster.

A *world* simulates the hosts n1 to n3: blank, or after a deploy. Each test changes the world or the state observed from
it. `plan` and `refuse_unsafe` raise `Refused`, whose `hosts` has the reason for each host. The *marker* is the file on
a host which says that its member has run, and in which cluster. The *store* is the folder of certificates on this
computer, and a *generation* is its content.
"""

from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path

import pytest

from etcdctl_remote.engine.rollout.checks.safety import refuse_unreachable, refuse_unsafe
from etcdctl_remote.engine.rollout.planner import plan
from etcdctl_remote.errors import Refused, Unreachable
from etcdctl_remote.observed.diagnosis.other_clusters import inventory_cluster_id
from etcdctl_remote.observed.state import ClusterState, Data
from etcdctl_remote.pki.store import Store
from etcdctl_remote.values.finding import Finding
from etcdctl_remote.values.fix import by_hand
from tests.simulation.builders import blank_world, deployed_world, desired_cluster, with_host
from tests.simulation.cluster import IDENTITY
from tests.unit.engine.rollout.refusals import deploy_refusal, with_release


@pytest.mark.parametrize("first_deploy", [True, False])
def test_host_lost_after_connecting_ends_planning_as_unreachable(tmp_path: Path, first_deploy: bool) -> None:
    desired = desired_cluster(tmp_path)
    state = (blank_world(desired) if first_deploy else deployed_world(desired)).observe()
    hosts = {name: host for name, host in state.hosts.items() if name != "n2"}
    with pytest.raises(Unreachable) as caught:
        plan(desired, replace(state, hosts=hosts, unreachable={"n2": "the link broke"}))
    assert caught.value.hosts == {"n2": "the link broke"}


def test_unreachable_hosts_are_refused_with_their_reasons() -> None:
    refuse_unreachable(ClusterState({}))
    with pytest.raises(Unreachable) as caught:
        refuse_unreachable(ClusterState({}, unreachable={"n2": "no route to host"}))
    assert caught.value.hosts == {"n2": "no route to host"}

    reasons = {"n1": "sudo asks", "n2": "sudo asks"}
    hints = {name: Finding("sudo", why, by_hand("allow NOPASSWD")) for name, why in reasons.items()}
    with pytest.raises(Unreachable) as caught:
        refuse_unreachable(ClusterState({}, unreachable=reasons, hints=hints))
    assert caught.value.hint == "allow NOPASSWD"


def test_one_refusal_lists_the_problems_of_all_hosts(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path)
    state = deployed_world(desired).observe()
    hosts = dict(state.hosts)
    hosts["n1"] = replace(hosts["n1"], data=Data.OTHER)  # files that are not etcd's
    marker = hosts["n2"].marker
    assert marker
    hosts["n2"] = replace(hosts["n2"], marker=replace(marker, cluster="theirs"))
    hosts["n3"] = with_release(hosts["n3"], "3.5.33")

    with pytest.raises(Refused) as caught:
        refuse_unsafe(desired, replace(state, hosts=hosts))
    assert set(caught.value.hosts) == {"n1", "n2", "n3"}
    assert "no etcd write-ahead log" in caught.value.hosts["n1"]
    assert "empty it" not in caught.value.hosts["n1"]  # no advice to delete them
    assert "theirs" in caught.value.hosts["n2"]
    assert "3.5.33" in caught.value.hosts["n3"]


@pytest.mark.parametrize(
    ("running_quota", "desired_quota", "refused"),
    [
        ("0", "1073741824", True),  # 0 is etcd's default of 2 GiB
        ("0", "4294967296", False),
        ("1073741824", "1073741824", False),
        ("-1", "0", False),  # -1 is no quota
    ],
)
def test_lowering_the_quota_below_the_database_size_is_refused(
    tmp_path: Path, running_quota: str, desired_quota: str, refused: bool
) -> None:
    """The member would refuse writes after its restart. A member that is already over its quota blocks no deploy."""
    state = deployed_world(desired_cluster(tmp_path)).observe()
    host = state.hosts["n2"]
    assert host.endpoint
    endpoint = replace(host.endpoint, db_size=3 << 29)  # 1.5 GiB
    unit = replace(host.unit, flags=(f"--quota-backend-bytes={running_quota}",))
    state = with_host(state, "n2", replace(host, endpoint=endpoint, unit=unit))
    desired = desired_cluster(tmp_path, settings=f"quota-backend-bytes: {desired_quota}")

    if not refused:
        refuse_unsafe(desired, state)
        return
    with pytest.raises(Refused) as caught:
        refuse_unsafe(desired, state)
    assert "its database is 1.5 GiB, so with a `quota-backend-bytes` of 1 GiB" in caught.value.hosts["n2"]


def test_two_clusters_are_refused(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path)
    state = deployed_world(desired).observe()
    other = state.hosts["n3"]
    assert other.endpoint
    hosts = {**state.hosts, "n3": replace(other, endpoint=replace(other.endpoint, cluster_id=0xBAD))}
    state = replace(state, hosts=hosts)

    our_id = inventory_cluster_id(state, nodes=3)
    assert our_id == state.hosts["n1"].cluster_id
    for known_id in (our_id, None):
        with pytest.raises(Refused) as caught:
            refuse_unsafe(desired, replace(state, inventory_cluster_id=known_id))
        reasons = caught.value.hosts
        assert "is a member of cluster bad" in reasons["n3"]
        assert "`sudo systemctl stop etcd` on" in reasons["n3"]
        # With None, it is unknown which cluster is ours. So all hosts are named, and no replacement is advised.
        assert set(reasons) == ({"n3"} if known_id else {"n1", "n2", "n3"})
        assert ("then `replace-node --name n3`" in reasons["n3"]) is (known_id is not None)


def test_changed_cluster_id_is_refused_with_the_command_to_accept_it(tmp_path: Path) -> None:
    """A manual restore gives new IDs. The refusal names the command that records them, after which the check passes."""
    desired = desired_cluster(tmp_path)
    state = deployed_world(desired).observe()
    hosts = {
        name: replace(host, endpoint=replace(host.endpoint, cluster_id=0xDEAD))
        for name, host in state.hosts.items()
        if host.endpoint
    }
    with pytest.raises(Refused) as caught:
        plan(desired, replace(state, hosts=hosts))
    marker = state.hosts["n1"].marker
    assert marker
    command = f"`sudo sed -i s/{marker.cluster_id:x}/dead/ {IDENTITY}`"
    assert set(caught.value.hosts) == {"n1", "n2", "n3"}
    assert all(command in reason for reason in caught.value.hosts.values())

    # Do what that command does.
    for name, host in hosts.items():
        if host.marker:
            hosts[name] = replace(host, marker=replace(host.marker, cluster_id=0xDEAD))
    refuse_unsafe(desired, replace(state, hosts=hosts))


def test_refuses_another_version(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path)
    world = deployed_world(desired)
    newer = replace(desired.cluster, version=replace(desired.cluster.version, patch=15))
    assert "upgrade" in deploy_refusal(replace(desired, cluster=newer), world).hosts["n1"]


@pytest.mark.parametrize("change", ["data", "wal", "config", "user"])
def test_refuses_to_change_a_members_paths_or_user(tmp_path: Path, change: str) -> None:
    """With a new path, a member would not find its data, and would never start again."""
    desired = desired_cluster(tmp_path)
    world = deployed_world(desired)
    if change == "user":
        moved = replace(desired.cluster, user="other")
    else:
        moved = replace(desired.cluster, paths=replace(desired.cluster.paths, **{change: "/elsewhere"}))
    problem = deploy_refusal(replace(desired, cluster=moved), world)
    assert all(f"{change} is" in reason for reason in problem.hosts.values())


def test_refuses_a_lost_quorum(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path)
    world = deployed_world(desired)
    world.stop("n2")
    world.stop("n3")
    problem = deploy_refusal(desired, world)
    assert "lost its quorum" in problem.message
    assert "`start`" in problem.hint
    assert {"n2", "n3"} <= set(problem.hosts)


def test_refuses_when_the_certificates_are_gone_from_the_laptop(tmp_path: Path) -> None:
    """A new CA for a cluster that exists would lock everybody out."""
    desired = desired_cluster(tmp_path)
    world = deployed_world(desired)
    fresh = Store(tmp_path / "other").prepare(desired.cluster, datetime(2026, 11, 21, tzinfo=UTC))
    problem = deploy_refusal(replace(desired, generation=fresh), world)
    assert all("no CA on this computer" in reason for reason in problem.hosts.values())
    assert all("`certs.restore --from FILE`" in reason for reason in problem.hosts.values())
    # The new store has another token too, but that is only a consequence.
    assert not any("cluster token" in reason for reason in problem.hosts.values())


def test_renamed_cluster_is_refused_with_its_old_name(tmp_path: Path) -> None:
    """The new name has no store yet, but the refusal must blame the name and not the missing CA."""
    desired = desired_cluster(tmp_path)
    world = deployed_world(desired)
    fresh = Store(tmp_path / "other").prepare(desired.cluster, datetime(2026, 11, 21, tzinfo=UTC))
    renamed = replace(desired, cluster=replace(desired.cluster, name="renamed"), generation=fresh)
    problem = deploy_refusal(renamed, world)
    assert all(f"member of the cluster {desired.cluster.name}" in reason for reason in problem.hosts.values())
    assert not any("no CA on this computer" in reason for reason in problem.hosts.values())


def test_wrong_cluster_id_in_one_marker_is_tolerated_but_not_in_all(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path)
    state = deployed_world(desired).observe()
    host = state.hosts["n3"]
    assert host.marker
    wrong = replace(host, marker=replace(host.marker, cluster_id=0xBAD))
    refuse_unsafe(desired, with_host(state, "n3", wrong))

    all_wrong = {
        name: replace(each, marker=replace(each.marker, cluster_id=0xBAD))
        for name, each in state.hosts.items()
        if each.marker
    }
    with pytest.raises(Refused) as caught:
        refuse_unsafe(desired, replace(state, hosts=all_wrong))
    assert all("sudo sed -i s/bad/" in reason for reason in caught.value.hosts.values())
