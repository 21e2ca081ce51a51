"""Check that a backup or a revision has the wanted namespace, and is from this Kubernetes cluster."""

import difflib
import enum
from collections.abc import Collection

from ....errors import Refused
from ....plan.step import Plan
from ....values import untrusted
from ....values.dangers import Danger, Purpose
from ....values.quantities import join_words
from ...backups.fetch import FetchedBackup
from ..key_source import FormerKeys, KeyRequest
from .live import LiveObjects
from .places import NAMESPACE_FOLDERS, NamespaceKeys

MAX_SIMILAR_NAMES = 5
_SYSTEM = tuple(folder + b"kube-system" for folder in NAMESPACE_FOLDERS)
"""This namespace cannot be deleted, so its UID identifies a cluster. etcd's own IDs change with every full restore."""


class ObjectOrigin(enum.Enum):
    """Which Kubernetes cluster the objects to restore come from."""

    THIS_CLUSTER = enum.auto()
    OTHER_CLUSTER = enum.auto()
    UNKNOWN = enum.auto()
    """kube-system is missing or encrypted, and no manifest says that the backup is ours."""


def find_origin(request: KeyRequest, former: FormerKeys, live: LiveObjects) -> ObjectOrigin:
    backup = request.source
    if not isinstance(backup, FetchedBackup) or not former.objects:
        return ObjectOrigin.THIS_CLUSTER
    former_uids = {key: obj.uid for key, obj in former.namespaces.items() if key in _SYSTEM and obj.uid}
    matches = [obj.uid == former_uids[key] for key, obj in live.get(former_uids).items() if not obj.opaque]
    if not matches:
        return ObjectOrigin.THIS_CLUSTER if backup.manifest and not backup.foreign else ObjectOrigin.UNKNOWN
    return ObjectOrigin.THIS_CLUSTER if all(matches) else ObjectOrigin.OTHER_CLUSTER


def check_same_cluster(request: KeyRequest, origin: ObjectOrigin) -> Plan:
    """Refuse a backup of another Kubernetes cluster. With `--foreign`, return that as a danger."""
    backup = request.source
    if origin is not ObjectOrigin.OTHER_CLUSTER or not isinstance(backup, FetchedBackup):
        return Plan("")
    message = (
        f"{backup.name} is a backup of another Kubernetes cluster: its namespace kube-system has another UID"
    )
    if not backup.foreign:
        hint = (
            "choose another backup from `backup.list`, or use the inventory of that cluster. Add `--foreign` if you "
            "mean to restore it into this one"
        )
        raise Refused.unchanged(message, hint)
    return Plan("").with_dangers([Danger(Purpose.FOREIGN_BACKUP, message)])


def describe_missing_namespace(origin: str, wanted: NamespaceKeys, former: FormerKeys) -> str:
    """Say that a source lacks the wanted namespace; empty if it has it."""
    name = untrusted.key(wanted.name)
    if name in active_namespaces(former):
        return ""
    if any(key in former.namespaces for key in former.entries):  # the source has its key
        return f"{origin} has the namespace {name} only while it was being deleted"
    return f"{origin} has no namespace {name}"


def namespace_names(former: FormerKeys) -> set[str]:
    return {untrusted.key(obj.place.name) for obj in former.namespaces.values()}


def active_namespaces(former: FormerKeys) -> set[str]:
    return {untrusted.key(obj.place.name) for obj in former.namespaces.values() if not obj.deleting}


def describe_similar(wanted: NamespaceKeys, candidates: Collection[str]) -> str:
    name = untrusted.key(wanted.name)
    close = difflib.get_close_matches(name, candidates, MAX_SIMILAR_NAMES)
    containing = sorted(other for other in candidates if name in other or other in name)
    names = list(dict.fromkeys((*close, *containing)))[:MAX_SIMILAR_NAMES]
    return f"similar names: {join_words(names)}" if names else ""
