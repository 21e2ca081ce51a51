"""Write the files for Prometheus and Grafana into a folder on this computer."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path

from ...desired.client_config import TlsFiles, metrics_url
from ...desired.inventory.model import ClusterSpec, url
from ...errors import Refused, UsageError
from ...local import output_files, presence
from .files import CONFIG, files

CERTIFICATE = TlsFiles("ca.crt", "prometheus.crt", "prometheus.key")
"""The files that `certs.issue --kind prometheus` writes. Prometheus looks for them beside its configuration."""


@dataclass(frozen=True)
class MonitoringFiles:
    folder: Path
    names: tuple[str, ...]
    lacks_certificate: bool  # whether the metrics need TLS, and the folder has no key for that yet


def write(cluster: ClusterSpec, folder: Path) -> MonitoringFiles:
    """Write the monitoring files. Only files that were written for this cluster before are replaced."""
    plain = cluster.tls.plain_clients
    endpoints = {
        node.name: url(
            node.advertise or node.dns_name or node.bind_address, cluster.ports.client, plain=plain
        )
        for node in cluster.nodes
    }
    texts = files(cluster, endpoints, CERTIFICATE)  # by file name
    try:
        if other := next(_files_of_others(folder, texts), None):
            raise Refused.unchanged(
                f"{other} was not written for {cluster.name}", "choose a folder of its own for --out"
            )
        folder.mkdir(parents=True, exist_ok=True)
        for name, text in texts.items():
            (folder / name).write_text(f"{text}\n", "utf-8")
    except OSError as error:
        raise UsageError(
            f"--out {folder}: {error.strerror}", "give a folder that you can write to"
        ) from error
    https = any(metrics_url(cluster, endpoint).startswith("https:") for endpoint in endpoints.values())
    lacks_certificate = https and not presence.exists(folder / CERTIFICATE.key)
    return MonitoringFiles(folder, tuple(texts), lacks_certificate)


def _files_of_others(folder: Path, texts: Mapping[str, str]) -> Iterator[Path]:
    """Name the files that must not be replaced. Only `CONFIG` names its cluster, so the others count as ours beside it."""
    has_config = presence.exists(folder / CONFIG)
    for name, text in texts.items():
        path = folder / name
        first_line, _, _ = text.partition("\n")
        if presence.exists(path) and not (has_config and output_files.may_replace(path, first_line)):
            yield path
