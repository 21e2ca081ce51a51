"""How an application uses its certificate: a shell command, or a section for its configuration."""

import os
import shlex
from pathlib import Path

from ....desired import client_config
from ....desired.client_config import TlsFiles
from ....desired.inventory.model import ClusterSpec, NodeSpec, url
from ....desired.layout import certificate_flags
from ....pki.clients.applications import stem
from ....pki.clients.issued import Issued
from ..bundle import CA
from ..issue import Issuance

OUR_VARIABLE_PREFIX = "ETCDCTL_REMOTE_"
KUBEADM_PKI_DIRECTORY = "/etc/kubernetes/pki"
OWN_KEY = "OWNERS-KEY-FILE"
"""Placeholder for the key's path if the certificate was issued for a CSR: then only its owner has the key."""


def sections(cluster: ClusterSpec, issuance: Issuance) -> dict[str, str]:
    """Return the configuration sections for this kind of application, by their name in the JSON document."""
    certificate = issuance.certificate
    if "client" not in certificate.leaf.usages:
        return {}
    files = _tls_files(issuance)
    by_kind = {
        "apiserver": {"kubeadm": kubeadm(cluster, certificate)},
        "prometheus": {"prometheus": _prometheus(cluster, files)},
        "patroni": {"patroni": _patroni(cluster, files, issuance.auth)},
    }
    return by_kind.get(certificate.kind, {})


def etcdctl(cluster: ClusterSpec, issuance: Issuance) -> str:
    """Return an etcdctl command for any computer that has the files and reaches the members.

    etcdctl warns about every unknown `ETCDCTL_` variable, so the command unsets ours.
    """
    words = (
        *_unset_command(sorted(name for name in os.environ if name.startswith(OUR_VARIABLE_PREFIX))),
        "etcdctl",
        f"--endpoints={','.join(_client_urls(cluster))}",
        *certificate_flags(*_tls_files(issuance)),
        "member",
        "list",
    )
    return shlex.join(words)


def _unset_command(variables: list[str]) -> list[str]:
    return ["env", *(word for name in variables for word in ("-u", name))] if variables else []


def _client_urls(cluster: ClusterSpec) -> list[str]:
    """Return the URL that clients with a certificate use for each node."""
    return [url(_address(node), cluster.ports.client) for node in cluster.nodes]


def _address(node: NodeSpec) -> str:
    """Return the address that clients use, or a placeholder if only the host knows it."""
    return node.advertise or node.address or f"ADDRESS-OF-{node.name}"


def kubeadm(cluster: ClusterSpec, certificate: Issued) -> str:
    """Return kubeadm's section for an external etcd, with the paths where kubeadm expects the files."""
    base = f"{KUBEADM_PKI_DIRECTORY}/apiserver-etcd-client"
    files = TlsFiles(f"{KUBEADM_PKI_DIRECTORY}/etcd/ca.crt", f"{base}.crt", f"{base}.key")
    name = stem(certificate.name, certificate.kind)  # the file name without its suffix
    comments = (
        f"# on each control plane: {CA} → {files.ca}",
        f"#   {name}.crt → {files.certificate}",
        f"#   {f'{name}.key' if certificate.key_pem else OWN_KEY} → {files.key}, 0600",
        f"# kube-apiserver reads {CA} only at start: when it changes, restart kube-apiserver, one control plane at a time",
    )
    return "\n".join([*comments, client_config.kubeadm(_client_urls(cluster), files)])


def _prometheus(cluster: ClusterSpec, files: TlsFiles) -> str:
    note = "# a complete prometheus.yml; if yours already has scrape_configs, add only the job to them"
    alternative = (
        "# with the files of `monitoring --out DIR`, you do not need it: they have this job, and alert rules"
    )
    return "\n".join([note, alternative, client_config.prometheus(cluster, _client_urls(cluster), files)])


def _patroni(cluster: ClusterSpec, files: TlsFiles, auth: bool | None) -> str:
    """Return Patroni's section. It has a user and password only if etcd's auth is known to be on."""
    user = "an etcd user that can read and write Patroni's keys (/service/)"
    login = {  # by whether etcd's auth is on; None if that is unknown
        True: [f"# etcd's auth is on: {user}", "username: patroni", "password: PASSWORD"],
        False: [
            "# etcd's auth is off. Patroni needs a login only after `auth enable`, and may not start with one before."
        ],
        None: [
            f"# Only if etcd's auth is on, add `username` and `password` of {user}.",
            "# While it is off, Patroni may not start with them.",
        ],
    }
    return "\n  ".join([client_config.patroni(_client_urls(cluster), files), *login[auth]])


def _tls_files(issuance: Issuance) -> TlsFiles:
    """Return the paths of the CAs, the certificate and the key, with placeholders for those that are unknown."""
    certificate = issuance.certificate
    name = stem(certificate.name, certificate.kind)
    folder = issuance.bundle.folder if issuance.bundle else Path("/etc/etcd-client")
    key = str(folder / f"{name}.key") if certificate.key_pem else OWN_KEY
    return TlsFiles(str(folder / CA), str(folder / f"{name}.crt"), key)
