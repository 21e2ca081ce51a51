"""Certificates that have expired or were destroyed: `rotate-certs` still works over SSH, and brings the cluster back.

A *leaf* is a node's certificate, as opposed to a CA's. The *store* is the folder of certificates on this computer.
"""

import shutil
import time
from dataclasses import replace
from datetime import UTC, datetime, timedelta

import pytest

from etcdctl_remote.desired.inventory import reader
from etcdctl_remote.desired.inventory.model import ClusterSpec
from etcdctl_remote.features.lab.hosts import execute
from etcdctl_remote.features.lab.model import Lab
from etcdctl_remote.pki.generation import Due
from etcdctl_remote.pki.renewal import renew_leaves
from etcdctl_remote.pki.store import Store
from tests import exit_codes
from tests.cluster import authorities, drive, saved_cluster
from tests.lab import faults

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]

CA_TIME_LEFT = timedelta(seconds=30)
"""The remaining lifetime of a CA that must expire during the test. A deploy takes about 8 s."""


def create_backdated_store(
    lab: Lab, ago: timedelta, ca_days: int = 3650, leaf_days: int = 365
) -> tuple[ClusterSpec, Store]:
    """Make the store as it would have been made some time ago."""
    inventory = reader.load(lab.inventory)
    cluster = replace(inventory, pki=replace(inventory.pki, ca_days=ca_days, leaf_days=leaf_days))
    store = Store.beside(cluster)
    store.save(store.prepare(cluster, datetime.now(UTC) - ago))
    return cluster, store


def install_by_hand(lab: Lab, store: Store) -> None:
    """Copy the store's leaves to where etcd reads them, without the program."""
    generation = store.load()
    assert generation is not None
    for node in lab.nodes:
        for name, content in generation.node_files(node.name).items():
            text = content if isinstance(content, bytes) else content.reveal
            execute(node, f'printf %s "$1" >{drive.PKI}/{name}', text.decode())


def expire_leaves(lab: Lab, cluster: ClusterSpec, store: Store) -> None:
    """Give the store and all members leaves that were issued five days ago, for one day."""
    generation = store.load()
    assert generation is not None
    short_lived = replace(cluster, pki=replace(cluster.pki, leaf_days=1))
    store.save(renew_leaves(generation, short_lived, datetime.now(UTC) - timedelta(days=5), Due(force=True)))
    install_by_hand(lab, store)


def fault_verdicts(lab: Lab) -> set[str]:
    """Run `certs` as a monitoring script would, and return the verdicts of its faults."""
    done = drive.ends(lab, exit_codes.FAILED, "certs", "--fail-within", "1d")
    return {fault["verdict"] for row in done.json()["certificates"] for fault in row["faults"]}


def test_expired_leaves_are_renewed_without_restarting_running_members(lab3: Lab) -> None:
    cluster, store = create_backdated_store(lab3, ago=timedelta(days=10))
    drive.deploy(lab3)
    drive.put(lab3.nodes[0], "before", "1")

    # Give all members expired certificates, and stop n2.
    expire_leaves(lab3, cluster, store)
    stopped = lab3.nodes[1]
    drive.stop_members(stopped)
    pids = drive.pids(lab3)
    assert drive.run(lab3, "health").code == exit_codes.FAILED
    assert fault_verdicts(lab3) >= {"expired"}

    drive.must(lab3, "rotate-certs", "-y")
    assert drive.pids(lab3) == pids

    # Only the stopped member needs a start.
    drive.must(lab3, "start", "-y")
    drive.must(lab3, "health")
    after = drive.pids(lab3)
    assert {name: pid for name, pid in after.items() if name != stopped.name} == {
        name: pid for name, pid in pids.items() if name != stopped.name
    }
    assert drive.get(lab3.nodes[2], "before") == "1"
    drive.assert_converged(lab3)


def test_expired_leaves_of_a_lost_store_get_new_cas_in_place(lab3, tmp_path, programs):
    cluster, store = create_backdated_store(lab3, ago=timedelta(days=10))
    drive.deploy(lab3)
    drive.put(lab3.nodes[0], "before", "1")
    expire_leaves(lab3, cluster, store)
    shutil.rmtree(store.root)
    pids = drive.pids(lab3)

    assert "rotate-certs --ca" in drive.must(lab3, "certs.restore", "--from-hosts").commands
    for flags in ((), ("--ca",)):
        refused = drive.run(lab3, "rotate-certs", *flags, "--confirm", lab3.name)
        assert refused.code == exit_codes.REFUSED, refused
    drive.assert_line(
        refused, "`certs.restore --from FILE`", "`adopt --import CERT,KEY`", "--allow locks-out"
    )
    assert drive.pids(lab3) == pids

    drive.must(lab3, "rotate-certs", "--ca", "--confirm", lab3.name, "--allow", "locks-out")
    drive.must(lab3, "certs.issue", "--name", "app", "--out", str(tmp_path / "app"))
    answer = authorities.etcdctl(programs("3.6.18"), lab3, tmp_path / "app", "app", "get", "before")
    assert answer.split() == ["before", "1"]
    drive.assert_converged(lab3)


def test_expired_ca_is_replaced_on_busy_hosts_after_confirming_the_cluster_name(lab3: Lab) -> None:
    # A CA that is valid for one day, of which only CA_TIME_LEFT remains.
    create_backdated_store(lab3, ago=timedelta(days=1) - CA_TIME_LEFT, ca_days=1, leaf_days=1)
    expiry = time.time() + CA_TIME_LEFT.total_seconds()
    drive.edit(lab3, pki="{leaf_days: 300}")
    drive.deploy(lab3)
    drive.put(lab3.nodes[0], "before", "1")
    pids = drive.pids(lab3)

    # Once the CA has expired, `certs` and `status` say so.
    while time.time() < expiry:
        time.sleep(0.5)
    assert fault_verdicts(lab3) >= {"expired"}
    status = drive.ends(lab3, 0, "status")
    assert status.json()["advice_codes"] == ["certificate-expired"]
    assert "rotate-certs" in status.commands

    # All members must restart together, so `-y` is not enough.
    drive.ends(lab3, exit_codes.USAGE, "rotate-certs", "-y", codes="no-terminal")
    assert drive.pids(lab3) == pids

    # The inventory has edits that were never deployed: fatal ones, and then a version that no host has.
    deployed = lab3.inventory.read_text()
    for edit in (
        {"service": "{SystemCallFilter: '~fdatasync'}"},
        {"service": "{InaccessiblePaths: /etc/etcd/pki}"},
        {"settings": "{quota-backend-bytes: 16777216}"},
    ):
        drive.edit(lab3, **edit)
        drive.ends(lab3, exit_codes.REFUSED, "rotate-certs", "--confirm", lab3.name)
        assert drive.pids(lab3) == pids
        lab3.inventory.write_text(deployed)
    drive.edit(lab3, version="3.6.14")

    with faults.busy(lab3.nodes):
        drive.ends(lab3, 0, "rotate-certs", "--confirm", lab3.name, codes="outage")
    lab3.inventory.write_text(deployed)
    drive.must(lab3, "health")
    assert drive.get(lab3.nodes[2], "before") == "1"
    drive.assert_converged(lab3)


def test_missing_or_swapped_certificate_files_are_repaired(lab3: Lab) -> None:
    saved_cluster.restore(lab3)
    n1, n2, n3 = lab3.nodes
    # n1 loses a key, n2 gets a wrong key and crashes, and n3 gets the certificate of n1.
    execute(n1, f"rm {drive.PKI}/server.key")
    execute(n2, f"cp {drive.PKI}/server.key {drive.PKI}/peer.key; systemctl kill -s KILL etcd.service")
    certificate_of_n1 = execute(n1, f"cat {drive.PKI}/server.crt")
    execute(n3, 'cat >"$1" <<"END"\n' + certificate_of_n1 + "END\n", f"{drive.PKI}/server.crt")
    before = drive.certificates(lab3)
    pids = drive.pids(lab3)
    assert fault_verdicts(lab3) >= {"missing", "wrong key", "wrong names"}

    done = drive.must(lab3, "rotate-certs", "-y")
    for node, file in (("n1", "server.key"), ("n2", "peer.key"), ("n3", "server.crt")):
        drive.assert_line(done, node, file)
    drive.must(lab3, "health")
    after = drive.certificates(lab3)
    # Only n3's wrong certificate was replaced. n1 and n2 lacked only keys.
    serials_before = {name: str(serial) for name, serial in before.items()}
    serials_after = {name: str(serial) for name, serial in after.items()}
    assert drive.changed_paths(serials_before, serials_after) == {"n3/server"}
    for name in ("n1", "n3"):
        assert drive.pids(lab3)[name] == pids[name]
    drive.assert_converged(lab3)
