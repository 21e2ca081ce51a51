"""Members advertise DNS names, and a host gets a new address: the advice brings its member back.

`follow_advice.follow` runs `status` and each advised command until the cluster is healthy, and returns those commands.
"""

import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest

from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import Lab, LabNode, each
from tests import exit_codes
from tests.cluster import drive, follow_advice
from tests.waiting import until

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]

# Prints the host's address with its prefix length, and then its default route. `SET_IP` takes these words as arguments.
SHOW_NETWORK = (
    "ip -o -4 addr show dev eth0 | while read -r _ _ _ address _; do echo $address; break; done; "
    "ip route show default"
)
SET_IP = 'ip -4 addr flush dev eth0; ip addr add "$1" dev eth0; shift; [ $# = 0 ] || ip route replace "$@"'
KILL_AND_RESTART = "systemctl kill -s KILL etcd; systemctl restart --no-block etcd"
# Makes /etc/hosts the original file plus the lines in $1.
WRITE_HOSTS = '{ cat /run/hosts.before; echo "$1"; } >/etc/hosts'


@pytest.fixture
def lab(lab3: Lab) -> Iterator[Lab]:
    """A cluster whose members advertise DNS names, n1's with capitals. The hosts get their addresses back afterwards."""
    original = {node.name: execute(node, SHOW_NETWORK).split() for node in lab3.nodes}
    each(lab3.nodes, lambda node: execute(node, "cp /etc/hosts /run/hosts.before"))
    text = lab3.inventory.read_text("utf-8")
    # SSH does not know the hosts by their new addresses.
    lab3.inventory.write_text(text.replace("ssh: {", "ssh: {host_keys: accept-new, "), "utf-8")
    publish(lab3, new_addresses={})
    drive.deploy(lab3)
    drive.put(lab3.node("n1"), "precious", "kept")
    yield lab3
    for node in lab3.nodes:
        execute(node, f"cat /run/hosts.before >/etc/hosts; {SET_IP}", *original[node.name])


def dns_name(node: LabNode) -> str:
    return "N1.Etcd.test" if node.name == "n1" else f"{node.name}.etcd.test"


def publish(lab: Lab, new_addresses: dict[str, str]) -> None:
    """Write the addresses into every host's resolver, and into the inventory."""
    addresses = {node: new_addresses.get(node.name, node.address) for node in lab.nodes}
    lines = "\n".join(f"{address} {dns_name(node).lower()}" for node, address in addresses.items())
    for node, address in addresses.items():
        execute(node, WRITE_HOSTS, lines)
        drive.edit_node(lab, node.name, f"{{address: {address}, advertise: {dns_name(node)}}}")


def renumber(lab: Lab, *names: str, then: str = "true") -> dict[str, str]:
    """Give these hosts new addresses, run the script `then` on each, and publish and return the new addresses."""
    # n1 gets the last octet 121, n2 gets 122, and so on.
    new_addresses = {name: f"{lab.node(name).address.rpartition('.')[0]}.12{name[1]}" for name in names}
    for name, address in new_addresses.items():
        execute(lab.node(name), f"{SET_IP}; {then}", f"{address}/24")
    publish(lab, new_addresses)
    return new_addresses


def assert_healthy(lab: Lab) -> None:
    """Assert that every member has the key, and that `readdress` has nothing to do."""
    assert {drive.get(node, "precious") for node in lab.nodes} == {"kept"}
    assert drive.document(lab, "readdress", "-y")["stages"] == []


def follow_advice_of(lab: Lab, first_task: str) -> None:
    if first_task == "status":
        follow_advice.follow(lab)  # begins with `status` by default
    else:
        follow_advice.follow(lab, first_task)


@pytest.mark.parametrize("first_task", ["status", "start", "readdress"])
def test_a_member_that_cannot_bind_its_old_address_comes_back(lab: Lab, first_task: str) -> None:
    before = drive.pids(lab)
    renumber(lab, "n2", then=KILL_AND_RESTART)
    # Until the new start has failed, the journal shows only the kill.
    until(lambda: "cannot assign" in execute(lab.node("n2"), "journalctl -u etcd -n 20"), "the failed start")
    if first_task == "readdress":
        drive.must(lab, "readdress", "-y")
    else:
        follow_advice_of(lab, first_task)
    assert {name for name, pid in drive.pids(lab).items() if pid != before[name]} == {"n2"}
    assert_healthy(lab)


def test_a_member_that_still_runs_at_its_old_address_is_restarted(lab: Lab) -> None:
    """The host's address changed while etcd ran. `readdress` refuses as long as the inventory has the old address."""
    n2 = lab.node("n2")
    new_addresses = renumber(lab, "n2")
    drive.edit_node(
        lab, "n2", f"{{host: {new_addresses['n2']}, address: {n2.address}, advertise: {dns_name(n2)}}}"
    )
    assert n2.address in drive.ends(lab, exit_codes.REFUSED, "readdress").hosts["n2"]
    publish(lab, new_addresses)
    assert follow_advice.follow(lab) == ["readdress"]
    drive.must(lab, "check")  # passes, although the hosts still list connections from the old address
    assert_healthy(lab)


@pytest.mark.parametrize("first_task", ["status", "readdress"])
def test_all_members_keep_their_ids_at_new_addresses(lab: Lab, first_task: str) -> None:
    """The member list has DNS names, so it is still right, and nothing is rebuilt."""
    ids = {row["id"] for row in drive.document(lab, "members")["members"]}
    renumber(lab, "n1", "n2", "n3", then=KILL_AND_RESTART)
    follow_advice_of(lab, first_task)
    assert {row["id"] for row in drive.document(lab, "members")["members"]} == ids
    assert_healthy(lab)


def test_node_with_only_a_dns_name_follows_its_new_address(
    lab: Lab, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The inventory does not change. This computer resolves the name by its OpenSSH configuration."""
    n2 = lab.node("n2")
    config = tmp_path / "config"
    (tmp_path / "ssh").write_text(f'#!/bin/sh\nexec {shutil.which("ssh")} -F {config} "$@"\n')
    (tmp_path / "ssh").chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=":")
    new_addresses = renumber(lab, "n2", then=KILL_AND_RESTART)
    config.write_text(f"Host {dns_name(n2)}\n  HostName {new_addresses['n2']}\n")
    drive.edit_node(lab, "n2", dns_name(n2))
    before = lab.inventory.read_text("utf-8")
    assert follow_advice.follow(lab, "readdress") == []
    assert lab.inventory.read_text("utf-8") == before
    assert_healthy(lab)


def test_a_name_in_another_case_is_the_same_member(lab: Lab) -> None:
    assert_healthy(lab)
    text = lab.inventory.read_text("utf-8")
    lab.inventory.write_text(text.replace("N1.Etcd", "n1.etcd").replace("n2.etcd", "N2.ETCD"), "utf-8")
    assert_healthy(lab)
    assert set(follow_advice.follow(lab)) <= {"deploy"}  # at most `deploy` is advised, and no member change
    drive.must(lab, "replace-node", "--name", "n3", "-y", "--confirm", lab.name)
    drive.must(lab, "replace-node", "--name", "n2", "-y", "--confirm", lab.name)
    assert set(follow_advice.follow(lab)) <= {"deploy"}
    assert not [row for row in drive.document(lab, "members")["members"] if row["fix"]]
    assert_healthy(lab)
