"""What a person has put on the hosts of a working TLS cluster. Every mistake is derived from this."""

import ipaddress
from dataclasses import dataclass, field, replace

from .certificates import Certificate, key_pem

USER = "etcd"
DATA = "/var/lib/etcd"
PKI = "/etc/etcd/ssl"
CA = f"{PKI}/ca.pem"
CA_NAME = "etcd CA"
LOOPBACK = "127.0.0.1"


@dataclass(frozen=True)
class Host:
    """A host of the lab. Its further addresses are in the lab's subnet too."""

    name: str
    address: str

    @property
    def second(self):
        """An address that the host also has, and that etcd is not meant to use."""
        return str(ipaddress.ip_address(self.address) + 100)

    @property
    def unused(self):
        """An address that no host has."""
        return str(ipaddress.ip_address(self.address) + 200)


@dataclass(frozen=True)
class File:
    content: bytes
    mode: int = 0o644
    owner: str = "root"


@dataclass(frozen=True)
class Setup:
    """One member's host."""

    host: Host
    client: Host
    """The host of the applications. No member runs there, and no proxy."""
    settings: dict
    """etcd's settings, by the name of the flag."""
    files: dict
    certificates: dict
    """The content of each certificate in `files`, by its path."""
    limits: dict = field(default_factory=dict)
    options: tuple = ()
    """More lines of the unit's section `Service`. They come last, so they override the usual ones."""
    variables: dict = field(default_factory=dict)
    """The environment variables that the unit itself sets."""
    closed: dict = field(default_factory=dict)
    """The closed ports, each with its iptables target."""
    taken: tuple = ()
    """The ports on which another process listens."""
    data_owner: str = USER
    commands: tuple = ()
    """What root runs on the host before etcd starts."""
    slips: dict = field(default_factory=dict)
    """Typing errors, by the path of the unit or the settings file: a pattern in its text, and the replacement."""

    def with_settings(self, changes):
        """Return the setup with other settings; None removes one."""
        return replace(self, settings=_merge(self.settings, changes))

    def with_files(self, changes):
        """Return the setup with other files; None removes one."""
        return replace(self, files=_merge(self.files, changes))

    def with_options(self, *lines):
        return replace(self, options=(*self.options, *lines))

    def with_commands(self, *commands):
        return replace(self, commands=(*self.commands, *commands))


def working_setups(hosts, client, ca):
    """Return the setup of each member, by the name of its host."""
    return {host.name: _member(host, hosts, client, ca) for host in hosts}


def key_of(certificate_path):
    return certificate_path.replace(".pem", "-key.pem")


def _member(host, hosts, client, ca):
    leaves = {
        f"{PKI}/server.pem": Certificate("server", ca, (host.address, LOOPBACK)),
        f"{PKI}/peer.pem": Certificate("peer", ca, (host.address,)),
    }
    certificates = {CA: ca, **leaves}
    files = {path: File(certificate.pem()) for path, certificate in certificates.items()}
    files |= {key_of(path): File(key_pem(leaf.key), mode=0o600, owner=USER) for path, leaf in leaves.items()}
    return Setup(host, client, _settings(host, hosts), files, certificates)


def _settings(host, hosts):
    settings = {
        "name": host.name,
        "data-dir": DATA,
        "listen-peer-urls": f"https://{host.address}:2380",
        "listen-client-urls": f"https://{host.address}:2379,https://{LOOPBACK}:2379",
        "initial-advertise-peer-urls": f"https://{host.address}:2380",
        "advertise-client-urls": f"https://{host.address}:2379",
        "initial-cluster": ",".join(f"{member.name}=https://{member.address}:2380" for member in hosts),
        "initial-cluster-token": "etcd-cluster-0",
        "initial-cluster-state": "new",
        "heartbeat-interval": 100,
        "election-timeout": 1000,
    }
    for prefix, path in (("", f"{PKI}/server.pem"), ("peer-", f"{PKI}/peer.pem")):
        settings[f"{prefix}cert-file"] = path
        settings[f"{prefix}key-file"] = key_of(path)
        settings[f"{prefix}trusted-ca-file"] = CA
        settings[f"{prefix}client-cert-auth"] = True
    return settings


def _merge(present, changes):
    return {name: value for name, value in (present | changes).items() if value is not None}
