"""Changes of a member's setup that several unusual set-ups share."""

from dataclasses import replace

from cryptography import x509
from cryptography.hazmat.primitives import serialization

from tests.matrix.mistakes.certificates import key_pem
from tests.matrix.mistakes.setups import PKI, USER, File, key_of

SERVER_FILE = f"{PKI}/server.pem"
PEER_FILE = f"{PKI}/peer.pem"
LEAF_FILES = (SERVER_FILE, PEER_FILE)
EXPLICIT_CA_FALSE = x509.UnrecognizedExtension(x509.BasicConstraints.oid, bytes.fromhex("3003010100"))
"""Writes `CA:FALSE` explicitly, although DER must omit a default. Go accepts that; the library cryptography does not."""


def pkcs8(key):
    return key.private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )


def with_leaf(setup, path, certificate, encode_key=key_pem):
    files = {
        path: File(certificate.pem()),
        key_of(path): File(encode_key(certificate.key), mode=0o600, owner=USER),
    }
    return replace(setup.with_files(files), certificates=setup.certificates | {path: certificate})


def reissue(setup, paths=LEAF_FILES, encode_key=key_pem, **fields):
    for path in paths:
        setup = with_leaf(setup, path, replace(setup.certificates[path], **fields), encode_key)
    return setup


def rewrite_files(setup, rewrite):
    files = {path: replace(file, content=rewrite(file.content)) for path, file in setup.files.items()}
    return setup.with_files(files)


def replace_in_settings(setup, old, new):
    texts = {name: value for name, value in setup.settings.items() if isinstance(value, str)}
    return setup.with_settings({name: value.replace(old, new) for name, value in texts.items()})


def move_files(setup, folder):
    """Put the certificates and keys into another folder, and leave the settings as they are."""
    return replace(setup, files={path.replace(PKI, folder): file for path, file in setup.files.items()})


def give_keys_to_root(setup):
    keys = {path: replace(file, owner="root") for path, file in setup.files.items() if file.owner == USER}
    return setup.with_files(keys)


def hosts_of(cluster):
    return [setup.host for setup in cluster.working.values()]


def with_peer_urls(setup, cluster, urls_of):
    """Make the members known to each other at the URLs that `urls_of` gives for each host."""
    founders = (f"{host.name}={url}" for host in hosts_of(cluster) for url in urls_of(host))
    advertised = ",".join(urls_of(setup.host))
    return setup.with_settings(
        {"initial-advertise-peer-urls": advertised, "initial-cluster": ",".join(founders)}
    )


def with_peer_names(setup, cluster):
    """Make the members known to each other as n1.etcd.test and so on. Nothing resolves these names yet."""
    setup = reissue(setup, [PEER_FILE], names=("*.etcd.test",))
    return with_peer_urls(setup, cluster, lambda host: [f"https://{host.name}.etcd.test:2380"])


def hosts_lines(cluster, address_of=lambda host: host.address):
    return "".join(f"{address_of(host)} {host.name}.etcd.test\n" for host in hosts_of(cluster))


def behind_nat(setup, cluster):
    """Give the members names that lead to addresses which no host has, and which each host translates."""
    rule = "iptables -w -t nat -A OUTPUT -d {0.unused} -m comment --comment unusual -j DNAT --to {0.address}"
    names = f"printf '{hosts_lines(cluster, lambda host: host.unused)}' >>/etc/hosts"
    return with_peer_names(setup, cluster).with_commands(names, *map(rule.format, hosts_of(cluster)))


def only_etcd_reaches_peers(setup, target="REJECT"):
    rule = f"iptables -w -A OUTPUT -p tcp --dport 2380 -m owner ! --uid-owner {USER} -j {target}"
    return setup.with_commands(rule)
