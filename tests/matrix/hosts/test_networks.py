"""Unusual addresses, routes, ports and paths, on real nodes."""

from collections.abc import Iterator
from contextlib import contextmanager

import pytest
from cryptography import x509
from cryptography.hazmat.primitives.asymmetric.ec import EllipticCurvePublicKey
from cryptography.hazmat.primitives.asymmetric.rsa import RSAPublicKey

from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import Lab, LabNode, each
from tests import exit_codes
from tests.cluster import drive
from tests.lab.fixture_types import LabFactory
from tests.reporting import NOT_APPLICABLE

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]

ALLOW_ONLY_JUMP = 'iptables -w -A INPUT -p tcp --dport 22 ! -s "$1" -j REJECT'
# NEW_KEYS gives a host other SSH host keys, and OLD_KEYS brings its own back.
NEW_KEYS = """mkdir /root/kept && cp -p /etc/ssh/ssh_host_*_key* /root/kept && rm /etc/ssh/ssh_host_*_key*
ssh-keygen -q -A && systemctl restart ssh"""
OLD_KEYS = "mv -f /root/kept/* /etc/ssh/ && rmdir /root/kept && systemctl restart ssh"


# -- addresses -------------------------------------------------------------------------------


def test_deploy_works_with_ipv6_only(lab_factory: LabFactory) -> None:
    lab = lab_factory(os="debian13")
    for node in lab.nodes:
        if node.address6 is None:
            pytest.skip(f"{NOT_APPLICABLE}: this machine's kernel has no IPv6, so the lab's network has none")
        drive.edit_node(lab, node.name, f'"{node.address6}"')
    _deploy_and_verify(lab)
    health = drive.must(lab, "health").out
    for node in lab.nodes:
        assert f"https://[{node.address6}]:2379" in health
        listening = execute(node, "ss -Hltn 'sport = :2379 or sport = :2380'")
        assert f"[{node.address6}]:2380" in listening
        assert node.address not in listening
        assert node.address not in execute(node, "cat /etc/systemd/system/etcd.service /etc/etcd/etcdctl.env")
    member_list = drive.must(lab, "etcdctl", "-c", "member list").out
    assert all(f"https://[{node.address6}]:2380" in member_list for node in lab.nodes)


def test_certificates_rotate_with_a_second_peer_listener_on_another_port(lab3: Lab) -> None:
    # The word `address` stands for each node's own address.
    drive.edit(lab3, listen='{peer: [address, "127.0.0.1:2390"]}')
    drive.deploy(lab3)
    drive.must(lab3, "rotate-certs", "--force", "-y")
    drive.assert_converged(lab3)


def test_deploy_works_with_an_interface_instead_of_an_address(lab3: Lab) -> None:
    for node in lab3.nodes:
        drive.edit_node(lab3, node.name, f"{{host: {node.address}, interface: wg0}}")
    # No node has the interface yet.
    done = drive.ends(lab3, exit_codes.USAGE, "deploy", "-y")
    assert all("wg0" in done.hosts[node.name] for node in lab3.nodes)
    with _overlay(lab3):
        _deploy_and_verify(lab3)
        health = drive.must(lab3, "health").out
        for last_octet, node in enumerate(lab3.nodes, start=11):  # as `_overlay` numbers them
            assert f"https://192.0.2.{last_octet}:2379" in health
            assert node.address not in execute(node, "ss -Hltn 'sport = :2379 or sport = :2380'")
            alt_names = execute(node, 'openssl x509 -noout -ext subjectAltName -in "$1/peer.crt"', drive.PKI)
            assert f"IP Address:192.0.2.{last_octet}" in alt_names
            assert node.address not in alt_names


@contextmanager
def _overlay(lab: Lab) -> Iterator[None]:
    """Give each node an address on an interface wg0, which the others reach through its first interface."""
    addresses = {node: f"192.0.2.{number}" for number, node in enumerate(lab.nodes, start=11)}
    try:
        for node, address in addresses.items():
            execute(node, 'ip link add wg0 type veth peer name wg0p && ip addr add "$1/32" dev wg0', address)
            execute(node, "ip link set wg0p up && ip link set wg0 up")
            for other, other_address in addresses.items():
                if other != node:
                    execute(
                        node, 'ip route add "$1" via "$2" src "$3"', other_address, other.address, address
                    )
        yield
    finally:
        for node in lab.nodes:
            execute(node, 'for there; do ip route del "$there" 2>/dev/null; done; true', *addresses.values())
            execute(node, "ip link del wg0 2>/dev/null; true")


def test_deploy_works_behind_nat(lab3: Lab) -> None:
    public_addresses = {node: f"198.51.100.{number}" for number, node in enumerate(lab3.nodes, start=11)}
    for node, public in public_addresses.items():
        drive.edit_node(lab3, node.name, f"{{address: {node.address}, advertise: {public}}}")
    with _nat(public_addresses):
        _deploy_and_verify(lab3)
        first, second, _ = lab3.nodes
        member_list = drive.must(lab3, "etcdctl", "-c", "member list").out
        assert all(
            f"https://{public}:{port}" in member_list
            for public in public_addresses.values()
            for port in (2379, 2380)
        )
        # One node reads through another's public address. `_deploy_and_verify` has written this key.
        script = 'etcdctl.sh --endpoints="https://$1:2379" get --print-value-only deployed'
        assert execute(first, script, public_addresses[second]).strip() == "in the end"


def test_deploy_works_when_members_advertise_their_node_names(lab3: Lab) -> None:
    hosts = "\n".join(f"{node.address} {node.name}" for node in lab3.nodes)
    # In /etc/hosts, drop the line of the node's own name ($1), and add the lines of all nodes ($2).
    rewrite_hosts = '(grep -v "[[:space:]]$1$" /etc/hosts; echo "$2") >/run/hosts; cat /run/hosts >/etc/hosts'
    for node in lab3.nodes:
        execute(node, f"cp /etc/hosts /run/hosts.before; {rewrite_hosts}", node.name, hosts)
        drive.edit_node(lab3, node.name, f"{{address: {node.address}, advertise: {node.name}}}")
    _deploy_and_verify(lab3)
    drive.must(lab3, "rotate-certs", "-y")
    drive.assert_converged(lab3)
    each(lab3.nodes, lambda node: execute(node, "cat /run/hosts.before >/etc/hosts"))


@contextmanager
def _nat(public_addresses: dict[LabNode, str]) -> Iterator[None]:
    """Translate a public address to each node's own, on that node; the others route it there."""
    rule = "-d {} -m comment --comment lab-nat -j DNAT --to-destination {}"
    try:
        for node, public in public_addresses.items():
            for chain in ("PREROUTING", "OUTPUT"):
                execute(node, f"iptables -w -t nat -I {chain} {rule.format(public, node.address)}")
            for other in public_addresses:
                if other != node:
                    execute(other, 'ip route add "$1" via "$2"', public, node.address)
        yield
    finally:
        # Delete each rule that has the comment lab-nat.
        undo = "iptables-save -t nat | grep lab-nat | sed 's/^-A/-D/' | while read -r r; do iptables -w -t nat $r; done"
        for node in public_addresses:
            execute(node, undo)
            execute(
                node,
                'for there; do ip route del "$there" 2>/dev/null; done; true',
                *public_addresses.values(),
            )


# -- routes ----------------------------------------------------------------------------------


def test_deploy_works_through_a_jump_host_and_checks_its_host_key(lab_factory: LabFactory) -> None:
    lab = lab_factory(jump=True)
    jump = lab.jump
    assert jump
    each(lab.nodes, lambda node: execute(node, ALLOW_ONLY_JUMP, jump.address))
    execute(jump, NEW_KEYS)
    try:
        values = [jump.address, "ssh-keygen -R"]
        done = drive.ends(lab, exit_codes.UNREACHABLE, "deploy", "-y", codes="host-key", naming=values)
        assert done.err.count("SHA256:") >= 2, str(done)  # the old fingerprint and the new one
        # No node was logged in to: `-g Accepted` finds no line of sshd.
        assert all(
            "ssh" not in execute(node, "journalctl --sync; journalctl -q -u ssh -g Accepted || true")
            for node in lab.nodes
        )
    finally:
        execute(jump, OLD_KEYS)
    _deploy_and_verify(lab)
    drive.must(lab, "health")
    for node in lab.nodes:
        accepted = execute(node, "journalctl --sync; journalctl -q -u ssh -o cat -g 'Accepted publickey'")
        assert accepted
        assert all(f" from {jump.address} " in line for line in accepted.splitlines())


# -- ports, places, keys ---------------------------------------------------------------------


def test_deploy_works_with_custom_ports_paths_user_and_key_type(lab3: Lab) -> None:
    drive.edit(
        lab3,
        ports="{client: 12379, peer: 12380, metrics: 12381}",
        paths="{bin: /usr/local/sbin, config: /etc/kv, data: /srv/kv/data, wal: /mnt/kv/wal}",
        pki="{peer_ca: same, key: ecdsa-p384}",
        user="kvstore",
    )
    _deploy_and_verify(lab3)
    assert drive.must(lab3, "health").out.count(":12379 ") == 3
    for node in lab3.nodes:
        client = drive.served_certificate(node, port=12379)
        peer = drive.served_certificate(node, port=12380)
        assert client.issuer == peer.issuer
        assert _key_type(client) == _key_type(peer) == "secp384r1"
        owners = execute(
            node, "stat -c '%n %a %U' /etc/kv /srv/kv/data /mnt/kv/wal /usr/local/sbin/etcdctl.sh"
        )
        assert owners.splitlines() == [
            "/etc/kv 750 root",
            "/srv/kv/data 700 kvstore",
            "/mnt/kv/wal 700 kvstore",
            "/usr/local/sbin/etcdctl.sh 755 root",
        ]
        assert execute(node, "find / -xdev -path /proc -prune -o -name '*.wal' -print").startswith(
            "/mnt/kv/wal/"
        )
        assert execute(node, "ls -d /etc/etcd /var/lib/etcd /usr/local/bin/etcd* 2>/dev/null; true") == ""
        # The metrics port demands a certificate. `$p` is the certificates' directory, which `_metrics` sets.
        certificate_flags = "-cert $p/etcdctl.crt -key $p/etcdctl.key"
        assert "etcd_server_has_leader 1" in _metrics(node, certificate_flags)
        assert "etcd_server_has_leader" not in _metrics(node, certificate_flags="")
    _unmount_and_remount_wal(lab3, lab3.node("n2"))


def _unmount_and_remount_wal(lab: Lab, node: LabNode) -> None:
    """Assert that etcd does not start and `deploy` refuses while the log's directory is away, but only then."""
    execute(node, "systemctl stop etcd && mv /mnt/kv/wal /mnt/kv/unmounted && systemctl start etcd; true")
    assert execute(node, "systemctl show -P MainPID etcd").strip() == "0"
    with drive.assert_untouched(lab, but="/srv/kv/"):
        assert "/mnt/kv/wal" in drive.ends(lab, exit_codes.REFUSED, "deploy", "-y").hosts["n2"]
    execute(node, "mv /mnt/kv/unmounted /mnt/kv/wal")
    drive.deploy(lab)
    assert drive.get(node, "deployed") == "in the end"


def _metrics(node: LabNode, certificate_flags: str) -> str:
    script = f"""p=/etc/kv/pki/current
    printf 'GET /metrics HTTP/1.0\\r\\n\\r\\n' |
        openssl s_client -quiet -CAfile $p/ca.crt {certificate_flags} -connect "$1:12381" 2>/dev/null; true"""
    return execute(node, script, node.address)


def _key_type(certificate: x509.Certificate) -> str:
    key = certificate.public_key()
    if isinstance(key, EllipticCurvePublicKey):
        return key.curve.name
    assert isinstance(key, RSAPublicKey)
    return f"rsa {key.key_size}"


# -- shared helpers --------------------------------------------------------------------------


def _deploy_and_verify(lab: Lab) -> None:
    """Deploy, and assert that nothing is left to do and that every member reads a new key."""
    drive.deploy(lab)
    drive.assert_converged(lab)
    drive.put(lab.nodes[0], "deployed", "in the end")
    assert [drive.get(node, "deployed") for node in lab.nodes] == ["in the end"] * len(lab.nodes)
