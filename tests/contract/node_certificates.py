"""The certificate files of one node, issued at a given time."""

from collections.abc import Mapping
from dataclasses import replace
from datetime import datetime
from pathlib import Path

from etcdctl_remote.pki.store import Store
from etcdctl_remote.values.secret import Secret
from tests.simulation.fake_hosts import cluster_spec


def issue_node_files(place: Path, at: datetime) -> Mapping[str, bytes | Secret]:
    place.mkdir()
    spec = replace(cluster_spec(1), source=place / "inventory.yaml")
    return Store.beside(spec).prepare(spec, at).node_files("n1")
