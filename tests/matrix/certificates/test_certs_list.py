"""`certs` on real nodes reports the stored and the served certificates, and diagnoses each fault.

The report has one row for each certificate in each *place*: `laptop` is the store on this computer, `disk` is the node's
file, and `wire:PORT` is what the member serves. A node's client certificate is the file `etcdctl.crt`.
"""

import json
import re
import subprocess
from dataclasses import replace
from datetime import timedelta
from typing import Any

import pytest

from etcdctl_remote.desired.inventory import reader
from etcdctl_remote.features.lab.hosts import execute, write
from etcdctl_remote.features.lab.model import Lab, LabNode, each
from etcdctl_remote.observed.certificates.report_model import Validity
from etcdctl_remote.pki.authority import Credential
from etcdctl_remote.pki.csr import new_credential
from etcdctl_remote.pki.generation import Generation
from etcdctl_remote.pki.profiles import Kind, node_profiles
from etcdctl_remote.pki.store import Store
from tests import exit_codes
from tests.cluster import drive, saved_cluster

pytestmark = [pytest.mark.cluster, pytest.mark.preinstalled]

PORTS = {"server": 2379, "peer": 2380}


def test_every_certificate_is_accounted_for(lab3: Lab) -> None:
    assert drive.must(lab3, "certs").commands == ["deploy"]

    # A healthy cluster.
    saved_cluster.restore(lab3)
    with drive.assert_untouched(lab3, but="/var/lib/etcd"):
        assert_all_places_agree(lab3)
        check_monitoring(lab3)

    # Faults on n1 and n2.
    damage_certificates(lab3)
    done = drive.ends(lab3, exit_codes.FAILED, "certs", "--fail-within", "30d")
    assert_faults_reported(done.json())
    check_without_store(lab3)

    # An unreachable n3 does not hide those faults.
    execute(lab3.node("n3"), "systemctl stop ssh")
    done = drive.ends(lab3, exit_codes.UNREACHABLE, "certs", "--metrics", str(lab3.state / "certs.prom"))
    assert_faults_reported(done.json())
    unreachable_rows = [
        row for row in done.json()["certificates"] if row["node"] == "n3" and row["place"] != "laptop"
    ]
    assert {row["verdict"] for row in unreachable_rows} == {"not seen"}
    assert "etcdctl_remote_certs_unreachable_hosts" in (lab3.state / "certs.prom").read_text("utf-8")


def assert_all_places_agree(lab: Lab) -> None:
    """Assert that store, disks and ports agree, and that the served certificates are those that openssl sees."""
    report = drive.document(lab, "certs")
    assert report["verdict"] == "ok"
    assert report["unreachable"] == {}
    # Three nodes, each with three certificates in the store, three on its disk, and two on its ports.
    assert len(report["certificates"]) == 3 * (3 + 3 + 2)
    assert {row["mode"] for row in report["certificates"] if row["place"] == "disk"} == {"0640"}
    by_place = {(row["node"], row["role"], row["place"]): row for row in report["certificates"]}
    served = each(
        lab.nodes, lambda node: {role: served_fingerprint(node, port) for role, port in PORTS.items()}
    )
    for node, fingerprints in zip(lab.nodes, served, strict=True):
        for role, fingerprint in fingerprints.items():
            for place in ("laptop", "disk", f"wire:{PORTS[role]}"):
                assert by_place[node.name, role, place]["fingerprint"] == fingerprint
    assert {row["role"] for row in report["authorities"] if row["signs"]} == {"client CA", "peer CA"}


def served_fingerprint(node: LabNode, port: int) -> str:
    """Return the fingerprint of the certificate that a port serves, as the openssl program sees it."""
    connect = ["openssl", "s_client", "-connect", f"{node.address}:{port}"]
    handshake = subprocess.run(connect, input=b"", capture_output=True, check=False).stdout
    digest = ["openssl", "x509", "-noout", "-fingerprint", "-sha256"]
    printed = subprocess.run(digest, input=handshake, capture_output=True, check=True).stdout.decode()
    return printed.strip().partition("=")[2].replace(":", "").lower()


def check_monitoring(lab: Lab) -> None:
    """Check the exit codes for cron, and the world-readable textfile for Prometheus."""
    file = lab.state / "certs.prom"
    drive.must(lab, "certs", "--fail-within", "30d", "--metrics", str(file), program=drive.INVOKE)
    assert file.stat().st_mode & 0o777 == 0o644
    text = file.read_text("utf-8")
    expiry_times = re.findall(
        r"^etcdctl_remote_certificate_not_after_timestamp_seconds\{.*\} (\d+)$", text, re.M
    )
    assert len(expiry_times) == 24  # eight certificates for each of three nodes
    assert set(re.findall(r"^etcdctl_remote_certificate_ok\{.*\} (\d)$", text, re.M)) == {"1"}

    # The certificates are valid for a year, so all expire within 400 days.
    expiring = drive.ends(lab, exit_codes.FAILED, "certs", "--fail-within", "400d").json()
    assert all(row["failing"] for row in expiring["certificates"])


def damage_certificates(lab: Lab) -> None:
    """n1 gets a wrong key and loses a file. n2 gets a peer certificate with wrong names, and an expired client one."""
    n1 = lab.node("n1")
    n2 = lab.node("n2")
    execute(n1, 'cd "$1" && cat peer.key >server.key && rm etcdctl.crt', drive.PKI)
    cluster = reader.load(lab.inventory)
    generation = load_generation(lab)
    profiles = node_profiles(cluster, cluster.node("n2"))
    issued_at = generation.authorities.client.parsed.not_valid_before_utc + timedelta(seconds=1)
    wrong_names = replace(profiles[Kind.PEER], addresses=(), dns=("elsewhere",))
    expired = replace(profiles[Kind.CLIENT], days=0)
    overwrite_certificate(n2, "peer", new_credential(generation.authorities.peer, wrong_names, issued_at))
    overwrite_certificate(n2, "etcdctl", new_credential(generation.authorities.client, expired, issued_at))


def load_generation(lab: Lab) -> Generation:
    generation = Store.beside(reader.load(lab.inventory)).load()
    assert generation is not None
    return generation


def overwrite_certificate(node: LabNode, stem: str, issued: Credential) -> None:
    """Overwrite a certificate and its key in place, so that owner and mode stay."""
    for suffix, content in (("crt", issued.certificate_pem), ("key", issued.key_pem.reveal)):
        write(node, "/root/new", content)
        execute(node, 'cat /root/new >"$1" && rm /root/new', f"{drive.PKI}/{stem}.{suffix}")


def assert_faults_reported(report: Any) -> None:
    """Assert that each fault is reported with its place, its details and advice, and that nothing else is."""
    faulty = {
        f"{row['node']} {row['role']} {row['place']}": row
        for row in report["certificates"]
        if row["verdict"] != "ok" and row["node"] != "n3"
    }
    assert {name: row["verdict"] for name, row in faulty.items()} == {
        "n1 server disk": "wrong key",
        "n1 server wire:2379": "not seen",
        "n1 client disk": "missing",
        "n2 peer disk": "wrong names",
        "n2 peer wire:2380": "wrong names",
        "n2 client disk": "expired",
    }, json.dumps(faulty, indent=1)
    # `do` is a fault's advice, and `seen` its details.
    assert all(fault["do"] and fault["seen"] for row in faulty.values() for fault in row["faults"])
    assert Validity.DIFFERS_FROM_LAPTOP in {
        fault["verdict"] for fault in faulty["n2 peer wire:2380"]["faults"]
    }


def check_without_store(lab: Lab) -> None:
    """Without a certificate store, as on a monitoring machine, disks and ports are still checked."""
    certs = lab.state / "certs"
    aside = lab.state / "aside"
    certs.rename(aside)
    try:
        report = drive.document(lab, "certs")
    finally:
        aside.rename(certs)
    assert {row["place"] for row in report["certificates"]} == {"disk", "wire:2379", "wire:2380"}
    verdicts = {(r["node"], r["role"], r["place"]): r["verdict"] for r in report["certificates"]}
    assert verdicts["n3", "peer", "wire:2380"] == verdicts["n1", "peer", "disk"] == "ok"
    assert verdicts["n2", "peer", "wire:2380"] == "wrong names"
    assert f"certs/{lab.name}" in report["notes"][0]
