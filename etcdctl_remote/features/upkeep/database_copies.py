"""The free space next to a member's database, and leftover copies of the database.

etcd defragments by copying. If it is killed meanwhile or the disk fills up, it leaves `db.tmp.*` behind. 3.4 to 3.6
remove that file at their next start; 3.7 never does (seen with 3.7.1).
"""

from dataclasses import dataclass

from ... import scripts
from ...errors import Failed
from ...remote.host import Command, Host


@dataclass(frozen=True)
class DatabaseCopies:
    """Sizes on one host, in bytes."""

    free: int
    """The free space available to etcd, which is not root."""
    leftover_bytes: int = 0
    """The size of leftover copies."""


def find_copies(host: Host, data: str) -> DatabaseCopies:
    """Ask a host; raises Failed if the answer cannot be read."""
    about = f"check free space in {data}"
    text = host.run(Command(scripts.load("upkeep/data/defrag_room"), (data,), about=about, writes=False)).text
    try:
        free, *left = map(int, text.split())
    except ValueError as error:
        raise Failed(
            f"{host.name}: cannot read the free space in {data}/member/snap: {text[:200]!r}",
            f"check that the directory exists: run `sudo ls -l {data}/member` on {host.name}, and `status`",
        ) from error
    return DatabaseCopies(free, sum(left))
