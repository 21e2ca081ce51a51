"""Any text gives a ClusterSpec or a UsageError, and a valid inventory is read back unchanged."""

from ipaddress import IPv4Address, IPv6Address
from pathlib import Path
from typing import Any

import pytest
import yaml
from hypothesis import example, given
from hypothesis import strategies as st

from etcdctl_remote.desired.etcd import settings, versions
from etcdctl_remote.desired.etcd.owned import OWNED
from etcdctl_remote.desired.inventory import reader
from etcdctl_remote.desired.inventory.model import ClusterSpec
from etcdctl_remote.errors import UsageError


def is_address_of_a_host(address: IPv4Address | IPv6Address) -> bool:
    if address.is_multicast or address.is_link_local or address.is_loopback:
        return False
    if address.version == 6:
        return not address.is_unspecified
    return IPv4Address("1.0.0.0") < address < IPv4Address("224.0.0.0")


PATH = Path("/x/inventory.yaml")
NAMES = st.from_regex(r"[a-z][a-z0-9.-]{0,20}[a-z0-9]", fullmatch=True)
# One or two DNS labels, such as `db-1.lan`.
HOST_NAMES = st.from_regex(
    r"[a-z]([a-z0-9-]{0,9}[a-z0-9])?([.][a-z]([a-z0-9-]{0,9}[a-z0-9])?)?", fullmatch=True
)
ADDRESSES = st.ip_addresses().filter(is_address_of_a_host)
NEWEST_3_6 = versions.newest("3.6")
# etcd's flags that take a whole number, and that an inventory may set.
NUMERIC_SETTINGS = sorted(
    name
    for name in settings.flag_names(NEWEST_3_6)
    if name not in OWNED and settings.flags()[name].kind == "uint" and "experimental" not in name
)
# Real keys and YAML's merge key, so that random YAML gets past the check for unknown keys.
WORDS = """
    cluster version nodes ssh release settings service paths ports user pki address interface host
    advertise names key jump timeout n1 data wal client peer metrics feature-gates Nice <<
"""
KEYS = st.sampled_from(WORDS.split())
SCALARS = (
    st.none() | st.booleans() | st.integers() | st.floats() | st.text(max_size=12) | ADDRESSES.map(str) | KEYS
)
# Any YAML: lists and maps of scalars, nested.
TREES = st.recursive(
    SCALARS,
    lambda inner: (
        st.lists(inner, max_size=4) | st.dictionaries(KEYS | st.text(max_size=8) | SCALARS, inner, max_size=6)
    ),
    max_leaves=25,
)


def parse_or_errors(text: str) -> ClusterSpec | list[str]:
    """Return the cluster, or the lines of the UsageError. Any other exception fails the test."""
    try:
        return reader.parse(text, PATH)
    except UsageError as error:
        return error.message.splitlines()


def is_located_error(outcome: ClusterSpec | list[str]) -> bool:
    """Whether the outcome is an error in which each line begins with the file's path."""
    return (
        isinstance(outcome, list) and bool(outcome) and all(line.startswith(f"{PATH}:") for line in outcome)
    )


def is_cluster(outcome: ClusterSpec | list[str]) -> bool:
    """Whether the outcome is a cluster with at least one node."""
    return isinstance(outcome, ClusterSpec) and bool(outcome.nodes)


@given(st.text(max_size=300))
@example("0.")
def test_random_text_is_refused_with_a_location(text: str) -> None:
    outcome = parse_or_errors(text)
    assert is_located_error(outcome), outcome


@given(TREES)
def test_random_yaml_is_accepted_or_refused_with_a_location(tree: Any) -> None:
    outcome = parse_or_errors(yaml.safe_dump(tree, allow_unicode=True))
    assert is_located_error(outcome) or is_cluster(outcome), outcome


@pytest.mark.long
@given(st.data())
def test_damaged_example_is_accepted_or_refused_with_a_location(data: st.DataObject) -> None:
    tree = yaml.safe_load((Path(__file__).parents[4] / "docs/every-key.yaml").read_text("utf-8"))

    # Go down up to three levels, and replace one value there.
    place = tree
    for _ in range(data.draw(st.integers(0, 3))):
        inner = [value for value in place.values() if isinstance(value, dict)]
        if inner:
            place = data.draw(st.sampled_from(inner))
    place[data.draw(st.sampled_from(sorted(place)))] = data.draw(TREES)

    outcome = parse_or_errors(yaml.safe_dump(tree))
    assert is_located_error(outcome) or is_cluster(outcome), outcome


@st.composite
def inventories(draw: st.DrawFn) -> dict[str, Any]:
    """Build a valid inventory as plain data."""
    names = draw(st.lists(NAMES, min_size=1, max_size=5, unique=True))
    addresses = draw(st.lists(ADDRESSES, min_size=len(names), max_size=len(names), unique=True))
    nodes: dict[str, Any] = {}
    for name, address in zip(names, addresses, strict=True):
        as_map = {"address": str(address), "names": draw(st.lists(HOST_NAMES, max_size=2))}
        nodes[name] = draw(st.sampled_from([str(address), as_map]))
    ports = draw(st.lists(st.integers(1, 65535), min_size=3, max_size=3, unique=True))
    # This range is also valid for the election timeout.
    flags = draw(st.dictionaries(st.sampled_from(NUMERIC_SETTINGS), st.integers(5000, 6000), max_size=4))
    flags.pop("heartbeat-interval", None)  # it must be at most a fifth of the election timeout
    return {
        "cluster": draw(NAMES),
        "version": str(NEWEST_3_6),
        "nodes": nodes,
        "ports": dict(zip(("client", "peer", "metrics"), ports, strict=True)),
        "settings": flags,
        "ssh": {"user": "ops", "timeout": draw(st.integers(1, 600))},
    }


@given(inventories())
def test_valid_inventory_is_parsed_without_loss(inventory: dict[str, Any]) -> None:
    cluster = reader.parse(yaml.safe_dump(inventory), PATH)
    assert cluster.name == inventory["cluster"]
    assert {node.name for node in cluster.nodes} == set(inventory["nodes"])
    for node in cluster.nodes:
        written = inventory["nodes"][node.name]
        address = written if isinstance(written, str) else written["address"]
        assert node.address == node.host == address
        assert node.names == (() if isinstance(written, str) else tuple(written["names"]))
        assert all(node.settings[flag] == str(value) for flag, value in inventory["settings"].items())
    assert (cluster.ports.client, cluster.ports.peer, cluster.ports.metrics) == tuple(
        inventory["ports"].values()
    )


@given(inventories(), st.randoms(use_true_random=False))
def test_node_order_does_not_affect_the_cluster(inventory: dict[str, Any], random: Any) -> None:
    original = reader.parse(yaml.safe_dump(inventory, sort_keys=False), PATH)
    items = list(inventory["nodes"].items())
    random.shuffle(items)
    shuffled = reader.parse(yaml.safe_dump(inventory | {"nodes": dict(items)}, sort_keys=False), PATH)
    assert original.initial_cluster == shuffled.initial_cluster
    assert {node.name: node for node in original.nodes} == {node.name: node for node in shuffled.nodes}
