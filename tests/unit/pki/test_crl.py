"""Revocation lists: etcd can read every list that is installed, and no revocation is forgotten."""

from __future__ import annotations

import shutil
import subprocess
from collections.abc import Mapping
from dataclasses import replace
from datetime import datetime, timedelta
from functools import partial
from pathlib import Path

import pytest
from cryptography import x509
from cryptography.hazmat.primitives.serialization import Encoding

from etcdctl_remote.desired.host.build_host_spec import Membership, flags, host_spec
from etcdctl_remote.desired.host.spec import Platform
from etcdctl_remote.desired.inventory.model import ClusterSpec
from etcdctl_remote.errors import Refused, UsageError
from etcdctl_remote.pki import crl
from etcdctl_remote.pki.authority import Authority
from etcdctl_remote.pki.crl import Port, Revocations, Revoked
from etcdctl_remote.pki.generation import Due, Generation
from etcdctl_remote.pki.profiles import Kind
from etcdctl_remote.pki.store import Store
from etcdctl_remote.values.secret import Secret

from .stores import NOW

YEAR = NOW + timedelta(days=365)
APP = Revoked("abc123", "app", NOW, YEAR, ("client",))


def signers(held: Generation) -> Mapping[Port, Authority]:
    return {"client": held.authorities.client, "peer": held.authorities.peer}


def held(store: Store) -> Generation:
    found = store.load()
    assert found is not None
    return found


def revoked(store: Store, *entries: Revoked, now: datetime = NOW) -> Generation:
    """Revoke, save, and read what is on the disk then."""
    before = held(store)
    revocations = crl.revoke(before.revocations, entries, signers(before), now)
    store.save(replace(before, revocations=revocations, issued=("revoked",)))
    return held(store)


def version_1(der: bytes) -> bytes:
    """The same list without a version and without extensions, as `openssl ca` makes it."""
    lists = x509.load_der_x509_crl(der)
    inner = lists.tbs_certlist_bytes
    rest = inner[2 + (inner[1] & 0x7F if inner[1] & 0x80 else 0) :].removeprefix(b"\x02\x01\x01")
    end = next(i for i, tag in enumerate(rest) if tag == 0xA0 and i + 2 + rest[i + 1] == len(rest))
    signature = der[der.index(inner) + len(inner) :]
    return sequence(sequence(rest[:end]) + signature)


def sequence(content: bytes) -> bytes:
    """A DER sequence of up to 255 bytes."""
    size = len(content).to_bytes(1)
    return b"\x30" + (size if len(content) < 128 else b"\x81" + size) + content


def test_revocations_are_saved_in_the_crl_of_each_port(store: Store) -> None:
    found = revoked(store, APP)
    assert found.revocations.entries == (APP,)
    assert crl.parse_serials(found.revocations.files["ca.crl"]) == {"abc123"}
    assert found.node_files("n1")["ca.crl"] == found.revocations.files["ca.crl"]
    assert "peer-ca.crl" not in found.node_files("n1")
    both = revoked(store, Revoked("77", "", NOW, None, ("client", "peer")))
    assert crl.parse_serials(both.revocations.files["ca.crl"]) == {"abc123", "77"}
    assert crl.parse_serials(both.revocations.files["peer-ca.crl"]) == {"77"}


def test_openssl_reads_the_list_and_its_signature(store: Store, tmp_path: Path) -> None:
    openssl = shutil.which("openssl")
    assert openssl, "the tests need openssl"
    found = revoked(store, APP)
    (tmp_path / "ca.crl").write_bytes(found.revocations.files["ca.crl"])
    (tmp_path / "ca.crt").write_bytes(found.ca_bundle)
    command = [openssl, "crl", "-inform", "DER", "-in", "ca.crl", "-CAfile", "ca.crt", "-noout", "-text"]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=True)
    assert "Version 2" in done.stdout
    assert "Serial Number: ABC123" in done.stdout
    assert "verify OK" in done.stderr


def test_expired_certificates_leave_the_crl_but_stay_recorded(store: Store) -> None:
    revoked(store, APP, Revoked("77", "", NOW, None, ("client",)))
    later = revoked(store, Revoked("88", "", YEAR, None, ("client",)), now=YEAR)
    assert crl.parse_serials(later.revocations.files["ca.crl"]) == {"77", "88"}
    assert later.revocations.serials == {"abc123", "77", "88"}


@pytest.mark.parametrize("damage", [b"", b"garbage", b"-----BEGIN X509 CRL-----\n"])
def test_a_damaged_list_is_never_shipped(store: Store, damage: bytes) -> None:
    """etcd would refuse every connection. So the store is not loaded at all, and the error names the file."""
    revoked(store, APP)
    (store.root / "current" / "ca.crl").write_bytes(damage)
    with pytest.raises(UsageError, match=r"ca\.crl is damaged"):
        store.load()


def test_a_list_that_is_gone_is_named(store: Store) -> None:
    revoked(store, APP)
    (store.root / "current" / "ca.crl").unlink()
    with pytest.raises(UsageError, match=r"ca\.crl is missing"):
        store.load()


def test_later_generations_keep_the_list(store: Store, cluster: ClusterSpec) -> None:
    """Members need the file once they have the flag, also after new leaves, a destroy or a rollback."""
    found = revoked(store, APP).revocations
    renewed = store.prepare(cluster, NOW, Due(force=True))
    assert renewed.revocations == found
    assert renewed.with_new_token().revocations == found
    store.save(renewed)
    assert store.require_former().revocations == found
    serial = renewed.leaf("n1", Kind.CLIENT).serial
    store.save(store.prepare(cluster, NOW, Due(force=True)))
    revoked(store, Revoked(serial, "", NOW, None, ("client",)))
    store.save(store.prepare(cluster, NOW, Due(force=True)))
    assert store.require_former().revocations.serials == {"abc123", serial}


def test_rollback_to_revoked_certificates_is_refused(store: Store, cluster: ClusterSpec) -> None:
    """A node with a revoked leaf would be cut off."""
    serial = held(store).leaf("n1", Kind.PEER).serial
    fresh = store.prepare(cluster, NOW, Due(force=True))
    entry = Revoked(serial, "", NOW, None, ("peer",))
    lists = crl.revoke(fresh.revocations, (entry,), signers(fresh), NOW)
    store.save(replace(fresh, revocations=lists))
    with pytest.raises(Refused, match="are now revoked"):
        store.require_former()


@pytest.mark.parametrize("encoding", [Encoding.PEM, Encoding.DER])
def test_imported_crl_is_converted_to_der(store: Store, encoding: Encoding) -> None:
    lists = revoked(store, APP).revocations.files["ca.crl"]
    given = x509.load_der_x509_crl(lists).public_bytes(encoding)
    assert crl.import_list(given, "f", signers(held(store))) == (("client",), lists)


def test_the_documented_crl_cnf_makes_a_list_that_is_taken(store: Store, tmp_path: Path) -> None:
    """The configuration is taken from docs/authorities.md, and given to `openssl ca`."""
    program = shutil.which("openssl")
    assert program
    text = (Path(__file__).parents[3] / "docs" / "authorities.md").read_text("utf-8")
    sample = text.partition("```ini\n# crl.cnf\n")[2].partition("```")[0]
    ca = held(store).authorities.client
    leaf = held(store).credential("n1", Kind.SERVER)
    assert isinstance(ca.key, Secret)
    (tmp_path / "issuing.crt").write_bytes(ca.certificate)
    (tmp_path / "issuing.key").write_bytes(ca.key.reveal)
    (tmp_path / "billing.crt").write_bytes(leaf.certificate_pem)
    (tmp_path / "crl.cnf").write_text(sample, encoding="utf-8")
    (tmp_path / "index.txt").touch()
    (tmp_path / "crlnumber").write_text("01\n")
    for words in (["-revoke", "billing.crt"], ["-gencrl", "-out", "etcd.crl"]):
        subprocess.run([program, "ca", "-config", "crl.cnf", *words], cwd=tmp_path, check=True)
    ports, der = crl.import_list((tmp_path / "etcd.crl").read_bytes(), "etcd.crl", signers(held(store)))
    assert ports == ("client",)
    assert crl.parse_serials(der) == {held(store).leaf("n1", Kind.SERVER).serial}


def test_foreign_version_1_and_garbage_crls_are_refused(store: Store, cluster: ClusterSpec) -> None:
    ours = signers(held(store))
    stranger = Authority.create("another", "ecdsa-p256", 10, NOW)
    foreign = crl.revoke(Revocations(), (APP,), {"client": stranger}, NOW).files["ca.crl"]
    with pytest.raises(UsageError, match="f was not signed by"):
        crl.import_list(foreign, "f", ours)
    old = version_1(foreign)
    x509.load_der_x509_crl(old)
    with pytest.raises(UsageError, match="version 2"):
        crl.import_list(old, "f", ours)
    with pytest.raises(UsageError, match="f is not a revocation list"):
        crl.import_list(b"garbage", "f", ours)


def test_crl_flag_is_set_only_when_a_crl_exists(store: Store, cluster: ClusterSpec) -> None:
    """The first list causes a restart, because the flag is in the digest. A longer list does not."""
    node = cluster.nodes[0]
    member = partial(Membership, "token", "existing")
    before = held(store).node_files("n1")
    assert not [name for name in flags(cluster, node, member(before)) if "crl" in name]
    first = revoked(store, APP).node_files("n1")
    assert flags(cluster, node, member(first))["client-crl-file"] == "/etc/etcd/pki/current/ca.crl"
    assert "peer-crl-file" not in flags(cluster, node, member(first))
    second = revoked(store, Revoked("77", "", NOW, None, ("client",))).node_files("n1")
    third = revoked(store, Revoked("78", "", NOW, None, ("peer",))).node_files("n1")
    assert flags(cluster, node, member(third))["peer-crl-file"] == "/etc/etcd/pki/current/peer-ca.crl"
    digests = [
        host_spec(cluster, node, member(files), Platform()).digest for files in (before, first, second, third)
    ]
    assert digests[0] != digests[1] == digests[2] != digests[3]
    listed = {
        file.path.rpartition("/")[2]: file
        for file in host_spec(cluster, node, member(third), Platform()).files
    }
    assert (listed["ca.crl"].mode, listed["peer-ca.crl"].mode) == (0o644, 0o644)
