"""What the next start of an installed etcd would find, as `scripts/lib/next_start.sh` prints it. Pure."""

import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from posixpath import basename

from ...values import untrusted

_DATA_OWNER = re.compile(r"(?P<user_id>[0-9]{1,10}) (?P<group_id>[0-9]{1,10}) (?P<user>\S+) (?P<group>\S+)")
_LIMIT = re.compile(r"(?P<file>/.+)\|(MemoryMax|MemoryLimit|LimitNOFILE|LimitNPROC|TasksMax)\s*=\s*(.*)")
_AMOUNT = re.compile(r"([0-9]{1,18}(?:\.[0-9]{1,9})?) ?([KMGT]?)")  # such as 512M or 1.5G
_FACTORS = {"": 1, "K": 1 << 10, "M": 1 << 20, "G": 1 << 30, "T": 1 << 40}


@dataclass(frozen=True)
class Limit:
    """A limit on etcd's memory, files or threads, and where it is set."""

    file: str
    setting: str
    size: int
    changed: float | None = None
    """When its file has last changed, as a Unix time; None if unknown."""


@dataclass(frozen=True)
class SystemAccount:
    """etcd's user or group."""

    name: str = ""
    exists: bool = True
    former_id: int | None = None
    """Where it does not exist: the id that owns etcd's data, if no other account has taken that id."""


@dataclass(frozen=True)
class NextStart:
    """What etcd's next start would find on its host. Each default means that nothing is in the way."""

    user: SystemAccount = SystemAccount()
    group: SystemAccount = SystemAccount()
    more_groups: tuple[str, ...] = ()
    """The unit's `SupplementaryGroups`."""
    denied_path: str = ""
    """The first path that etcd needs and its user may not use."""
    denied_in_data: bool = False
    """Whether the denied path is etcd's data or log directory, or lies in one."""
    read_only_mount: str = ""
    """The mount point of its data or log, if that is mounted read-only."""
    limits: Mapping[str, Limit] = field(default_factory=dict)
    """The limits that the unit or a drop-in sets to a number, by systemd's name for them."""
    missing_requirements: tuple[tuple[str, str], ...] = ()
    """Absent files and programs that the unit requires, each with the drop-in that names it, if one does."""
    flags: tuple[str, ...] = ()
    """The names of the flags in the unit file."""
    garbled_files: tuple[str, ...] = ()
    """etcd's certificates and keys that are garbled. Only `certificates/unloadable_files.py` looks for them."""
    database_damaged: bool = False
    """Whether both meta pages of its database are overwritten."""
    database_deleted: bool = False
    """Whether the running etcd has a database open that is no longer in its data directory."""
    version: str = ""
    """The version of its program, if that is another file than the running etcd has loaded."""


def read_next_start(lines: Sequence[str]) -> NextStart:
    """Read the script's `KEY=value` lines. What is not understood is left at its default."""
    pairs = [(key, untrusted.clean(value)) for key, _, value in (line.partition("=") for line in lines)]
    facts = dict(pairs)
    owner = _DATA_OWNER.fullmatch(facts.get("owner", ""))
    change_times = dict(untrusted.name_and_value(value, "|") for key, value in pairs if key == "changed")

    def account(kind: str) -> SystemAccount:  # `kind` is "user" or "group"
        # `stat` prints UNKNOWN for an id that no account has.
        former = int(owner[f"{kind}_id"]) if owner and owner[kind] == "UNKNOWN" else None
        name = untrusted.matching(untrusted.MEMBER, facts.get(kind))
        is_absent = name and kind in facts.get("absent", "").split()
        return SystemAccount(name, exists=not is_absent, former_id=former)

    return NextStart(
        user=account("user"),
        group=account("group"),
        more_groups=tuple(facts.get("more-groups", "").split()),
        denied_path=facts.get("denied") or facts.get("denied-data", ""),
        denied_in_data="denied-data" in facts,
        read_only_mount=facts.get("read-only", ""),
        limits=_limits((value for key, value in pairs if key == "limit"), change_times),
        missing_requirements=tuple(
            untrusted.name_and_value(value, "|") for key, value in pairs if key == "needs"
        ),
        flags=tuple(flag.lstrip("-") for flag in facts.get("flags", "").split()),
        database_damaged=facts.get("database") == "damaged",
        database_deleted=facts.get("database") == "deleted",
        version=untrusted.matching(untrusted.RELEASE, facts.get("next-version")),
    )


def _limits(lines: Iterable[str], change_times: Mapping[str, str]) -> dict[str, Limit]:
    """Read the limits in force from lines of `FILE|NAME=VALUE`. The last line for each counts; a percentage is left out."""
    matches = [match for line in lines if (match := _LIMIT.fullmatch(line))]
    # systemd reads the unit first, then the drop-ins in the order of their names.
    matches.sort(key=lambda match: (match["file"].endswith(".conf"), basename(match["file"])))
    settings = (match.groups() for match in matches)
    # MemoryLimit is the old name of MemoryMax, so either overrides the other.
    last = {key.replace("MemoryLimit", "MemoryMax"): (file, key, value) for file, key, value in settings}
    limits = {}
    for name, (file, key, value) in last.items():
        hard_limit = value.rpartition(":")[2]  # SOFT:HARD; Go raises the soft limit to the hard one
        if amount := _AMOUNT.fullmatch(hard_limit):
            number, suffix = amount.groups()
            size = int(float(number) * _FACTORS[suffix])
            limits[name] = Limit(file, f"{key}={value}", size, untrusted.seconds(change_times.get(file, "")))
    return limits
