"""Choose how to salvage a member, from what is sound (undamaged) in its files. Pure."""

from collections.abc import Sequence
from dataclasses import dataclass
from enum import StrEnum
from pathlib import Path

from ....etcd.files.bbolt import DatabaseState
from ....etcd.files.database_check import AppliedPosition
from ....etcd.files.wal_entries import LogExtent


class Outcome(StrEnum):
    """How much of the data comes back. JSON shows the values: never change one."""

    EVERYTHING = "everything"
    EARLIER_STATE = "earlier-state"
    """A state that the cluster really had. Later writes are lost, or may be."""
    PARTIAL = "partial"  # whatever can be read; the cluster may never have had this state
    NOTHING = "nothing"


@dataclass(frozen=True)
class Base:
    """A sound state of a database, on which the log can be replayed. A file keeps two: the newest, and the one before."""

    applied: AppliedPosition  # the last log entry that the state contains
    place: tuple[Path, DatabaseState] | None = None  # its file and meta page; None for `EMPTY`
    is_previous: bool = False
    """Whether the file also has a newer state, which is damaged."""


EMPTY = Base(AppliedPosition(index=0))
"""An empty database."""


@dataclass(frozen=True)
class SalvageMethod:
    outcome: Outcome
    base: Base = EMPTY
    last_index: int = 0
    """The last entry that the result contains."""


def choose_method(bases: Sequence[Base], log: LogExtent, *, partial: bool = False) -> SalvageMethod:
    """Take the base from which the log leads furthest; among equals, the first. `partial` allows the outcome `PARTIAL`.

    An empty database is a base only if the log proves that the cluster began with one. etcd would also replay the log of
    a restored cluster onto an empty database, and would then serve only a part of the keys.
    """
    candidates = [*bases, EMPTY] if log.began_empty else bases
    if not candidates:
        return SalvageMethod(Outcome.PARTIAL if partial else Outcome.NOTHING)
    base = max(candidates, key=lambda candidate: log.end_after(candidate.applied.index))
    last = log.end_after(base.applied.index)  # the replay ends at the log's first gap
    # `last` is lower if entries follow a gap. It is higher if the database is ahead of the log, which then lost its end.
    complete = log.ends_cleanly and last == log.highest_index
    if partial and base is EMPTY and not complete:  # the damaged database may hold far more
        return SalvageMethod(Outcome.PARTIAL)
    return SalvageMethod(Outcome.EVERYTHING if complete else Outcome.EARLIER_STATE, base, last)
