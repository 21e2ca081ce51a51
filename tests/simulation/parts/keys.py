"""Keys with a history, and snapshots that are real database files."""

import hashlib
from copy import copy
from dataclasses import dataclass, field, replace
from pathlib import Path

from etcdctl_remote.features.backups.steps.recover import SnapshotFromData
from etcdctl_remote.plan.steps import snapshot
from etcdctl_remote.plan.steps.keys import WriteKeys
from etcdctl_remote.plan.steps.restore import PrepareData
from tests.simulation.parts.kubernetes import KubeEtcd
from tests.simulation.parts.part import Part

WRITE_KEYS = WriteKeys.run  # saved at import, because a `Terminal` replaces it
RAISED_BY = 200
"""By how much a restore raises the revisions here, where each revision takes memory."""


@dataclass
class Keys(Part):
    """It needs the part `snapshots`."""

    etcds: dict[str, KubeEtcd] = field(default_factory=lambda: {"": KubeEtcd()})
    """The keys of each cluster that the hosts have had, by its token."""
    saved: dict[str | Path, KubeEtcd] = field(default_factory=dict)
    """What each snapshot has: by its checksum, or by its path if it was made from a member's files."""
    timer_files: dict[str, bytes] = field(default_factory=dict)
    """The folder of n1's timer."""

    @property
    def etcd(self) -> KubeEtcd:
        return self.etcds[self.world.machines["n1"].token]

    def save(self, path: Path) -> snapshot.Sums:
        self.etcd.save(path)
        self.saved[_checksum(path)] = _copy_of(self.etcd)
        return snapshot.Sums(path.stat().st_size, _checksum(path))

    def do(self, step) -> bool:
        match step:
            case WriteKeys():
                WRITE_KEYS(step, None, lambda *_: None)
                return True
            case SnapshotFromData(into=into, data=data):
                token, _ = self.world.snapshots.data_at(step.host, data)
                self.saved[into] = _copy_of(self.etcds[token])
            case PrepareData(snapshot=path, words=words):
                (token,) = (word.partition("=")[2] for word in words if "cluster-token=" in word)
                # The log has only etcd's accounts.
                self.world.snapshots.files.setdefault(path, self.world.acknowledged)
                if token not in self.etcds:
                    self.etcds[token] = self._restored(self.saved.get(path) or self.saved[_checksum(path)])
        return False

    def _restored(self, saved: KubeEtcd) -> KubeEtcd:
        etcd = _copy_of(saved)
        highest = max(each.revision for each in self.etcds.values())
        etcd.history += [etcd.history[-1]] * (highest + RAISED_BY - etcd.revision)
        etcd.compact()
        return etcd

    def observe_host(self, machine, host):
        if not host.endpoint:
            return host
        revision = self.etcds[machine.token].revision
        return replace(host, endpoint=replace(host.endpoint, revision=revision))


def _copy_of(etcd: KubeEtcd) -> KubeEtcd:
    other = copy(etcd)
    other.history = list(etcd.history)
    return other


def _checksum(path: Path) -> str:
    return hashlib.sha256(path.read_bytes()).hexdigest()
