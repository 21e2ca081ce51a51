"""The piece of configuration with which each kind of application reaches the cluster. Pure."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple
from urllib.parse import urlsplit

import yaml

from ..secret import Login
from .inventory.model import ClusterSpec


class TlsFiles(NamedTuple):
    """The paths at which an application reads its CAs, certificate and key."""

    ca: str
    certificate: str
    key: str


def patroni(endpoints: Sequence[str], files: TlsFiles, login: Login | None = None) -> str:
    """Return Patroni's section."""
    scheme = urlsplit(endpoints[0]).scheme
    section: dict[str, object] = {"hosts": [urlsplit(each).netloc for each in endpoints], "protocol": scheme}
    if scheme == "https":
        section |= {"cacert": files.ca, "cert": files.certificate, "key": files.key}
    if login:
        section |= {"username": login.user, "password": login.password.reveal.decode()}
    return _yaml({"etcd3": section})


def kubeadm(endpoints: Sequence[str], files: TlsFiles) -> str:
    """Return kubeadm's section for an external etcd."""
    external = {
        "endpoints": list(endpoints),
        "caFile": files.ca,
        "certFile": files.certificate,
        "keyFile": files.key,
    }
    head = {"apiVersion": "kubeadm.k8s.io/v1beta4", "kind": "ClusterConfiguration"}
    return _yaml(head | {"etcd": {"external": external}})


def apiserver(endpoints: Sequence[str], files: TlsFiles) -> str:
    """Return kube-apiserver's flags as a variable, for a unit's `EnvironmentFile`."""
    names = ("servers", "cafile", "certfile", "keyfile")
    flags = (
        f"--etcd-{name}={value}" for name, value in zip(names, (",".join(endpoints), *files), strict=True)
    )
    return f'KUBE_ETCD_ARGS="{" ".join(flags)}"'


def prometheus(
    cluster: ClusterSpec, endpoints: Sequence[str], files: TlsFiles, targets_file: str = ""
) -> str:
    """Return a prometheus.yml with one job. With a `targets_file`, Prometheus follows changes by itself."""
    found = {"static_configs": [{"targets": targets(cluster, endpoints)}]}
    job = {
        "job_name": f"etcd-{cluster.name}",
        "scheme": urlsplit(endpoints[0]).scheme,
        "tls_config": {"ca_file": files.ca, "cert_file": files.certificate, "key_file": files.key},
        **({"file_sd_configs": [{"files": [targets_file]}]} if targets_file else found),
    }
    return _yaml({"scrape_configs": [job]})


def targets(cluster: ClusterSpec, endpoints: Sequence[str]) -> list[str]:
    """Return the address and port at which each member serves its metrics."""
    port = cluster.ports.metrics
    places = [urlsplit(each).netloc for each in endpoints]
    return [f"{each.rpartition(':')[0]}:{port}" if port else each for each in places]


def _yaml(content: object) -> str:
    return yaml.safe_dump(content, sort_keys=False, default_flow_style=False, width=1000).rstrip()
