"""Say where else to look for keys that a named source lacks, or of which no deletion was found."""

from collections.abc import Collection, Iterable, Sequence
from dataclasses import replace

from ...errors import Problem
from ...observed.data.copies import DataCopy
from ...observed.data.keys import Selection
from ...values import untrusted
from ...values.quantities import pluralize
from .deletions import likely_deletions
from .key_backups import KeyBackups
from .key_history import fetch_history
from .key_source import FormerKeys, Wanted, parts_of
from .kubernetes.source_checks import describe_similar, namespace_names

_NOT_FOUND = "What is in no backup may be newer than all of them"


def advise_other_sources(backups: KeyBackups, former: FormerKeys) -> str:
    """Name the sources that have the keys which the request's own source lacks. `former` is what that has."""
    request = backups.request
    backups.namespaces |= namespace_names(former)
    in_history = _name_revisions(backups)
    others = [copy for copy in backups.all if copy.name != request.origin]
    ways: list[str] = []
    for part in parts_of(request.wanted):
        found = list(in_history.get(part, ()))
        if not (found and isinstance(request.source, int)):
            found += _name_backup(backups, others, part)
        ways += found or [give_up(backups, others, part)]
    return "; ".join(dict.fromkeys(ways))


def give_up(backups: KeyBackups, copies: Collection[DataCopy], part: Wanted) -> str:
    """Say how far the search through `copies` has come, and what else may be wrong."""
    unread = sum(copy.name not in backups.searched for copy in copies)
    hint = f"{pluralize(len(copies) - unread, 'backup')} searched in vain"
    if unread:
        hint += f", and {unread} could not be read"
    if not copies:
        hint = "there is no backup to search"
    if backups.unlisted:
        reasons = "; ".join(f"{place}: {why}" for place, why in backups.unlisted.items())
        return f"{hint}, but others may have the keys: {reasons}"
    if isinstance(part, Selection):
        spelling = "check the spelling"
    elif untrusted.key(part.name) in backups.namespaces:
        return hint
    else:
        spelling = describe_similar(part, backups.namespaces) or "check the spelling"
    if copies:
        return f"{hint}. {_NOT_FOUND}. Otherwise, {spelling}"
    return f"{hint}, so what was deleted before a compaction is lost. Otherwise, {spelling}"


def _name_revisions(backups: KeyBackups) -> dict[Wanted, Sequence[str]]:
    request = backups.request
    member = backups.member
    try:
        history = fetch_history(
            member, backups.state, backups.folder, request.wanted, backups.has_one_between
        )
    except Problem as problem:
        member.session.ui.warn(f"the cluster's history cannot be searched: {problem.what}")
        return {}
    return {
        part: [
            f"to undo the deletion of {deletion}, run {replace(request, wanted=part).command(deletion.source)}"
            for deletion in likely_deletions(history.undoable(part))
        ]
        for part in history.deletions
    }


def _name_backup(backups: KeyBackups, copies: Iterable[DataCopy], part: Wanted) -> list[str]:
    for copy, _ in backups.look_into(copies, part):
        command = replace(backups.request, wanted=part).command(copy.name)
        return [f"the newest backup that has the keys is {copy.name}: run {command}"]
    return []
