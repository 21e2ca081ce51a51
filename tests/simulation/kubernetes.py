"""Back up and restore the keys of a simulated cluster with Kubernetes."""

from dataclasses import dataclass, field, replace
from datetime import timedelta
from hashlib import sha256
from itertools import count

from etcdctl_remote.features.auth import admin
from etcdctl_remote.features.backups.fetch import FetchedBackup
from etcdctl_remote.features.backups.locations.folder import Folder
from etcdctl_remote.features.backups.stored.listing import store_manifest
from etcdctl_remote.features.backups.stored.provenance import sign_manifest
from etcdctl_remote.features.recovery.key_source import KeyRequest
from etcdctl_remote.features.recovery.kubernetes.places import NamespaceKeys
from etcdctl_remote.features.recovery.restore_keys import restore_keys
from etcdctl_remote.observed.data.keys import Selection
from etcdctl_remote.plan.steps import snapshot
from tests.simulation.consent import unattended_consent
from tests.simulation.parts.kubernetes import KubeEtcd, Kubernetes
from tests.unit.features.backups.stored.manifests import NOW, manifest


@dataclass
class KubeOperator:
    """A simulated cluster with Kubernetes, and its operator."""

    deployment: object
    etcd: KubeEtcd = field(default_factory=KubeEtcd)
    waits: list = field(default_factory=list)
    warnings: list = field(default_factory=list)
    told: list = field(default_factory=list)
    meanwhile: list = field(default_factory=list)
    """The functions to call during the task's waits, one for each wait."""
    _hours: count = field(default_factory=count)

    def start(self, *objects):
        self.etcd.put(*objects)
        self.etcd.control()
        return self.backup()

    def backup(self, **fields):
        """Store a backup in the inventory's location. `fields` are those of its manifest."""
        folder = Folder(self.deployment.cluster.source.with_name("backups"))
        folder.path.mkdir(exist_ok=True)
        record = manifest(NOW - timedelta(days=400, hours=-next(self._hours)))
        (cluster_id,) = self.deployment.session().observe().cluster_ids
        content = replace(record.content, revision=self.etcd.revision, keys=len(self.etcd.history[-1]))
        record = replace(record, **{"cluster_id": cluster_id, "content": content, **fields})
        path = folder.path / record.name
        self.etcd.save(path)
        size, digest = path.stat().st_size, sha256(path.read_bytes()).hexdigest()
        record = replace(record, size=size, sha256=digest, stored_size=size, stored_sha256=digest)
        signer = self.deployment.session().certs.store().ensure_backup_signer(needs_certificates=False)
        store_manifest(folder, sign_manifest(record, signer))
        return FetchedBackup(path, record.name)

    def contents(self, namespace="shop"):
        objects = self.etcd.objects.items()
        return {
            key: each
            for key, each in objects
            if namespace == (each.name if each.kind == "Namespace" else each.home)
        }

    def delete_namespace(self, namespace="shop"):
        self.etcd.delete(*self.contents(namespace).values())

    def restore(self, source, wanted="shop", *, overwrite=False, **consent):
        """Restore a namespace, a prefix in bytes or a Selection, from a backup or a revision; with 0 the task chooses."""
        selection = NamespaceKeys(wanted.encode()) if isinstance(wanted, str) else wanted
        if isinstance(wanted, bytes):
            selection = Selection((wanted,))
        self.etcd.unseen = []
        unattended = unattended_consent(self.deployment.shown, **consent)
        session = self.deployment.session()
        session = replace(session, ui=replace(session.ui, warn=self.warnings.append, tell=self.told.append))
        return restore_keys(session, unattended, KeyRequest(selection, source, overwrite), self._wait)

    def _wait(self, seconds):
        self.waits.append(seconds)
        if self.meanwhile:
            self.meanwhile.pop(0)()
        self.etcd.control()


def add_kubernetes(deployment, monkeypatch):
    """Give a deployment an etcd without keys. A second call for the same deployment starts empty again."""
    deployment.world.kubernetes = Kubernetes(deployment.world)
    kubernetes = KubeOperator(deployment)
    monkeypatch.setattr(admin, "connect_as_node", lambda session, node, limit: kubernetes.etcd)
    monkeypatch.setattr(snapshot, "fetch", lambda host, client, path, sent, size: kubernetes.etcd.save(path))
    return kubernetes
