"""`init` writes a valid inventory and a JSON schema, and the example inventory shows every key.

The *example* is docs/every-key.yaml. It shows alternative keys as comments.
"""

import re
from pathlib import Path
from typing import Any

import pytest
import yaml

from etcdctl_remote.desired.inventory import init, reader, schema
from etcdctl_remote.errors import UsageError

ROOT = Path(__file__).parents[4]
EXAMPLE = ROOT / "docs/every-key.yaml"


def test_the_example_loads() -> None:
    assert reader.parse(EXAMPLE.read_text("utf-8"), EXAMPLE).warnings == ()


def test_init_without_flags_writes_the_short_inventory_of_the_checkout() -> None:
    text = (ROOT / "inventory.yaml").read_text("utf-8")
    assert init.new_inventory("", []) == text
    assert len(text.splitlines()) <= 12
    assert reader.parse(text, Path("inventory.yaml")).warnings == ()


def test_init_without_nodes_puts_the_other_flags_into_the_example() -> None:
    text = init.new_inventory("staging", [], "3.5.37", init.SshFlags(user="admin"))
    cluster = reader.parse(text, Path("inventory.yaml"))
    assert (cluster.name, str(cluster.version)) == ("staging", "3.5.37")
    assert [(node.address, node.ssh.user) for node in cluster.nodes] == [
        (f"192.0.2.{number}", "admin") for number in (101, 102, 103)
    ]


def _example_with_alternatives() -> str:
    """Return the example with its commented-out alternatives enabled: `#  key:` becomes `  key:`."""
    return re.sub(r"^#( +[a-z_]+:)", r"\1", EXAMPLE.read_text("utf-8"), flags=re.M)


@pytest.mark.parametrize(
    # Some alternatives exclude each other. Each pattern matches the keys to remove, so that one alternative stays.
    "without",
    [
        # A CA key of our own stays.
        r"^ +(shared|at|recipients|identity|external|trust|peer_trust|folder|command|peer_command):.*\n",
        # An external CA that signs by a command stays.
        r"^ +(ca_key|protect|shared|at|recipients|identity|passphrase|folder):.*\n",
        # An external CA that signs through a folder stays.
        r"^ +(ca_key|protect|shared|at|recipients|identity|passphrase|command|peer_command):.*\n",
    ],
)
def test_commented_alternatives_of_the_example_load(without: str) -> None:
    # The keys for age are always removed, so the CA key is protected by a passphrase instead.
    example = _example_with_alternatives().replace("protect: age", "protect: passphrase")
    text = re.sub(without, "", example, flags=re.M)
    assert reader.parse(text, EXAMPLE).warnings == ()


def _schema_keys(model: Any, where: str = "") -> list[str]:
    """List the keys of a pydantic model as dotted paths, such as `ssh.user`."""
    keys = []
    for name, field in model.model_fields.items():
        keys.append(f"{where}{field.alias or name}")
        inner = reader._submodel(field.annotation)
        if inner:
            keys += _schema_keys(inner, f"{where}{name}.")
    return keys


def _keys_in(tree: Any, where: str = "") -> set[str]:
    """Return the keys of parsed YAML as dotted paths."""
    if not isinstance(tree, dict):
        return set()
    keys = set()
    for key, value in tree.items():
        keys |= {f"{where}{key}"} | _keys_in(value, f"{where}{key}.")
    return keys


def test_the_example_shows_every_key() -> None:
    tree = yaml.safe_load(_example_with_alternatives())
    # The schema's paths lack the names of nodes, clients and hosts: `nodes.n1.host` counts as `nodes.host`.
    written = _keys_in(tree).union(*(_keys_in(node, "nodes.") for node in tree["nodes"].values()))
    client = tree["clients"]["pg"]
    written |= _keys_in(client, "clients.") | _keys_in(client["hosts"]["db1"], "clients.hosts.")

    # The nested `ssh` sections repeat the one at the top, so the example need not show their keys.
    keys = {
        key
        for key in _schema_keys(schema.Inventory)
        if not key.startswith(("nodes.ssh.", "clients.hosts.ssh."))
    }
    # The keys of an attached cluster exclude most other keys, so its guide shows them instead of the example.
    guide = (ROOT / "docs/attached.md").read_text("utf-8")
    attached = yaml.safe_load(guide.split("```yaml")[1].partition("```")[0])  # its first YAML block
    written |= _keys_in(attached) | _keys_in(attached["attach"]["members"]["n1"], "attach.members.")

    assert len(keys) > 35
    assert keys - written == set()


def test_init_writes_what_parse_reads() -> None:
    # Without quotes, YAML would read the names `2` and `on` as a number and a boolean.
    text = init.new_inventory(
        "demo", ["n1=10.0.0.11", "2=10.0.0.12", "on=fd00::3"], login=init.SshFlags(user="ops")
    )
    cluster = reader.parse(text, Path("inventory.yaml"))
    assert [(node.name, node.address) for node in cluster.nodes] == [
        ("n1", "10.0.0.11"),
        ("2", "10.0.0.12"),
        ("on", "fd00::3"),
    ]
    assert cluster.nodes[0].ssh.user == "ops"
    assert cluster.warnings == ()
    assert "n1: 10.0.0.11" in text


def test_init_takes_a_release() -> None:
    text = init.new_inventory("demo", ["n1=10.0.0.11"], version="v3.5.33")
    assert str(reader.parse(text, Path("inventory.yaml")).version) == "3.5.33"


def test_init_lists_every_mistake() -> None:
    with pytest.raises(UsageError) as caught:
        init.new_inventory("de mo", ["n1", "n2=host:22", "N3=10.0.0.1", "n3=10.0.0.1"], version="3.9.0")
    assert caught.value.message.splitlines() == [
        "--version: etcd 3.9 is not known; expected one of 3.4.45, 3.5.37, 3.6.18, 3.7.5",
        "--node n1: expected NAME=ADDRESS",
        "--node n2=host:22: 'host:22' is not a host name; expected an IP address or a DNS name, without port",
        "--cluster: 'de mo' is not a valid name; expected 1 to 63 letters, digits, `.`, `_` or `-`",
        "--node: name n3 is given twice",
        "--node: address 10.0.0.1 is given twice",
    ]
    assert caught.value.hint == init.EXAMPLE


def test_init_says_that_the_cluster_flag_is_missing() -> None:
    """The user typed no name, so the error must not quote an empty one."""
    with pytest.raises(UsageError) as caught:
        init.new_inventory("", ["n1=10.0.0.11"])
    assert caught.value.message == "--cluster is missing; name the cluster with --cluster NAME"


def test_init_refuses_a_loopback_address_without_advice_for_a_running_cluster() -> None:
    """The inventory's error would advise `readdress` and name a line, but here there is no member or file yet."""
    with pytest.raises(UsageError) as caught:
        init.new_inventory("demo", ["n1=127.0.0.1", "n2=10.0.0.12"])
    assert caught.value.message == (
        "--node n1=127.0.0.1: 127.0.0.1 is a loopback address, so other members cannot connect to it; "
        "expected a routable address"
    )
    # A cluster of one node may use a loopback address.
    assert "n1: 127.0.0.1" in init.new_inventory("demo", ["n1=127.0.0.1"])


def test_the_json_schema_knows_keys_and_flags() -> None:
    json_schema = init.json_schema()
    assert json_schema["$schema"].endswith("draft-07/schema#")
    assert json_schema["additionalProperties"] is False
    assert set(json_schema["properties"]) == set(schema.Inventory.model_fields)

    names = json_schema["properties"]["settings"]["propertyNames"]["enum"]
    assert "heartbeat-interval" in names
    assert "cert-file" not in names  # the inventory may not set this flag

    to = json_schema["$defs"]["Backup"]["properties"]["to"]
    assert [branch["type"] for branch in to["anyOf"]] == ["string", "array"]
    assert to["default"] == ["backups"]

    (member,) = json_schema["properties"]["nodes"]["patternProperties"].values()
    assert {"type": "string"} in member["anyOf"]  # a node may be just an address
