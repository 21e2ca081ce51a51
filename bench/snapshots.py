"""Snapshots of a given size. Restoring one is much faster than filling a cluster, so they are kept between runs."""

import os
import socket
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import closing
from itertools import islice
from pathlib import Path
from typing import cast

from etcdctl_remote.desired.inventory.model import ClusterSpec
from etcdctl_remote.engine.session.cache import cache_dir
from etcdctl_remote.errors import Failed
from etcdctl_remote.etcd.api.grpc import Grpc
from etcdctl_remote.features.backups.programs import unpack_local_programs
from etcdctl_remote.features.lab import releases
from etcdctl_remote.remote.tunnels import SshTunnel, TunnelChannel
from tests.cluster.database_load import to_base64
from tests.contract.plain_member import running_etcd, wait_for_leader

VALUE = 1850
"""Random bytes in each value. Two keys fill a page of the database."""
BATCH = 500
"""Keys in one transaction."""


def local_programs(cluster: ClusterSpec) -> Path:
    """Return the folder with the cluster's etcd for this computer."""
    programs = unpack_local_programs(cluster.release, cluster.version, cache_dir())
    if programs is None:
        raise Failed(f"this computer cannot run etcd {cluster.version}")
    return programs


def snapshot_with(keys: int, programs: Path) -> Path:
    """Return a snapshot with this many keys."""
    names = (b"/bench/pods/some-namespace/some-deployment-%010d" % number for number in range(keys))
    return snapshot_of(f"{keys}-keys", ((name, os.urandom(VALUE)) for name in names), programs)


def snapshot_of(name: str, pairs: Iterator[tuple[bytes, bytes]], programs: Path) -> Path:
    """Return a snapshot with these keys and values. An etcd from `programs` builds it, unless it is in the cache."""
    path = releases.cache().with_name("bench-snapshots") / f"{name}.db"
    if path.exists():
        return path
    path.parent.mkdir(parents=True, exist_ok=True)
    flags = ("--unsafe-no-fsync", f"--max-txn-ops={BATCH}")
    with (
        tempfile.TemporaryDirectory() as folder,
        running_etcd(programs, Path(folder, "data"), *flags) as (process, address),
    ):
        wait_for_leader(process, address)
        _fill(address, pairs)
        save = [str(programs / "etcdctl"), f"--endpoints={address}", "snapshot", "save", str(path)]
        subprocess.run(save, check=True, capture_output=True)
    return path


def _fill(address: str, pairs: Iterator[tuple[bytes, bytes]]) -> None:
    """Write by gRPC: the JSON gateway takes several times as long."""
    host, port = address.split(":")
    tunnel = SshTunnel(cast(TunnelChannel, socket.create_connection((host, int(port)))))
    with closing(Grpc(tunnel, None, host, wait=60)) as etcd:
        while batch := list(islice(pairs, BATCH)):
            puts = [
                {"request_put": {"key": to_base64(key), "value": to_base64(value)}} for key, value in batch
            ]
            etcd.ask("/v3/kv/txn", {"success": puts})
