"""An inventory that says only how many backups to keep."""

from pathlib import Path

from etcdctl_remote.desired.inventory.model import BackupSpec, ClusterSpec, KeepSpec, Version

KEEP_ONE = KeepSpec(last=1, hourly=0, daily=0, weekly=0, monthly=0)


def retention_spec(keep: KeepSpec = KEEP_ONE) -> ClusterSpec:
    return ClusterSpec("demo", Version(3, 6, 14), (), Path("inventory.yaml"), backup=BackupSpec(keep=keep))
