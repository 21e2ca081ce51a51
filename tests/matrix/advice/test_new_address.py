"""Members advertise DNS names, and a host gets a new address: the advice brings its member back."""

from __future__ import annotations

import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest

from etcdctl_remote.lab.hosts import execute
from etcdctl_remote.lab.model import Lab, LabNode, each
from tests.cluster import drive, follow_advice
from tests.waiting import until

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]

HAS = "ip -o -4 addr show dev eth0 | while read -r _ _ _ address _; do echo $address; break; done; ip route show default"
GIVE = 'ip -4 addr flush dev eth0; ip addr add "$1" dev eth0; shift; [ $# = 0 ] || ip route replace "$@"'
RESOLVE = '{ cat /run/hosts.before; echo "$1"; } >/etc/hosts'


@pytest.fixture
def named(lab3: Lab) -> Iterator[Lab]:
    """A cluster whose members advertise names, n1 with capitals. The hosts get their addresses back at the end."""
    had = {node.name: execute(node, HAS).split() for node in lab3.nodes}
    each(lab3.nodes, lambda node: execute(node, "cp /etc/hosts /run/hosts.before"))
    text = lab3.inventory.read_text("utf-8")
    lab3.inventory.write_text(text.replace("ssh: {", "ssh: {host_keys: accept-new, "), "utf-8")
    publish(lab3, {})
    drive.deploy(lab3)
    drive.put(lab3.node("n1"), "precious", "kept")
    yield lab3
    for node in lab3.nodes:
        execute(node, f"cat /run/hosts.before >/etc/hosts; {GIVE}", *had[node.name])


def name_of(node: LabNode) -> str:
    return "N1.Etcd.test" if node.name == "n1" else f"{node.name}.etcd.test"


def publish(lab: Lab, new: dict[str, str]) -> None:
    """Write the addresses into every host's resolver, and into the inventory."""
    at = {node: new.get(node.name, node.address) for node in lab.nodes}
    lines = "\n".join(f"{address} {name_of(node).lower()}" for node, address in at.items())
    for node, address in at.items():
        execute(node, RESOLVE, lines)
        drive.edit_node(lab, node.name, f"{{address: {address}, advertise: {name_of(node)}}}")


def renumber(lab: Lab, *names: str, then: str = "true") -> dict[str, str]:
    """Give hosts another address instead of theirs, and return the new addresses."""
    new = {name: f"{lab.node(name).address.rpartition('.')[0]}.12{name[1]}" for name in names}
    for name, address in new.items():
        execute(lab.node(name), f"{GIVE}; {then}", f"{address}/24")
    publish(lab, new)
    return new


def assert_well(lab: Lab) -> None:
    assert {drive.get(node, "precious") for node in lab.nodes} == {"kept"}
    assert "every member already has the address" in str(drive.document(lab, "readdress", "-y"))


REBOOTED = "systemctl kill -s KILL etcd; systemctl restart --no-block etcd"


@pytest.mark.parametrize("first", ["status", "start", "readdress"])
def test_a_member_that_cannot_bind_its_old_address_comes_back(named: Lab, first: str) -> None:
    before = drive.pids(named)
    renumber(named, "n2", then=REBOOTED)
    # Until the new start has failed, the journal shows only the kill.
    until(
        lambda: "cannot assign" in execute(named.node("n2"), "journalctl -u etcd -n 20"), "the failed start"
    )
    if first == "readdress":
        assert "move n2 to n2.etcd.test" in drive.must(named, "readdress", "-y").err
    else:
        follow_advice.follow(named, *(() if first == "status" else (first,)))
    assert {name for name, pid in drive.pids(named).items() if pid != before[name]} == {"n2"}
    assert_well(named)


def test_a_member_that_still_runs_at_its_old_address_is_restarted(named: Lab) -> None:
    """The address changed under the process. While the inventory has the old one, `readdress` says so."""
    two = named.node("n2")
    new = renumber(named, "n2")
    drive.edit_node(named, "n2", f"{{host: {new['n2']}, address: {two.address}, advertise: {name_of(two)}}}")
    drive.fails(named, 4, f"n2: does not have the address {two.address}", task="readdress")
    publish(named, new)
    assert follow_advice.follow(named) == ["readdress"]
    drive.must(named, "check")  # the connections from the old address are still listed
    assert_well(named)


@pytest.mark.parametrize("first", ["status", "readdress"])
def test_all_members_keep_their_ids_at_new_addresses(named: Lab, first: str) -> None:
    """The member list has DNS names, so it is still right, and nothing is rebuilt."""
    ids = {row["id"] for row in drive.document(named, "members")["members"]}
    renumber(named, "n1", "n2", "n3", then=REBOOTED)
    follow_advice.follow(named, *(() if first == "status" else (first,)))
    assert {row["id"] for row in drive.document(named, "members")["members"]} == ids
    assert_well(named)


def test_node_with_only_a_dns_name_follows_its_new_address(
    named: Lab, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The inventory does not change. This computer resolves the name by its OpenSSH configuration."""
    two = named.node("n2")
    config = tmp_path / "config"
    (tmp_path / "ssh").write_text(f'#!/bin/sh\nexec {shutil.which("ssh")} -F {config} "$@"\n')
    (tmp_path / "ssh").chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=":")
    new = renumber(named, "n2", then=REBOOTED)
    config.write_text(f"Host {name_of(two)}\n  HostName {new['n2']}\n")
    drive.edit_node(named, "n2", name_of(two))
    before = named.inventory.read_text("utf-8")
    assert follow_advice.follow(named, "readdress") == []
    assert named.inventory.read_text("utf-8") == before
    assert_well(named)


def test_a_name_in_another_case_is_the_same_member(named: Lab) -> None:
    assert_well(named)
    text = named.inventory.read_text("utf-8")
    named.inventory.write_text(text.replace("N1.Etcd", "n1.etcd").replace("n2.etcd", "N2.ETCD"), "utf-8")
    assert_well(named)
    assert set(follow_advice.follow(named)) <= {"deploy"}
    drive.must(named, "replace-node", "--name", "n3", "-y", "--confirm", named.name)
    drive.must(named, "replace-node", "--name", "n2", "-y", "--confirm", named.name)
    assert set(follow_advice.follow(named)) <= {"deploy"}
    assert not [row for row in drive.document(named, "members")["members"] if row["fix"]]
    assert_well(named)
