"""Steps that move a member's data aside and back, or delete it. Other programs' files stay where they are."""

from dataclasses import dataclass
from typing import Literal

from ... import scripts
from ...desired.host.identity import Identity
from ...errors import CommandFailed, Refused
from ...observed.data.directory import read_contents
from ...observed.state import Data
from ...remote.host import Command, Host
from ..step import Progress

Holds = Literal["member", "wal"]
"""The subfolder that etcd keeps in a directory: `member` for its data, `wal` for a separate write-ahead log."""

IN_USE = 73
"""Exit code of the script if an etcd uses the data, or is about to (EX_CANTCREAT)."""

ASIDE = "moved-aside"
"""A mount point cannot be renamed, so its data moves into its subfolder `moved-aside.STAMP`. That is no member's data."""


@dataclass(frozen=True)
class MoveAside:
    """Rename a directory to `<path>.<stamp>`. Data is never deleted without the operator's consent."""

    host: str
    path: str
    stamp: str
    whose: Identity | None = None
    """The member that the data belongs to. It is recorded beside the data, so that the move can be undone."""
    within: bool = False
    """Whether it is a link or holds other files, so etcd's files move into `ASIDE`. For the title: the script decides."""
    holds: Holds = "member"

    disturbs = None  # planned only after the stop of the host's member

    def __str__(self) -> str:
        if self.within:
            return f"move {self.path}/{self.holds} aside to {self.path}/{ASIDE}.{self.stamp}"
        return f"move {self.path} aside to {self.path}.{self.stamp}"

    def run(self, host: Host, progress: Progress) -> None:
        identity = self.whose.encode().decode() if self.whose else ""
        values = (
            self.path,
            f"{self.path}.{self.stamp}",
            f"{self.path}/{ASIDE}.{self.stamp}",
            identity,
            self.holds,
        )
        host.run(Command(scripts.load("data/move_aside"), values, about=str(self)))


@dataclass(frozen=True)
class DeleteData:
    """Delete etcd's files in a directory, and the directory if it is empty then."""

    host: str
    title: str
    path: str
    holds: Holds = "member"

    disturbs = None  # planned only after the stop of the host's member

    def __str__(self) -> str:
        return self.title

    def run(self, host: Host, progress: Progress) -> None:
        host.run(Command(scripts.load("data/delete"), (self.path, self.holds), about=self.title, timeout=600))


@dataclass(frozen=True)
class MoveBack:
    """Undo `MoveAside`. It replaces nothing but an empty directory."""

    host: str
    path: str
    stamp: str

    disturbs = None  # checks that no etcd runs

    def __str__(self) -> str:
        return f"move the data of {self.stamp} back to {self.path}"

    def run(self, host: Host, progress: Progress) -> None:
        host.run(Command(scripts.load("data/move_back"), (self.path, self.stamp), about=str(self)))


@dataclass(frozen=True)
class SetAside:
    """Move the files of an unfinished first start aside, within their directory. A log with records stays."""

    host: str
    data: str
    wal: str = ""

    disturbs = None  # checks that no etcd has the data open

    def __str__(self) -> str:
        return f"move aside what an unfinished first start left in {self.data}, unless its log has records"

    def run(self, host: Host, progress: Progress) -> None:
        about = "inspect the data directory"
        listing = host.run(
            Command(scripts.load("data/holds"), (self.data, self.wal), about=about, writes=False)
        )
        if Data.NO_LOG in read_contents(listing.text.splitlines()):  # etcd's files, but no log with records
            places = (self.data, self.wal) if self.wal else (self.data,)
            try:
                host.run(Command(scripts.load("data/set_aside"), places, about=str(self)))
            except CommandFailed as error:
                if error.exit_status != IN_USE:
                    raise
                raise Refused(
                    f"{self.host}: {error.stderr.strip()}; nothing was moved", self._hint()
                ) from error

    def _hint(self) -> str:
        return (
            f"stop the etcd that uses {self.data} with `sudo systemctl stop etcd` (if it was started by hand, find it with "
            "`ps -C etcd -o pid,args` and stop it), then run the task again"
        )
