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

from ... import scripts
from ...errors import CommandFailed, Failed, Refused
from ...remote.host import Command, Host
from ..step import Progress
from .node import ASIDE, IN_USE

BAD, NO_ROOM = 65, 28
"""Exit codes of `scripts/restore/prepare.sh`: etcd does not take the snapshot; it would not fit."""
MARGIN = 256 << 20
"""Bytes that stay free beside what is restored: two pieces of the log, and what etcd writes until somebody looks."""

RAISE = "--raise-revision="
"""A flag of ours, `LEAST:ABOVE`: each host makes `--bump-revision` of it once it has the snapshot, and sees its revision.
By so many at least, and so far that the new history begins at `ABOVE` at least."""

IDENTITY = "etcdctl-remote.identity"
"""The name, beside what was moved aside, of what says whose it was."""


def restore_timeout(size: int) -> float:
    """Return the seconds for sending so many bytes and restoring them: at 100 kB a second; a dead link is noticed before."""
    return 3600.0 + size / 100e3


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
                host.run(
                    Command(
                        scripts.load("restore/prepare"),
                        values,
                        about=str(self),
                        timeout=restore_timeout(size),
                    ),
                    file,
                    sent=sent,
                )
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
        _moved(host, Command(scripts.load("restore/swap"), (*self.places.words, self.mark), about=str(self)))


@dataclass(frozen=True)
class PutBack:
    """Put back what a restore moved aside; what it had made is moved aside in turn."""

    host: str
    places: Places
    diff: str = ""

    def __str__(self) -> str:
        return f"put {self.places.data}/{ASIDE}.{self.places.kept} back in its place"

    def run(self, host: Host, progress: Progress) -> None:
        _moved(host, Command(scripts.load("restore/put_back"), self.places.words, about=str(self)))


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
