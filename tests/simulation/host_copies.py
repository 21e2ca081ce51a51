"""A host whose data directory is `etcd`, and whose timer's backups are in `timer`, both in a test's folder."""

import tempfile
from dataclasses import replace
from itertools import repeat
from pathlib import Path

from etcdctl_remote.desired.host import schedule
from etcdctl_remote.desired.layout import Layout
from etcdctl_remote.engine.session.user_interface import UserInterface
from etcdctl_remote.features.backups.fetch_from_host import HostCopy, local_snapshot
from etcdctl_remote.observed.state import ClusterState, HostState
from etcdctl_remote.remote.fleet import Fleet

from .fake_hosts import LocalHost, ReplaySession, cluster_spec


def session_with_files(root, **changes):
    paths = Layout(data=str(root / "etcd"), wal=str(root / "log"))
    cluster = replace(cluster_spec(paths=paths), source=root / "inventory.yaml", **changes)
    host = LocalHost("n1", rename=lambda word: word.replace(schedule.folder(cluster), str(root / "timer")))
    states = repeat(ClusterState({"n1": HostState("n1")}))
    return ReplaySession(cluster, Fleet({"n1": host}), journal=None, ui=UserInterface(), states=states)


def fetch(root, name, **changes):
    """Fetch the backup `n1:NAME`. `changes` are applied to the inventory."""
    copy = HostCopy("n1", name, Path(tempfile.mkdtemp(dir=root)))
    return local_snapshot(session_with_files(root, **changes), copy)
