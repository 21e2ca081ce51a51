"""The files for Prometheus and Grafana, for the task `monitoring` and for a client of kind `prometheus`."""

import json
from collections.abc import Mapping

from ...desired import client_config
from ...desired.client_config import TlsFiles, metrics_url
from ...desired.inventory.model import ClusterSpec
from .alerts import rules
from .dashboard import dashboard

CONFIG = "prometheus.yml"
TARGETS = "targets.json"
RULES = "alerts.yml"
DASHBOARD = "dashboard.json"


def header(cluster: ClusterSpec) -> str:
    """Return the first line of `CONFIG`."""
    return f"# Written by etcdctl-remote for {cluster.name}; changes are overwritten."


def files(
    cluster: ClusterSpec, endpoints: Mapping[str, str], tls: TlsFiles, folder: str = ""
) -> dict[str, str]:
    """Return each file's text by name. `endpoints` has each node's client URL; `folder/` is where Prometheus finds them."""
    urls = {node: metrics_url(cluster, url) for node, url in endpoints.items()}
    targets = [{"targets": [url.partition("://")[2]], "labels": {"node": node}} for node, url in urls.items()]
    job = client_config.prometheus(cluster, list(endpoints.values()), tls, f"{folder}{TARGETS}")
    rule_files = client_config.as_yaml({"rule_files": [f"{folder}{RULES}"]})
    return {
        CONFIG: "\n".join((header(cluster), rule_files, job)),
        TARGETS: json.dumps(targets, indent=1),
        RULES: client_config.as_yaml(rules(cluster)),
        DASHBOARD: json.dumps(dashboard(cluster, len(endpoints)), indent=1),
    }
