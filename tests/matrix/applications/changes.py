"""Changes to each setting and each file of an application. Only a real start shows which of them break it."""

from dataclasses import dataclass, replace

from cryptography.hazmat.primitives import serialization

from tests.matrix.mistakes.certificates import FUTURE, PAST, SERVER, Certificate, key_pem, new_key
from tests.matrix.mistakes.hand_made import host_of
from tests.matrix.mistakes.setups import CA_NAME, File

from .real_programs import (
    CA,
    CERTIFICATE,
    CONFIG,
    KEY,
    USER,
    ApiServer,
    Application,
    Patroni,
    client_certificate,
)

ALIAS = "etcd-alias"
"""A name of the first member that only the applications' host knows."""


@dataclass(frozen=True)
class Change:
    title: str
    application: Application
    names: tuple
    """The changed settings and files. A finding counts as naming this change if it mentions one of them."""

    def __str__(self):
        return f"{self.application.title}: {self.title}"


def all_changes(cluster):
    patroni = Patroni.working(cluster)
    api_server = ApiServer.working(cluster)
    return [
        *_setting_changes(cluster, patroni, prefix="etcd3."),
        *_file_changes(cluster, patroni),
        *_patroni_changes(cluster, patroni),
        *_setting_changes(cluster, api_server, prefix="--etcd-"),
        *_file_changes(cluster, api_server),
        *_api_server_changes(cluster, api_server),
    ]


def _setting_changes(cluster, working, prefix):
    for name, value in working.settings.items():
        for title, new_value in (("removed", None), *_other_values(cluster, value)):
            names = (f"{prefix}{name}",)
            if ALIAS in str(new_value):
                names += (ALIAS,)
            yield Change(f"{name} {title}", working.with_settings(**{name: new_value}), names)


def _other_values(cluster, value):
    if isinstance(value, list):
        yield from _other_endpoints(cluster, value)
    elif value.startswith("/"):
        yield "mistyped", f"{value}x"
        yield "names the folder", value.rpartition("/")[0]
        yield "is relative to /", value.lstrip("/")
        yield from ((f"names {path}", path) for path in (CA, CERTIFICATE, KEY) if path != value)
    else:
        yield "is http", "http"
        yield "is in capitals", value.upper()


def _other_endpoints(cluster, endpoints):
    first = endpoints[0]
    host = host_of(cluster.lab.nodes[0])
    bare = [endpoint.removeprefix("https://") for endpoint in endpoints]
    yield "has only the first", [first]
    yield "has the peers' port", [endpoint.replace(":2379", ":2380") for endpoint in endpoints]
    yield "has a wrong port", [endpoint.replace(":2379", ":2397") for endpoint in endpoints]
    yield "has one wrong port", [first.replace(":2379", ":2397"), *endpoints[1:]]
    yield "has no ports", [endpoint.removesuffix(":2379") for endpoint in endpoints]
    yield "has http://", [f"http://{endpoint}" for endpoint in bare]
    # With the scheme if the working endpoints have none, and the reverse.
    yield "has the other form", bare if bare != endpoints else [f"https://{endpoint}" for endpoint in bare]
    for title, address in {
        "localhost": "localhost",
        "an unknown name": "etcd.invalid",
        "a name that the certificate lacks": ALIAS,
        "an address on which etcd does not listen": host.second,
        "an address of no host": host.unused,
    }.items():
        yield f"has {title}", [first.replace(host.address, address)]


def _file_changes(cluster, working):
    for path, file in working.files.items():
        variants = {
            "deleted": None,
            "only for root": replace(file, mode=0o600, owner="root"),
            "readable by all": replace(file, mode=0o444),
            "empty": replace(file, content=b""),
            "cut": replace(file, content=file.content[:150]),
            "with CRLF": replace(file, content=file.content.replace(b"\n", b"\r\n")),
            "after a comment": replace(file, content=b"Bag Attributes\n" + file.content),
            **_other_contents(cluster, working).get(path, {}),
        }
        yield from (
            Change(f"{path} {title}", working.with_files({path: variant}), (path,))
            for title, variant in variants.items()
        )
    for title, certificate in {
        "expired": client_certificate(cluster, days=PAST),
        "valid only later": client_certificate(cluster, days=FUTURE),
        "of another CA": client_certificate(cluster, issuer=Certificate("other CA")),
        "of a CA with the same name": client_certificate(cluster, issuer=Certificate(CA_NAME)),
        "only for servers": client_certificate(cluster, usages=(SERVER,)),
        "without usages": client_certificate(cluster, usages=()),
        "with an empty CN": client_certificate(cluster, name=""),
    }.items():
        yield Change(f"a certificate {title}", working.with_certificate(certificate), (CERTIFICATE,))


def _other_contents(cluster, working):
    other_ca = Certificate("other CA").pem()
    key = serialization.load_pem_private_key(working.files[KEY].content, password=None)
    pkcs8 = (serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8)
    keys = {
        "is another key": key_pem(new_key()),
        "in PKCS #8": key.private_bytes(*pkcs8, serialization.NoEncryption()),
        "encrypted": key.private_bytes(*pkcs8, serialization.BestAvailableEncryption(b"phrase")),
    }
    return {
        CA: {
            "is another CA": File(other_ca),
            "is a CA with the same name": File(Certificate(CA_NAME).pem()),
            "has expired": File(replace(cluster.ca, days=PAST).pem()),
            "follows another CA": File(other_ca + cluster.ca.pem()),
        },
        CERTIFICATE: {"is followed by the CA": File(working.files[CERTIFICATE].content + cluster.ca.pem())},
        KEY: {title: File(content, mode=0o600, owner=USER) for title, content in keys.items()},
    }


def _patroni_changes(cluster, working):
    hosts = working.settings["hosts"]
    without_hosts = working.with_settings(hosts=None)
    key_and_certificate = File(
        working.files[KEY].content + working.files[CERTIFICATE].content, mode=0o600, owner=USER
    )
    for title, application, name in (
        ("etcd: for etcd3:", replace(working, section="etcd"), "etcd:"),
        ("a mistyped section", replace(working, section="ectd3"), "etcd3:"),
        ("a tab in the file", replace(working, typo=("  protocol", "\tprotocol")), CONFIG),
        ("an open quote at a password", replace(working, typo=("password: ", 'password: "x" ')), CONFIG),
        ("hosts as one text", working.with_settings(hosts=", ".join(hosts)), "etcd3.hosts"),
        ("host with a list", without_hosts.with_settings(host=",".join(hosts)), "etcd3.host"),
        ("host", without_hosts.with_settings(host=hosts[0]), "etcd3.host"),
        ("url", without_hosts.with_settings(url=f"https://{hosts[0]}", protocol=None), "etcd3.url"),
        ("url with http", working.with_settings(url=f"http://{hosts[0]}"), "etcd3.url"),
        ("proxy", working.with_settings(proxy=f"https://{hosts[1]}"), "etcd3.proxy"),
        (
            "one file for key and certificate",
            working.with_settings(key=None).with_files({CERTIFICATE: key_and_certificate}),
            KEY,
        ),
        ("a login without auth", working.with_settings(username="a", password="b"), "etcd3.username"),
    ):
        yield Change(title, application, (name,))
    for variable, value in (
        ("PATRONI_ETCD3_HOSTS", f"'{hosts[0]}','{hosts[1]}'"),
        ("PATRONI_ETCD3_HOSTS", "localhost:2379"),
        ("PATRONI_ETCD3_PROTOCOL", "http"),
        ("PATRONI_ETCD3_CACERT", f"{CA}x"),
        ("PATRONI_ETCD3_CAFILE", f"{CA}x"),
        ("PATRONI_ETCD_HOSTS", hosts[0]),
        ("HTTPS_PROXY", "http://127.0.0.1:9"),
    ):
        yield Change(
            f"{variable}={value}", replace(working, variables={variable: value}), (variable, "etcd.protocol")
        )


def _api_server_changes(cluster, working):
    servers = working.settings["servers"]
    proxy = {"HTTPS_PROXY": "http://127.0.0.1:9"}
    addresses = ",".join(node.address for node in cluster.lab.nodes)
    overrides = "servers-overrides"
    for title, application, name in (
        ("no files", working.with_settings(cafile=None, certfile=None, keyfile=None), "--etcd-cafile"),
        ("no certificate", working.with_settings(certfile=None, keyfile=None), "--etcd-certfile"),
        ("a proxy", replace(working, variables=proxy), "HTTPS_PROXY"),
        (
            "a proxy with exceptions",
            replace(working, variables=proxy | {"NO_PROXY": addresses}),
            "HTTPS_PROXY",
        ),
        (
            "its CA in SSL_CERT_FILE",
            replace(working.with_settings(cafile=None), variables={"SSL_CERT_FILE": CA}),
            CA,
        ),
        ("an override", working.with_settings(**{overrides: f"/events#{';'.join(servers)}"}), overrides),
        (
            "a wrong override",
            working.with_settings(**{overrides: "/events#https://localhost:2379"}),
            overrides,
        ),
    ):
        yield Change(title, application, (name,))
