"""What a data directory holds: a member, nothing, or etcd's files without a log. Pure.

A member is recognised by a record in its log, because votes and acknowledged writes go there first. etcd creates its
database, then the head of its log, then records. So an interrupted first start has no record, and neither has a member
that lost its log. Only the second has a *marker*, the file that is written on a host once its member has started.
"""

import re
from collections.abc import Sequence

from ...etcd.files import wal
from ...values import untrusted
from ..state import Data

_HOLDS = {
    Data.ABSENT: "does not exist",
    Data.EMPTY: "is empty",
    Data.NO_LOG: "holds etcd files but no write-ahead log with records",
    Data.OTHER: "holds files but no etcd write-ahead log",
    Data.UNKNOWN: "cannot be read",
}
_MAX_SHOWN = 3  # folders


def read_contents(lines: Sequence[str]) -> tuple[Data, Data]:
    """Return what the data directory and the log directory hold. If there is no log directory, the second is `ABSENT`.

    `scripts/lib/holds.sh` prints a value of `Data` for each directory, then facts: `unread ERROR`, `db BYTES`, `log ID`.
    """
    directories = [Data(line) if line in set(Data) else Data.UNKNOWN for line in lines if " " not in line]
    has_log_dir = len(directories) > 1
    data = directories[0] if directories else Data.UNKNOWN
    log_dir = directories[1] if has_log_dir else Data.ABSENT
    facts = dict(line.split(" ", 1) for line in lines if " " in line)
    if "unread" in facts:
        data = Data.UNKNOWN
        log_dir = Data.UNKNOWN
    elif facts.get("log") == "bare":  # the log has its head, but no record
        data = Data.NO_LOG
        log_dir = Data.NO_LOG
    elif "log" in facts:
        log_dir = Data.MEMBER
        if "db" in facts or not has_log_dir:
            data = Data.MEMBER
    elif facts.get("db", "0") != "0":  # a database without a log
        data = Data.NO_LOG
    return data, (log_dir if has_log_dir else Data.ABSENT)


def read_moved_aside(lines: Sequence[str]) -> tuple[str, ...]:
    """Read the lines `aside FOLDER`: the old data in or beside a directory that no member uses."""
    matches = (re.fullmatch(r"aside (/[!-_a-~]{1,500})", line) for line in lines)  # no blank or backtick
    return tuple(match[1] for match in matches if match)


def describe_contents(path: str, contents: Data, moved_aside: Sequence[str]) -> str:
    """Describe a directory that holds no member, with those of its host's `moved_aside` folders that came from it.

    Beside such data a directory is never called empty: an operator would wipe it.
    """
    folders = [folder for folder in moved_aside if folder.startswith((f"{path}/", f"{path}."))]
    if not folders:
        return f"{path} {_HOLDS[contents]}"
    holds = "holds no data in use" if contents is Data.EMPTY else _HOLDS[contents]
    more = f" and {len(folders) - _MAX_SHOWN} more" if len(folders) > _MAX_SHOWN else ""
    return f"{path} {holds} (keep the moved-aside data in {', '.join(folders[-_MAX_SHOWN:])}{more})"


def log_ids(lines: Sequence[str]) -> tuple[int, int] | None:
    """Read the cluster id and member id from a log. None if the host did not send the start of its log."""
    facts = dict(line.split(" ", 1) for line in lines if " " in line)
    return wal.read_ids(untrusted.from_base64(facts.get("begins")) or b"")


def read_log_id(lines: Sequence[str]) -> str:
    """Read the `INODE-BIRTH` of the log's directory (`scripts/lib/log_id.sh`); empty unless the log has records."""
    matches = (re.fullmatch(r"log ([0-9]{1,20}-[0-9]{1,20})", line) for line in lines)
    return next((match[1] for match in matches if match), "")
