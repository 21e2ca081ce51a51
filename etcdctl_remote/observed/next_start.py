"""What the next start of an installed etcd would find, as `scripts/lib/next_start.sh` prints it. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from .. import untrusted

_OWNER = re.compile(r"([0-9]{1,10}) ([0-9]{1,10}) (\S+) (\S+)")
_MEMORY = re.compile(r"(/.+)\|(Memory(?:Max|Limit))\s*=\s*(.*)")
_BYTES = re.compile(r"([0-9]{1,18}(?:\.[0-9]{1,9})?) ?([KMGT]?)")


@dataclass(frozen=True)
class MemoryLimit:
    """The limit on etcd's memory, and where it is set."""

    file: str
    setting: str
    size: int
    """Bytes."""


@dataclass(frozen=True)
class Account:
    """etcd's user or group."""

    name: str = ""
    exists: bool = True
    former_id: int | None = None
    """Where it does not exist: the id that owns etcd's data, if no other account has taken that id."""


@dataclass(frozen=True)
class NextStart:
    """The facts. The defaults stand in nobody's way."""

    user: Account = Account()
    group: Account = Account()
    denied: str = ""
    """The first path that etcd needs and its user may not use."""
    in_data: bool = False
    """Whether that path is its data or log directory, or lies in one."""
    read_only: str = ""
    """The mount point of its data or log, if that is mounted read-only."""
    memory: MemoryLimit | None = None
    needs: tuple[tuple[str, str], ...] = ()
    """Absent files and programs that it requires, each with the drop-in that names it, if one does."""
    flags: tuple[str, ...] = ()
    """The names of the flags in the unit file."""
    damaged: bool = False
    """Whether both meta pages of its database are overwritten."""


def read_next_start(lines: Sequence[str]) -> NextStart:
    """Read the section. What is not understood is left at its default."""
    pairs = [(key, untrusted.clean(value)) for key, _, value in (line.partition("=") for line in lines)]
    said = dict(pairs)
    owner = _OWNER.fullmatch(said.get("owner", ""))

    def account(kind: str, at: int) -> Account:
        former = int(owner[at]) if owner and owner[at + 2] == "UNKNOWN" else None
        name = untrusted.matching(untrusted.MEMBER, said.get(kind))
        return Account(name, not name or kind not in said.get("absent", "").split(), former)

    return NextStart(
        user=account("user", 1),
        group=account("group", 2),
        denied=said.get("denied") or said.get("denied-data", ""),
        in_data="denied-data" in said,
        read_only=said.get("read-only", ""),
        memory=_memory(value for key, value in pairs if key == "memory"),
        needs=tuple(value.partition("|")[::2] for key, value in pairs if key == "needs"),
        flags=tuple(flag.lstrip("-") for flag in said.get("flags", "").split()),
        damaged="database" in said,
    )


def _memory(lines: Iterable[str]) -> MemoryLimit | None:
    """The last line counts, and systemd reads drop-ins by the order of their names. A percentage is not judged."""
    found = [match for line in lines if (match := _MEMORY.fullmatch(line))]
    found.sort(key=lambda match: (match[1].endswith(".conf"), match[1].rpartition("/")[2]))
    if not found or not (amount := _BYTES.fullmatch(found[-1][3])):
        return None
    file, key, value = found[-1].groups()
    return MemoryLimit(
        file, f"{key}={value}", int(float(amount[1]) * 1024 ** " KMGT".index(amount[2] or " "))
    )
