"""What lies beside a member's database: how much room for a copy, and copies that nobody works on any more.

etcd defragments by copying. Killed in it, or with a full disk, it leaves `db.tmp.*`; 3.4 to 3.6 remove that at
their next start, 3.7 never does (seen with 3.7.1).
"""

from __future__ import annotations

from dataclasses import dataclass

from ..errors import Failed
from ..remote.as_owner import AS_OWNER, inside
from ..remote.host import Command, Host

IDLE = 10
"""Seconds after which a copy that no process has open is left over: etcd closes a finished one, and renames it at once."""

# A copy that is written to is open in etcd: root sees by whom, and tells the owner of $1, whose files they are.
_LEFT = rf"""
open=$(cat)
left() {{
  for copy in "$1"/member/snap/db.tmp.*; do
    case $open in *"/${{copy##*/}}"*) continue ;; esac
    [ ! -f "$copy" ] || [ $(($(date +%s) - $(stat -c %Y -- "$copy"))) -lt {IDLE} ] || "$2" "$copy"
  done
}}
"""


def _among(script: str) -> str:
    """Make a script that knows `left DIRECTORY VERB`: it does something to each copy that is left over."""
    return f"{AS_OWNER}ls -l /proc/[0-9]*/fd 2>/dev/null | {inside(_LEFT + script)}\n"


REMOVE = _among("""
remove() { rm -f -- "$1"; }
left "$1" remove
""")
"""Removes them; $1 is the data directory."""

_LOOK = _among("""
size() { stat -c %s -- "$1"; }
df --output=avail -B1 -- "$1/member/snap" | tail -n 1
left "$1" size
""")


@dataclass(frozen=True)
class Beside:
    """What a host tells, in bytes."""

    free: int
    """What the file system has left for etcd, which is not root."""
    left: int = 0
    """In copies that are left over."""


def look(host: Host, data: str) -> Beside:
    """Ask a host; Failed if it does not tell."""
    text = host.run(Command(_LOOK, (data,), about=f"look for room in {data}", writes=False)).text
    try:
        free, *left = map(int, text.split())
    except ValueError as error:
        raise Failed(
            f"{host.name}: it does not tell how much room {data}/member/snap has: {text[:200]!r}",
            f"is it still there? `sudo ls -l {data}/member` on {host.name}, and `status`",
        ) from error
    return Beside(free, sum(left))
