"""Connect to a lab from the test's own process, without the command line."""

from collections.abc import Iterator
from contextlib import contextmanager
from datetime import UTC, datetime

from etcdctl_remote.desired.inventory import reader
from etcdctl_remote.desired.inventory.model import ClusterSpec
from etcdctl_remote.features.lab import nodes as labs
from etcdctl_remote.pki.generation import Generation
from etcdctl_remote.pki.store import Store
from etcdctl_remote.remote.fleet import Fleet


@contextmanager
def connect_to_lab(
    lab: labs.Lab, *, read_only: bool = False
) -> Iterator[tuple[ClusterSpec, Generation, Fleet]]:
    """Connect to a lab. If it has no certificates yet, they are created in memory only."""
    cluster = reader.load(lab.inventory)
    fleet, _ = Fleet.connect(cluster, read_only=read_only)
    try:
        yield cluster, Store.beside(cluster).prepare(cluster, datetime.now(UTC)), fleet
    finally:
        fleet.close()
