"""What a valid inventory means: its defaults, its overrides and its warnings."""

from datetime import timedelta
from pathlib import Path

import pytest

from etcdctl_remote.desired.inventory import reader
from etcdctl_remote.desired.inventory.model import BackupSpec, ClusterSpec, KeepSpec, Version
from tests.unit.desired.inventory.inventory_texts import HEAD, NODES, with_required_keys


def parse(text: str) -> ClusterSpec:
    return reader.parse(text, Path("/somewhere/inventory.yaml"))


def test_minimal_inventory_loads_without_warnings() -> None:
    cluster = parse(HEAD + "ssh: {user: ops}\n" + NODES)
    assert cluster.version == Version(3, 6, 18)
    assert [(node.name, node.address, node.host, node.ssh.user) for node in cluster.nodes] == [
        ("n1", "10.0.0.1", "10.0.0.1", "ops"),
        ("n2", "10.0.0.2", "10.0.0.2", "ops"),
        ("n3", "10.0.0.3", "10.0.0.3", "ops"),
    ]
    assert cluster.warnings == ()
    assert cluster.source == Path("/somewhere/inventory.yaml")


def test_ssh_of_a_node_wins_key_by_key() -> None:
    cluster = parse(
        HEAD
        + "ssh: {user: ops, port: 22, jump: [a, b], timeout: 3}\n"
        + "nodes: {n1: {address: 10.0.0.1, ssh: {port: 2222, jump: []}}}\n"
    )
    ssh = cluster.nodes[0].ssh
    assert (ssh.user, ssh.port, ssh.jump, ssh.timeout) == ("ops", 2222, (), 3.0)


@pytest.mark.parametrize(
    ("written", "hops"),
    [("bastion", ("bastion",)), ("[a, ops@b:22]", ("a", "ops@b:22")), ("'a,b'", ("a", "b")), ("none", ())],
)
def test_jump_is_a_hop_or_a_list(written: str, hops: tuple[str, ...]) -> None:
    assert parse(HEAD + f"ssh: {{jump: {written}}}\n" + NODES).nodes[0].ssh.jump == hops


def test_local_paths_are_relative_to_the_inventory(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("HOME", "/home/me")
    cluster = parse(
        HEAD
        + "ssh: {key: ~/.ssh/id, known_hosts: state/known_hosts}\n"
        + "release: {archive: 'releases/etcd-v{version}-linux-{arch}.tar.gz'}\n"
        + NODES
    )
    assert cluster.nodes[0].ssh.key == Path("/home/me/.ssh/id")
    assert cluster.nodes[0].ssh.known_hosts == Path("/somewhere/state/known_hosts")
    assert cluster.release.archive == "/somewhere/releases/etcd-v{version}-linux-{arch}.tar.gz"


def test_ipv6_is_normalised() -> None:
    cluster = parse(HEAD + 'nodes: {n1: "FD00:0::0001"}\n')
    assert cluster.nodes[0].address == "fd00::1"
    assert cluster.peer_url(cluster.nodes[0]) == "https://[fd00::1]:2380"


def test_node_with_an_interface_has_no_address_yet() -> None:
    node = parse(HEAD + "nodes: {n1: {interface: wg0, host: n1.example}}\n").nodes[0]
    assert (node.address, node.interface, node.host) == (None, "wg0", "n1.example")


def test_nat_may_repeat_private_addresses() -> None:
    """Two sites may bind the same private address, as long as their advertised addresses differ."""
    cluster = parse(
        HEAD
        + "nodes:\n  n1: {address: 10.0.0.1, advertise: 203.0.113.1, host: a}\n"
        + "  n2: {address: 10.0.0.1, advertise: n2.example.org, host: b}\n"
        + "  n3: {address: 10.0.0.1, advertise: 203.0.113.3, host: c}\n"
    )
    assert [node.advertised for node in cluster.nodes] == ["203.0.113.1", "n2.example.org", "203.0.113.3"]


def test_node_settings_override_cluster_settings_and_defaults() -> None:
    cluster = parse(
        HEAD
        + "settings: {log-level: debug, snapshot-count: 5000, pre-vote: null,"
        + " feature-gates: {SetMemberLocalAddr: true}}\n"
        + "nodes: {n1: {address: 10.0.0.1, settings: {log-level: info,"
        + " feature-gates: CompactHashCheck=false}}}\n"
    )
    settings = cluster.nodes[0].settings
    assert settings["log-level"] == "info"
    assert settings["snapshot-count"] == "5000"
    assert "pre-vote" not in settings
    # The gates are merged one by one: the first is the node's, the second our default, and the third the cluster's.
    assert (
        settings["feature-gates"] == "CompactHashCheck=false,InitialCorruptCheck=true,SetMemberLocalAddr=true"
    )


def test_service_options_are_merged() -> None:
    cluster = parse(HEAD + "service: {Nice: null, LimitNOFILE: 9, Environment: [A=1, B=2]}\n" + NODES)
    assert "Nice" not in cluster.service
    assert cluster.service["LimitNOFILE"] == ("9",)
    assert cluster.service["Environment"] == ("A=1", "B=2")
    assert cluster.service["UMask"] == ("0077",)  # one of our defaults


def test_backup_destinations_default_to_a_folder_beside_the_inventory() -> None:
    assert parse(HEAD + NODES).backup == BackupSpec(to=("/somewhere/backups",))
    backup = parse(HEAD + NODES + "backup: {to: ../b, keep: {hourly: 24}, max_age: 2h}\n").backup
    assert backup == BackupSpec(("/b",), keep=KeepSpec(hourly=24), max_age=timedelta(hours=2))
    several = parse(HEAD + NODES + "backup: {to: [/srv/b, 's3://x/y?region=z']}\n").backup
    assert several.to == ("/srv/b", "s3://x/y?region=z")


def test_empty_sections_are_accepted() -> None:
    assert parse(HEAD + "ssh:\nsettings:\nservice:\nports:\n" + NODES).nodes[0].ssh.user is None


def test_aliases_and_merge_keys_work() -> None:
    cluster = parse(
        HEAD
        + "nodes:\n  n1: &n1 {address: 10.0.0.1, ssh: {port: 2222}}\n"
        + "  n2: {<<: *n1, address: 10.0.0.2}\n  n3: {<<: [*n1], address: 10.0.0.3}\n"
    )
    assert [(node.address, node.ssh.port) for node in cluster.nodes][1:] == [
        ("10.0.0.2", 2222),
        ("10.0.0.3", 2222),
    ]


@pytest.mark.parametrize(
    ("text", "warning"),
    [
        ("nodes: {a: 10.0.0.1, b: 10.0.0.2}\n", "2 members tolerate no more failures than 1"),
        ("user: root\n", "etcd does not need root"),
        ("settings: {unsafe-no-fsync: true}\n", "`unsafe-no-fsync: true` loses data"),
        ('version: "3.6.9"\n', "has known vulnerabilities; use 3.6.18 or newer"),
        ('version: "3.4.45"\n', "etcd 3.4 gets no more fixes"),
        (
            "nodes: {a: {address: 10.0.0.1, settings: {election-timeout: 5000}}, b: 10.0.0.2, c: 10.0.0.3}\n",
            "`election-timeout` differs between nodes",
        ),
    ],
)
def test_risky_but_valid_values_give_a_warning(text: str, warning: str) -> None:
    warnings = parse(with_required_keys(text)).warnings
    assert any(warning in line and line.startswith("/somewhere/inventory.yaml:1:") for line in warnings), (
        warnings
    )
