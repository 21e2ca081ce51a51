"""How tasks compare the certificate store with what they observe.

The store records which cluster it belongs to: by a random token, which is also in each member's unit, and by the
cluster's ID once it has served. A plan without steps is false.
"""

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
from etcdctl_remote.features.deploy.destroy import destroy
from etcdctl_remote.features.deploy.start_stop import start, stop
from etcdctl_remote.observed.host.unit_state import UnitConfig
from etcdctl_remote.observed.state import ClusterState, HostState
from etcdctl_remote.pki.generation import Generation
from etcdctl_remote.pki.store import Store
from etcdctl_remote.plan.step import Plan
from tests.simulation.builders import blank_world, deployed_world, desired_cluster
from tests.simulation.consent import unattended_consent
from tests.simulation.fake_hosts import CannedHost, cluster_spec, command_result, fake_session

NOW = datetime(2030, 5, 17, 12, tzinfo=UTC)
BLANK = {"observe": command_result("@@data\nabsent\n\n@@end\n")}  # the answers of a host without etcd


@pytest.fixture
def spec(tmp_path: Path) -> ClusterSpec:
    """Three nodes, whose store holds certificates."""
    spec = replace(cluster_spec(), source=tmp_path / "inventory.yaml")
    store = Store.beside(spec)
    store.save(store.prepare(spec, NOW))
    return spec


def on_other_hosts(spec: ClusterSpec) -> ClusterSpec:
    """Another inventory in the same folder: the same names, other hosts."""
    # n1 is at 10.7.0.1, and so on.
    return replace(spec, nodes=tuple(replace(node, address=f"10.7.0.{node.name[1]}") for node in spec.nodes))


def load_generation(spec: ClusterSpec) -> Generation:
    generation = Store.beside(spec).load()
    assert generation is not None
    return generation


def run_destroy(session: Any, consent: Consent) -> Plan:
    return destroy(session, replace(consent, confirm="demo"), delete_data=True)


@pytest.mark.parametrize("task", [start, stop, run_destroy])
def test_store_of_a_cluster_on_other_nodes_is_refused_and_unchanged(
    spec: ClusterSpec, task: Callable[..., Plan]
) -> None:
    other = on_other_hosts(spec)
    before = load_generation(spec).token
    hosts = [CannedHost(node.name, BLANK) for node in other.nodes]
    with pytest.raises(Refused, match="belongs to a cluster on n1"):
        task(fake_session(*hosts, spec=other), unattended_consent([]))
    assert load_generation(spec).token == before
    assert {command.writes for host in hosts for command in host.asked} == {False}


def test_hosts_with_our_token_are_accepted_at_new_addresses(spec: ClusterSpec) -> None:
    other = on_other_hosts(spec)
    config = UnitConfig(
        data="/var/lib/etcd",
        wal="",
        config="/etc/etcd",
        etcdctl="etcdctl",
        endpoint="https://10.0.0.1:2379",
        token=load_generation(spec).token,
    )
    # Refused for a blank host; accepted if its unit has our token, or if there is no store.
    with pytest.raises(Refused):
        refuse_other_store(other, load_generation(spec), ClusterState({"n1": HostState("n1")}))
    refuse_other_store(other, load_generation(spec), ClusterState({"n1": HostState("n1", installed=config)}))
    refuse_other_store(other, None, ClusterState({"n1": HostState("n1")}))


def test_destroy_on_blank_hosts_removes_the_clusters_record(spec: ClusterSpec) -> None:
    """The hosts were reinstalled, or a destroy was interrupted at its end. The next deploy must then be a first one."""
    blank = fake_session(*(CannedHost(node.name, BLANK) for node in spec.nodes), spec=spec)
    before = load_generation(spec).token
    shown = list[Plan]()

    # A dry run, or one without a confirmation, keeps the record.
    assert not run_destroy(blank, unattended_consent(shown, dry_run=True))
    with pytest.raises(UsageError):
        destroy(blank, unattended_consent(shown), delete_data=False)
    assert load_generation(spec).token == before

    shown.clear()
    assert not run_destroy(blank, unattended_consent(shown))
    assert "its record is removed from certs/demo" in shown[0].note_texts[0]
    assert load_generation(spec).token != before  # a new token marks a new cluster

    shown.clear()
    after = load_generation(spec).token
    assert not run_destroy(blank, unattended_consent(shown))
    assert (shown, load_generation(spec).token) == ([], after), "a second destroy changes nothing"


def test_store_records_a_cluster_only_once_it_serves(tmp_path: Path) -> None:
    desired = desired_cluster(tmp_path)
    spec = replace(desired.cluster, source=tmp_path / "inventory.yaml")
    store = Store.beside(spec)
    store.save(store.prepare(spec, NOW))
    session = fake_session(spec=spec)
    generation = load_generation(spec)

    # Neither blank hosts nor stopped members count.
    session.certs.record_formed(generation, blank_world(desired).observe())
    world = deployed_world(desired)
    serving = world.observe()
    for name in world.machines:
        world.stop(name)
    session.certs.record_formed(generation, world.observe())
    assert load_generation(spec).formed is None  # `formed` records that the cluster has run

    session.certs.record_formed(generation, serving)
    formed = load_generation(spec).formed
    assert formed is not None
    assert [formed.cluster_id] == list(serving.cluster_ids)
