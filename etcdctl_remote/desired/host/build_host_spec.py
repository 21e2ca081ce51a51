"""Everything that one host should have, computed from the inventory and the node's certificates.

The *digest* is a hash of all that etcd reads only at start; a running member with another digest needs a restart.

Node certificates and `initial-cluster*` are not in the digest. Adding anything to it restarts every cluster once.
"""

import hashlib
import json
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Literal

from ...values.secret import Secret
from ..etcd import logs, settings
from ..inventory.model import ClusterSpec, NodeSpec, Version
from ..layout import Layout
from . import listeners, render, service, unit_template
from .spec import DirSpec, FileSpec, HostSpec, LinkSpec, Platform

CONFIG_MODE = 0o750
"""The mode of `paths.config` and all directories in it: keys are read by etcd's group only."""
BOOTSTRAP_ONLY = frozenset({"initial-cluster", "initial-cluster-state", "initial-cluster-token"})
"""Flags that etcd reads only when it has no data. If they were in the digest, adding a node would restart all members."""
REVOCATION_LISTS = {"client-crl-file": "ca.crl", "peer-crl-file": "peer-ca.crl"}
"""etcd's flags for revocation lists, each with the name of its file in the directory of certificates."""

_NAME_LENGTH = 16  # of the result of `generation`
_READ_AT_START = ("ca.crt", "peer-ca.crt", Layout.TOKEN_KEY)  # the files that go into the digest

Pki = Mapping[str, bytes | Secret]
"""File name in `Layout.certificates` → content: ca.crt, server.crt, server.key, peer-ca.crt, …"""


@dataclass(frozen=True)
class Membership:
    """How a node belongs to its cluster."""

    token: str  # etcd's `initial-cluster-token`
    state: Literal["new", "existing"]  # etcd's `initial-cluster-state`
    pki: Pki
    identity: bytes | None = None
    """Content of the identity file, which names the member. The *marker*, a link to that file, says that the member has run.
    systemd creates the marker when etcd is first ready, so the spec requires it only in the state `existing`."""
    initial_cluster: str = ""
    """For a joining member: the member list at that time, including itself. Empty: the inventory's nodes."""


def host_spec(cluster: ClusterSpec, node: NodeSpec, membership: Membership, platform: Platform) -> HostSpec:
    """Say what `node` should look like; the same input gives the same bytes."""
    all_flags = flags(cluster, node, membership)
    pki = membership.pki
    start_digest = digest(cluster, all_flags, pki, platform)
    unit = render.unit(cluster, all_flags, start_digest, platform)
    paths = cluster.paths
    if unit_template.is_edited():
        unit_template.refuse_unguarded(unit, paths, platform)
    group = cluster.user
    pki_generation = generation(pki)
    etcdctl_wrapper = render.etcdctl_sh(cluster, login=Layout.LOGIN in pki)
    files = [
        FileSpec(Layout.UNIT, unit.encode()),
        FileSpec(paths.etcdctl_env, render.etcdctl_env(cluster, node).encode(), 0o640, group=group),
        FileSpec(f"{paths.etcdctl}.sh", etcdctl_wrapper.encode(), 0o755),
        *_certificates(f"{paths.pki}/{pki_generation}", cluster, pki),
    ]
    if key := root_key(cluster, pki):  # the scheduled backup needs this secret, which only root may read
        files.append(FileSpec(Layout.BACKUP_DROPIN, render.backup_dropin(cluster, key).encode()))
    links = _links(cluster, pki_generation)
    if membership.identity is not None:
        files.append(FileSpec(paths.identity, membership.identity))
        if membership.state == "existing":
            links = (*links, LinkSpec(paths.marker, "identity"))
    lasting_flags = frozenset(
        f"--{name}={value}" for name, value in all_flags.items() if name not in BOOTSTRAP_ONLY
    )
    dirs = (*_dirs(cluster, pki_generation), *log_dirs(cluster, all_flags))
    return HostSpec(
        node.name,
        dirs=dirs,
        files=tuple(files),
        links=links,
        digest=start_digest,
        flags=lasting_flags,
        has_default_unit=not (
            platform.dropins_hash or unit_template.is_edited() or is_customised(cluster, node)
        ),
    )


def is_customised(cluster: ClusterSpec, node: NodeSpec) -> bool:
    """Whether the inventory changes the default unit through `service`, `paths`, `user` or `settings`."""
    return (
        dict(cluster.service) != service.resolve({})
        or cluster.paths != Layout()
        or cluster.user != "etcd"
        or dict(node.settings) != settings.resolve(cluster.version)
    )


def flags(cluster: ClusterSpec, node: NodeSpec, membership: Membership) -> dict[str, str]:
    """Return every flag of etcd's command line: the node's settings and the ones we own."""
    pki = cluster.paths.certificates
    owned = {
        "name": node.name,
        "data-dir": cluster.paths.data,
        "listen-peer-urls": ",".join(listeners.peer_urls(cluster, node)),
        "listen-client-urls": ",".join(listeners.client_urls(cluster, node)),
        "initial-advertise-peer-urls": cluster.peer_url(node),
        "advertise-client-urls": cluster.client_url(node),
        "initial-cluster": membership.initial_cluster or cluster.initial_cluster,
        "initial-cluster-state": membership.state,
        "initial-cluster-token": membership.token,
    }
    if cluster.tls.clients != "off":
        owned |= _tls_flags(node, prefix="", stem=f"{pki}/server", ca=f"{pki}/ca.crt")
    if cluster.tls.peers != "off":
        owned |= _tls_flags(node, prefix="peer-", stem=f"{pki}/peer", ca=f"{pki}/peer-ca.crt")
    if cluster.paths.wal:
        owned["wal-dir"] = cluster.paths.wal_dir
    if metrics := listeners.metrics_urls(cluster, node):
        owned["listen-metrics-urls"] = ",".join(metrics)
    # etcd refuses all connections while a configured revocation list is missing.
    owned |= {flag: f"{pki}/{name}" for flag, name in REVOCATION_LISTS.items() if name in membership.pki}
    if Layout.TOKEN_KEY in membership.pki and "auth-token" not in node.settings:
        owned["auth-token"] = f"jwt,priv-key={pki}/{Layout.TOKEN_KEY},sign-method=ES256"
        if seconds := node.settings.get("auth-token-ttl"):  # etcd applies that flag to simple tokens only
            owned["auth-token"] += f",ttl={seconds}s"
    return dict(node.settings) | owned


def _tls_flags(node: NodeSpec, *, prefix: str, stem: str, ca: str) -> dict[str, str]:
    """Return the flags of one port. With a CA, etcd demands a certificate even if `client-cert-auth` is false."""
    return {
        f"{prefix}cert-file": f"{stem}.crt",
        f"{prefix}key-file": f"{stem}.key",
        f"{prefix}trusted-ca-file": ca,
        f"{prefix}client-cert-auth": node.settings.get(f"{prefix}client-cert-auth", "true"),
    }


def digest(cluster: ClusterSpec, all_flags: Mapping[str, str], pki: Pki, platform: Platform) -> str:
    """Compute the digest.

    CA bundles and the key that signs auth tokens are included, because etcd reads them once. Node certificates are not:
    etcd reads them at every handshake. Flags that only a bootstrap reads are left out too.
    """
    read_at_start = {
        "version": str(cluster.version),
        "flags": {name: value for name, value in all_flags.items() if name not in BOOTSTRAP_ONLY},
        "service": {key: list(lines) for key, lines in cluster.service.items()},
        "paths": [cluster.paths.bin, cluster.paths.config, cluster.paths.data, cluster.paths.wal],
        "user": cluster.user,
        "ca": {name: _sha256(_bytes(pki[name])) for name in _READ_AT_START if name in pki},
        "dropins": platform.dropins_hash,
    }
    # These are added only if set, because a new key in the digest restarts every cluster.
    if platform.build:
        read_at_start["build"] = platform.build
    if unit_template.is_edited():
        of_any_member = {**all_flags, **dict.fromkeys(BOOTSTRAP_ONLY, "")}
        read_at_start["unit"] = unit_template.essence(render.unit(cluster, of_any_member, "", platform))
    whole = _sha256(json.dumps(read_at_start, sort_keys=True).encode())
    suffix = revocation_suffix(pki)
    return whole[: len(whole) - len(suffix)] + suffix  # always as long as a SHA-256


def same_but_for_lists(started_with: str | None, desired: str) -> bool:
    """Whether two digests differ at most in their `revocation_suffix`. Releases up to 0.7.0 wrote none."""
    return (started_with or "")[:-_NAME_LENGTH] == desired[:-_NAME_LENGTH]


def revocation_suffix(pki: Pki) -> str:
    """Return the end of the digest, which names the revocation lists; empty if there are none.

    etcd reads a list at each new connection, but only a restart closes the open ones of a revoked certificate.
    """
    lists = {name: pki[name] for name in REVOCATION_LISTS.values() if name in pki}
    return generation(lists) if lists else ""


def generation(pki: Pki) -> str:
    """Name the directory of a set of certificates and keys by a hash of their content."""
    total = hashlib.sha256()
    for name in sorted(pki):
        total.update(f"{name}\0{_sha256(_bytes(pki[name]))}\n".encode())
    return total.hexdigest()[:_NAME_LENGTH]


def programs(version: Version) -> tuple[str, ...]:
    """List the binaries of a version; etcdutl was added in 3.5."""
    return ("etcd", "etcdctl") if version.minor_version == "3.4" else ("etcd", "etcdctl", "etcdutl")


def root_key(cluster: ClusterSpec, pki: Pki) -> str:
    """Name the file with the secret that gives etcd's role `root`; empty if we did not set up auth.

    Only the host's root user may read this file.
    """
    if Layout.LOGIN in pki:  # a file with a user and a password
        return Layout.LOGIN
    # Only our setup of auth creates `TOKEN_KEY`, which signs auth tokens. Without a password, etcdctl's certificate is root.
    return "etcdctl.key" if Layout.TOKEN_KEY in pki and cluster.auth is not False else ""


def _certificates(directory: str, cluster: ClusterSpec, pki: Pki) -> Iterator[FileSpec]:
    for name, content in sorted(pki.items()):
        if name == root_key(cluster, pki):
            yield FileSpec(f"{directory}/{name}", content, 0o600)
        elif name == Layout.TOKEN_KEY:  # it can sign a token for root, so the group may not read it
            yield FileSpec(f"{directory}/{name}", content, 0o400, cluster.user, cluster.user)
        elif name.endswith(".key"):
            yield FileSpec(f"{directory}/{name}", content, 0o640, group=cluster.user)
        else:
            yield FileSpec(f"{directory}/{name}", content, 0o644)


def _dirs(cluster: ClusterSpec, pki_generation: str) -> tuple[DirSpec, ...]:
    """List the directories that we manage; some may be shared. `paths.bin` is only created if it is missing."""
    paths = cluster.paths
    user = cluster.user
    directories = [
        DirSpec(Layout.RELEASES, 0o755, shared=True),
        DirSpec(paths.config, CONFIG_MODE, group=user, shared=True),
        DirSpec(paths.pki, CONFIG_MODE, group=user, shared=True),
        DirSpec(f"{paths.pki}/{pki_generation}", CONFIG_MODE, group=user),
        DirSpec(paths.data, 0o700, user, user),
    ]
    if paths.wal:
        directories.append(DirSpec(paths.wal, 0o700, user, user))
    return tuple(directories)


def log_dirs(cluster: ClusterSpec, flags: Mapping[str, str]) -> tuple[DirSpec, ...]:
    """List the directories that etcd logs to. Missing ones are created, readable for the group."""
    user = cluster.user
    return tuple(DirSpec(path, 0o750, user, user, keeps_permissions=True) for path in logs.directories(flags))


def _links(cluster: ClusterSpec, pki_generation: str) -> tuple[LinkSpec, ...]:
    directory = Layout.release(cluster.version)
    binaries = [
        LinkSpec(f"{cluster.paths.bin}/{name}", f"{directory}/{name}") for name in programs(cluster.version)
    ]
    return (LinkSpec(cluster.paths.certificates, pki_generation), *binaries)


def _bytes(content: bytes | Secret) -> bytes:
    return content.reveal if isinstance(content, Secret) else content


def _sha256(data: bytes) -> str:
    return hashlib.sha256(data).hexdigest()
