"""How an application uses its certificate: a shell command, or a section for its configuration."""

from __future__ import annotations

import os
import shlex
from pathlib import Path

import yaml

from ..desired.inventory.model import ClusterSpec, NodeSpec, url
from ..operations.certificates.issue import Issuance
from ..pki.applications import stem
from ..pki.bundle import CA
from ..pki.issued import Issued

OURS = "ETCDCTL_REMOTE_"
"""The prefix of our own environment variables, such as the one for the inventory."""
KUBERNETES = "/etc/kubernetes/pki"
"""Where kubeadm looks for certificates on a control plane."""
OWN_KEY = "OWNERS-KEY-FILE"
"""Placeholder for the key of a certificate request. Only its owner knows the path."""


def sections(cluster: ClusterSpec, handed: Issuance) -> dict[str, str]:
    """Return the configuration sections for this kind of application, by their name in the JSON document."""
    one = handed.certificate
    if "client" not in one.leaf.usages:
        return {}
    places = _places(handed)
    by_kind = {
        "apiserver": {"kubeadm": kubeadm(cluster, one)},
        "prometheus": {"prometheus": _prometheus(cluster, places)},
        "patroni": {"patroni": _patroni(cluster, places, handed.auth)},
    }
    return by_kind.get(one.kind, {})


def etcdctl(cluster: ClusterSpec, handed: Issuance) -> str:
    """A line for a shell, which works wherever the files and the network are.

    etcdctl warns about every unknown `ETCDCTL_` variable, so the command unsets ours.
    """
    ca, certificate, key = _places(handed)
    words = (
        *_without(sorted(name for name in os.environ if name.startswith(OURS))),
        "etcdctl",
        f"--endpoints={','.join(_client_urls(cluster, cluster.ports.client))}",
        f"--cacert={ca}",
        f"--cert={certificate}",
        f"--key={key}",
        "member",
        "list",
    )
    return shlex.join(words)


def _without(variables: list[str]) -> list[str]:
    return ["env", *(word for name in variables for word in ("-u", name))] if variables else []


def _client_urls(cluster: ClusterSpec, port: int) -> list[str]:
    """Return the URL that clients with a certificate use for each node."""
    return [url(_address(node), port) for node in cluster.nodes]


def _address(node: NodeSpec) -> str:
    """Return the address that clients use, or a placeholder if only the host knows it."""
    return node.advertise or node.address or f"ADDRESS-OF-{node.name}"


def _authorities(cluster: ClusterSpec, port: int) -> list[str]:
    return [each.removeprefix("https://") for each in _client_urls(cluster, port)]


def kubeadm(cluster: ClusterSpec, one: Issued) -> str:
    """Return kubeadm's section for an external etcd, with the paths where kubeadm expects the files."""
    external = {
        "endpoints": _client_urls(cluster, cluster.ports.client),
        "caFile": f"{KUBERNETES}/etcd/ca.crt",
        "certFile": f"{KUBERNETES}/apiserver-etcd-client.crt",
        "keyFile": f"{KUBERNETES}/apiserver-etcd-client.key",
    }
    name = stem(one.name, one.kind)
    places = (
        f"# on each control plane: {CA} → {external['caFile']}",
        f"#   {name}.crt → {external['certFile']}",
        f"#   {f'{name}.key' if one.key_pem else OWN_KEY} → {external['keyFile']}, 0600",
        f"# kube-apiserver reads {CA} only at start: when it changes, restart kube-apiserver, one control plane at a time",
    )
    head = {"apiVersion": "kubeadm.k8s.io/v1beta4", "kind": "ClusterConfiguration"}
    return "\n".join([*places, _yaml(head | {"etcd": {"external": external}})])


def _prometheus(cluster: ClusterSpec, places: tuple[str, str, str]) -> str:
    """Return a complete prometheus.yml with one job."""
    ca, certificate, key = places
    job = {
        "job_name": f"etcd-{cluster.name}",
        "scheme": "https",
        "tls_config": {"ca_file": ca, "cert_file": certificate, "key_file": key},
        "static_configs": [{"targets": _authorities(cluster, cluster.ports.metrics or cluster.ports.client)}],
    }
    note = "# a complete prometheus.yml; if yours already has scrape_configs, add only the job to them"
    return "\n".join([note, _yaml({"scrape_configs": [job]})])


def _patroni(cluster: ClusterSpec, places: tuple[str, str, str], auth: bool | None) -> str:
    """Return Patroni's section. It has a user and password only if etcd's auth is known to be on."""
    ca, certificate, key = places
    etcd3 = {"hosts": _authorities(cluster, cluster.ports.client), "protocol": "https"}
    etcd3 |= {"cacert": ca, "cert": certificate, "key": key}
    user = "an etcd user that can read and write Patroni's keys (/service/)"
    login = {
        True: [f"# etcd's auth is on: {user}", "username: patroni", "password: PASSWORD"],
        False: [
            "# etcd's auth is off. Patroni needs a login only after `auth enable`, and may not start with one before."
        ],
        None: [
            f"# Only if etcd's auth is on, add `username` and `password` of {user}.",
            "# While it is off, Patroni may not start with them.",
        ],
    }
    return "\n  ".join([_yaml({"etcd3": etcd3}), *login[auth]])


def _places(handed: Issuance) -> tuple[str, str, str]:
    """Paths of CAs, certificate and key, as far as they are known here."""
    one = handed.certificate
    name = stem(one.name, one.kind)
    folder = handed.bundle.folder if handed.bundle else Path("/etc/etcd-client")
    key = str(folder / f"{name}.key") if one.key_pem else OWN_KEY
    return str(folder / CA), str(folder / f"{name}.crt"), key


def _yaml(content: object) -> str:
    return yaml.safe_dump(content, sort_keys=False, default_flow_style=False, width=1000).rstrip()
