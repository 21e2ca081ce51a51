"""All that one host should hold, from the cluster's wish and the node's certificates."""

from __future__ import annotations

import hashlib
import json
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Literal

from ...secret import Secret
from ..etcd import logs, settings
from ..inventory.model import ClusterSpec, NodeSpec, PathsSpec, Version, url
from ..inventory.words import is_loopback
from . import render, service
from .spec import DirSpec, FileSpec, HostSpec, LinkSpec, Platform

INSTALL_ROOT = "/opt/etcd"
OWN = "/var/lib/etcdctl-remote"
"""A directory of root's, 0700, for what a task keeps on a node for a moment: every user can write to `/var/tmp`."""
UNIT_PATH = "/etc/systemd/system/etcd.service"
CONFIG_MODE = 0o750
"""Of `paths.config` and all directories in it: keys are read by etcd's group only."""
BOOTSTRAP_ONLY = frozenset({"initial-cluster", "initial-cluster-state", "initial-cluster-token"})
"""Read only when there is no data; in the digest each scale-out would restart everyone."""
LISTS = {"client-crl-file": "ca.crl", "peer-crl-file": "peer-ca.crl"}
"""etcd's flag for a list of revoked certificates, and the file below `pki/current`."""

Pki = Mapping[str, bytes | Secret]
"""File name below `pki/current` → content: ca.crt, server.crt, server.key, peer-ca.crt, …"""


@dataclass(frozen=True)
class Membership:
    """As what a node belongs to its cluster."""

    token: str
    state: Literal["new", "existing"]
    pki: Pki
    """Its certificates and keys."""
    identity: bytes | None = None
    """Content of the identity file (`identity.Marker`). The link to it is the marker that a member
    lived here: systemd makes it the first time etcd is ready, so it is wanted only from then on."""
    initial_cluster: str = ""
    """Of a member that joins: those listed as it does, and itself. Empty: the inventory's nodes."""


def host_spec(cluster: ClusterSpec, node: NodeSpec, membership: Membership, platform: Platform) -> HostSpec:
    """Say what `node` should look like; the same input gives the same bytes."""
    everything, pki = flags(cluster, node, membership), membership.pki
    stamp = digest(cluster, everything, pki, platform.dropins)
    text = render.unit(cluster, everything, stamp, platform)
    config, group, current = cluster.paths.config, cluster.user, generation(pki)
    files = [
        FileSpec(UNIT_PATH, text.encode()),
        FileSpec(f"{config}/etcdctl.env", render.etcdctl_env(cluster, node).encode(), 0o640, group=group),
        FileSpec(f"{cluster.paths.bin}/etcdctl.sh", render.etcdctl_sh(cluster).encode(), 0o755),
        *_certificates(f"{config}/pki/{current}", group, pki),
    ]
    links = _links(cluster, current)
    if membership.identity is not None:
        files.append(FileSpec(f"{config}/identity", membership.identity))
        if membership.state == "existing":
            links = (*links, LinkSpec(f"{config}/member", "identity"))
    lasting = frozenset(
        f"--{name}={value}" for name, value in everything.items() if name not in BOOTSTRAP_ONLY
    )
    dirs = (*_dirs(cluster, current), *log_dirs(cluster, everything))
    stock = not platform.dropins and not customised(cluster, node)
    return HostSpec(node.name, dirs, tuple(files), links, stamp, lasting, stock)


def customised(cluster: ClusterSpec, node: NodeSpec) -> bool:
    """Whether the inventory's `service`, `paths`, `user` or `settings` put the operator's words into the unit."""
    ours = (service.resolve({}), PathsSpec(), "etcd", settings.resolve(cluster.version))
    return ours != (dict(cluster.service), cluster.paths, cluster.user, dict(node.settings))


def flags(cluster: ClusterSpec, node: NodeSpec, membership: Membership) -> dict[str, str]:
    """Return every flag of etcd's command line: the node's settings and the ones we own."""
    pki, ports = f"{cluster.paths.config}/pki/current", cluster.ports
    owned = {
        "name": node.name,
        "data-dir": cluster.paths.data,
        "listen-peer-urls": url(node.bind, ports.peer),
        "listen-client-urls": ",".join(url(host, ports.client) for host in client_addresses(node)),
        "initial-advertise-peer-urls": cluster.peer_url(node),
        "advertise-client-urls": cluster.client_url(node),
        "initial-cluster": membership.initial_cluster or cluster.initial_cluster,
        "initial-cluster-state": membership.state,
        "initial-cluster-token": membership.token,
        "cert-file": f"{pki}/server.crt",
        "key-file": f"{pki}/server.key",
        "trusted-ca-file": f"{pki}/ca.crt",
        "client-cert-auth": "true",
        "peer-cert-file": f"{pki}/peer.crt",
        "peer-key-file": f"{pki}/peer.key",
        "peer-trusted-ca-file": f"{pki}/peer-ca.crt",
        "peer-client-cert-auth": "true",
    }
    if cluster.paths.wal:
        # One below: etcd makes the log as `wal.tmp` beside its place, then removes the place and
        # renames, so that cannot be a mount point (server/storage/wal/wal.go, `Create`).
        owned["wal-dir"] = f"{cluster.paths.wal}/wal"
    if ports.metrics:
        # https with the server's certificate: http would be open to everyone who can reach it.
        # etcd checks here that a client's address is among its certificate's, if it names any.
        owned["listen-metrics-urls"] = url(node.bind, ports.metrics)
    # etcd refuses everybody while a list it was told of is missing; the flags alone are in the digest:
    # what the list says is read at each connection.
    owned |= {flag: f"{pki}/{name}" for flag, name in LISTS.items() if name in membership.pki}
    return dict(node.settings) | owned


def client_addresses(node: NodeSpec) -> tuple[str, ...]:
    """List what the client port binds: the node's address and the loopback of the same family.

    The other family's loopback may not exist (IPv6 switched off), and etcd would not start.
    """
    if is_loopback(node.bind):
        return (node.bind,)
    return (node.bind, "::1" if ":" in node.bind else "127.0.0.1")


def digest(cluster: ClusterSpec, everything: Mapping[str, str], pki: Pki, dropins: str) -> str:
    """Hash all that etcd reads only at start; when it differs from the process's, restart.

    CA bundles are in, they are read once; leaf certificates are not, they are read at every
    handshake. What only a bootstrap reads is out.
    """
    read_at_start = {
        "version": str(cluster.version),
        "flags": {name: value for name, value in everything.items() if name not in BOOTSTRAP_ONLY},
        "service": {key: list(lines) for key, lines in cluster.service.items()},
        "paths": [cluster.paths.bin, cluster.paths.config, cluster.paths.data, cluster.paths.wal],
        "user": cluster.user,
        "ca": {name: _sha256(_bytes(pki[name])) for name in ("ca.crt", "peer-ca.crt") if name in pki},
        "dropins": dropins,
    }
    return _sha256(json.dumps(read_at_start, sort_keys=True).encode())


def generation(pki: Pki) -> str:
    """Name the directory of this set of certificates and keys: the same set, the same name."""
    total = hashlib.sha256()
    for name in sorted(pki):
        total.update(f"{name}\0{_sha256(_bytes(pki[name]))}\n".encode())
    return total.hexdigest()[:16]


def release_dir(version: Version) -> str:
    """Say where the programs of one release live."""
    return f"{INSTALL_ROOT}/v{version}"


def programs(version: Version) -> tuple[str, ...]:
    """List the programs of a release; etcdutl came with 3.5."""
    return ("etcd", "etcdctl") if version.line == "3.4" else ("etcd", "etcdctl", "etcdutl")


def _certificates(place: str, group: str, pki: Pki) -> list[FileSpec]:
    return [
        FileSpec(f"{place}/{name}", content, 0o640, group=group)
        if name.endswith(".key")
        else FileSpec(f"{place}/{name}", content, 0o644)
        for name, content in sorted(pki.items())
    ]


def _dirs(cluster: ClusterSpec, current: str) -> tuple[DirSpec, ...]:
    """List the directories that are ours, and may be others' too; `paths.bin` is not: made where it is missing."""
    paths, user = cluster.paths, cluster.user
    found = [
        DirSpec(INSTALL_ROOT, 0o755, shared=True),
        DirSpec(paths.config, CONFIG_MODE, group=user, shared=True),
        DirSpec(f"{paths.config}/pki", CONFIG_MODE, group=user, shared=True),
        DirSpec(f"{paths.config}/pki/{current}", CONFIG_MODE, group=user),
        DirSpec(paths.data, 0o700, user, user),
    ]
    if paths.wal:
        found.append(DirSpec(paths.wal, 0o700, user, user))
    return tuple(found)


def log_dirs(cluster: ClusterSpec, flags: Mapping[str, str]) -> tuple[DirSpec, ...]:
    """List the directories etcd logs to, made where they are missing: the group may look in."""
    user = cluster.user
    return tuple(DirSpec(path, 0o750, user, user, kept=True) for path in logs.directories(flags))


def _links(cluster: ClusterSpec, current: str) -> tuple[LinkSpec, ...]:
    place = release_dir(cluster.version)
    binaries = [
        LinkSpec(f"{cluster.paths.bin}/{name}", f"{place}/{name}") for name in programs(cluster.version)
    ]
    return (LinkSpec(f"{cluster.paths.config}/pki/current", current), *binaries)


def _bytes(content: bytes | Secret) -> bytes:
    return content.reveal if isinstance(content, Secret) else content


def _sha256(data: bytes) -> str:
    return hashlib.sha256(data).hexdigest()
