"""A cluster, its certificates and hosts that are in good order, for the tests of the preflight."""

from dataclasses import replace
from datetime import UTC, datetime
from functools import cache
from pathlib import Path

from etcdctl_remote.desired.host import service
from etcdctl_remote.desired.inventory.model import ClusterSpec, NodeSpec, SshSpec, Version
from etcdctl_remote.engine.preflight import facts
from etcdctl_remote.engine.preflight.facts import Facts
from etcdctl_remote.observed.host.unit_state import UnitState
from etcdctl_remote.observed.state import Data
from etcdctl_remote.pki.generation import Generation
from etcdctl_remote.pki.store import Store

NOW = datetime(2026, 11, 21, 6, 0, tzinfo=UTC)
OUTPUT = Path(__file__).with_name("debian12.txt")
"""What the script really printed on a Debian 12 node with a running member."""


def cluster(nodes: int = 3, prefix: str = "10.226.82.1") -> ClusterSpec:
    """Return a cluster of `nodes` members, with addresses from 10.226.82.11."""
    members = tuple(
        NodeSpec(f"n{n}", f"{prefix}{n}", f"{prefix}{n}", ssh=SshSpec(user="ops"))
        for n in range(1, nodes + 1)
    )
    spec = ClusterSpec("pre", Version(3, 6, 14), members, Path("/nowhere/inventory.yaml"))
    return replace(spec, service=service.resolve({}))


@cache
def certificates() -> Generation:
    """Issue the cluster's certificates in memory, as if they were stored. The token is the one in `debian12.txt`."""
    generation = Store(Path("/nowhere")).prepare(cluster(), NOW)
    return replace(generation, token="0123456789abcdef" * 2, new_authorities=False)


def deployed_facts(node: str = "n1") -> Facts:
    """Read the facts of a node on which our etcd runs."""
    return facts.read(cluster(), node, OUTPUT.read_text(encoding="utf-8"))


def fresh_facts(node: str = "n1") -> Facts:
    """Return the facts of a node before the first deploy, with nothing installed and nothing in the way."""
    return replace(
        deployed_facts(node),
        clock=NOW.timestamp(),
        asked_at=NOW.timestamp(),
        user_exists=False,
        unit=UnitState(load="not-found"),
        token=None,
        marker=None,
        data=Data.ABSENT,
        listening=(),
        owners={},
        addresses=(("lo", "127.0.0.1/8"), ("eth0", f"10.226.82.1{node[1:]}/24")),
    )
