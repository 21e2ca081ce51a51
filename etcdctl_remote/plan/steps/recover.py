"""The step that takes all that a surviving member holds out of a copy of its data."""

from __future__ import annotations

import base64
import re
from dataclasses import dataclass
from pathlib import Path

from ...errors import Failed
from ...observed.wal import Tail
from ...remote.as_owner import AS_OWNER, MEMBERS, inside
from ...remote.host import Command, Host
from ..causes import DAMAGED
from ..step import Progress
from .snapshot import FELL, PIPED, Incomplete, received

# $1 data directory, $2 that of the log or nothing, $3 folder of the programs, $4 `pki/current`, $5 the log's last file,
# $6 and $7 where in it what is to be written, in base64. The copy listens on sockets in its own directory.
_COPY = (
    PIPED
    + FELL
    + r"""
data=$1 wal=$2 programs=$3 pki=$4 last=$5 at=$6 record=$7
place=$data/restored.new log=${wal:-$data/member}/wal
{ read -r old <"$place/pid"; } 2>/dev/null && [ "/proc/$old/cwd" -ef "$place" ] && kill -9 "$old"
rm -rf -- "$place" && mkdir -m 700 -- "$place" || exit 1
etcd=
trap '[ -z "$etcd" ] || { kill -9 "$etcd"; wait; } 2>/dev/null; cd / && rm -rf -- "$place"' EXIT
trap 'trap "" HUP INT TERM PIPE; exit 143' HUP INT TERM PIPE
free=$(df -Pk -- "$place" | { read -r _; read -r _ _ _ free _; echo "$free"; })
need=$(du -skL -- "$data/member" "$log" | { n=65536; while read -r size _; do n=$((n + size)); done; echo "$n"; })
[ "$free" -ge "$need" ] || { echo "$data has $free KiB free, a copy takes $need KiB" >&2; exit 1; }
cp -a --reflink=auto -- "$data/member" "$place/member" || exit 1
[ -z "$wal" ] || cp -a --reflink=auto -- "$log" "$place/member/wal" || exit 1
printf %s "$record" | base64 -d | dd of="$place/member/wal/$last" bs=1 seek="$at" conv=notrunc 2>/dev/null || exit 1
cd -- "$place" || exit 1
env -i PATH="$PATH" ETCD_UNSUPPORTED_ARCH=arm64 sh -c 'echo $$ >pid; exec "$@"' sh \
  "$programs/etcd" --force-new-cluster --name=copy --data-dir="$place" --quota-backend-bytes=-1 \
  --listen-client-urls=unixs://localhost:0 --advertise-client-urls=unixs://localhost:0 --listen-peer-urls=unix://peer:0 \
  --initial-cluster=copy=http://copy:1 --initial-advertise-peer-urls=http://copy:1 --client-cert-auth \
  --cert-file="$pki/server.crt" --key-file="$pki/server.key" --trusted-ca-file="$pki/ca.crt" >log 2>&1 &
etcd=$!
ask() {
  env -i PATH="$PATH" "$programs/etcdctl" --endpoints=unixs://localhost:0 --cacert="$pki/ca.crt" \
    --cert="$pki/etcdctl.crt" --key="$pki/etcdctl.key" "$@"
}
until [ -S localhost:0 ] && ask get etcdctl-remote --limit=1 >/dev/null 2>said; do
  kill -0 "$etcd" 2>/dev/null || { fell >&2; exit 1; }
  ! turned_away >&2 || exit 1
  ! grep -qs "etcdserver: \(user name\|permission denied\)" said || { cat said >&2; exit 1; }
  sleep 0.1
done
piped . ask
"""
)

_REVIVE = AS_OWNER + f"hand_over {MEMBERS} || exit 1\n" + inside(_COPY, MEMBERS)


class Unreadable(Failed):
    """The data of a survivor is damaged: to try it again is of no use."""


@dataclass(frozen=True)
class TakeOut:
    """Start a copy of a member's data alone, all of its log committed, and bring its snapshot to this computer."""

    host: str
    data: str
    wal: str
    programs: str
    pki: str
    last: str
    """The name of the log's last file."""
    tail: Tail
    into: Path
    diff: str = ""

    def __str__(self) -> str:
        return f"copy {self.data}/member, start the copy alone, and save all it holds"

    def run(self, host: Host, progress: Progress) -> None:
        done = 0

        def sent(count: int) -> None:
            nonlocal done
            done += count
            progress(done, 0)

        record = base64.b64encode(self.tail.committing).decode()
        places = (self.data, self.wal, self.programs, self.pki)
        self.into.unlink(missing_ok=True)
        values = (*places, self.last, str(self.tail.end), record)
        try:
            received(host, Command(_REVIVE, values, about=str(self)), self.into, sent)
        except Incomplete as error:
            if not re.search(DAMAGED, error.why):
                raise
            raise Unreadable(
                f"{self.host}: its data is damaged, and etcd cannot start with it: {error.why}",
                "take that of another node, or a backup",
            ) from error
