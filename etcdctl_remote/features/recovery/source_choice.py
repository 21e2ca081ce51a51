"""Read the sources of a restore of keys. Of those that the task has chosen, say why; a choice with a rival is a danger."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import partial

from ...errors import Refused
from ...observed.data.keys import Selection
from ...plan.step import Note, Plan
from ...values.codes import Coded
from ...values.dangers import Circumstance, Danger
from ...values.groups import grouped
from ...values.quantities import join_words, pluralize
from ..backups.fetch import FetchedBackup
from .deletions import Deletion, likely_deletions
from .key_backups import KeyBackups
from .key_source import (
    FormerKeys,
    KeyRequest,
    Wanted,
    collect,
    describe_wanted,
    joined,
    parts_of,
    read_former,
)
from .rivals import rivals_of_latest
from .source_search import Found, SourceSearch

Source = tuple[KeyRequest, FormerKeys]
"""A request with one source, and what that source has."""


@dataclass(frozen=True)
class SourceChoice:
    """The keys to restore, and where they come from."""

    request: KeyRequest
    former: FormerKeys
    sources: Sequence[Source]
    doubts: Plan = field(default_factory=lambda: Plan(""))
    """The dangers of a choice that may be wrong."""


def take_source(backups: KeyBackups, *, named: bool) -> SourceChoice:
    """Read the request's own source. It is `named` unless the operator asked for `latest`."""
    request = backups.request
    former = read_former(request, backups.member)
    choice = SourceChoice(request, former, [(request, former)])
    if named or not isinstance(request.source, FetchedBackup):
        return choice
    gives_more = partial(backups.gives_more, former=former)
    return replace(choice, doubts=rivals_of_latest(backups.member.session, request.source, (), gives_more))


def choose_sources(backups: KeyBackups) -> SourceChoice:
    """Give each prefix, key or namespace the source from just before its last deletion."""
    search = SourceSearch(backups)
    found = _without_covered(search.find_all())
    by_source = grouped((each.last.source, each) for each in found)
    sources = {name: _read(backups, group) for name, group in by_source.items()}
    first, *others = (request.source for request, _ in sources.values())
    reasons = _reasons(backups.request, found, search.history.start)
    request = replace(backups.request, source=first, further_sources=tuple(others), reasons=tuple(reasons))
    doubts = _rival_deletions(backups.request, found).then(
        _unread_backups(backups, found, search.history.start)
    )
    return SourceChoice(request, _merge(found, sources), list(sources.values()), doubts)


def _without_covered(found: Sequence[Found]) -> list[Found]:
    """Drop the earlier deletions whose keys are back, or come back because another part names them too."""
    covered = {key for each in found for key in each.last.missing}
    return [
        replace(each, earlier=[deletion for deletion in each.earlier if deletion.missing - covered])
        for each in found
    ]


def _read(backups: KeyBackups, group: Sequence[Found]) -> Source:
    """Read the source that these parts share."""
    request = replace(backups.request, wanted=joined([each.part for each in group]))
    if copy := group[0].copy:
        opened = backups.open(copy)
        return replace(request, source=opened.backup), opened.former
    request = replace(request, source=group[0].last.before)
    return request, read_former(request, backups.member)


def _merge(found: Sequence[Found], sources: Mapping[str | int, Source]) -> FormerKeys:
    """Take each part from its source. Where parts overlap, the longer name wins."""
    wanted = joined([each.part for each in found])
    if not isinstance(wanted, Selection):
        ((_, former),) = sources.values()
        return former
    origins: dict[bytes, FormerKeys] = {}
    for each in sorted(found, key=lambda each: len(describe_wanted(each.part))):
        _, former = sources[each.last.source]
        origins |= {key: former for key in former.entries if key in each.part}
    entries = collect(former.entries[key] for key, former in origins.items())
    objects = {key: former.objects[key] for key, former in origins.items() if key in former.objects}
    return FormerKeys(entries, wanted, objects)


def _reasons(request: KeyRequest, found: Sequence[Found], start: int) -> Iterator[str | Note]:
    parts = parts_of(request.wanted)
    for each in found:
        label = f"{describe_wanted(each.part)}: " if len(parts) > 1 else ""
        yield Note.fact(label + _why(each, start))
        if each.earlier and len(_choices(each)) == 1:
            largest = max(each.earlier, key=lambda deletion: len(deletion.missing))
            count = pluralize(sum(len(deletion.missing) for deletion in each.earlier), "key")
            yield (
                f"{label}small deletions from long before are not undone ({count}). For the largest, {largest}, run "
                f"{_command(request, each.part, largest)}"
            )
    with_deletion = {each.part for each in found}
    if intact := [part for part in parts if part not in with_deletion]:
        yield f"found no deletion of {describe_wanted(joined(intact))}: the cluster has such keys, and they stay as they are"
    if start > 1 and not all(each.copy for each in found):
        yield Note.fact(
            f"the history begins at revision {start}. For keys that were deleted earlier, give `--from` a backup from "
            "`backup.list`"
        )


def _why(found: Found, start: int) -> str:
    if copy := found.copy:
        return (
            f"the cluster's history begins at revision {start}, too late for these keys. {copy.name}, taken on "
            f"{copy.written:%Y-%m-%d at %H:%M} UTC, has them as they were last backed up. Keys that are in no backup "
            "cannot come back"
        )
    return (
        f"revision {found.last.before} is the cluster's history just before the last deletion: {found.last}"
    )


def _choices(found: Found) -> list[Deletion]:
    return likely_deletions([*found.earlier, found.last])


def _command(request: KeyRequest, part: Wanted, deletion: Deletion) -> str:
    return replace(request, wanted=part).command(deletion.source)


def _rival_deletions(request: KeyRequest, found: Sequence[Found]) -> Plan:
    """Return the danger that the operator means an earlier deletion. The choices are listed for all parts."""
    doubted = [each.part for each in found if len(_choices(each)) > 1]
    if not doubted:
        return Plan("")
    commands = {
        f"{describe_wanted(each.part)}, {deletion}": _command(request, each.part, deletion)
        for each in found
        for deletion in _choices(each)
    }
    several = f"there were several deletions of {describe_wanted(joined(doubted))}"
    danger = Danger(Circumstance.SEVERAL_DELETIONS, f"{several}, and this plan undoes only the last")
    hint = (
        "run the listed commands that you mean, in their order. Each brings back all missing keys that its source "
        "has; add `-n` to see them"
    )
    objection = Refused.unchanged(Coded(danger.code, several), hint, commands)
    choices = tuple(f"for {deletion}, run {command}" for deletion, command in commands.items())
    return Plan("", notes=choices).with_dangers([danger]).with_objection(objection)


def _unread_backups(backups: KeyBackups, found: Sequence[Found], start: int) -> Plan:
    """Return the danger that an unread backup has later values, or shows a deletion from before the history's `start`.

    A host counts only if keys come from a backup. Otherwise one that is down would stop every plain case.
    """
    unread = dict.fromkeys(backups.unseen, "it cannot be read")
    if any(each.copy for each in found):
        unread |= backups.unlisted
    elif start > 1:
        unread |= backups.unlisted_locations
    if not unread:
        return Plan("")
    reasons = "; ".join(f"{place}: {why}" for place, why in unread.items())
    message = f"a backup that was not read may have more keys, or later values: {reasons}"
    danger = Danger(Circumstance.UNREAD_BACKUPS, message)
    ways = join_words(_command(backups.request, each.part, each.last) for each in found)
    hint = f"remove the cause, and run the task again; for the keys that were found, run {ways}"
    return Plan("").with_dangers([danger]).with_objection(Refused.unchanged(Coded(danger.code, danger), hint))
