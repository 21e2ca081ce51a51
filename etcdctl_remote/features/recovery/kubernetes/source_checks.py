"""Check that a backup or a revision has the wanted namespace, and is from this Kubernetes cluster."""

from __future__ import annotations

import difflib
import enum
import sys
from collections.abc import Collection, Iterator

from ....engine.session.cache import work_folder
from ....engine.session.progress import single_stage
from ....engine.session.session import Session
from ....errors import Problem, Refused, UsageError, mark_unchanged
from ....observed.data.copies import DataCopy, written_at
from ....observed.data.keys import Selection
from ....observed.state import ClusterState
from ....plan.step import Plan
from ....values import untrusted
from ....values.dangers import Danger, Purpose
from ....values.quantities import join_words, pluralize
from ...backups.backup_copies import fetch_copy, list_backups
from ...backups.fetch import FetchedBackup
from ..key_source import ALL_NAMESPACES, FormerKeys, KeyReader, KeyRequest, keys_in_backup
from .live import LiveObjects
from .objects import Objects, read_objects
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
        raise mark_unchanged(Refused(message, hint))
    return Plan("").with_dangers([Danger(Purpose.FOREIGN_BACKUP, message)])


def require_namespace(
    request: KeyRequest, former: FormerKeys, member: KeyReader, state: ClusterState
) -> None:
    """Fail if the source lacks the wanted namespace, and name a source that has it."""
    if not isinstance(request.wanted, NamespaceKeys):
        return
    name = untrusted.key(request.wanted.name)
    names = _active_names(former.namespaces)
    if name in names:
        return
    is_terminating = any(key in former.namespaces for key in former.entries)  # the source has its key
    message = f"{request.origin} has no namespace {name}"
    if is_terminating:
        message = f"{request.origin} has the namespace {name} only while it was being deleted"
    if isinstance(request.source, int) and is_terminating:
        revision = _last_active_revision(member, former.selection, request.source)
        hint = f"run `restore --revision {revision} --namespace {name}{_flags(request)}`"
        raise mark_unchanged(UsageError(message, hint))
    member.session.ui.tell(message if is_terminating else f"{message}{_similar_hint(name, names)}")
    hint = _search_backups(member.session, state, request, name, None if is_terminating else names)
    raise mark_unchanged(UsageError(message, hint))


def _flags(request: KeyRequest) -> str:
    """Return the flags that an advised command keeps, each after a space."""
    is_foreign = isinstance(request.source, FetchedBackup) and request.source.foreign
    return (" --foreign" if is_foreign else "") + (" --overwrite" if request.overwrite else "")


def _active_names(namespaces: Objects) -> set[str]:
    return {untrusted.key(obj.place.name) for obj in namespaces.values() if not obj.deleting}


def _last_active_revision(member: KeyReader, selection: Selection, revision: int) -> int:
    """Go back through the writes of a terminating namespace, to the revision before its deletion began."""
    while entries := list(member.read(Selection(keys=selection.keys), revision)):
        earlier = entries[0].modified - 1  # just before the last write to the namespace's own key
        if _active_names(read_objects(entries)) or not 0 < earlier < revision:
            break
        revision = earlier
    return revision


def _search_backups(
    session: Session, state: ClusterState, request: KeyRequest, name: str, source_names: set[str] | None
) -> str:
    """Advise the newest backup that has the namespace, or else the similar names in all backups.

    `source_names` are the names in the request's source; None if the spelling is not in doubt.
    """
    others = [copy for copy in list_backups(session, state, sys.maxsize) if copy.name != request.origin]
    usable = [copy for copy in others if copy.usable]
    if usable:
        session.ui.tell(
            f"looking for it in up to {pluralize(len(usable), 'other backup')}, newest first. Ctrl-C is safe"
        )
    usable.sort(key=written_at, reverse=True)
    searched = 0
    other_names: set[str] = set()
    for copy, names in _namespaces_in(session, usable):
        if name in names:
            command = f"`restore --from {copy.name} --namespace {name}{_flags(request)}`"
            return f"the newest backup that has it is {copy.name}: run {command}"
        other_names |= names
        searched += 1
    hint = f"it is not in the {pluralize(searched, 'other backup')} either"
    if not searched:
        hint = "no other backup could be read" if others else "there is no other backup"
    elif searched < len(others):
        hint += f", and {len(others) - searched} more could not be read"
    if source_names is None:
        return hint
    return hint + (_similar_hint(name, source_names | other_names) or "; check the spelling")


def _namespaces_in(session: Session, copies: Collection[DataCopy]) -> Iterator[tuple[DataCopy, set[str]]]:
    for copy in copies:
        try:
            with work_folder() as folder, single_stage(session, f"look into {copy.name}") as sent:
                path = fetch_copy(session, copy, folder, sent)
                namespaces = read_objects(keys_in_backup(path, lambda key: key in ALL_NAMESPACES))
        except Problem as problem:
            session.ui.warn(f"{copy.name} may have the namespace, but cannot be read: {problem.what}")
        else:
            yield copy, _active_names(namespaces)


def _similar_hint(name: str, candidates: Collection[str]) -> str:
    close = difflib.get_close_matches(name, candidates, MAX_SIMILAR_NAMES)
    containing = sorted(other for other in candidates if name in other or other in name)
    names = list(dict.fromkeys((*close, *containing)))[:MAX_SIMILAR_NAMES]
    return f"; similar names: {join_words(names)}" if names else ""
