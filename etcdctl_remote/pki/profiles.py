"""Which certificates a node needs, and what each contains.

Every certificate names one node only. Nothing here knows keys or files.
"""

import enum
import hashlib
import ipaddress
import re
from collections.abc import Iterable
from dataclasses import dataclass, replace
from typing import Literal
from urllib.parse import quote

from ..desired.inventory.model import ClusterSpec, KeyType, NodeSpec
from ..errors import UsageError

Address = ipaddress.IPv4Address | ipaddress.IPv6Address
Usage = Literal["server", "client"]

_BOTH: tuple[Usage, ...] = ("server", "client")
_LABEL = re.compile(r"(?!-)[a-z0-9_-]{1,63}(?<!-)")  # a part of a host name; no hyphen at either end
_MAX_NAME_BYTES = 253
_MAX_COMMON_NAME = 64  # RFC 5280, ub-common-name


class Kind(enum.Enum):
    """What a leaf is for; the value is the word the operator types."""

    SERVER = "server"
    PEER = "peer"
    CLIENT = "client"

    @property
    def stem(self) -> str:
        """The file name without its suffix, as etcdadm and kubeadm call it."""
        return "etcdctl" if self is Kind.CLIENT else self.value


@dataclass(frozen=True)
class Profile:
    """The content of a leaf, without its key, its dates and its issuer."""

    common_name: str
    """Empty: none."""
    dns: tuple[str, ...]
    addresses: tuple[Address, ...]
    usages: tuple[Usage, ...]
    days: int
    key: KeyType = "ecdsa-p256"
    uris: tuple[str, ...] = ()
    required_names: frozenset[str] | None = None
    """A leaf with another common name counts as *adopted* from another installer, and needs only these names.
    None: no leaf counts as adopted."""

    @property
    def names(self) -> frozenset[str]:
        """All subject alternative names as text: what an observed leaf is compared with."""
        return frozenset((*self.dns, *map(str, self.addresses), *self.uris))


def node_profiles(cluster: ClusterSpec, node: NodeSpec) -> dict[Kind, Profile]:
    """Say what the three leaves of `node` must contain.

    Common names have a prefix. After `auth enable`, etcd uses a client certificate's CN as the user name,
    and server certificates also work as client certificates. A node called `root` must not become a superuser.
    """
    profiles = {
        Kind.SERVER: _server(cluster, node),
        Kind.PEER: _peer(cluster, node),
        Kind.CLIENT: _client(cluster, node),
    }
    if cluster.pki.external:
        # An external CA may choose another common name, and its leaves must not count as adopted for that.
        return {kind: replace(profile, required_names=None) for kind, profile in profiles.items()}
    return profiles


def _server(cluster: ClusterSpec, node: NodeSpec) -> Profile:
    """Describe the server certificate. Its names are the advertised and bound address, extra names, and loopback.

    It has `clientAuth` too, because etcd's JSON gateway connects to its own gRPC port with this certificate
    (etcd#9785). The node's `host` is not among the names: only SSH uses it.
    """
    local = ("localhost", "127.0.0.1", "::1")
    public = (*_names_of(node), *cluster.pki.names)
    return _listener("etcd-server", cluster, node, names=(*local, *public), required=public)


def _peer(cluster: ClusterSpec, node: NodeSpec) -> Profile:
    """Describe the peer certificate. It has both usages, because peers connect both ways.

    The accepting peer first looks for the source address among the IP names. Only if that fails does it try
    the DNS names, by reverse and forward lookup (etcd's `checkCertSAN`). So extra DNS names never harm, and
    they help a host with several addresses that the resolver knows.
    """
    names = (*_names_of(node), *cluster.pki.names)
    return _listener("etcd-peer", cluster, node, names=names, required=(node.bind_address, node.advertised))


def _listener(
    prefix: str, cluster: ClusterSpec, node: NodeSpec, names: Iterable[str], required: Iterable[str]
) -> Profile:
    dns, addresses = split_names(names)
    if resolvable(node.name) and node.name.lower() not in dns:
        dns = (node.name.lower(), *dns)
    pki = cluster.pki
    needed_dns, needed_addresses = split_names(required)
    needed = frozenset(map(str, (*needed_dns, *needed_addresses)))
    subject = common_name(prefix, node.name)
    return Profile(
        subject, dns, addresses, usages=_BOTH, days=pki.leaf_days, key=pki.key, required_names=needed
    )


def _client(cluster: ClusterSpec, node: NodeSpec) -> Profile:
    """Describe the certificate of etcdctl on this node. Tasks also use it from this computer.

    Its only name is a URI. Strict verifiers require a name, but an https metrics port would check a DNS or
    IP name against the caller's address.
    """
    uri = f"urn:etcdctl-remote:{quote(cluster.name, safe='')}:{quote(node.name, safe='')}"
    pki = cluster.pki
    return Profile(
        common_name("etcdctl", node.name),
        dns=(),
        addresses=(),
        usages=("client",),
        days=pki.leaf_days,
        key=pki.key,
        uris=(uri,),
        required_names=frozenset(),
    )


def _names_of(node: NodeSpec) -> tuple[str, ...]:
    return (node.bind_address, node.advertised, *node.names)


def split_names(names: Iterable[str]) -> tuple[tuple[str, ...], tuple[Address, ...]]:
    """Sort names into DNS names and addresses, each once, in the order given.

    An unspecified address (`0.0.0.0`, `::`) is dropped, because no client can connect to it.
    """
    dns: dict[str, None] = {}
    addresses: dict[Address, None] = {}
    for name in names:
        address = _address(name)
        if address is None:
            dns[_dns_name(name)] = None
        elif not address.is_unspecified:
            addresses[address] = None
    return tuple(dns), tuple(addresses)


def _address(text: str) -> Address | None:
    try:
        return ipaddress.ip_address(text.partition("%")[0])  # without an IPv6 zone, such as %eth0
    except ValueError:
        return None


def _dns_name(text: str) -> str:
    """Bring a host name into the form certificates hold: lower case, ASCII, no final dot."""
    try:
        name = text if text.isascii() else text.encode("idna").decode("ascii")
    except UnicodeError:
        name = ""
    name = name.lower().removesuffix(".")
    if not _is_well_formed(name.removeprefix("*.")):
        raise UsageError(
            f"{text!r} cannot be used in a certificate: it is not a host name or an IP address",
            "correct it under `names`, `advertise` or `pki.names` in the inventory",
        )
    return name


def resolvable(name: str) -> bool:
    """Whether a node's name could be used as a host name."""
    return name.isascii() and _address(name) is None and _is_well_formed(name.lower()) and "_" not in name


def _is_well_formed(name: str) -> bool:
    return len(name) <= _MAX_NAME_BYTES and all(_LABEL.fullmatch(label) for label in name.split("."))


def common_name(prefix: str, name: str) -> str:
    """Join prefix and name. If the result is too long for a certificate, shorten it with a digest."""
    whole = f"{prefix}-{name}"
    if len(whole) <= _MAX_COMMON_NAME:
        return whole
    digest = hashlib.sha256(name.encode()).hexdigest()[:12]
    return f"{whole[: _MAX_COMMON_NAME - 13]}-{digest}"  # room for a hyphen and the digest
