"""Revocation lists: etcd can read every list that is installed, and no revocation is forgotten.

A *generation* is one saved set of certificates, and `store` begins with its first. A generation has a list for each port
with a revoked certificate: ca.crl for clients, and peer-ca.crl for peers. `require_former` gives the one for a rollback.
"""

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

NEXT_YEAR = NOW + timedelta(days=365)
APP = Revoked("abc123", name="app", when=NOW, until=NEXT_YEAR, ports=("client",))


def bare_serial(serial: str, *ports: Port) -> Revoked:
    """Return the revocation of a certificate whose holder and expiry are unknown."""
    return Revoked(serial, name="", when=NOW, until=None, ports=ports)


def signers(generation: Generation) -> Mapping[Port, Authority]:
    return {"client": generation.authorities.client, "peer": generation.authorities.peer}


def load_generation(store: Store) -> Generation:
    generation = store.load()
    assert generation is not None
    return generation


def revoke_and_save(store: Store, *entries: Revoked, now: datetime = NOW) -> Generation:
    """Return the generation as it is loaded after the revocation."""
    before = load_generation(store)
    revocations = crl.revoke(before.revocations, entries, signers(before), now)
    store.save(replace(before, revocations=revocations, unsaved_changes=("revoked",)))
    return load_generation(store)


def as_version_1(der: bytes) -> bytes:
    """Return the same list without a version and without extensions, as `openssl ca` makes it."""
    parsed = x509.load_der_x509_crl(der)
    signed_part = parsed.tbs_certlist_bytes
    # It is a DER sequence: a tag, a length, and the fields. If the length byte has its top bit set, its other bits say
    # how many more bytes the length has.
    extra_length_bytes = signed_part[1] & 0x7F if signed_part[1] & 0x80 else 0
    fields = signed_part[2 + extra_length_bytes :].removeprefix(b"\x02\x01\x01")  # the version: INTEGER 1
    # The extensions are the last field: the tag 0xA0, and then a length byte that reaches exactly to the end.
    extensions_at = next(
        i for i, tag in enumerate(fields) if tag == 0xA0 and i + 2 + fields[i + 1] == len(fields)
    )
    signature = der[der.index(signed_part) + len(signed_part) :]
    return der_sequence(der_sequence(fields[:extensions_at]) + signature)


def der_sequence(content: bytes) -> bytes:
    """A DER sequence of up to 255 bytes."""
    size = len(content).to_bytes(1)
    return b"\x30" + (size if len(content) < 128 else b"\x81" + size) + content


def test_revocations_are_saved_in_the_crl_of_each_port(store: Store) -> None:
    generation = revoke_and_save(store, APP)
    assert generation.revocations.entries == (APP,)
    assert crl.parse_serials(generation.revocations.files["ca.crl"]) == {"abc123"}
    assert generation.node_files("n1")["ca.crl"] == generation.revocations.files["ca.crl"]
    assert "peer-ca.crl" not in generation.node_files("n1")
    both = revoke_and_save(store, bare_serial("77", "client", "peer"))
    assert crl.parse_serials(both.revocations.files["ca.crl"]) == {"abc123", "77"}
    assert crl.parse_serials(both.revocations.files["peer-ca.crl"]) == {"77"}


def test_openssl_reads_the_list_and_its_signature(store: Store, tmp_path: Path) -> None:
    openssl = shutil.which("openssl")
    assert openssl, "the tests need openssl"
    generation = revoke_and_save(store, APP)
    (tmp_path / "ca.crl").write_bytes(generation.revocations.files["ca.crl"])
    (tmp_path / "ca.crt").write_bytes(generation.ca_bundle)
    command = [openssl, "crl", "-inform", "DER", "-in", "ca.crl", "-CAfile", "ca.crt", "-noout", "-text"]
    process = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=True)
    assert "Version 2" in process.stdout
    assert "Serial Number: ABC123" in process.stdout
    assert "verify OK" in process.stderr


def test_expired_certificates_leave_the_crl_but_stay_recorded(store: Store) -> None:
    revoke_and_save(store, APP, bare_serial("77", "client"))
    later = revoke_and_save(
        store, Revoked("88", name="", when=NEXT_YEAR, until=None, ports=("client",)), now=NEXT_YEAR
    )
    # `APP` has expired by then. The two others have no known expiry.
    assert crl.parse_serials(later.revocations.files["ca.crl"]) == {"77", "88"}
    assert later.revocations.serials == {"abc123", "77", "88"}


@pytest.mark.parametrize("damage", [b"", b"garbage", b"-----BEGIN X509 CRL-----\n"])
def test_a_damaged_list_is_never_shipped(store: Store, damage: bytes) -> None:
    """etcd would refuse every connection. So the store is not loaded at all, and the error names the file."""
    revoke_and_save(store, APP)
    (store.root / "current" / "ca.crl").write_bytes(damage)
    with pytest.raises(UsageError, match=r"ca\.crl is damaged"):
        store.load()


def test_a_missing_list_is_reported(store: Store) -> None:
    revoke_and_save(store, APP)
    (store.root / "current" / "ca.crl").unlink()
    with pytest.raises(UsageError, match=r"ca\.crl is missing"):
        store.load()


def test_later_generations_keep_the_list(store: Store, cluster: ClusterSpec) -> None:
    """etcd needs the file once its unit names it. So it stays after a renewal, a `destroy` (a new token) and a rollback."""
    revocations = revoke_and_save(store, APP).revocations
    renewed = store.prepare(cluster, NOW, Due(force=True))
    assert renewed.revocations == revocations
    assert renewed.with_new_token().revocations == revocations
    store.save(renewed)
    assert store.require_former().revocations == revocations

    # A rollback keeps a later revocation too.
    serial = renewed.leaf("n1", Kind.CLIENT).serial
    store.save(store.prepare(cluster, NOW, Due(force=True)))
    revoke_and_save(store, bare_serial(serial, "client"))
    store.save(store.prepare(cluster, NOW, Due(force=True)))
    assert store.require_former().revocations.serials == {"abc123", serial}


def test_rollback_to_revoked_certificates_is_refused(store: Store, cluster: ClusterSpec) -> None:
    """A node with a revoked leaf would be cut off."""
    serial = load_generation(store).leaf("n1", Kind.PEER).serial
    fresh = store.prepare(cluster, NOW, Due(force=True))
    entry = bare_serial(serial, "peer")
    lists = crl.revoke(fresh.revocations, (entry,), signers(fresh), NOW)
    store.save(replace(fresh, revocations=lists))
    with pytest.raises(Refused, match="are now revoked"):
        store.require_former()


@pytest.mark.parametrize("encoding", [Encoding.PEM, Encoding.DER])
def test_imported_crl_is_converted_to_der(store: Store, encoding: Encoding) -> None:
    der = revoke_and_save(store, APP).revocations.files["ca.crl"]
    encoded = x509.load_der_x509_crl(der).public_bytes(encoding)
    assert crl.import_list(encoded, source="f", signers=signers(load_generation(store))) == (("client",), der)


def test_the_documented_crl_cnf_makes_a_list_that_can_be_imported(store: Store, tmp_path: Path) -> None:
    """The configuration is taken from docs/authorities.md, and given to `openssl ca`."""
    program = shutil.which("openssl")
    assert program
    text = (Path(__file__).parents[3] / "docs" / "authorities.md").read_text("utf-8")
    sample = text.partition("```ini\n# crl.cnf\n")[2].partition("```")[0]
    ca = load_generation(store).authorities.client
    leaf = load_generation(store).credential("n1", Kind.SERVER)
    assert isinstance(ca.key, Secret)

    (tmp_path / "issuing.crt").write_bytes(ca.certificate)
    (tmp_path / "issuing.key").write_bytes(ca.key.reveal)
    (tmp_path / "billing.crt").write_bytes(leaf.certificate_pem)
    (tmp_path / "crl.cnf").write_text(sample, encoding="utf-8")
    (tmp_path / "index.txt").touch()
    (tmp_path / "crlnumber").write_text("01\n")
    for words in (["-revoke", "billing.crt"], ["-gencrl", "-out", "etcd.crl"]):
        subprocess.run([program, "ca", "-config", "crl.cnf", *words], cwd=tmp_path, check=True)

    ports, der = crl.import_list(
        (tmp_path / "etcd.crl").read_bytes(), source="etcd.crl", signers=signers(load_generation(store))
    )
    assert ports == ("client",)
    assert crl.parse_serials(der) == {load_generation(store).leaf("n1", Kind.SERVER).serial}


def test_foreign_version_1_and_garbage_crls_are_refused(store: Store, cluster: ClusterSpec) -> None:
    ours = signers(load_generation(store))
    stranger = Authority.create("another", "ecdsa-p256", days=10, now=NOW)
    foreign = crl.revoke(Revocations(), (APP,), {"client": stranger}, NOW).files["ca.crl"]
    with pytest.raises(UsageError, match="f was not signed by"):
        crl.import_list(foreign, source="f", signers=ours)

    old = as_version_1(foreign)
    x509.load_der_x509_crl(old)  # it is still a well-formed list
    with pytest.raises(UsageError, match="version 2"):
        crl.import_list(old, source="f", signers=ours)

    with pytest.raises(UsageError, match="f is not a revocation list"):
        crl.import_list(b"garbage", source="f", signers=ours)


def test_crl_flag_is_set_only_when_a_crl_exists(store: Store, cluster: ClusterSpec) -> None:
    """A member restarts when its digest changes. Each new list changes it, because open connections must end."""
    node = cluster.nodes[0]
    membership_with = partial(Membership, "token", "existing")  # takes the node's certificate files
    before = load_generation(store).node_files("n1")
    assert not [name for name in flags(cluster, node, membership_with(before)) if "crl" in name]

    first = revoke_and_save(store, APP).node_files("n1")
    assert flags(cluster, node, membership_with(first))["client-crl-file"] == "/etc/etcd/pki/current/ca.crl"
    assert "peer-crl-file" not in flags(cluster, node, membership_with(first))

    second = revoke_and_save(store, bare_serial("77", "client")).node_files("n1")
    third = revoke_and_save(store, bare_serial("78", "peer")).node_files("n1")
    assert (
        flags(cluster, node, membership_with(third))["peer-crl-file"] == "/etc/etcd/pki/current/peer-ca.crl"
    )

    def digest(files):
        return host_spec(cluster, node, membership_with(files), Platform()).digest

    assert digest(before) != digest(first)  # the first list for clients
    assert digest(first) != digest(second)  # a longer one
    assert digest(second) != digest(third)  # the first list for peers

    listed = {
        file.path.rpartition("/")[2]: file
        for file in host_spec(cluster, node, membership_with(third), Platform()).files
    }
    assert (listed["ca.crl"].mode, listed["peer-ca.crl"].mode) == (0o644, 0o644)
