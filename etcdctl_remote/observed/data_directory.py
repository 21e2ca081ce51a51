"""What a data directory holds: a member, nothing, or etcd's files without a log. Pure, but for the shell that looks.

A member is known by a record in its log: votes and acknowledged writes go there first. etcd makes its
database, then the head of its log, then records. So a first start that was cut off leaves no record,
and so does a member that lost its log. The marker on the host tells the two apart.
"""

from __future__ import annotations

import base64
from collections.abc import Sequence

from . import wal
from .state import Data

# The look is root's, who reads what an etcd of root's has left, too; and at each gate, so it starts few programs. Names are
# the owner's to change: `some` reads no other file by a link, and waits for no pipe.
HOLDS = r"""
# $1 a file, $2 from where on, $3 how many bytes
some() { dd if="$1" skip="$2" count="$3" bs=32768 iflag=nofollow,nonblock,skip_bytes,count_bytes status=none; }
holds() {
  seen=$(ls -A -- "$1" 2>&1) || {
    case $seen in *"No such file"*) echo absent ;; *) echo unknown ;; esac
    return
  }
  found=empty
  while IFS= read -r name; do
    case $name in ''|"$2"|lost+found|wal.tmp|.touch|moved-aside.*|restored|restored.new) ;; *) found=other ;; esac
  done <<EOF
$seen
EOF
  echo "$found"
}
unread() {
  while IFS= read -r line; do case $line in ''|*"No such file"*) ;; *) echo "unread $line" ;; esac; done <<EOF
$1
EOF
}
data_holds() {
  log=${wal:-$data/member}/wal db=$data/member/snap/db first=0000000000000000-0000000000000000.wal
  holds "$data" member; [ -z "$wal" ] || holds "$wal" wal
  unread "$(ls -A -- "$data/member" "$data/member/snap" "$log" 2>&1 >/dev/null)"
  if size=$(stat -c %s -- "$db" 2>&1); then echo "db $size"; else unread "$size"; fi
  set -- "$log"/*.wal
  [ -e "$1" ] || return 0
  # The head of a log (sum, ids, empty snapshot) ends within 80 bytes in 3.4 to 3.7. What cannot be read counts as a record.
  if [ $# = 1 ] && [ "$1" = "$log/$first" ] && [ -z "$({ some "$1" 80 4016 2>/dev/null || echo x; } | tr -d '\0')" ]
  then echo "log bare"; return 0; fi
  echo "log -"
  if [ -n "${places-}" ] || [ "${pid:-0}" = 0 ] || [ ! -L "${config-}/member" ]
  then shift $(($# - 1)); echo "begins $(some "$1" 0 256 2>/dev/null | base64 -w0)"; fi
}
"""
"""Shell functions: what `$data`, and `$wal` if it is set, hold, for `holding` to judge. The log's first
bytes go along only where no etcd runs or `$config` does not say whose it is. What cannot be read is
unknown, never empty."""


def holding(lines: Sequence[str]) -> tuple[Data, Data]:
    """Say what the data directory and the log's own directory hold; the latter is absent if there is none."""
    data, *apart = [_word(line) for line in lines if " " not in line] or [Data.UNKNOWN]
    said = dict(line.split(" ", 1) for line in lines if " " in line)
    if "unread" in said:
        return Data.UNKNOWN, Data.UNKNOWN if apart else Data.ABSENT
    log_dir = apart[0] if apart else Data.ABSENT
    if "log" in said and said["log"] != "bare":
        return Data.MEMBER if "db" in said or not apart else data, Data.MEMBER if apart else log_dir
    if "log" not in said and said.get("db", "0") == "0":
        return data, log_dir
    if Data.OTHER in (data, log_dir):
        return Data.OTHER, log_dir
    return Data.NO_LOG, Data.NO_LOG if apart and "log" in said else log_dir


def whose(lines: Sequence[str]) -> tuple[int, int] | None:
    """Read which cluster and which member a log is of; None where the host's own files say it, or nothing does."""
    said = dict(line.split(" ", 1) for line in lines if " " in line)
    return wal.whose(_bytes(said.get("begins", "")))


def _word(word: str) -> Data:
    return Data(word) if word in set(Data) else Data.UNKNOWN


def _bytes(text: str) -> bytes:
    try:
        return base64.b64decode(text, validate=True)
    except ValueError:
        return b""
