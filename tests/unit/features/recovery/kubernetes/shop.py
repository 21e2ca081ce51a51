"""The objects of the namespace `shop`, and helpers for the tests that restore it."""

from etcdctl_remote.features.recovery.kubernetes.places import NamespaceKeys
from etcdctl_remote.features.recovery.restore_keys import describe_success
from tests.simulation.kube_values import Stored
from tests.unit.features.recovery.kubernetes.namespaces import BASE, OUTSIDE

WEB = Stored("Deployment", "web")
WEB_1 = Stored("ReplicaSet", "web-1", owners=(WEB,))
WIDGET = Stored("Widget", "w")
PART = Stored("ConfigMap", "part", owners=(WIDGET,))
SECRET = Stored("Secret", "db", encrypted="key1")
OTHER_SECRET = SECRET.but(namespace="bank")  # stays alive, and so shows that key1 is still in use


def back_up_and_delete(kube, *objects):
    """Create the namespace with these objects, back it up, delete it, and return the backup."""
    backup = kube.start(*OUTSIDE, *BASE, *objects)
    kube.delete_namespace()
    return backup


def last_line(plan):
    return describe_success(NamespaceKeys(b"shop"), plan)


def written_keys(kube):
    return [key for keys in kube.etcd.transactions for key in keys]
