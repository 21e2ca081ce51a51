"""Steps of a restore: the new data is prepared beside the old while etcd still runs, and then the two are swapped.

On a host the data directory holds:

    member/                    what etcd uses
    etcdctl-remote.restored/   restored from a snapshot, complete, not used yet
    moved-aside.STAMP/         the data from before, with `etcdctl-remote.identity`, which records its member

A log on its own disk has the same three names there, with `wal` for `member`. Only `etcdctl-remote.restored/`
is ever deleted.
"""

from dataclasses import dataclass
from pathlib import Path

from ... import scripts
from ...desired.layout import Layout
from ...errors import CommandFailed, Failed, Refused
from ...remote import compression
from ...remote.host import Command, Host
from ..step import Plan, Progress, adding_up
from .data import ASIDE, IN_USE

BAD_SNAPSHOT = 65  # exit code of `scripts/restore/prepare.sh` if etcd rejects the snapshot
NO_ROOM = 28  # its exit code if there is not enough free space
MARGIN = 256 << 20
"""Bytes that stay free beside the restored data: two log files, and what etcd writes until an operator checks."""

RAISE = "--raise-revision="
"""Our own flag, `LEAST:ABOVE`. Each host turns it into `--bump-revision` once it can read the snapshot's revision.
The revision is raised by at least `LEAST`, and to at least `ABOVE`."""

PREPARED = "etcdctl-remote.restored"
"""Where the new data waits. Each run deletes what is there, so the name is one that no operator uses by chance."""

IDENTITY = "etcdctl-remote.identity"
"""The file beside data that was moved aside, which records the member that the data belonged to."""


def restore_timeout(size: int) -> float:
    """Return the seconds allowed to upload and restore a snapshot, at 100 kB/s. A dead connection is noticed earlier."""
    return 3600.0 + size / 100e3


@dataclass(frozen=True)
class PrepareData:
    """Upload a snapshot and restore it beside the member's present data. Clients notice nothing."""

    host: str
    snapshot: Path
    user: str
    data: str
    wal: str
    words: tuple[str, ...]
    """etcd's restore tool and its flags, without those for directories. They may include our own flag `RAISE`."""

    disturbs = None  # beside the data, which nobody touches

    def __str__(self) -> str:
        return f"restore the snapshot into {self.data}/{PREPARED}, next to the existing data"

    def run(self, host: Host, progress: Progress) -> None:
        size = self.snapshot.stat().st_size
        values = (self.data, self.wal, self.user, str(size), str(MARGIN), *self.words)
        command = Command(
            scripts.load("restore/prepare"), values, about=str(self), timeout=restore_timeout(size)
        )
        try:
            compression.upload(host, command, self.snapshot, adding_up(progress, size))
        except CommandFailed as error:
            if error.exit_status not in (BAD_SNAPSHOT, NO_ROOM):
                raise
            raise Refused(
                f"{self.host}: cannot restore the snapshot: {error.stderr.strip()[-500:]}; "
                "the existing data is unchanged",
                "free some space on that host, then run the task again; keep the moved-aside data of an "
                "unfinished restore"
                if error.exit_status == NO_ROOM
                else "check the backup with `backup.verify`",
            ) from error


@dataclass(frozen=True)
class Places:
    """Where a host has its data, and the names under which a restore moves data aside."""

    data: str
    wal: str
    config: str
    """The directory with the marker, which says that the member has run. Empty for a member that we do not manage."""
    old_data_stamp: str
    """The STAMP for the data from before the restore: the time of the first run. Runs that continue it keep that."""
    superseded_stamp: str
    """The STAMP for data that an earlier run has restored: this run's time, usually with a suffix."""

    @property
    def first(self) -> bool:
        """Whether no earlier run has moved anything, so the present data is the data to keep."""
        # In a first run, both stamps begin with that run's time.
        return self.superseded_stamp.startswith(self.old_data_stamp)

    @property
    def words(self) -> tuple[str, ...]:
        """The arguments for the scripts."""
        paths = Layout(config=self.config)
        marker = paths.marker if self.config else ""
        return (
            self.data,
            self.wal,
            marker,
            f"{ASIDE}.{self.old_data_stamp}",
            f"{ASIDE}.{self.superseded_stamp}",
            paths.identity,
        )


@dataclass(frozen=True)
class SwapData:
    """Move etcd's data aside, and the restored data into its place. It only renames, and only while no etcd runs."""

    host: str
    places: Places
    mark: str = ""
    """The content of the restored member's identity file."""

    disturbs = None  # checks that no etcd has the data open

    def __str__(self) -> str:
        data = self.places.data
        stamp = self.places.old_data_stamp
        where = f" to {data}/{ASIDE}.{stamp}" if self.places.first else ""
        return f"move {data}/member aside{where}, and put the restored data in its place"

    def run(self, host: Host, progress: Progress) -> None:
        _move_data(host, Command(scripts.load("restore/swap"), (*self.places.words, self.mark), str(self)))


@dataclass(frozen=True)
class PutBack:
    """Put back the data that a restore moved aside. The restored data is moved aside in turn."""

    host: str
    places: Places

    disturbs = None  # checks that no etcd has the data open

    def __str__(self) -> str:
        return f"put {self.places.data}/{ASIDE}.{self.places.old_data_stamp} back in its place"

    def run(self, host: Host, progress: Progress) -> None:
        _move_data(host, Command(scripts.load("restore/put_back"), self.places.words, str(self)))


def _move_data(host: Host, command: Command) -> None:
    try:
        host.run(command)
    except CommandFailed as error:
        if error.exit_status != IN_USE:
            raise
        raise Failed(
            f"{host.name}: {error.stderr.strip()}; its data was not touched",
            "run `sudo systemctl stop etcd` on that host (if something else runs etcd, find it with "
            "`ps -C etcd -o pid,args` and stop it), then run the task again",
        ) from error


def replaces_data(plan: Plan) -> bool:
    """Whether a plan gives the members other data."""
    return any(isinstance(step, SwapData | PutBack) for step in plan.steps)
