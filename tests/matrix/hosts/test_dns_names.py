"""An inventory as people type it, on real nodes: a list of nodes with only DNS names, and values with units."""

import re
import shutil
from collections.abc import Iterator, Mapping
from pathlib import Path

import pytest

from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import Lab, LabNode
from tests import exit_codes
from tests.cluster import drive

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]

NAMES = {"n1": "etcd1.lab.test", "n2": "Etcd2.Lab.test", "n3": "etcd3.lab.test"}
# Prints the addresses that listen on the peer port.
LISTENING = "ss -Hltn 'sport = :2380'"


@pytest.fixture
def named_lab(lab3: Lab, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Lab]:
    """The lab under DNS names. This computer knows them from its OpenSSH configuration, the nodes from /etc/hosts."""
    blocks = (f"Host {NAMES[node.name]}\n  HostName {node.address}\n" for node in lab3.nodes)
    (tmp_path / "config").write_text("".join(blocks))
    (tmp_path / "ssh").write_text(f'#!/bin/sh\nexec {shutil.which("ssh")} -F {tmp_path}/config "$@"\n')
    (tmp_path / "ssh").chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=":")
    drive.edit(lab3, nodes="".join(f"\n  - {{name: {name}, ip: {dns}}}" for name, dns in NAMES.items()))
    for node in lab3.nodes:
        execute(node, "cp /etc/hosts /run/hosts.before; cp /etc/resolv.conf /run/resolv.before")
        execute(node, "echo nameserver 127.0.0.1 >/etc/resolv.conf")  # no query leaves the node
        _set_resolver(lab3, node, overrides={})
    yield lab3
    for node in lab3.nodes:
        execute(node, "cat /run/hosts.before >/etc/hosts; cat /run/resolv.before >/etc/resolv.conf")


def _set_resolver(lab: Lab, host: LabNode, overrides: Mapping[str, list[str]]) -> None:
    """Make a host resolve each node's name to the node's address, or to the addresses given."""
    # `overrides` maps a node to its addresses. With an empty list, its name does not resolve.
    resolved = {node.name: [node.address] for node in lab.nodes} | dict(overrides)
    lines = "".join(
        f"{address} {NAMES[name]}\n" for name, addresses in resolved.items() for address in addresses
    )
    execute(host, '(cat /run/hosts.before; echo "$1") >/etc/hosts', lines)


def test_nodes_with_only_a_name_are_deployed_and_survive_outages(named_lab: Lab) -> None:
    """Debian maps a host's own name to 127.0.1.1 in /etc/hosts. n1 has only that line, and n3 also its real address."""
    n1, n2, n3 = named_lab.nodes
    _set_resolver(named_lab, n1, {"n1": ["127.0.1.1"]})
    _set_resolver(named_lab, n3, {"n3": [n3.address, "127.0.1.1"]})
    drive.edit(
        named_lab, settings="{quota-backend-bytes: 8GiB, heartbeat-interval: 250ms, election-timeout: 2.5s}"
    )
    drive.deploy(named_lab)
    drive.must(named_lab, "status")
    member_list = drive.must(named_lab, "etcdctl", "-c", "member list").out
    for node in named_lab.nodes:
        assert f"https://{NAMES[node.name]}:2380" in member_list
        assert f"{node.address}:2380" in execute(node, LISTENING)
        alt_names = execute(node, 'openssl x509 -noout -ext subjectAltName -in "$1/server.crt"', drive.PKI)
        assert f"DNS:{NAMES[node.name].lower()}" in alt_names
    drive.assert_converged(named_lab)

    # The same values without units are no change.
    drive.edit(
        named_lab,
        settings="{quota-backend-bytes: 8589934592, heartbeat-interval: 250, election-timeout: 2500}",
    )
    drive.assert_converged(named_lab)

    # n2 no longer resolves its own name.
    _set_resolver(named_lab, n2, {"n2": []})
    warnings = drive.must(named_lab, "status").err
    assert all(value in warnings for value in (NAMES["n2"], n2.address)), warnings
    _set_resolver(named_lab, n2, overrides={})

    # n3 is down, and is removed.
    execute(n3, "systemctl stop ssh.socket ssh etcd; true")
    try:
        for task in ("status", "check", "certs.list"):
            done = drive.run(named_lab, task)
            assert "n3" in done.out + done.err, str(done)
            assert "Traceback" not in done.err, str(done)
        drive.must(named_lab, "remove-node", "--name", "n3", "-y", "--confirm", named_lab.name)
    finally:
        execute(n3, "systemctl start ssh")
    assert re.findall(r"name: (\w+)", named_lab.inventory.read_text()) == ["n1", "n2"]
    drive.assert_converged(named_lab)


def test_a_name_that_gives_no_address_of_its_host_is_refused_before_a_change(named_lab: Lab) -> None:
    n1, n2, _ = named_lab.nodes
    _set_resolver(named_lab, n1, {"n1": []})
    # n1 cannot resolve its own name, and n2's resolves to an address that n2 does not have.
    _set_resolver(named_lab, n2, {"n2": ["192.0.2.9"]})
    with drive.assert_untouched(named_lab):
        done = drive.ends(named_lab, exit_codes.USAGE, "deploy", "-y")
    assert NAMES["n1"] in done.hosts["n1"]
    assert "192.0.2.9" in done.hosts["n2"]
    # The refusal offers an entry for the inventory that would work.
    assert f"{{address: {n2.address}, advertise: {NAMES['n2']}" in done.err


def test_names_that_no_longer_resolve_are_blamed_and_no_firewall(named_lab: Lab) -> None:
    def assert_blames_names(*task: str) -> None:
        done = drive.run(named_lab, *task, "-o", "json")
        assert "/etc/hosts" in done.out + done.err, done
        assert done.codes.isdisjoint({"client-port-closed", "no-cause-found"}), done
        assert "iptables" not in done.out, done

    drive.deploy(named_lab)
    _set_resolver(named_lab, named_lab.node("n1"), {"n3": ["127.0.1.1"]})
    assert_blames_names("status")
    for node in named_lab.nodes:
        _set_resolver(named_lab, node, {name: [] for name in NAMES})
    for task in (["status"], ["check"], ["restart", "-y"]):
        assert_blames_names(*task)
    execute(named_lab.node("n2"), "systemctl restart --no-block etcd")
    assert_blames_names("status")
    for node in named_lab.nodes:  # the name server now times out instead of refusing
        execute(node, "iptables -A INPUT -p udp --dport 53 -j DROP")
    assert_blames_names("status")
