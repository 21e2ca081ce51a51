"""Every node's certificate is made from a signing request, which the store keeps beside it.

A *generation* is one saved set of certificates, and `current` links to the one in use. `store` already has its first.
`prepare` computes the next, in which `Due` says what to renew.
"""

from dataclasses import replace

import pytest
from cryptography import x509

from etcdctl_remote.pki import history
from etcdctl_remote.pki.authority import Authority
from etcdctl_remote.pki.csr import KeyedCsr, sign_request
from etcdctl_remote.pki.generation import Due
from etcdctl_remote.pki.inspect import read_leaf
from etcdctl_remote.pki.profiles import Kind, Profile
from etcdctl_remote.pki.store import Store

from .external_ca import deploy
from .stores import NOW, contents

RENEW_N1 = Due(only=["n1"], force=True)


def requests_in(store):
    """Return the requests of the current generation, by their paths in it."""
    current = store.root / "current"
    return {str(path.relative_to(current)): path.read_bytes() for path in current.glob("*/*.csr")}


def delete_requests(store):
    for path in store.root.rglob("*.csr"):
        path.unlink()


# `signer` names a fixture: a cluster with our own CA, or one with an external CA that signs through a command.
@pytest.mark.parametrize("signer", ["cluster", "command_cluster"], ids=["our CA", "a command"])
def test_each_certificate_has_its_request_beside_it(signer, request):
    cluster = request.getfixturevalue(signer)
    deploy(cluster)
    paths = sorted((Store.beside(cluster).root / "current").glob("*/*.crt"))
    assert len(paths) == 9  # server, peer and client for each of three nodes
    for path in paths:
        certificate = x509.load_pem_x509_certificate(path.read_bytes())
        csr = x509.load_pem_x509_csr(path.with_suffix(".csr").read_bytes())
        assert csr.is_signature_valid
        assert (csr.public_key(), csr.subject) == (certificate.public_key(), certificate.subject)


def test_our_ca_takes_names_and_usages_from_the_profile():
    profile = Profile(common_name="etcd-peer-n1", dns=("n1",), addresses=(), usages=("client",), days=1)
    greedy = KeyedCsr.make(replace(profile, common_name="root", dns=("n2",), usages=("server", "client")))
    credential = sign_request(greedy, Authority.create("ca", "ecdsa-p256", days=10, now=NOW), profile, NOW)
    leaf = read_leaf(credential.certificate_pem, credential.key_pem)
    assert leaf.certificate.subject.rfc4514_string() == "CN=etcd-peer-n1"
    assert (leaf.names, set(leaf.usages)) == ({"n1"}, {"client"})


def test_renewal_replaces_only_the_requests_of_renewed_certificates(store, cluster):
    before = requests_in(store)
    store.save(store.prepare(cluster, NOW, RENEW_N1))
    after = requests_in(store)
    assert after.keys() == before.keys()
    assert {path for path in after if after[path] != before[path]} == {f"n1/{kind.stem}.csr" for kind in Kind}


def test_requests_are_neither_shipped_nor_part_of_the_stamp(store):
    """The stamp is the digests of a store's parts, by which operators' stores are compared."""
    with_requests = store.load()
    delete_requests(store)
    without_requests = store.load()
    assert with_requests.node_files("n1") == without_requests.node_files("n1")
    assert history.parts(store.root, with_requests) == history.parts(store.root, without_requests)


def test_unreadable_request_does_not_block_the_store(store, cluster):
    path = store.root / "current/n1/peer.csr"
    path.unlink()
    path.mkdir()
    assert not store.prepare(cluster, NOW).unsaved_changes


def test_store_without_requests_gets_them_only_with_new_certificates(store, cluster):
    delete_requests(store)
    before = contents(store.root)
    store.save(store.prepare(cluster, NOW))
    assert contents(store.root) == before
    store.save(store.prepare(cluster, NOW, RENEW_N1))
    assert set(requests_in(store)) == {f"n1/{kind.stem}.csr" for kind in Kind}
    assert not list(store.root.glob("generations/0001/*/*.csr"))
