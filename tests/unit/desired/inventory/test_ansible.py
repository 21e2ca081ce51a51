"""An Ansible inventory is recognised, and the error advises an `init` command that converts it.

Users may pass Ansible's inventory with `-i` by mistake. The error then advises complete commands, in backticks, which
create one of our inventories from the same hosts. `run` runs the real program.
"""

import shlex
from pathlib import Path

import pytest

from etcdctl_remote.desired.inventory import reader
from etcdctl_remote.desired.inventory.model import ClusterSpec
from etcdctl_remote.errors import UsageError
from tests import exit_codes
from tests.unit.program import run

KUBESPRAY_INI = """\
; the bastion has no etcd
[all]
node1 ansible_host=203.0.113.1 ip=10.0.0.1 etcd_member_name=etcd1  # first
node2 ansible_ssh_host=10.0.0.2 ansible_port=2222 ansible_password="not shown"
bastion ansible_host=203.0.113.9

[control]
node1
node2

[etcd:children]
control

[all:vars]
ansible_user = ops
ansible_ssh_private_key_file="~/my keys/id"
"""
KUBESPRAY_YAML = """\
all:
  vars: {ansible_user: root, ansible_ssh_private_key_file: ~/my keys/id}
  hosts:
    node1: {ansible_host: 203.0.113.1, ip: 10.0.0.1, etcd_member_name: etcd1}
    node2: {ansible_host: 10.0.0.2, ansible_port: 2222, ansible_password: not shown}
    bastion: {ansible_host: 203.0.113.9}
  children:
    etcd:
      vars: {ansible_user: ops}
      hosts:
        node1:
        node2:
"""


@pytest.fixture(autouse=True)
def in_a_folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("HOME", "/home/me")


def convert_inventory(text: str, name: str = "hosts") -> ClusterSpec:
    """Run the `init` command that the error about this file advises, and read the inventory that it writes."""
    Path(name).write_text(text)
    with pytest.raises(UsageError, match="is an Ansible inventory") as caught:
        reader.load(Path(name))
    assert "not shown" not in caught.value.hint  # the password in the samples above
    words = shlex.split(caught.value.hint.split("`")[3])  # the second command in backticks
    process = run(*words, folder=Path.cwd())
    assert process.returncode == 0, process.stderr
    assert Path(name).read_text() == text
    return reader.load(Path(words[-1]))  # the command ends with the new inventory's path


@pytest.mark.parametrize(("text", "name"), [(KUBESPRAY_INI, "hosts.ini"), (KUBESPRAY_YAML, "inventory.yaml")])
def test_the_etcd_group_is_converted_with_its_logins(text: str, name: str) -> None:
    nodes = convert_inventory(text, name).nodes
    assert [(node.name, node.address, node.host, node.ssh.port) for node in nodes] == [
        ("etcd1", "10.0.0.1", "203.0.113.1", None),
        ("node2", "10.0.0.2", "10.0.0.2", 2222),
    ]
    assert {(node.ssh.user, node.ssh.key) for node in nodes} == {("ops", Path("/home/me/my keys/id"))}


@pytest.mark.parametrize(
    # `nodes` maps each node's name to its advertised address.
    ("text", "nodes"),
    [
        pytest.param(
            "[etcd]\ne[09:10].lan\n[web]\nw1\n",
            {"e09.lan": "e09.lan", "e10.lan": "e10.lan"},
            id="a range of names",
        ),
        pytest.param(
            "[etcd_cluster]\n10.0.0.7\nfd00::8\n[db]\n10.0.0.9\n",
            {"n1": "10.0.0.7", "n2": "fd00::8"},
            id="addresses instead of names",
        ),
        pytest.param(
            "10.0.0.7\n10.0.0.8:2222 ansible_user=me\n", {"n1": "10.0.0.7", "n2": "10.0.0.8"}, id="no groups"
        ),
        pytest.param(
            "db:\n  hosts:\n    db-[a:b]:\n", {"db-a": "db-a", "db-b": "db-b"}, id="a range in YAML"
        ),
        pytest.param(
            "[nodes]\na ansible_host='{{ x }}'\n[nodes:children]\nnodes\n",
            {"a": "a"},
            id="a template and a group that contains itself",
        ),
        pytest.param(
            "[etcd]\na ansible_host=127.0.0.1\nb ansible_host=127.0.0.1\n",
            {"n1": "10.0.0.11"},
            id="unusable hosts give an example",
        ),
    ],
)
def test_hosts_are_found_in_any_layout(text: str, nodes: dict[str, str]) -> None:
    assert {node.name: node.advertised for node in convert_inventory(text).nodes} == nodes


@pytest.mark.parametrize(
    "text", ["[Unit]\nDescription=etcd\n", "hello\n", "nodes:\n  n1: 10.0.0.1\n", "[a]\n"]
)
def test_other_files_are_not_called_ansible(text: str) -> None:
    with pytest.raises(UsageError) as caught:
        reader.parse(text, Path("file"))
    assert "Ansible" not in caught.value.message


@pytest.mark.parametrize(
    ("typed", "printed"),
    [
        ("attach", "attach --cluster etcd"),
        ("attach --cluster k8s --host node1", "attach --cluster k8s"),
        ("adopt", "adopt --cluster etcd"),
        ("status", "attach --cluster etcd"),
    ],
)
def test_advised_command_depends_on_the_typed_task(typed: str, printed: str) -> None:
    Path("hosts.yaml").write_text(KUBESPRAY_YAML)
    process = run(*typed.split(), "-i", "hosts.yaml", folder=Path.cwd())
    login = "--user ops --key '~/my keys/id'"
    hosts = "--host 203.0.113.1 --host 10.0.0.2:2222"
    assert process.returncode == exit_codes.USAGE
    # The first command in backticks.
    assert process.stderr.split("`")[1] == f"{printed} {login} {hosts} --inventory inventory.yaml"


def test_error_of_init_advises_only_init() -> None:
    Path("hosts.ini").write_text(KUBESPRAY_INI)
    _, command, _ = run("init", "-i", "hosts.ini", folder=Path.cwd()).stderr.split("`")
    assert command.startswith("init --cluster etcd --node etcd1=10.0.0.1")
