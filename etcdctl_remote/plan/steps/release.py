"""Steps of an upgrade or a downgrade that stop nobody: they ask, copy, and tell etcd what is coming."""

from __future__ import annotations

from dataclasses import dataclass
from pathlib import Path

from ...errors import CommandFailed, Failed, Refused
from ...remote.as_owner import OWN
from ...remote.host import Command, Host
from ..step import Progress
from .membership import listed
from .snapshot import received, said

_V2 = r"""
user=$1; shift
(exec runuser -u "$user" -- "$@" 9>&-)
"""

# The member's own data may lie on that file system: one that is full ends etcd. What is saved is opened
# by etcdutl, which came with 3.5; etcdctl of 3.4 does it itself. A host that went down meanwhile kept a copy of
# all there is: we have the lock, so nobody needs it any more. The first release had it in `/var/tmp`, where others may
# have put things of that name.
_SAVE = r"""
own=$1 need=$2; shift 2
umask 077
mkdir -p -- "$own" || exit 1
rm -rf -- "$own"/snapshot.*
find /var/tmp -maxdepth 1 -type d -user 0 -name 'etcdctl-remote-snapshot.*' -exec rm -rf -- {} + 2>/dev/null
free=$(df --output=avail -B1 -- "$own" | tail -n 1) || exit
[ "$free" -ge "$need" ] || { echo "$own has $free bytes free, and $need are needed" >&2; exit 1; }
place=$(mktemp -d "$own/snapshot.XXXXXX") || exit 1
trap 'rm -rf -- "$place"' EXIT
trap 'trap "" HUP INT TERM PIPE; exit 1' HUP INT TERM PIPE
"$@" --dial-timeout=5s --command-timeout=1h snapshot save "$place/db" >/dev/null || exit
tool=${1%ctl}utl; [ -x "$tool" ] || tool=$1
said=$("$tool" snapshot status "$place/db" 2>&1) || { echo "what was saved cannot be read: $said" >&2; exit 1; }
cat -- "$place/db"
"""

_ENABLE = r"""
to=$1; shift
status=$("$@" endpoint status -w json) || exit
case $status in *'"enabled":true,"targetVersion":"'"$to".0'"'*) exit 0 ;; esac
"$@" downgrade validate "$to" >/dev/null && exec "$@" downgrade enable "$to" >/dev/null
"""

_CANCEL = r"""
status=$("$@" endpoint status -w json) || exit
case $status in *'"enabled":true'*) exec "$@" downgrade cancel >/dev/null ;; esac
"""

# Names are TERM-INDEX.snap, both in sixteen hex digits: the order of texts is that of numbers.
_SNAPPED = r"""
n=0
while :; do
  for file in "$1"/member/snap/*.snap; do
    index=${file%.snap} index=${index##*-}
    [ ! -e "$file" ] || [ ! "$index" \> "$2" ] || exit 0
  done
  n=$((n + 1))
  [ "$n" -lt 150 ] || { echo "no snapshot beyond index $2 in $1/member/snap within 15 s" >&2; exit 1; }
  sleep 0.1
done
"""

ROOM = 5
"""A fifth of a database is to stay free where its snapshot lies for a moment."""


@dataclass(frozen=True)
class CheckV2Store:
    """Look for data of the v2 API in a member's snapshot and log: 3.6 does not start on it.

    It reads only, and a member may run meanwhile (seen with 3.4.23 and 3.5.33): without
    `enable-v2` nobody can add any.
    """

    host: str
    user: str
    etcdutl: str
    data: str
    wal: str = ""
    diff: str = ""

    def __str__(self) -> str:
        return "look for data of the v2 API, which etcd 3.6 has no more"

    def run(self, host: Host, progress: Progress) -> None:
        wal = (f"--wal-dir={self.wal}",) if self.wal else ()
        words = (self.user, self.etcdutl, "check", "v2store", f"--data-dir={self.data}", *wal)
        try:
            host.run(Command(_V2, words, about=str(self), timeout=600.0))
        except CommandFailed as error:
            raise Refused(
                f"{self.host}: {said(error.stderr)} ({self.data}): etcd 3.6 would not start on it; nothing was stopped",
                "migrate or delete what was written by the v2 API, and switch `enable-v2` off; it is out of the log "
                "once etcd has written a snapshot and the log files before it are gone",
            ) from error


@dataclass(frozen=True)
class SaveSnapshot:
    """Save a snapshot of one member, have etcd's own tool open it, and bring it to this computer, its sum verified."""

    host: str
    etcdctl: tuple[str, ...]
    into: Path
    keep: int = 5
    """How many there may be of one release; the oldest go."""
    size: int = 0
    """Of the database, in bytes."""
    diff: str = ""

    def __str__(self) -> str:
        return f"save a snapshot to {self.into}"

    def run(self, host: Host, progress: Progress) -> None:
        try:
            self._fetch(host)
        except OSError as error:
            raise Failed(
                f"{self}: {error.strerror or error}; nothing was stopped", "make room there, or make it yours"
            ) from error
        except Failed as problem:
            raise Failed(f"{problem.message}; nothing was stopped", problem.hint) from problem

    def _command(self) -> Command:
        return Command(_SAVE, (OWN, str(self.size + self.size // ROOM), *self.etcdctl), about=str(self))

    def _fetch(self, host: Host) -> None:
        folder = self.into.parent
        folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        for left in folder.glob("*.db.part"):  # of runs that were killed
            left.unlink(missing_ok=True)
        (folder / ".gitignore").write_text("*\n", encoding="ascii")
        part = self.into.with_name(f"{self.into.name}.part")
        try:
            received(host, self._command(), part, lambda size: None, self.size)
            part.replace(self.into)
        finally:
            part.unlink(missing_ok=True)
        alike = folder.glob(f"*-etcd-{self.into.name.rpartition('-')[2]}")
        for old in sorted(alike, key=lambda path: path.stat().st_mtime)[: -self.keep]:
            old.unlink()


@dataclass(frozen=True)
class EnableDowngrade:
    """Tell the cluster that it goes back to a line: it changes its format, and takes old binaries from then on."""

    host: str
    line: str
    etcdctl: tuple[str, ...]
    title: str = ""
    diff: str = ""

    def __str__(self) -> str:
        return self.title or f"tell the cluster that it goes back to {self.line}"

    def run(self, host: Host, progress: Progress) -> None:
        host.run(Command(_ENABLE, (self.line, *self.etcdctl), about=str(self)))


@dataclass(frozen=True)
class CancelDowngrade:
    """Take that back; without one it does nothing."""

    host: str
    etcdctl: tuple[str, ...]
    title: str = ""
    diff: str = ""

    def __str__(self) -> str:
        return self.title or "cancel the downgrade that is under way"

    def run(self, host: Host, progress: Progress) -> None:
        host.run(Command(_CANCEL, self.etcdctl, about=str(self)))


@dataclass(frozen=True)
class ListAnew:
    """Have every member write into its database who is a member, as all know it: nothing changes, and nobody restarts.

    3.6 starts from what stands there. Before 3.5.20 etcd kept a learner there as one for good, and a member that
    runs a newer patch learns better only of those that start after it (etcd-io/etcd#19557; seen with 3.5.16, 3.5.33
    and 3.6.14). Telling the cluster the address that a member has writes its line anew, everywhere.
    """

    host: str
    etcdctl: tuple[str, ...]
    diff: str = ""

    def __str__(self) -> str:
        return "have every member write down anew who is one: etcd 3.6 starts from that"

    def run(self, host: Host, progress: Progress) -> None:
        for member in listed(host, self.etcdctl):
            if member.learner or member.odd or not member.peer_urls:
                continue
            urls = f"--peer-urls={','.join(member.peer_urls)}"
            words = (*self.etcdctl, "member", "update", f"{member.id:x}", urls)
            host.run(Command('exec "$@" >/dev/null', words, about=str(self), timeout=30))


@dataclass(frozen=True)
class AwaitSnapshot:
    """Wait until a member has written a snapshot beyond an index, so that it never reads the log before."""

    host: str
    data: str
    beyond: int
    diff: str = ""

    def __str__(self) -> str:
        return f"wait for its snapshot beyond index {self.beyond}"

    def run(self, host: Host, progress: Progress) -> None:
        host.run(Command(_SNAPPED, (self.data, f"{self.beyond:016x}"), about=str(self), writes=False))
