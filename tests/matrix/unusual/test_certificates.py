"""Unusual ways to issue and to store a certificate. etcd works with each, so the tasks must accept it: see acceptance.py.

The fixture `cluster` is an etcd that was installed by hand. A setup is one member's settings and files. `assert_accepted`
applies a change to every member's usual setup, proves that etcd works, and runs the tasks. In `with_files` and
`with_settings`, None removes an entry.
"""

from dataclasses import replace

import pytest
from cryptography import x509
from cryptography.hazmat.primitives.asymmetric import ed25519, rsa

from tests import exit_codes
from tests.cluster import adopting, attached
from tests.matrix.mistakes.certificates import CLIENT, PAST, SERVER, Certificate, key_pem
from tests.matrix.mistakes.setups import CA, PKI, USER, File, key_of

from .acceptance import assert_accepted, assert_restart_refused, assert_tasks_pass, attach_working
from .changes import (
    EXPLICIT_CA_FALSE,
    LEAF_FILES,
    PEER_FILE,
    SERVER_FILE,
    move_files,
    pkcs8,
    reissue,
    rewrite_files,
    with_leaf,
)

pytestmark = pytest.mark.cluster

# The block that `openssl ecparam -genkey` writes before a P-256 key.
EC_PARAMETERS = b"-----BEGIN EC PARAMETERS-----\nBggqhkjOPQMBBw==\n-----END EC PARAMETERS-----\n"


def test_blank_line_inside_each_pem_file(cluster):
    def add_blank_line(pem):
        lines = pem.splitlines(keepends=True)
        return b"".join([*lines[:2], b"\n", *lines[2:]])

    assert_accepted(cluster, lambda setup: rewrite_files(setup, add_blank_line))


@pytest.mark.parametrize("label", [b"TRUSTED CERTIFICATE", b"A LABEL THAT ONLY ETCD READS"])
def test_ca_under_another_label(cluster, label):
    relabelled = cluster.ca.pem().replace(b"CERTIFICATE", label)
    assert_accepted(cluster, lambda setup: setup.with_files({CA: File(relabelled)}))

    # The running etcd vouches only for the file with which it has started.
    cluster.edit({"n3": cluster.setups["n3"].with_files({CA: File(relabelled[:300])})})
    assert_restart_refused(cluster, "n3", CA)


def test_ca_false_encoded_explicitly(cluster):
    assert_accepted(cluster, lambda setup: reissue(setup, extensions=(EXPLICIT_CA_FALSE,)))


def test_windows_line_ends_and_text_around_the_blocks(cluster):
    # As openssl exports a PKCS #12 file, saved on Windows.
    def export(pem):
        return (b"Bag Attributes\n    friendlyName: etcd\n" + pem + b"exported\n").replace(b"\n", b"\r\n")

    assert_accepted(cluster, lambda setup: rewrite_files(setup, export))


def test_base64_in_one_indented_line_without_a_last_line_end(cluster):
    def join_lines(pem):
        first, *body, last = pem.splitlines()
        return b"\n".join([first, b"  " + b"".join(body), last])

    assert_accepted(cluster, lambda setup: rewrite_files(setup, join_lines))


def test_certificate_and_key_in_one_file(cluster):
    def combine(setup):
        for path in LEAF_FILES:
            both = setup.files[key_of(path)].content + setup.files[path].content
            setup = setup.with_files({path: File(both, mode=0o600, owner=USER), key_of(path): None})
        return setup.with_settings({"key-file": SERVER_FILE, "peer-key-file": PEER_FILE})

    assert_accepted(cluster, combine)


def test_key_after_its_parameters_and_under_another_label(cluster):
    def encode(key):
        return EC_PARAMETERS + pkcs8(key).replace(b"PRIVATE KEY", b"RSA PRIVATE KEY")

    assert_accepted(cluster, lambda setup: reissue(setup, encode_key=encode))


def test_rsa_keys_of_1024_bits(cluster):
    key = rsa.generate_private_key(65537, key_size=1024)  # noqa: S505 (etcd accepts it)
    assert_accepted(cluster, lambda setup: reissue(setup, key=key))


def test_ed25519_keys(cluster):
    key = ed25519.Ed25519PrivateKey.generate()
    assert_accepted(cluster, lambda setup: reissue(setup, encode_key=pkcs8, key=key))


def test_key_usage_without_signatures_and_no_extended_usage(cluster):
    only_encipherment = x509.KeyUsage(
        digital_signature=False,
        content_commitment=False,
        key_encipherment=True,
        data_encipherment=False,
        key_agreement=False,
        key_cert_sign=False,
        crl_sign=False,
        encipher_only=False,
        decipher_only=False,
    )
    assert_accepted(cluster, lambda setup: reissue(setup, usages=(), extensions=(only_encipherment,)))


def test_intermediate_ca_after_each_certificate(cluster):
    intermediate = Certificate(
        "issuing CA", cluster.ca, usages=(), extensions=(x509.BasicConstraints(ca=True, path_length=0),)
    )

    def chain(setup):
        setup = reissue(setup, issuer=intermediate)
        return setup.with_files(
            {path: File(setup.files[path].content + intermediate.pem()) for path in LEAF_FILES}
        )

    assert_accepted(cluster, chain)


def test_ca_file_that_begins_with_an_expired_and_an_unrelated_ca(cluster):
    bundle = replace(cluster.ca, days=PAST).pem() + Certificate("other CA").pem() + cluster.ca.pem()
    assert_accepted(cluster, lambda setup: setup.with_files({CA: File(bundle)}))


def test_one_self_signed_peer_certificate_for_all(cluster):
    addresses = tuple(setup.host.address for setup in cluster.working.values())
    shared = Certificate(
        "peers", addresses=addresses, extensions=(x509.BasicConstraints(ca=False, path_length=None),)
    )

    files = {
        PEER_FILE: File(shared.pem()),
        key_of(PEER_FILE): File(key_pem(shared.key), mode=0o600, owner=USER),
    }

    def share(setup):
        return setup.with_files(files).with_settings({"peer-trusted-ca-file": PEER_FILE})

    assert_accepted(cluster, share)


def test_links_to_another_folder(cluster):
    def link(setup):
        return move_files(setup, "/etc/etcd/archive/1").with_commands(f"ln -s archive/1 {PKI}")

    assert_accepted(cluster, link)


def test_ca_trusted_through_ssl_cert_file(cluster):
    def trust(setup):
        setup = setup.with_settings({"trusted-ca-file": None, "peer-trusted-ca-file": None})
        return replace(setup, variables={"SSL_CERT_FILE": CA})

    assert_accepted(cluster, trust)


def test_peers_trusted_through_ssl_cert_dir(cluster):
    def trust(setup):
        setup = setup.with_settings({"peer-trusted-ca-file": None, "peer-client-cert-auth": None})
        setup = setup.with_files({"/etc/etcd/trusted/ca.crt": setup.files[CA]})
        return replace(setup, variables={"SSL_CERT_DIR": "/etc/etcd/trusted"})

    assert_accepted(cluster, trust)


def test_server_certificate_only_for_servers(cluster):
    assert_accepted(cluster, lambda setup: reissue(setup, [SERVER_FILE], usages=(SERVER,)))


def test_one_ca_for_servers_and_another_for_clients(cluster):
    clients_ca = Certificate("clients CA")
    operator = f"{PKI}/operator.pem"

    def split(setup):
        setup = with_leaf(setup, operator, Certificate("operator", clients_ca, usages=(CLIENT,)))
        setup = setup.with_files({f"{PKI}/clients-ca.pem": File(clients_ca.pem())})
        return setup.with_settings({"trusted-ca-file": f"{PKI}/clients-ca.pem"})

    # `application` is the certificate with which the test itself asks the members.
    cluster.application = replace(cluster.application, issuer=clients_ca)
    attach_working(cluster, split)

    # None of the members' own certificates is accepted from a client, so each task asks for `attach.cert`.
    attached.remove_local_files(cluster.lab)
    attaching = adopting.attach(cluster.lab, "-o", "json")
    assert {member["state"] for member in attaching.json()["members"]} == {"unknown"}
    assert "attach.cert" in attaching.commands
    status = attached.status(cluster.lab)
    assert status["state"] == "unknown"
    assert all("`attach.cert`" in line for line in status["advice"]), status["advice"]
    refusal = attached.run(cluster.lab, f"restart -y --confirm {cluster.lab.name}", exit_codes.REFUSED)
    assert "`attach.cert`" in refusal.err

    adopting.edit(cluster.lab, attach={"cert": operator, "key": key_of(operator)})
    assert_tasks_pass(cluster)
