"""Build the desired state of n1 … nN, and a world for it: blank, half deployed or deployed. Vary what is observed."""

from collections.abc import Hashable
from copy import deepcopy
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from etcdctl_remote.desired.inventory import reader
from etcdctl_remote.engine.releases.acquire import Archive
from etcdctl_remote.engine.rollout.desired_state import DesiredState
from etcdctl_remote.engine.rollout.planner import plan
from etcdctl_remote.observed.state import ClusterState, HostState
from etcdctl_remote.pki.store import Store
from etcdctl_remote.plan.step import Plan
from tests.simulation.cluster import Machine, World, run
from tests.simulation.prototypes import with_new_store

INVENTORY = """
cluster: demo
version: "3.6.14"
nodes: {{{nodes}}}
settings: {{{settings}}}
"""
OLD_RELEASE_WARNING = "has known vulnerabilities"
"""The warning that etcd 3.6.14 gets once we know of newer patches. It is removed, so that tests do not age."""
ISSUED_AT = datetime(2026, 11, 21, tzinfo=UTC)
FAKE_ARCHIVE = Archive(Path("etcd.tar.gz"), sha256="0" * 64, size=1)


def desired_cluster(tmp_path: Path, size: int = 3, settings: str = "") -> DesiredState:
    """Return the desired state of n1 … nN. The same folder gives the same certificates."""
    nodes = ", ".join(f"n{i}: 10.0.0.{i}" for i in range(1, size + 1))
    text = INVENTORY.format(nodes=nodes, settings=settings)
    cluster = reader.parse(text, tmp_path / "inventory.yaml")
    store = Store(tmp_path / "certs")
    with_new_store(("store", text), tmp_path, lambda: store.save(store.prepare(cluster, ISSUED_AT)))
    # Prepare again from the saved store, so that no certificate counts as newly issued.
    generation = store.prepare(cluster, ISSUED_AT)
    warnings = tuple(each for each in cluster.warnings if OLD_RELEASE_WARNING not in each)
    cluster = replace(cluster, warnings=warnings)
    return DesiredState(cluster, generation, {"amd64": FAKE_ARCHIVE})


def blank_world(desired: DesiredState) -> World:
    return World(
        {node.name: Machine(node.name, desired.cluster.peer_url(node)) for node in desired.cluster.nodes}
    )


_deployed_worlds: dict[Hashable, World] = {}


def deployed_world(desired: DesiredState) -> World:
    """Return a world after a deploy, with one acknowledged write. Equal desired states share one deploy."""
    key = _content(desired)
    if key not in _deployed_worlds:
        world = blank_world(desired)
        run(plan(desired, world.observe()), world)
        world.write("first")
        _deployed_worlds[key] = world
    return deepcopy(_deployed_worlds[key])


def _content(desired: DesiredState) -> Hashable:
    """Describe a desired state, without the folder that its inventory is in."""
    generation = desired.generation
    files = (tuple(generation.node_files(node.name).items()) for node in desired.cluster.nodes)
    others = vars(desired) | {
        "cluster": replace(desired.cluster, source=Path()),
        "generation": generation.token,
    }
    return repr(others), *files


def first_stage_done(desired: DesiredState) -> tuple[World, Plan]:
    """Return a world after the first stage of a deploy, and the rest of the plan."""
    world = blank_world(desired)
    deploy_plan = plan(desired, world.observe())
    run(replace(deploy_plan, stages=deploy_plan.stages[:1]), world)
    return world, replace(deploy_plan, stages=deploy_plan.stages[1:])


def foreign_world(tmp_path: Path) -> World:
    """Return a world in which another cluster runs at the same three addresses."""
    (tmp_path / "other").mkdir()
    theirs = desired_cluster(tmp_path / "other")
    theirs = replace(theirs, cluster=replace(theirs.cluster, name="theirs"))
    return deployed_world(theirs)


def with_host(state: ClusterState, name: str, host: HostState) -> ClusterState:
    """Return the state with `host` as what was observed on the node `name`."""
    return replace(state, hosts={**state.hosts, name: host})


def with_host_fields(state: ClusterState, name: str, **fields: Any) -> ClusterState:
    """Return the state with other values in some fields of one node's `HostState`."""
    return with_host(state, name, replace(state.hosts[name], **fields))
