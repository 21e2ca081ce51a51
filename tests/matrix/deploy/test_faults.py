"""Faults during a first deploy. Each is reported, nothing is left half done, and a rerun completes.

`thief` is the temporary unit that takes a port or disk space away.
"""

from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from etcdctl_remote.features.lab.hosts import execute, write
from etcdctl_remote.features.lab.model import Lab, LabNode, each
from tests import exit_codes
from tests.cluster import drive
from tests.lab import faults
from tests.lab.fixture_types import LabFactory

pytestmark = pytest.mark.cluster

DEPLOY = ("deploy", "-y")


# -- ports -----------------------------------------------------------------------------------


def test_a_port_taken_after_the_preflight_fails_the_start(lab3: Lab) -> None:
    node = lab3.node("n2")
    with _port_taken(node, 2380, when="[ -e /opt/etcd/v* ]"):  # once the release is unpacked
        done = drive.ends(lab3, exit_codes.FAILED, *DEPLOY)
    assert f"{node.address}:2380" in done.hosts["n2"]
    assert "sudo ss -ltnp" in done.commands
    _deploy_and_verify(lab3)
    assert drive.leftovers(lab3) == []


def test_a_start_that_systemd_cuts_short_is_explained(lab_factory: LabFactory) -> None:
    """The operator's own TimeoutStartSec is too short: etcd is ready only once a leader is elected."""
    lab = lab_factory(nodes=1)
    drive.edit(lab, service="{TimeoutStartSec: 30ms}")
    done = drive.ends(lab, exit_codes.FAILED, *DEPLOY)
    assert "operation timed out. Terminating." in done.err  # systemd's words
    assert "TimeoutStartSec" in done.json()["error"] + done.json()["hint"] + done.hosts["n1"]
    drive.edit(lab, service="{}")
    _deploy_and_verify(lab)


@contextmanager
def _port_taken(node: LabNode, port: int, when: str = "true") -> Iterator[None]:
    """Have another process listen on a node's port as soon as the shell condition `when` holds there."""
    listen = f"exec systemd-socket-activate -l {node.address}:{port} sleep 600"
    script = f"until {when}; do sleep 0.02; done; {listen}"
    execute(node, 'systemd-run -q --unit=thief sh -c "$1"', script)
    if when == "true":
        execute(node, f"until ss -Hltn 'sport = :{port}' | grep -q .; do sleep 0.02; done")
    try:
        yield
    finally:
        execute(node, "systemctl stop thief")


# -- disks -----------------------------------------------------------------------------------


@pytest.fixture
def small_disks(lab_factory: LabFactory) -> Lab:
    """Three nodes whose releases and data lie on small disks of their own."""
    lab = lab_factory(disks={"/opt": 320, "/mnt/disk": 320})  # in MiB
    drive.edit(lab, paths="{data: /mnt/disk/etcd}")
    return lab


def test_disk_filling_up_during_deploy_is_reported_and_a_rerun_finishes(small_disks: Lab) -> None:
    second = small_disks.node("n2")
    third = small_disks.node("n3")

    # n2's disk for the programs fills up before they are unpacked.
    with _disk_filled(second, "/opt", when="id etcd"):  # deploy creates that user after its preflight
        done = drive.ends(small_disks, exit_codes.FAILED, *DEPLOY)
    assert done.hosts.keys() == {"n2"}
    assert "KiB" in done.hosts["n2"]  # the space that is free, and that is needed
    assert execute(second, "find /opt/etcd -mindepth 1 -type d") == "", done
    assert [path for path in drive.leftovers(small_disks) if path.startswith("n2:")] == []

    # n3's data disk fills up just before etcd starts. `-+` runs the command as root, and ignores its failure.
    fill_once = (
        "test -e /run/etcd-filled || { touch /run/etcd-filled; fallocate -l 318M /mnt/disk/lab-ballast; }"
    )
    write_drop_in(third, f"[Service]\nExecStartPre=-+/bin/sh -c '{fill_once}'\n")
    done = drive.ends(small_disks, exit_codes.FAILED, *DEPLOY)
    assert "/mnt/disk" in done.hosts["n3"]
    assert "start" in done.commands

    execute(third, "rm /etc/systemd/system/etcd.service.d/odd.conf")
    faults.free(third, "/mnt/disk")
    _deploy_and_verify(small_disks)
    assert drive.leftovers(small_disks) == []


@contextmanager
def _disk_filled(node: LabNode, folder: str, when: str) -> Iterator[None]:
    """Fill a node's disk until 10 MiB are free, as soon as the shell condition `when` holds. Free it after the block."""
    script = f"""until {when}; do sleep 0.01; done
        free=$(df -Pk {folder} | awk 'NR==2 {{print $4}}'); fallocate -l $((free - 10240))K {folder}/lab-ballast"""
    execute(node, 'systemd-run -q --unit=thief sh -c "$1"', script)
    try:
        yield
    finally:
        execute(node, "systemctl stop thief 2>/dev/null; true")
        faults.free(node, folder)


# -- a start that fails ----------------------------------------------------------------------


def write_drop_in(node: LabNode, text: str) -> None:
    """Write an operator's drop-in; deploy never touches it, and takes it into account."""
    execute(node, "mkdir -p /etc/systemd/system/etcd.service.d")
    write(node, "/etc/systemd/system/etcd.service.d/odd.conf", text.encode())


def test_a_failed_first_start_is_explained_node_by_node(lab3: Lab) -> None:
    bad_flag, bad_user, bad_key = lab3.nodes
    # The unit adds this variable to etcd's flags. The trial start, with which `deploy` tests the settings beforehand, does
    # not read this file.
    write(bad_flag, "/etc/odd.env", b"ETCDCTL_REMOTE_FIRST_START=--no-such-flag=1\n")
    write_drop_in(bad_flag, "[Service]\nEnvironmentFile=/etc/odd.env\n")
    write_drop_in(bad_user, "[Service]\nUser=nobody\n")
    # Mount another key over the peer key.
    write_drop_in(bad_key, f"[Service]\nBindReadOnlyPaths={drive.PKI}/etcdctl.key:{drive.PKI}/peer.key\n")

    # Two of the mistakes are found before any start.
    done = drive.ends(lab3, exit_codes.REFUSED, *DEPLOY)
    assert done.hosts.keys() == {"n2", "n3"}
    assert "nobody" in done.hosts["n2"]
    assert "private key does not match public key" in done.hosts["n3"]  # etcd's words
    assert not any(drive.start_counts(lab3).values())

    # Only the real start finds the third.
    each([bad_user, bad_key], lambda node: execute(node, "rm /etc/systemd/system/etcd.service.d/odd.conf"))
    done = drive.ends(lab3, exit_codes.FAILED, *DEPLOY, naming=["`no-such-flag`"])
    assert "--no-such-flag" in done.hosts["n1"]

    each(lab3.nodes, lambda node: execute(node, "rm -f /etc/systemd/system/etcd.service.d/odd.conf"))
    _deploy_and_verify(lab3)
    assert drive.leftovers(lab3) == []


# -- helpers ---------------------------------------------------------------------------------


def _deploy_and_verify(lab: Lab) -> None:
    """Deploy, and assert that nothing is left to do and that every member reads a new key."""
    drive.deploy(lab)
    drive.assert_converged(lab)
    drive.put(lab.nodes[0], "deployed", "in the end")
    assert [drive.get(node, "deployed") for node in lab.nodes] == ["in the end"] * len(lab.nodes)
