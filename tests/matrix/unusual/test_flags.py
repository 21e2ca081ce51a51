"""Settings of etcd that few clusters have. etcd works with each, so the tasks must accept it: see acceptance.py.

The fixture `cluster` is an etcd that was installed by hand. A setup is one member's settings, unit options and files.
`assert_accepted` applies a change to every member's usual setup, proves that etcd works, and runs the tasks. `reissue`
replaces certificates with ones that differ as given. `host.second` is a host's second address.
"""

import datetime
from dataclasses import replace

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization

from tests.matrix.mistakes.certificates import CLIENT, PAST, SERVER
from tests.matrix.mistakes.setups import DATA, LOOPBACK, PKI, USER, File, key_of

from .acceptance import assert_accepted
from .changes import PEER_FILE, reissue, replace_in_settings, with_leaf, with_peer_urls

pytestmark = pytest.mark.cluster

CREATE_FOLDER = f"install -d -o {USER} /srv/etcd"


def settings(changes):
    """Return a change that only sets these settings."""
    return lambda setup: setup.with_settings(changes)


def test_peer_auto_tls_and_a_leftover_path_to_a_missing_ca(cluster):
    # None removes a setting.
    without_files = dict.fromkeys(("peer-cert-file", "peer-key-file", "peer-client-cert-auth"))
    leftover = {"peer-auto-tls": True, "peer-trusted-ca-file": "/etc/etcd/old/ca.pem"}
    assert_accepted(cluster, settings(without_files | leftover))


def test_peers_without_tls_and_a_leftover_expired_certificate(cluster):
    def plain(setup):
        setup = with_peer_urls(setup, cluster, lambda host: [f"http://{host.address}:2380"])
        setup = setup.with_settings({"listen-peer-urls": f"http://{setup.host.address}:2380"})
        return reissue(setup, [PEER_FILE], days=PAST)

    assert_accepted(cluster, plain, version="3.5.37")


def test_two_peer_urls_of_which_the_certificate_has_one(cluster):
    def urls_of(host):
        return [f"https://{address}:2380" for address in (host.address, host.second)]

    def two_urls(setup):
        listening = {"listen-peer-urls": ",".join(urls_of(setup.host))}
        return with_peer_urls(setup, cluster, urls_of).with_settings(listening)

    assert_accepted(cluster, two_urls)


def test_separate_certificate_for_connections_to_peers(cluster):
    path = f"{PKI}/peer-client.pem"

    def separate(setup):
        setup = with_leaf(setup, path, replace(setup.certificates[PEER_FILE], usages=(CLIENT,)))
        setup = reissue(setup, [PEER_FILE], usages=(SERVER,))
        return setup.with_settings({"peer-client-cert-file": path, "peer-client-key-file": key_of(path)})

    assert_accepted(cluster, separate, version="3.7.5")


def test_one_cipher_suite_of_tls_1_2(cluster):
    suite = "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256"
    assert_accepted(cluster, settings({"cipher-suites": suite, "tls-max-version": "TLS1.2"}))


def test_allowed_names_that_only_the_peer_certificate_has(cluster):
    def restrict(setup):
        allowed = {"peer-cert-allowed-cn": "peer", "client-cert-allowed-hostname": "client.test"}
        return reissue(setup, [PEER_FILE], names=("client.test",)).with_settings(allowed)

    # `application` is the certificate with which the test itself asks the members. It needs the allowed name too.
    cluster.application = replace(cluster.application, names=("client.test",))
    assert_accepted(cluster, restrict, style="flags")


def test_revocation_lists(cluster):
    now = datetime.datetime.now(datetime.UTC)
    issuer = x509.load_pem_x509_certificate(cluster.ca.pem()).subject
    # A valid list from the cluster's CA, which revokes no certificate.
    builder = x509.CertificateRevocationListBuilder(issuer, now, now + datetime.timedelta(days=30))
    empty_list = builder.sign(cluster.ca.key, hashes.SHA256()).public_bytes(serialization.Encoding.DER)
    path = f"{PKI}/revoked.crl"

    def revoke(setup):
        return setup.with_files({path: File(empty_list)}).with_settings(
            {"client-crl-file": path, "peer-crl-file": path}
        )

    assert_accepted(cluster, revoke)


def test_listeners_on_all_addresses_and_for_metrics(cluster):
    listeners = {
        "listen-peer-urls": "https://0.0.0.0:2380",
        "listen-client-urls": "https://0.0.0.0:2379",
        "listen-metrics-urls": "http://0.0.0.0:2381",
    }
    assert_accepted(cluster, settings(listeners), version="3.4.23")


def test_unix_socket_and_a_separate_port_for_http(cluster):
    def listen(setup):
        listeners = {
            "listen-client-urls": f"unix://etcd.sock:0,{setup.settings['listen-client-urls']}",
            "listen-client-http-urls": f"https://{LOOPBACK}:2382",
        }
        return setup.with_settings(listeners).with_options(f"WorkingDirectory={DATA}")

    assert_accepted(cluster, listen)


def test_relative_paths_in_a_config_file(cluster):
    # Both paths are relative to the working directory, /var/lib/etcd.
    def relative(setup):
        setup = replace_in_settings(setup, PKI, "../../../etc/etcd/ssl").with_settings({"data-dir": "data"})
        return setup.with_options(f"WorkingDirectory={DATA}")

    assert_accepted(cluster, relative, style="file", version="3.5.37")


def test_wal_dir_and_a_log_file(cluster):
    places = {"wal-dir": "/srv/etcd/wal", "log-outputs": "/srv/etcd/etcd.log", "enable-log-rotation": True}
    assert_accepted(cluster, lambda setup: setup.with_settings(places).with_commands(CREATE_FOLDER))


def test_peers_connect_from_the_second_address(cluster):
    def second_address(setup):
        setup = with_peer_urls(setup, cluster, lambda host: [f"https://{host.second}:2380"])
        changes = {
            "listen-peer-urls": f"https://{setup.host.second}:2380",
            "feature-gates": "SetMemberLocalAddr=true",
        }
        return reissue(setup, [PEER_FILE], addresses=(setup.host.second,)).with_settings(changes)

    assert_accepted(cluster, second_address)
