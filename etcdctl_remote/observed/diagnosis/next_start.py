"""What the next start of an installed etcd would find, as `scripts/lib/next_start.sh` prints it. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field

from ...values import untrusted

_OWNER = re.compile(r"([0-9]{1,10}) ([0-9]{1,10}) (\S+) (\S+)")
_LIMIT = re.compile(r"(/.+)\|(MemoryMax|MemoryLimit|LimitNOFILE|TasksMax)\s*=\s*(.*)")
_AMOUNT = re.compile(r"([0-9]{1,18}(?:\.[0-9]{1,9})?) ?([KMGT]?)")


@dataclass(frozen=True)
class Obstacle:
    """One thing in the way of a member."""

    seen: str
    fix: str
    by_deploy: bool = False
    """Whether writing the member's files removes it."""

    def __str__(self) -> str:
        return f"{self.seen}; {self.fix}"


@dataclass(frozen=True)
class Limit:
    """A limit on etcd's memory, files or threads, and where it is set."""

    file: str
    setting: str
    size: int


@dataclass(frozen=True)
class SystemAccount:
    """etcd's user or group."""

    name: str = ""
    exists: bool = True
    former_id: int | None = None
    """Where it does not exist: the id that owns etcd's data, if no other account has taken that id."""


@dataclass(frozen=True)
class NextStart:
    """The facts. The defaults stand in nobody's way."""

    user: SystemAccount = SystemAccount()
    group: SystemAccount = SystemAccount()
    denied: str = ""
    """The first path that etcd needs and its user may not use."""
    in_data: bool = False
    """Whether that path is its data or log directory, or lies in one."""
    read_only: str = ""
    """The mount point of its data or log, if that is mounted read-only."""
    limits: Mapping[str, Limit] = field(default_factory=dict)
    """By systemd's name, where the unit or a drop-in sets one to a number."""
    needs: tuple[tuple[str, str], ...] = ()
    """Absent files and programs that it requires, each with the drop-in that names it, if one does."""
    flags: tuple[str, ...] = ()
    """The names of the flags in the unit file."""
    unusable: tuple[str, ...] = ()
    """Its certificates and keys that are garbled. Only `certificates.unusable` looks for them."""
    damaged: bool = False
    """Whether both meta pages of its database are overwritten."""


def read_next_start(lines: Sequence[str]) -> NextStart:
    """Read the section. What is not understood is left at its default."""
    pairs = [(key, untrusted.clean(value)) for key, _, value in (line.partition("=") for line in lines)]
    said = dict(pairs)
    owner = _OWNER.fullmatch(said.get("owner", ""))

    def account(kind: str, at: int) -> SystemAccount:
        former = int(owner[at]) if owner and owner[at + 2] == "UNKNOWN" else None
        name = untrusted.matching(untrusted.MEMBER, said.get(kind))
        return SystemAccount(name, not name or kind not in said.get("absent", "").split(), former)

    return NextStart(
        user=account("user", 1),
        group=account("group", 2),
        denied=said.get("denied") or said.get("denied-data", ""),
        in_data="denied-data" in said,
        read_only=said.get("read-only", ""),
        limits=_limits(value for key, value in pairs if key == "limit"),
        needs=tuple(value.partition("|")[::2] for key, value in pairs if key == "needs"),
        flags=tuple(flag.lstrip("-") for flag in said.get("flags", "").split()),
        damaged="database" in said,
    )


def _limits(lines: Iterable[str]) -> dict[str, Limit]:
    """The last line counts, and systemd reads drop-ins by the order of their names. A percentage is not judged."""
    found = [match.groups() for line in lines if (match := _LIMIT.fullmatch(line))]
    found.sort(key=lambda each: (each[0].endswith(".conf"), each[0].rpartition("/")[2]))
    last = {key.replace("MemoryLimit", "MemoryMax"): (file, key, value) for file, key, value in found}
    return {
        name: Limit(file, f"{key}={value}", int(float(amount[1]) * 1024 ** " KMGT".index(amount[2] or " ")))
        for name, (file, key, value) in last.items()
        if (amount := _AMOUNT.fullmatch(value.rpartition(":")[2]))  # Go raises the soft limit to the hard one
    }
