"""The piece of configuration with which each kind of application reaches the cluster. Pure."""

from collections.abc import Sequence
from typing import NamedTuple
from urllib.parse import urlsplit

import yaml

from ..values.secret import Login
from .inventory.model import ClusterSpec, url
from .inventory.value_checks import OWN_ADDRESS, is_local


class TlsFiles(NamedTuple):
    """The paths at which an application reads its CAs, certificate and key."""

    ca: str
    certificate: str
    key: str


def patroni(endpoints: Sequence[str], files: TlsFiles, login: Login | None = None) -> str:
    scheme = urlsplit(endpoints[0]).scheme
    section: dict[str, object] = {
        "hosts": [urlsplit(endpoint).netloc for endpoint in endpoints],
        "protocol": scheme,
    }
    if scheme == "https":
        section |= {"cacert": files.ca, "cert": files.certificate, "key": files.key}
    if login:
        section |= {"username": login.user, "password": login.password.reveal.decode()}
    return as_yaml({"etcd3": section})


def kubeadm(endpoints: Sequence[str], files: TlsFiles) -> str:
    external = {
        "endpoints": list(endpoints),
        "caFile": files.ca,
        "certFile": files.certificate,
        "keyFile": files.key,
    }
    head = {"apiVersion": "kubeadm.k8s.io/v1beta4", "kind": "ClusterConfiguration"}
    return as_yaml(head | {"etcd": {"external": external}})


def apiserver(endpoints: Sequence[str], files: TlsFiles) -> str:
    """Return kube-apiserver's flags as a variable, for a unit's `EnvironmentFile`."""
    flags = (
        f"--etcd-servers={','.join(endpoints)}",
        f"--etcd-cafile={files.ca}",
        f"--etcd-certfile={files.certificate}",
        f"--etcd-keyfile={files.key}",
    )
    return f'KUBE_ETCD_ARGS="{" ".join(flags)}"'


def prometheus(
    cluster: ClusterSpec, endpoints: Sequence[str], files: TlsFiles, targets_file: str = ""
) -> str:
    """Return a prometheus.yml with one job. With a `targets_file`, Prometheus follows changes by itself."""
    urls = [urlsplit(metrics_url(cluster, endpoint)) for endpoint in endpoints]
    job: dict[str, object] = {"job_name": f"etcd-{cluster.name}", "scheme": urls[0].scheme}
    if urls[0].scheme == "https":
        job["tls_config"] = {"ca_file": files.ca, "cert_file": files.certificate, "key_file": files.key}
    if targets_file:
        job["file_sd_configs"] = [{"files": [targets_file]}]
    else:
        job["static_configs"] = [{"targets": [target.netloc for target in urls]}]
    return as_yaml({"scrape_configs": [job]})


def metrics_url(cluster: ClusterSpec, endpoint: str) -> str:
    """Return where other hosts get a member's metrics: at a metrics listener, or else at its client URL `endpoint`."""
    client_url = urlsplit(endpoint)
    port = cluster.ports.metrics
    default = [f"{OWN_ADDRESS}:{port}"] if port else []
    for entry in cluster.listen.metrics or default:  # each is [SCHEME://]HOST[:PORT]
        parts = urlsplit(entry if "://" in entry else f"//{entry}")
        if not is_local(parts.hostname or ""):  # skip listeners that only the host itself reaches
            uses_client_host = parts.hostname in (OWN_ADDRESS, "0.0.0.0", "::")  # noqa: S104
            client_host = client_url.netloc.rpartition(":")[0].strip("[]")
            host = client_host if uses_client_host else parts.hostname
            return url(host or "", parts.port or 0, plain=(parts.scheme or client_url.scheme) == "http")
    return endpoint


def as_yaml(content: object) -> str:
    return yaml.safe_dump(content, sort_keys=False, default_flow_style=False, width=1000).rstrip()
