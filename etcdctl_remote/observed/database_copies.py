"""What lies beside a member's database: how much room for a copy, and copies that nobody works on any more.

etcd defragments by copying. Killed in it, or with a full disk, it leaves `db.tmp.*`; 3.4 to 3.6 remove that at
their next start, 3.7 never does (seen with 3.7.1).
"""

from __future__ import annotations

from dataclasses import dataclass

from .. import scripts
from ..errors import Failed
from ..remote.host import Command, Host


@dataclass(frozen=True)
class DatabaseCopies:
    """What a host tells, in bytes."""

    free: int
    """What the file system has left for etcd, which is not root."""
    left: int = 0
    """In copies that are left over."""


def look(host: Host, data: str) -> DatabaseCopies:
    """Ask a host; Failed if it does not tell."""
    text = host.run(
        Command(scripts.load("data/defrag_room"), (data,), about=f"look for room in {data}", writes=False)
    ).text
    try:
        free, *left = map(int, text.split())
    except ValueError as error:
        raise Failed(
            f"{host.name}: it does not tell how much room {data}/member/snap has: {text[:200]!r}",
            f"is it still there? `sudo ls -l {data}/member` on {host.name}, and `status`",
        ) from error
    return DatabaseCopies(free, sum(left))
