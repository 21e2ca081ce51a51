"""How tasks compare the certificate store with what they observe."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pytest

from etcdctl_remote.desired.inventory.model import ClusterSpec
from etcdctl_remote.engine.session.consent import Consent
from etcdctl_remote.engine.session.ownership import refuse_other_store
from etcdctl_remote.errors import Refused, UsageError
from etcdctl_remote.observed.host.unit_state import UnitConfig
from etcdctl_remote.observed.state import ClusterState, HostState
from etcdctl_remote.operations.deploy.destroy import destroy
from etcdctl_remote.operations.deploy.start_stop import start, stop
from etcdctl_remote.pki.generation import Generation
from etcdctl_remote.pki.store import Store
from etcdctl_remote.plan.step import Plan
from tests.simulation.builders import blank_world, deployed_world, desired_cluster
from tests.simulation.consent import unattended_consent
from tests.simulation.fake_hosts import CannedHost, cluster_spec, command_result, fake_session

NOW = datetime(2030, 5, 17, 12, tzinfo=UTC)
BLANK = {"observe": command_result("@@data\nabsent\n\n@@end\n")}


@pytest.fixture
def spec(tmp_path: Path) -> ClusterSpec:
    """Three nodes, whose store holds certificates."""
    spec = replace(cluster_spec(), source=tmp_path / "inventory.yaml")
    store = Store.beside(spec)
    store.save(store.prepare(spec, NOW))
    return spec


def elsewhere(spec: ClusterSpec) -> ClusterSpec:
    """Another inventory in the same folder: the same names, other hosts."""
    return replace(spec, nodes=tuple(replace(node, address=f"10.7.0.{node.name[1]}") for node in spec.nodes))


def held(spec: ClusterSpec) -> Generation:
    found = Store.beside(spec).load()
    assert found is not None
    return found


def destroyed(opened: Any, consent: Consent) -> Plan:
    return destroy(opened, replace(consent, confirm="demo"), delete_data=True)


@pytest.mark.parametrize("task", [start, stop, destroyed])
def test_store_of_a_cluster_on_other_nodes_is_refused_and_unchanged(
    spec: ClusterSpec, task: Callable[..., Plan]
) -> None:
    other = elsewhere(spec)
    before = held(spec).token
    hosts = [CannedHost(node.name, BLANK) for node in other.nodes]
    with pytest.raises(Refused, match="belongs to a cluster on n1"):
        task(fake_session(*hosts, spec=other), unattended_consent([]))
    assert held(spec).token == before
    assert {command.writes for host in hosts for command in host.asked} == {False}


def test_hosts_with_our_token_are_accepted_at_new_addresses(spec: ClusterSpec) -> None:
    other = elsewhere(spec)
    config = UnitConfig(
        "/var/lib/etcd", "", "/etc/etcd", "etcdctl", "https://10.0.0.1:2379", held(spec).token
    )
    with pytest.raises(Refused):
        refuse_other_store(other, held(spec), ClusterState({"n1": HostState("n1")}))
    refuse_other_store(other, held(spec), ClusterState({"n1": HostState("n1", installed=config)}))
    refuse_other_store(other, None, ClusterState({"n1": HostState("n1")}))


def test_destroy_on_blank_hosts_removes_the_clusters_record(spec: ClusterSpec) -> None:
    """The hosts were reinstalled, or a destroy was interrupted at its end. The next deploy must then be a first one."""
    blank = fake_session(*(CannedHost(node.name, BLANK) for node in spec.nodes), spec=spec)
    before = held(spec).token
    shown = list[Plan]()
    assert not destroyed(blank, unattended_consent(shown, dry_run=True))
    with pytest.raises(UsageError):
        destroy(blank, unattended_consent(shown), delete_data=False)
    assert held(spec).token == before
    shown.clear()
    assert not destroyed(blank, unattended_consent(shown))
    assert "its record is removed from certs/demo" in shown[0].notes[0]
    assert held(spec).token != before
    shown.clear()
    after = held(spec).token
    assert not destroyed(blank, unattended_consent(shown))
    assert (shown, held(spec).token) == ([], after), "twice is once"


def test_only_a_cluster_that_serves_is_remembered(tmp_path: Path) -> None:
    want = desired_cluster(tmp_path)
    spec = replace(want.cluster, source=tmp_path / "inventory.yaml")
    store = Store.beside(spec)
    store.save(store.prepare(spec, NOW))
    opened = fake_session(spec=spec)
    generation = held(spec)
    opened.certs.remember(generation, blank_world(want).observe())
    world = deployed_world(want)
    now = world.observe()
    for name in world.machines:
        world.stop(name)
    opened.certs.remember(generation, world.observe())
    assert held(spec).formed is None
    opened.certs.remember(generation, now)
    formed = held(spec).formed
    assert formed is not None
    assert [formed.cluster_id] == list(now.cluster_ids)
