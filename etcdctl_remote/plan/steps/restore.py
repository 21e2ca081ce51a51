"""Steps of a restore: new data is made beside the old while that still serves, and then they change places.

On a host the data directory holds:

    member/               what etcd uses
    restored/             made of a snapshot, whole, never used yet
    moved-aside.STAMP/    what was used until then, and `etcdctl-remote.identity`, which says whose it was

A log on a disk of its own has the same three names there, with `wal` for `member`. Nothing but `restored` is
ever deleted.
"""

from __future__ import annotations

from dataclasses import dataclass
from pathlib import Path

from ...errors import CommandFailed, Failed, Refused
from ...remote.as_owner import AS_OWNER, DIRECTORY, inside
from ...remote.host import Command, Host
from ..step import Progress
from .node import ASIDE, IN_USE, STOPPED, UNLOCKED

BAD, NO_ROOM = 65, 28
"""Exit codes of `_PREPARE`: etcd does not take the snapshot; it would not fit."""
MARGIN = 256 << 20
"""Bytes that stay free beside what is restored: two pieces of the log, and what etcd writes until somebody looks."""

RAISE = "--raise-revision="
"""A flag of ours, `LEAST:ABOVE`: each host makes `--bump-revision` of it once it has the snapshot, and sees its revision.
By so many at least, and so far that the new history begins at `ABOVE` at least."""

IDENTITY = "etcdctl-remote.identity"
"""The name, beside what was moved aside, of what says whose it was."""


def patience(size: int) -> float:
    """Return the seconds for sending so many bytes and restoring them: at 100 kB a second; a dead link is noticed before."""
    return 3600.0 + size / 100e3


# $1 data directory, $2 that of the log or nothing, $3 the user whose they are, $4 bytes of the snapshot, $5 those that stay
# free; then etcd's tool and its flags, and `RAISE`. A snapshot to which nobody ever wrote has revision 0 here.
_MAKE = r"""
data=$1 wal=$2 size=$4 margin=$5; shift 5
umask 077
new=$data/restored.new log=${wal:+$wal/restored.new}
rm -rf -- "$data/restored" "$new" ${wal:+"$wal/restored" "$log"} || exit 1
free=$(df -Pk -- "$data/" | { read -r _; read -r _ _ _ free _; echo "$free"; })
need=$(((size * 2 + margin) / 1024))
[ "$free" -ge "$need" ] || { echo "$data has $free KiB free, $need KiB are needed" >&2; exit 28; }
trap 'rm -rf -- "$new" $log' EXIT
trap 'trap "" HUP INT TERM PIPE; exit 143' HUP INT TERM PIPE
mkdir -- "$new" ${wal:+"$log"} && cat >"$new/snapshot" || exit 28
bad() {
  code=$?
  [ "$code" -lt 129 ] || { echo "it was killed by signal $((code - 128)): for want of memory?" >&2; exit 1; }
  printf '%s\n' "$said" >&2
  case $said in *"no space left"*) exit 28 ;; *) exit 65 ;; esac
}
tool=$1
for word do
  shift
  case $word in --raise-revision=*)
    above=${word#*:} by=${word#*=} by=${by%:*}
    said=$("$tool" snapshot status "$new/snapshot" -w json 2>&1) || bad
    revision=$(printf '%s\n' "$said" | tr ',{}' '\n' | sed -n 's/^"revision"://p')
    [ "$revision" -ge 0 ] 2>/dev/null || { echo "$tool does not tell the revision of the snapshot: $said" >&2; exit 1; }
    [ $((above - revision)) -le "$by" ] || by=$((above - revision))
    word=--bump-revision=$by ;;
  esac
  set -- "$@" "$word"
done
said=$("$@" "$new/snapshot" --data-dir="$new/data" ${wal:+"--wal-dir=$log/wal"} 2>&1) || bad
rm -f -- "$new/snapshot"
mv -T -- "$new/data/member" "$new/member" && rmdir -- "$new/data" && sync -f -- "$new" || exit 1
[ -z "$wal" ] || mv -T -- "$log" "$wal/restored" || exit 1
mv -T -- "$new" "$data/restored"
"""

_PREPARE = (
    AS_OWNER
    + DIRECTORY
    + r"""
for place in "$1" "$2"; do
  [ -z "$place" ] || { [ -d "$place" ] || directory "$place" 700 "$3:$3"; } && hand_over "$place" || exit 1
done
"""
    + inside(_MAKE)
)

# $1 data directory, $2 that of the log or nothing, $3 `paths.config`, $4 where what was there before the restore is
# kept, $5 where goes what the restore itself has made. Each script can be killed anywhere and run again: `whole` stands in
# $4 from when all of it is there until it goes back, and says whose is what is in place. The mark in $3 is root's, and
# what lies in $1 and $2 their owner's: so each does his part in turn.
_MOVING = (
    AS_OWNER
    + STOPPED
    + r"""
hand_over "$1" && { [ -z "$2" ] || hand_over "$2"; } || exit 1
"""
)
_HIS = r"""
data=$1 wal=$2 kept=$4 made=$5
to_disk() { sync -f -- "$data" ${wal:+"$wal"}; }
clear_to() {
  [ -z "$wal" ] || [ ! -e "$wal/wal" ] || { mkdir -p -- "$wal/$1" && mv -T -- "$wal/wal" "$wal/$1/wal"; } || exit 1
  [ ! -e "$data/member" ] || { mkdir -p -- "$data/$1" && mv -T -- "$data/member" "$data/$1/member"; } || exit 1
  to_disk || exit 1
}
"""

# systemd starts nobody who has the mark of a member and no log: so the log goes first and comes last. In between the mark
# changes ($6): wherever this is killed, what lies there is never taken for a member of the other cluster.
_SWAP = (
    _MOVING
    + r"""
identity=/dev/null; [ ! -e "$3/member" ] || identity=$3/identity
"""
    + inside(
        UNLOCKED
        + _HIS
        + r"""
log=$data/restored/member; [ -z "$wal" ] || log=$wal/restored
[ -d "$data/restored/member" ] && [ -d "$log/wal" ] ||
  { echo "$data/restored is not there: nothing was prepared" >&2; exit 1; }
if [ -e "$data/$kept/whole" ]; then
  clear_to "$made"
else
  whose=$data/$kept/etcdctl-remote.identity
  mkdir -p -- "$data/$kept" && rm -rf -- "$whose" && cat >"$whose" || exit 1
  clear_to "$kept"
  : >"$data/$kept/whole" || exit 1
fi
"""
    )
    + r""" <"$identity" || exit
[ ! -d "$3" ] || { printf %s "$6" >"$3/identity" && ln -sfT identity "$3/member"; } || exit 1
"""
    + inside(
        _HIS
        + r"""
mv -T -- "$data/restored/member" "$data/member" && rm -rf -- "$data/restored" || exit 1
[ -z "$wal" ] || { mv -T -- "$wal/restored/wal" "$wal/wal" && rm -rf -- "$wal/restored"; } || exit 1
to_disk
"""
    )
)

_PUT_BACK = (
    _MOVING
    + '[ -d "$1" ] || exit 0\n'
    + inside(UNLOCKED + _HIS + '[ ! -e "$data/$kept/whole" ] || clear_to "$made"')
    + r""" || exit
[ -d "$1/$4" ] || exit 0
whose=$1/$4/etcdctl-remote.identity
if [ -e "$1/$4/whole" ]; then
  if [ -s "$whose" ]; then
    as_owner "$1" head -c 4096 -- "$whose" >"$3/identity" && ln -sfT identity "$3/member" || exit 1
  else
    rm -f -- "$3/member"
  fi
fi
"""
    + inside(
        _HIS
        + r"""
rm -f -- "$data/$kept/whole"
[ ! -e "$data/$kept/member" ] || mv -T -- "$data/$kept/member" "$data/member" || exit 1
[ -z "$wal" ] || [ ! -e "$wal/$kept/wal" ] || mv -T -- "$wal/$kept/wal" "$wal/wal" || exit 1
rm -rf -- "$data/$kept/etcdctl-remote.identity"
rmdir -- "$data/$kept" ${wal:+"$wal/$kept"} 2>/dev/null
to_disk
"""
    )
)


@dataclass(frozen=True)
class PrepareData:
    """Send a snapshot to a host and make a member's data of it, beside what is there: nobody notices."""

    host: str
    snapshot: Path
    user: str
    data: str
    wal: str
    words: tuple[str, ...]
    """etcd's tool and its flags, but for the places; and `RAISE`."""
    diff: str = ""

    def __str__(self) -> str:
        return f"restore the snapshot into {self.data}/restored, beside what is there"

    def run(self, host: Host, progress: Progress) -> None:
        size = self.snapshot.stat().st_size
        done = 0

        def sent(count: int) -> None:
            nonlocal done
            done += count
            progress(done, size)

        values = (self.data, self.wal, self.user, str(size), str(MARGIN), *self.words)
        with self.snapshot.open("rb") as file:
            try:
                host.run(Command(_PREPARE, values, about=str(self), timeout=patience(size)), file, sent=sent)
            except CommandFailed as error:
                if error.exit_status not in (BAD, NO_ROOM):
                    raise
                raise Refused(
                    f"{self.host}: it cannot be restored there: {error.stderr.strip()[-500:]}; what is there stays as it is",
                    "make room there, then run the task again"
                    if error.exit_status == NO_ROOM
                    else "`backup.verify`",
                ) from error


@dataclass(frozen=True)
class Places:
    """Where a host has its data, and what of it a restore has moved where."""

    data: str
    wal: str
    config: str
    kept: str
    """The stamp of what was there before; runs that go on with a restore keep it."""
    made: str
    """The stamp of what a restore made and is given up."""

    @property
    def first(self) -> bool:
        """Whether no run before this one has moved anything: what is there now is what will be kept."""
        return self.made.startswith(self.kept)

    @property
    def words(self) -> tuple[str, ...]:
        """Spell them for the scripts."""
        return self.data, self.wal, self.config, f"{ASIDE}.{self.kept}", f"{ASIDE}.{self.made}"


@dataclass(frozen=True)
class SwapData:
    """Move what etcd used aside, and what was restored into its place: renames only, and only while no etcd runs."""

    host: str
    places: Places
    mark: str
    """Whose member the restored one is: the content of `identity`."""
    diff: str = ""

    def __str__(self) -> str:
        data, kept = self.places.data, self.places.kept
        where = f" to {data}/{ASIDE}.{kept}" if self.places.first else ""
        return f"move {data}/member aside{where}, and the restored one into its place"

    def run(self, host: Host, progress: Progress) -> None:
        _moved(host, Command(_SWAP, (*self.places.words, self.mark), about=str(self)))


@dataclass(frozen=True)
class PutBack:
    """Put back what a restore moved aside; what it had made is moved aside in turn."""

    host: str
    places: Places
    diff: str = ""

    def __str__(self) -> str:
        return f"put {self.places.data}/{ASIDE}.{self.places.kept} back in its place"

    def run(self, host: Host, progress: Progress) -> None:
        _moved(host, Command(_PUT_BACK, self.places.words, about=str(self)))


def _moved(host: Host, command: Command) -> None:
    try:
        host.run(command)
    except CommandFailed as error:
        if error.exit_status != IN_USE:
            raise
        raise Failed(
            f"{host.name}: {error.stderr.strip()}; its data was not touched",
            "`sudo systemctl stop etcd` there (started by hand: `ps -C etcd -o pid,args`), then run the task again",
        ) from error
