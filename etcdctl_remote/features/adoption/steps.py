"""Steps that take a member over from another installation, and give it back. None touches its data.

The *record* is the directory `Layout.ADOPTION` on the host. It keeps what `adopt --undo` needs.
"""

from dataclasses import dataclass

from ... import scripts
from ...desired.layout import Layout
from ...errors import CommandFailed
from ...plan.quorum_gate import Act, Intent
from ...plan.step import Progress
from ...plan.steps.install import FORBIDDEN, advise_allowing
from ...plan.traits import GivesUpHost, TakesOverMember
from ...remote.host import Command, Host


@dataclass(frozen=True)
class BeginRecord:
    """Record the old unit's name, and keep the programs that our links will replace."""

    host: str
    unit: str
    obsolete: tuple[str, ...]  # the files that only the old unit needs
    programs: tuple[str, ...]

    disturbs = None  # copies into a directory of its own

    def __str__(self) -> str:
        return f"keep what `adopt --undo` needs in {Layout.ADOPTION}"

    def run(self, host: Host, progress: Progress) -> None:
        words = (Layout.ADOPTION, self.unit, "\n".join(self.obsolete), *self.programs)
        host.run(Command(scripts.load("adoption/record"), words, about=str(self), timeout=300))


@dataclass(frozen=True)
class SecureReleases:
    """Make root the owner of the releases' directory, because root will run the programs in it."""

    host: str

    disturbs = None  # the running etcd writes nothing there

    def __str__(self) -> str:
        return f"give {Layout.RELEASES} to root, with mode 0755; the files in it stay as they are"

    def run(self, host: Host, progress: Progress) -> None:
        host.run(
            Command(scripts.load("adoption/secure"), (Layout.ADOPTION, Layout.RELEASES), about=str(self))
        )


@dataclass(frozen=True)
class LinkLog:
    """Let both units use one write-ahead log: the old one has it in DIR, and ours expects it in DIR/wal."""

    host: str
    wal: str  # DIR: the old unit's `wal-dir`

    disturbs = None  # etcd ignores the link

    def __str__(self) -> str:
        return f"link {self.wal}/wal to {self.wal}, where the log stays"

    def run(self, host: Host, progress: Progress) -> None:
        host.run(Command(scripts.load("adoption/link_log"), (self.wal,), about=str(self)))


@dataclass(frozen=True)
class CopyRelease:
    """Copy the running etcd and its tools into the version's directory."""

    host: str
    version: str
    build: str  # the version of the package that the programs come from; empty if none
    pid: int
    etcdctl: str
    etcdutl: str

    disturbs = None  # into a directory of its own

    def __str__(self) -> str:
        return f"copy the running etcd {self.version} and its tools to {Layout.release(self.version)}"

    def run(self, host: Host, progress: Progress) -> None:
        words = (Layout.release(self.version), self.build, str(self.pid), self.etcdctl, self.etcdutl)
        try:
            host.run(Command(scripts.load("adoption/copy_release"), words, about=str(self), timeout=300))
        except CommandFailed as error:
            if error.exit_status == FORBIDDEN:
                raise error.with_hint(advise_allowing(self.host)) from error
            raise


@dataclass(frozen=True)
class TakeOver(TakesOverMember):
    """Replace the old unit with this program's unit, and restart the member. The stage's gate must be a `Permit`."""

    host: str
    unit: str  # the old unit's name

    @property
    def disturbs(self) -> Intent:
        return Intent(Act.RESTART, self.host)

    def __str__(self) -> str:
        return f"move the old {self.unit} aside, and restart etcd from our unit"

    def run(self, host: Host, progress: Progress) -> None:
        words = (Layout.ADOPTION, Layout.UNIT)
        host.run(Command(scripts.load("adoption/take_over"), words, about=str(self), timeout=300))


@dataclass(frozen=True)
class ReplaceOldUnit:
    """Replace the old unit of a stopped member by ours, and start nothing."""

    host: str
    unit: str

    disturbs = None  # planned only after the stop of the host's member

    def __str__(self) -> str:
        return f"move the old {self.unit} aside, and put our unit in its place"

    def run(self, host: Host, progress: Progress) -> None:
        words = (Layout.ADOPTION, Layout.UNIT)
        host.run(Command(scripts.load("adoption/replace_unit"), words, about=str(self), timeout=300))


@dataclass(frozen=True)
class RetireUnit:
    """Disable the stopped unit of an installation that is not taken over, and rename its files."""

    host: str
    unit: str
    files: tuple[str, ...]
    stamp: str  # the time, as the suffix of the new names

    disturbs = None  # its etcd is stopped, and no member of ours

    def __str__(self) -> str:
        files = ", ".join(self.files)
        return f"disable {self.unit}, and rename to NAME.{self.stamp} (unless a package owns it): {files}"

    def run(self, host: Host, progress: Progress) -> None:
        words = (self.unit, Layout.UNIT, self.stamp, *self.files)
        about = f"move {self.unit} aside"
        host.run(Command(scripts.load("adoption/retire"), words, about=about, timeout=300))


@dataclass(frozen=True)
class GiveBack:
    """Put the old unit back, and restart the member. The stage's gate must be a `Permit`."""

    host: str
    unit: str

    @property
    def disturbs(self) -> Intent:
        return Intent(Act.RESTART, self.host)

    def __str__(self) -> str:
        return f"put the old {self.unit} back, and restart etcd from it"

    def run(self, host: Host, progress: Progress) -> None:
        words = (Layout.ADOPTION, Layout.UNIT)
        host.run(Command(scripts.load("adoption/give_back"), words, about=str(self), timeout=300))


@dataclass(frozen=True)
class RestorePrograms:
    """Remove our links and wrapper, and put back the files that they replaced."""

    host: str
    programs: tuple[str, ...]

    disturbs = None  # a running process keeps its old program

    def __str__(self) -> str:
        return f"put the old programs back into {self.programs[0].rpartition('/')[0]}"

    def run(self, host: Host, progress: Progress) -> None:
        words = (Layout.ADOPTION, Layout.RELEASES, *self.programs)
        host.run(Command(scripts.load("adoption/forget"), words, about=str(self), timeout=300))


@dataclass(frozen=True)
class EndRecord(GivesUpHost):
    """Undo `SecureReleases`, `LinkLog` and `BeginRecord`."""

    host: str
    wal: str

    disturbs = None  # planned after all members are given back

    def __str__(self) -> str:
        return f"leave {' and '.join(filter(None, (Layout.RELEASES, self.wal)))} as before, and remove {Layout.ADOPTION}"

    def run(self, host: Host, progress: Progress) -> None:
        words = (Layout.ADOPTION, Layout.RELEASES, self.wal)
        host.run(Command(scripts.load("adoption/end_record"), words, about=str(self), timeout=300))
