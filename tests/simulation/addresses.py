"""Give all hosts of a deployment new addresses, and run `readdress`."""

from dataclasses import replace
from pathlib import Path

import pytest

from etcdctl_remote.engine.rollout import apply, stability
from etcdctl_remote.engine.session.local_certificates import StoreAccess
from etcdctl_remote.engine.session.session import Session
from etcdctl_remote.features.members import readdress_rebuild
from etcdctl_remote.features.members.readdress import follow_inventory
from etcdctl_remote.features.recovery import from_survivor, other_members, rebuild, recover, resume
from etcdctl_remote.plan.step import Plan
from tests.simulation.builders import FAKE_ARCHIVE
from tests.simulation.consent import unattended_consent
from tests.simulation.deployment import Deployment, new_deployment
from tests.simulation.parts.addresses import Addresses
from tests.simulation.parts.snapshots import Snapshots
from tests.simulation.shortcuts import take_shortcuts


def moved_deployment(folder: Path, monkeypatch: pytest.MonkeyPatch, size: int = 3) -> Deployment:
    """Return a cluster whose hosts all have new addresses, with an inventory that names the new addresses."""
    take_shortcuts(monkeypatch)
    deployment = new_deployment(folder, size)
    world = deployment.world
    world.snapshots = Snapshots(world)
    world.addresses = Addresses(world)
    monkeypatch.setattr(stability, "SETTLE", 0.0)
    monkeypatch.setattr(stability, "INTERVAL", 0.0)
    monkeypatch.setattr(rebuild, "verify_members", lambda *_: None)
    monkeypatch.setattr(from_survivor, "refuse_full", lambda *_: None)
    archives = {"amd64": FAKE_ARCHIVE}
    monkeypatch.setattr(apply, "acquire_archives", lambda *_: archives)
    for module in (from_survivor, recover, readdress_rebuild, resume):
        monkeypatch.setattr(
            module, "read_logs", lambda session, state: deployment.world.snapshots.logs(state)
        )
    monkeypatch.setattr(other_members, "refuse_running", lambda *_: None)
    change_addresses(deployment)
    return deployment


def change_addresses(deployment: Deployment) -> None:
    """Restart all hosts with new addresses, and update the inventory."""
    nodes = tuple(
        replace(node, address=node.bind_address.replace("10.0.0.", "10.1.0."))
        for node in deployment.cluster.nodes
    )
    deployment.cluster = replace(deployment.cluster, nodes=nodes)
    deployment.world.stop_all()
    for node in nodes:
        deployment.world.machines[node.name].peer = deployment.cluster.peer_url(node)
    for node in nodes:
        deployment.world.start(node.name)


def readdress(deployment: Deployment, folder: Path, *, dry_run: bool = False) -> Plan:
    """Run `readdress`, as the advice says."""
    consent = unattended_consent(deployment.shown, dry_run=dry_run, confirm="demo")
    return follow_inventory(proven_session(deployment), consent, folder, name="")


def proven_session(deployment: Deployment) -> Session:
    """Return a session in which the hosts' files have proved that they belong to this cluster."""
    return replace(deployment.session(), access=StoreAccess(proven_by_host=True))
