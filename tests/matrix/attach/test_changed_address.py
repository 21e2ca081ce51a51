"""DHCP gives the only member's host another address. The old one is an extra address, so SSH is not affected.

A test installs the member at the extra address, and then removes that address. The *new* address is the node's usual one.
"""

import re
from contextlib import contextmanager
from dataclasses import replace

import pytest

from etcdctl_remote.features.lab.hosts import execute
from tests import exit_codes
from tests.cluster import adopting, attached, drive, follow_advice, installers, kubelet
from tests.cluster.follow_advice import advice_with
from tests.cluster.installers import INSTALLERS, installed_cluster
from tests.waiting import until

pytestmark = pytest.mark.cluster

VERSION = "3.6.18"
LISTENERS = ("listen-client-urls", "listen-peer-urls")
ADVERTISED = ("advertise-client-urls", "initial-advertise-peer-urls", "initial-cluster")
# Replaces the address $1 with $2 in the unit, and restarts etcd.
EDIT_UNIT = (
    'sed -i "s/$1/$2/g" /etc/systemd/system/etcd.service; systemctl daemon-reload; systemctl restart etcd'
)
# An installation whose settings are flags in the unit.
IN_UNIT = replace(INSTALLERS["ansible-role"], settings={}, clients="https://{address}:2379")


@contextmanager
def old_address_leased(lab):
    """Give the node the old address as an extra one, and yield the lab with its node at that address."""
    (node,) = lab.nodes
    old = f"{node.address.rpartition('.')[0]}.121"
    execute(node, 'ip addr add "$1/24" dev eth0', old)
    try:
        yield replace(lab, nodes=(replace(node, address=old),))
    finally:
        execute(node, 'ip addr del "$1/24" dev eth0 2>/dev/null; :', old)


def end_lease(old_lab):
    """Take the old address away from the host, and return it."""
    (node,) = old_lab.nodes
    execute(node, 'ip addr del "$1/24" dev eth0', node.address)
    return node.address


def type_commands(lab, *advice):
    """Run on the node each `sudo` command that the advice has for it."""
    for command in re.findall("`(sudo [^`]+)` on n1", " ".join(advice)):
        execute(lab.nodes[0], command)


def correct_settings(lab, old, flags, file):
    """Assert that `status` names the flags and the file that have the `old` address, and follow its advice."""
    status = attached.status(lab)
    assert status["state"] != "healthy"
    assert status["advice"][0] == advice_with(status, "new-address", old, file)
    assert tuple(flag for flag in LISTENERS + ADVERTISED if flag in status["findings"][0]["problem"]) == flags
    assert file in attached.run(lab, "health", code=exit_codes.FAILED).out
    type_commands(lab, status["advice"][0])

    def serves_at_new_address():
        (member,) = attached.status(lab)["members"]
        # An unknown endpoint counts as the old one.
        return member["role"] == "leader" and old not in (member["endpoint"] or old)

    until(serves_at_new_address, "the restart", pause=2.0)


def correct_certificate_and_peer_url(lab, old, certificate):
    """Follow the rest of the advice. `certificate` is the path of the server's certificate, or empty without TLS."""
    new = lab.nodes[0].address
    health = attached.run(lab, "health", code=exit_codes.FAILED if certificate else 0)
    assert f"://{new}:2379" in health.out
    # The member list still has the old peer URL.
    assert f"{old}:2380" in health.out + health.err
    status = attached.status(lab)
    if certificate:
        assert list(drive.lines_with(health.out, certificate, new))
        assert status["state"] == "degraded"
        certs = drive.run(lab, "certs").out
        print(certs)
        assert list(drive.lines_with(certs, "server", "wrong names"))
        assert f"{old}:2380" in certs

    type_commands(lab, *status["advice"])
    assert status["advice"][-1] == advice_with(status, "new-address", lab.inventory.name, old, new)
    lab.inventory.write_text(lab.inventory.read_text().replace(old, new))
    attached.await_healthy(lab)
    assert f"{new}:2380" in attached.run(lab, "members").out
    attached.run(lab, "health")


@pytest.mark.parametrize(
    ("installer", "script_after_change", "flags", "certificate"),
    [
        pytest.param(
            INSTALLERS["kubespray"],
            ":",
            LISTENERS + ADVERTISED,
            "/etc/ssl/etcd/ssl/server.pem",
            id="environment-still-running",
        ),
        pytest.param(
            IN_UNIT,
            "systemctl restart etcd; :",
            LISTENERS + ADVERTISED,
            "/etc/etcd/etcd.pem",
            id="unit-crashing",
        ),
        pytest.param(INSTALLERS["percona"], ":", ADVERTISED, "", id="config-listening-everywhere"),
    ],
)
def test_the_advice_moves_a_unit(lab_factory, tmp_path, installer, script_after_change, flags, certificate):
    lab = lab_factory(nodes=1)
    (node,) = lab.nodes
    with (
        old_address_leased(lab) as old_lab,
        installed_cluster(old_lab, replace(installer, version=VERSION), tmp_path),
    ):
        adopting.attach(lab)
        assert attached.status(lab)["advice"] == []
        old = end_lease(old_lab)
        execute(node, script_after_change)
        correct_settings(lab, old, flags, installer.config or "/etc/systemd/system/etcd.service")
        correct_certificate_and_peer_url(lab, old, certificate)
        assert installers.etcdctl(node, installer, "get", "precious").split() == ["precious", "kept"]


def test_the_advice_moves_kubeadms_member_without_an_etcdctl(tmp_path):
    with kubelet.lab(tmp_path) as lab, old_address_leased(lab) as old_lab:
        kubelet.start_stacked(old_lab, VERSION)
        lab.inventory.unlink(missing_ok=True)
        adopting.attach(lab)
        old = end_lease(old_lab)
        correct_settings(lab, old, LISTENERS + ADVERTISED, "/etc/kubernetes/manifests/etcd.yaml")
        correct_certificate_and_peer_url(lab, old, "/etc/kubernetes/pki/etcd/server.crt")


@pytest.mark.parametrize("by_hand", [False, True], ids=["still-running", "unit-edited"])
def test_the_advice_moves_a_managed_member(lab_factory, by_hand):
    lab = lab_factory(nodes=1)
    (node,) = lab.nodes
    with old_address_leased(lab) as old_lab:
        drive.edit_node(lab, "n1", f"{{host: {node.address}, address: {old_lab.nodes[0].address}}}")
        drive.deploy(lab)
        drive.put(node, "precious", "kept")
        old = end_lease(old_lab)

    if by_hand:
        execute(node, EDIT_UNIT, old, node.address)
    else:
        assert old in drive.ends(lab, exit_codes.REFUSED, "readdress").hosts["n1"]
    status = drive.document(lab, "status")
    assert status["state"] != "healthy"
    cause = ("wrong-certificate", "server.crt") if by_hand else ("new-address", old)
    assert status["advice"] == [advice_with(status, *cause, "`nodes.n1`")]

    drive.edit_node(lab, "n1", node.address)
    assert follow_advice.follow(lab) == (["rotate-certs", "readdress"] if by_hand else ["readdress"])
    assert drive.get(node, "precious") == "kept"


def test_a_translated_address_is_no_fault(lab_factory, tmp_path):
    """As behind NAT, the member advertises an address that its host does not have, but that leads to it."""
    lab = lab_factory(nodes=1)
    (node,) = lab.nodes
    rule = 'iptables -t nat "$1" OUTPUT -d "$2" -j DNAT --to-destination "$3"'
    with (
        old_address_leased(lab) as old_lab,
        installed_cluster(old_lab, replace(INSTALLERS["percona"], version=VERSION), tmp_path),
    ):
        outer = end_lease(old_lab)
        execute(node, rule, "-A", outer, node.address)
        try:
            adopting.attach(lab)
            assert attached.status(lab)["advice"] == []
            attached.run(lab, "health")
        finally:
            execute(node, rule, "-D", outer, node.address)
