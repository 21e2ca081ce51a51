"""A member is contacted on the ports that it uses, even if the inventory now names others."""

from pathlib import Path

import pytest

from etcdctl_remote.desired.inventory.model import ClusterSpec, NodeSpec, Version
from etcdctl_remote.observed.host.unit_state import UnitState
from etcdctl_remote.observed.member.ports import as_running
from etcdctl_remote.observed.state import HostState

CLUSTER = ClusterSpec(
    "demo", Version(3, 6, 14), (NodeSpec("n1", "h", address="10.1.0.1", advertise="new.example"),), Path("i")
)


@pytest.mark.parametrize(
    ("bound", "dialled", "url"),
    [
        ("10.0.0.1", "10.0.0.1", "https://10.0.0.1:12380"),
        ("10.0.0.1", "old.example", "https://old.example:12380"),
        ("[fd00::1]", "[fd00::1]", "https://[fd00::1]:12380"),
    ],
)
def test_addresses_come_from_the_running_process_or_the_inventory(bound: str, dialled: str, url: str) -> None:
    """The process listens on `bound` and advertises `dialled`. Both differ from the inventory, as the port does."""
    flags = (
        f"--listen-peer-urls=https://{bound}:12380,https://127.0.0.1:2390",
        f"--initial-advertise-peer-urls=https://{dialled}:12380",
    )
    running = as_running(CLUSTER, HostState("n1", unit=UnitState(pid=7, flags=flags)))
    node = running.node("n1")
    assert (running.peer_url(node), node.bind_address) == (url, bound.strip("[]"))
    assert as_running(CLUSTER, HostState("n1")) == CLUSTER  # without a process, the inventory counts
