"""Hosts of a cluster of three in common states, and the status that is made of them."""

from dataclasses import replace
from pathlib import Path

from etcdctl_remote.desired.inventory.model import ClusterSpec, NodeSpec, Version
from etcdctl_remote.features.status.report import Status, status
from etcdctl_remote.observed.host.file_state import Marker
from etcdctl_remote.observed.host.unit_state import UnitConfig, UnitState
from etcdctl_remote.observed.member.member_state import Endpoint, Member
from etcdctl_remote.observed.state import ClusterState, Data, HostState

BLANK_HOST = HostState("n4", data=Data.ABSENT)
NAMES = ("n1", "n2", "n3")
IDS = {"n1": 0xA1, "n2": 0xA2, "n3": 0xA3, "n4": 0xA4}
RUNNING = UnitState("active", "running", pid=7)
UNIT_CONFIG = UnitConfig(
    data="/data",
    wal="",
    config="/etc/etcd",
    etcdctl="/usr/local/bin/etcdctl",
    endpoint="https://127.0.0.1:2379",
    token="t0",
)


def cluster_spec(*names: str) -> ClusterSpec:
    """Return an inventory of these nodes."""
    nodes = tuple(NodeSpec(name, f"h{name}", address=f"10.0.0.1{name[1:]}") for name in names or NAMES)
    return ClusterSpec("demo", Version(3, 6, 14), nodes, Path("inventory.yaml"))


def member(name: str, *, started: bool = True, learner: bool = False) -> Member:
    """Return a node's entry in the member list."""
    client = (f"https://10.0.0.1{name[1:]}:2379",) if started else ()
    return Member(IDS[name], name if started else "", (f"https://10.0.0.1{name[1:]}:2380",), client, learner)


LIST = tuple(member(name) for name in NAMES)


def serving_host(name: str, members: tuple[Member, ...] | None = LIST, **changes: object) -> HostState:
    """Return a host whose member serves. `changes` replace fields of its endpoint."""
    endpoint = Endpoint(
        cluster_id=0xC1,
        member_id=IDS[name],
        version="3.6.14",
        leader=IDS["n1"],
        raft_term=3,
        raft_index=100,
        raft_applied=100,
        db_size=20480,
        db_in_use=16384,
        learner=False,
        revision=5,
    )
    return HostState(
        name,
        unit=RUNNING,
        data=Data.MEMBER,
        endpoint=replace(endpoint, **changes),  # type: ignore[arg-type]
        members=members,
    )


def healthy_hosts() -> dict[str, HostState]:
    """Return three serving hosts."""
    return {name: serving_host(name) for name in NAMES}


def status_of(hosts: dict[str, HostState], *, cluster: ClusterSpec | None = None, **lost: str) -> Status:
    """Return the status of these hosts. `lost` gives the reason for each unreachable one."""
    return status(cluster or cluster_spec(), ClusterState(hosts, lost), cert_days={"n1": 300})


def stopped_host(name: str, **changes: object) -> HostState:
    """Return a stopped member of ours with its data. `changes` replace fields of the host."""
    marker = Marker("demo", cluster_id=0xC1, member_id=IDS[name], name=name)
    stopped = HostState(name, installed=UNIT_CONFIG, marker=marker, data=Data.MEMBER)
    return replace(stopped, **changes)  # type: ignore[arg-type]


HANGING_HOST = replace(stopped_host("n3"), unit=RUNNING, endpoint_error="context deadline exceeded")


def inventory_of(*names: str) -> ClusterSpec:
    """Like `cluster_spec`, but the host of n4 has the node's name."""
    nodes = {node.name: node for node in cluster_spec().nodes} | {
        "n4": NodeSpec("n4", "n4", address="10.0.0.14")
    }
    return replace(cluster_spec(), nodes=tuple(nodes[name] for name in names))


def hosts_without(*names: str, **extra: HostState) -> dict[str, HostState]:
    """Return the healthy hosts, without those in `names` and with those in `extra`."""
    return {name: host for name, host in healthy_hosts().items() if name not in names} | extra
