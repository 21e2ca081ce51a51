"""Faults on a running cluster. Each is reported correctly, no task makes it worse, and the cluster recovers.

`drive.assert_untouched` asserts that a block changes no process and no file on the nodes, apart from etcd's data.
"""

import re
import shutil
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import Lab, LabNode, Shape, each
from tests import exit_codes
from tests.cluster import drive
from tests.cluster.killing import last_plan, restarts_in
from tests.lab import faults
from tests.lab.fixture_types import NEWEST, Release

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]

DATA = "/var/lib/etcd/"
DEPLOY = ("deploy", "-y")


@pytest.fixture(scope="module")
def deployed(lab_for_module: Callable[[Shape, str], Lab]) -> Lab:
    """One cluster for all tests here: each leaves it healthy, or the next one fails at its start."""
    lab = lab_for_module(Shape(nodes=3), NEWEST)
    drive.shorten_connect_timeout(lab)
    drive.deploy(lab)
    drive.put(lab.nodes[0], "precious", "kept")
    return lab


@pytest.fixture
def lab(deployed: Lab, release: Release) -> Iterator[Lab]:
    """Yield the cluster. After each test it must serve, and have lost nothing."""
    release(NEWEST)  # records that the test covers this version
    yield deployed
    assert drive.document(deployed, "health")["healthy"] is True
    assert [drive.get(node, "precious") for node in deployed.nodes] == ["kept"] * 3


# -- the inventory -------------------------------------------------------------------------


def test_recover_is_refused_while_members_outside_the_inventory_run(lab: Lab, tmp_path: Path) -> None:
    inventory = tmp_path / "inventory.yaml"
    inventory.write_text(re.sub(r"^  n[23]: .*\n", "", lab.inventory.read_text(), flags=re.M))
    shutil.copytree(lab.state / "certs", tmp_path / "certs")
    drive.stop_members(lab.nodes[0])
    try:
        with drive.assert_untouched(lab, but=DATA):
            done = drive.ends(lab, exit_codes.REFUSED, "recover", "--confirm", lab.name, inventory=inventory)
        assert done.hosts.keys() == {"n2", "n3"}
    finally:
        execute(lab.nodes[0], "systemctl start etcd")


# -- host keys -------------------------------------------------------------------------------


def test_unknown_host_key_is_refused_unless_accept_new_is_set(lab: Lab, tmp_path: Path) -> None:
    known_hosts = tmp_path / "known_hosts"
    inventory = lab.inventory.with_name("accept.yaml")
    text = lab.inventory.read_text()
    inventory.write_text(text.replace(f"known_hosts: {lab.known_hosts}", f"known_hosts: {known_hosts}"))
    done = drive.ends(lab, exit_codes.UNREACHABLE, *DEPLOY, naming=["accept-new"], inventory=inventory)
    for node in lab.nodes:
        assert _fingerprint(node, "ed25519") in done.hosts[node.name]
    assert not known_hosts.exists()

    # With `accept-new`, a deploy records the keys.
    accepting = f"known_hosts: {known_hosts}, host_keys: accept-new"
    inventory.write_text(text.replace(f"known_hosts: {lab.known_hosts}", accepting))
    drive.must(lab, "plan", inventory=inventory)
    assert not known_hosts.exists(), "a plan changes nothing, here neither"
    drive.must(lab, "deploy", "-y", inventory=inventory)
    entries = known_hosts.read_text().splitlines()
    assert sorted(line.split()[0] for line in entries) == sorted(node.address for node in lab.nodes)

    # A key that has changed is still refused.
    known_hosts.write_text("\n".join([_with_key_of(entries[0], entries[1]), *entries[1:]]) + "\n")
    drive.ends(lab, exit_codes.UNREACHABLE, *DEPLOY, codes="host-key", inventory=inventory)
    inventory.unlink()


def _with_key_of(line: str, other_line: str) -> str:
    """Return a line of known_hosts with the key of another line."""
    return " ".join([line.split()[0], *other_line.split()[1:]])


def _fingerprint(node: LabNode, kind: str) -> str:
    return execute(node, f"ssh-keygen -lf /etc/ssh/ssh_host_{kind}_key.pub").split()[1]


# -- hosts and members -----------------------------------------------------------------------


def test_lost_quorum_is_reported_and_fixed_by_start(lab: Lab) -> None:
    drive.stop_members(*lab.nodes[1:])
    with drive.assert_untouched(lab, but=DATA):
        done = drive.ends(lab, exit_codes.REFUSED, *DEPLOY, codes="no-quorum")
        assert done.hosts.keys() >= {"n2", "n3"}
        assert "start" in done.commands
        assert drive.document(lab, "status")["tolerates"] == -1  # -1 means that there is no quorum
    assert _health_by_node(lab) == {"n1": False, "n2": False, "n3": False}

    # Also make sudo fail on n1. `start` must leave n1 out, and start the other two.
    without_sudo = lab.nodes[0]
    sudo = "/usr/local/sbin/sudo"
    execute(without_sudo, f"printf '#!/bin/sh\\nexit 1\\n' >{sudo} && chmod 755 {sudo}")
    try:
        assert "sudo" in _members(lab)[0]["error"]
        plan = drive.document(lab, "start", "-y")
        assert {step["host"] for stage in plan["stages"] for step in stage["steps"]} == {"n2", "n3"}
        assert any("n1" in note and "sudo" in note for note in plan["notes"])
    finally:
        execute(without_sudo, f"rm {sudo}")


def test_powered_off_host_is_reported_and_deploy_changes_nothing(lab: Lab) -> None:
    gone = lab.nodes[2]
    rest = lab.nodes[:2]
    faults.power_off(gone)
    try:
        drive.edit(lab, settings='{snapshot-count: "20000"}')
        with drive.assert_untouched(replace(lab, nodes=rest), but=DATA):
            done = drive.ends(lab, exit_codes.UNREACHABLE, *DEPLOY, naming=[gone.address])
        assert done.hosts.keys() == {"n3"}
        assert _health_by_node(lab) == {"n1": True, "n2": True, "n3": False}
        status = drive.document(lab, "status")
        assert status["tolerates"] == 0
        assert {row["node"]: row["role"] for row in status["members"]}["n3"] == "unreachable"

        # Only what needs n3 fails.
        assert drive.must(lab, "etcdctl", "-c", "put a b").out == "OK\n"
        assert drive.run(lab, "etcdctl", "-c", "get a", "--node", "n3").code == exit_codes.UNREACHABLE
    finally:
        drive.edit(lab, settings="{}")
        faults.power_on(gone)
    _await_members(lab.nodes)


def test_cluster_comes_back_after_all_hosts_reboot_at_once(lab: Lab) -> None:
    before = {row["node"]: row["id"] for row in _members(lab)}
    each(lab.nodes, faults.reboot)
    _await_members(lab.nodes)
    assert {row["node"]: row["id"] for row in _members(lab)} == before
    drive.assert_converged(lab)


def test_hanging_member_is_reported_and_restarted_first(lab: Lab) -> None:
    leader = drive.document(lab, "status")["leader"]
    # Freeze the follower with the last name, which would not be restarted first if it were healthy.
    hung = max((node for node in lab.nodes if node.name != leader), key=lambda node: node.name)
    pid = drive.pids(lab)[hung.name]
    execute(hung, f"kill -STOP {pid}")
    try:
        drive.ends(lab, exit_codes.FAILED, *DEPLOY, naming=["`sudo systemctl kill -s CONT etcd`"])
        assert drive.pids(lab)[hung.name] == pid
        drive.edit(lab, settings='{snapshot-count: "40000"}')
        drive.deploy(lab)
        assert restarts_in(last_plan(lab))[0] == hung.name
    finally:
        execute(hung, f"kill -CONT {pid} 2>/dev/null || true")
    drive.assert_converged(lab)


def test_partitioned_member_is_reported_and_changes_are_refused(lab: Lab) -> None:
    leader = drive.document(lab, "status")["leader"]
    isolated = next(node for node in lab.nodes if node.name != leader)
    rest = [node for node in lab.nodes if node != isolated]
    peer = rest[0]
    faults.isolate(lab, isolated)
    try:
        _await_members(rest)
        assert _health_by_node(lab) == {node.name: node != isolated for node in lab.nodes}
        status = drive.document(lab, "status")
        assert status["tolerates"] == 0
        drive.edit(lab, settings='{snapshot-count: "20000"}')
        with drive.assert_untouched(lab, but=DATA):
            done = drive.ends(lab, exit_codes.REFUSED, *DEPLOY)
        assert isolated.name in done.json()["error"]
        assert all(value in done.hosts[peer.name] for value in ("2380", isolated.name)), done
        assert done.seconds < 30, str(done)
    finally:
        faults.rejoin(lab)
    _await_members(lab.nodes)
    drive.deploy(lab)
    for node in lab.nodes:
        assert "--snapshot-count=20000" in execute(node, "cat /etc/systemd/system/etcd.service")
    drive.assert_converged(lab)


# -- shared helpers --------------------------------------------------------------------------


def _members(lab: Lab) -> list[dict[str, Any]]:
    members: list[dict[str, Any]] = drive.document(lab, "status")["members"]
    return members


def _health_by_node(lab: Lab) -> dict[str, bool]:
    """Return each node's health according to `health`, and assert that the exit code agrees."""
    done = drive.run(lab, "health", "-o", "json")
    health = {endpoint["node"]: endpoint["healthy"] for endpoint in done.json()["endpoints"]}
    assert done.code == (0 if all(health.values()) else exit_codes.FAILED), str(done)
    return health


def _await_members(members: Sequence[LabNode]) -> None:
    """Wait until each member answers a linearizable read, without any repair."""
    ready = "until etcdctl.sh endpoint health >/dev/null 2>&1; do sleep 0.2; done"
    each(members, lambda node: execute(node, f'timeout 60 sh -c "{ready}"'))
