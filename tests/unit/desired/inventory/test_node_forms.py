"""`nodes` as a list, and nodes with only a DNS name: read, checked and edited.

`ip` is another name for `address`. An expected message begins with LINE:COLUMN, and `nodes:` is on line 3.
"""

from pathlib import Path

import pytest

from etcdctl_remote.desired.inventory import editing, reader
from etcdctl_remote.desired.inventory.model import ClusterSpec, Version
from etcdctl_remote.errors import UsageError

HEAD = 'cluster: demo\nversion: "3.6.14"\nnodes:'
# The ways to write one node. `{0}` is its name, and `{1}` its address.
NODE_FORMS = [
    "  - {{name: {0}, ip: {1}}}  # of {0}\n",
    "- name: {0}  # of {0}\n  ip: {1}\n",
    "  -\n    address: {1}\n    name: '{0}'\n",
    "  - {0}: {1}  # of {0}\n",
    "  - {0}:\n      ip: {1}\n",
    "  {0}: {{ip: {1}}}\n",
]


def parse(nodes: str) -> ClusterSpec:
    """Parse an inventory in which this text follows `nodes:`."""
    return reader.parse(HEAD + nodes, Path("inv.yaml"))


def nodes_text(form: str, *numbers: int) -> str:
    """Write the nodes with these numbers in one of the `NODE_FORMS`."""
    return "\n" + "".join(form.format(f"n{n}", f"10.0.0.{n}") for n in numbers)


@pytest.mark.parametrize("form", NODE_FORMS)
def test_each_form_means_the_same_as_the_map(form: str) -> None:
    assert parse(nodes_text(form, 1, 2, 3)) == parse(" {n1: 10.0.0.1, n2: 10.0.0.2, n3: 10.0.0.3}")


@pytest.mark.parametrize("form", NODE_FORMS)
def test_edits_keep_the_form_and_the_comments(form: str, tmp_path: Path) -> None:
    path = tmp_path / "inv.yaml"
    path.write_text(HEAD + nodes_text(form, 1, 2, 3, 4, 5) + "# the end\n")
    for name in ("n1", "n3", "n5"):
        editing.drop_node(path, name)
    editing.set_address(path, "n2", "10.0.0.9")
    editing.set_version(path, Version(3, 7, 1))
    expected = HEAD + nodes_text(form, 2, 4) + "# the end\n"
    assert path.read_text() == expected.replace("10.0.0.2", "10.0.0.9").replace("3.6.14", "3.7.1")

    editing.set_address(path, "n4", "10.0.0.8", names=["10.0.0.4"])
    n4 = reader.load(path).node("n4")
    assert (n4.address, n4.names) == ("10.0.0.8", ("10.0.0.4",))


def test_a_list_in_one_line_is_edited(tmp_path: Path) -> None:
    path = tmp_path / "inv.yaml"
    path.write_text(HEAD + " [{name: a, ip: 10.0.0.1}, {name: 2, host: 10.0.0.2}, {name: c, ip: 10.0.0.3}]\n")
    editing.drop_node(path, "a")
    editing.set_address(path, "2", "10.0.0.9")
    assert (
        path.read_text()
        == HEAD + " [{name: 2, host: 10.0.0.2, address: 10.0.0.9}, {name: c, ip: 10.0.0.3}]\n"
    )


@pytest.mark.parametrize(
    ("nodes", "message"),
    [
        ("\n- 10.0.0.1\n", "4:3: item 1 of `nodes` has no name"),
        ("\n- ip: 10.0.0.1\n", "4:3: item 1 of `nodes` has no name"),
        ("\n- name: a\n", "4:9: node `a` has no address"),
        (
            "\n- {name: a, ip: 10.0.0.1}\n- {name: a, ip: 10.0.0.2}\n",
            "5:3: `a` is given twice, first on line 4",
        ),
        (
            "\n- {name: a, ip: 10.0.0.1}\n- {name: b, ip: 10.0.0.1}\n",
            "5:17: address 10.0.0.1 is already used",
        ),
        ("\n- name: a\n  ip: 10.0.0.256\n", "5:7: '10.0.0.256' is not an IP address"),
        ("\n- name: a\n  ip: 10.0.0.1\n  port: 22\n", "6:3: unknown key `port`; move it under `ssh`"),
        ("\n- {name: a, ip: 10.0.0.1, address: 10.0.0.2}\n", "4:13: both `address` and `ip` are set"),
        (" {a: etcd.example.org, b: ETCD.example.org}", "3:33: address ETCD.example.org is already used"),
        (" []", "3:8: `nodes` is a map; expected at least one"),
    ],
)
def test_mistake_is_reported_once_with_its_line(nodes: str, message: str) -> None:
    with pytest.raises(UsageError) as caught:
        parse(nodes)
    (line,) = caught.value.message.splitlines()
    assert line.startswith(f"inv.yaml:{message}")


# `node` is the entry of n1, with `%s` for its DNS name.
@pytest.mark.parametrize("node", ["%s", "{address: %s}", "{host: %s}", "{advertise: %s}"])
def test_dns_name_is_used_for_ssh_and_the_peer_url(node: str) -> None:
    """The address stays unknown until the host resolves the name."""
    cluster = parse(f" {{n1: {node % 'etcd1.example.org'}}}")
    (parsed,) = cluster.nodes
    assert (parsed.host, parsed.dns_name, parsed.address) == ("etcd1.example.org", "etcd1.example.org", None)
    assert cluster.peer_url(parsed) == "https://etcd1.example.org:2380"


def test_an_edit_never_replaces_a_dns_name_with_its_address(tmp_path: Path) -> None:
    """The member would get another peer URL."""
    path = tmp_path / "inv.yaml"
    path.write_text(HEAD + " {n1: etcd1.example.org}\n")
    editing.set_address(path, "n1", "10.0.0.9", names=["10.0.0.1"])
    assert path.read_text() == HEAD + " {n1: {address: etcd1.example.org, names: [10.0.0.1]}}\n"
