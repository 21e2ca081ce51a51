"""The fix for a member that fails for no known cause: undo what has changed on it since it last served. Pure."""

from collections.abc import Iterator, Sequence, Set
from fnmatch import fnmatchcase
from posixpath import basename

from ....observed.diagnosis.remedies import wording_on
from ....values.fix import NO_FIX, Fix, by_hand, when
from . import unit_options
from .clues import describe_place, is_deployed, odd_flags, odd_options
from .gather import HostEvidence

_NEVER_UNDONE = (
    "name", "data-dir", "wal-dir", "initial-*", "force-new-cluster", "config-file", "discovery*", "proxy", "v2-deprecation",
    "Bind*Paths", "TemporaryFileSystem", "*Directory", "RootImage", "EnvironmentFile", "RequiresMountsFor",
    "*PathIsMountPoint",
)  # fmt: skip
"""The flags and options that decide a member's data or identity. It may have run with the new value, and written data."""


def advise_undoing(member: HostEvidence, working: Sequence[HostEvidence]) -> Fix:
    """Advise it only for differences from the `working` members, in files that have changed."""
    # Another version may need the differences, and may have written data.
    if "etcd" in map(basename, (*member.changed, *member.edited)):
        return NO_FIX
    options = odd_options(member, working)
    flags = odd_flags(member, working)
    if any(fnmatchcase(name, pattern) for name in (*options, *flags) for pattern in _NEVER_UNDONE):
        return NO_FIX
    start = wording_on(member.observed).start_edited(member.node)
    suspects = set(member.changed).difference(member.edited)  # a later edit may be the operator's repair
    if places := [*_changed_options(member, options, suspects), *_changed_flags(member, flags, suspects)]:
        return by_hand(f"undo the difference in {' and in '.join(places)}").then(start)
    if working and not (options or flags) and member.unit.get("NeedDaemonReload") == "yes":  # it is undone
        return start.which("loads the edited unit")
    if member.edited and not _would_use_other_data(member):
        return when(f"because {member.edited[0]} has changed since that error", start)
    return NO_FIX


def _would_use_other_data(member: HostEvidence) -> bool:
    """Whether its own settings show that. If no member works, there are no differences to go by."""
    return bool(member.setup and (member.setup.former_data_dir or "force-new-cluster" in member.setup.flags))


def _changed_options(member: HostEvidence, names: Sequence[str], files: Set[str]) -> Iterator[str]:
    """Name the file, not the line: an empty line before it may reset a list. An absent option has no file."""
    options = unit_options.with_names(member.options, names)
    yield from dict.fromkeys(
        describe_place(member, option, option.file) for option in options if option.file in files
    )


def _changed_flags(member: HostEvidence, flags: Sequence[str], files: Set[str]) -> Iterator[str]:
    for flag in flags:
        if member.setup and not files.isdisjoint(member.setup.files_of(flag)):
            in_inventory = f"`settings.{flag}` of the inventory, if it is set there"
            yield in_inventory if is_deployed(member) else member.setup.place(flag)
