"""What a data directory holds: a member, nothing, or etcd's files without a log. Pure.

A member is recognised by a record in its log, because votes and acknowledged writes go there first. etcd creates its
database, then the head of its log, then records. So an interrupted first start has no record, and neither has a member
that lost its log. The marker on the host distinguishes the two.
"""

from __future__ import annotations

from collections.abc import Sequence

from ...etcd_files import wal
from ...values import untrusted
from ..state import Data


def read_contents(lines: Sequence[str]) -> tuple[Data, Data]:
    """Return what the data directory and the log directory hold. Without a log directory, that one is absent."""
    data, *apart = [_word(line) for line in lines if " " not in line] or [Data.UNKNOWN]
    said = dict(line.split(" ", 1) for line in lines if " " in line)
    if "unread" in said:
        return Data.UNKNOWN, Data.UNKNOWN if apart else Data.ABSENT
    log_dir = apart[0] if apart else Data.ABSENT
    if "log" in said and said["log"] != "bare":
        return Data.MEMBER if "db" in said or not apart else data, Data.MEMBER if apart else log_dir
    if "log" not in said and said.get("db", "0") == "0":
        return data, log_dir
    return Data.NO_LOG, Data.NO_LOG if apart and "log" in said else log_dir


def log_ids(lines: Sequence[str]) -> tuple[int, int] | None:
    """Read the cluster id and member id from a log. None if the host did not send the start of its log."""
    said = dict(line.split(" ", 1) for line in lines if " " in line)
    return wal.read_ids(untrusted.decoded(said.get("begins")) or b"")


def _word(word: str) -> Data:
    return Data(word) if word in set(Data) else Data.UNKNOWN
