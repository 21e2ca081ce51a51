"""Steps of an upgrade or a downgrade that stop nobody: they ask, copy, and tell etcd what is coming."""

from __future__ import annotations

from dataclasses import dataclass
from pathlib import Path

from ... import scripts
from ...desired.host.hostspec import OWN
from ...errors import CommandFailed, Failed, Refused
from ...remote.host import Command, Host
from ..step import Progress
from .membership import listed
from .snapshot import received, said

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
            host.run(Command(scripts.load("releases/check_v2"), words, about=str(self), timeout=600.0))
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
        return Command(
            scripts.load("releases/save_checked"),
            (OWN, str(self.size + self.size // ROOM), *self.etcdctl),
            about=str(self),
        )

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
        host.run(
            Command(scripts.load("releases/enable_downgrade"), (self.line, *self.etcdctl), about=str(self))
        )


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
        host.run(Command(scripts.load("releases/cancel_downgrade"), self.etcdctl, about=str(self)))


@dataclass(frozen=True)
class RewriteMembers:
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
            host.run(Command(scripts.load("etcdctl/change"), words, about=str(self), timeout=30))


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
        host.run(
            Command(
                scripts.load("releases/await_snapshot"),
                (self.data, f"{self.beyond:016x}"),
                about=str(self),
                writes=False,
            )
        )
