"""Steps that configure, start, stop and remove etcd on a host. Each is idempotent and takes one or two round trips."""

import time
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from ... import scripts
from ...desired.host import service
from ...desired.host.spec import DirSpec, FileSpec, LinkSpec
from ...desired.host.unit_template import with_edit_as_suspect
from ...desired.layout import Layout
from ...errors import CommandFailed
from ...remote import files, units
from ...remote.host import Command, Host
from ...remote.runners import OUR_UNIT, Stoppable
from ..quorum_gate import Act, Intent
from ..step import Progress
from ..traits import InstallsOurUnit, ShowsDiff, StartsOurUnit

if TYPE_CHECKING:
    from ...pki.authority import Credential
    from .start_copy import StartCopy

HEAD_START = 3.0
"""Seconds to wait, at most, for a member that goes first (see `StartEtcd.after`). A large database takes longer."""


@dataclass(frozen=True)
class CreateUser:
    """Create the system user and group etcd runs as; it cannot log in and owns no home."""

    host: str
    user: str
    home: str

    disturbs = None  # creates a system user before etcd is installed

    def __str__(self) -> str:
        return f"create system user {self.user}"

    def run(self, host: Host, progress: Progress) -> None:
        host.run(Command(scripts.load("install/create_user"), (self.user, self.home), about=str(self)))


@dataclass(frozen=True)
class WriteFiles(ShowsDiff):
    """Create directories, write files and switch links, each atomically, in one round trip."""

    host: str
    title: str
    files: tuple[FileSpec, ...] = ()
    dirs: tuple[DirSpec, ...] = ()
    links: tuple[LinkSpec, ...] = ()
    diff: str = ""

    disturbs = None  # a running etcd has already read them

    def __str__(self) -> str:
        return self.title

    def run(self, host: Host, progress: Progress) -> None:
        files.write(host, files=self.files, dirs=self.dirs, links=self.links)


@dataclass(frozen=True)
class InstallUnit(InstallsOurUnit, ShowsDiff):
    """Lint the rendered unit on its host, write it, and have systemd read it."""

    host: str
    unit: FileSpec
    diff: str = ""
    lint: bool = True
    """False for a unit that has only our defaults."""
    loads: tuple[str, ...] = ()
    """Other changes that etcd loads at its next start, such as a new version. The diff shows them only as a digest."""
    is_first: bool = False
    """Whether the host is blank. The title then says what this file is."""

    disturbs = None  # systemd reads the unit, but restarts nothing

    def __str__(self) -> str:
        return f"write the systemd unit {self.unit.path}" if self.is_first else f"write {self.unit.path}"

    def run(self, host: Host, progress: Progress) -> None:
        write_units(host, (self.unit,), units.replace_unit(service.LINES, lint=self.lint))


def write_units(host: Host, specs: Sequence[FileSpec], by: Command) -> None:
    """Write systemd's files through the command `by`, which lints them. If systemd rejects one, say where to fix it."""
    try:
        files.write(host, files=specs, by=by)
    except CommandFailed as error:
        hint = str(with_edit_as_suspect(units.FIX)) if error.exit_status == units.BAD_UNIT else error.hint
        raise error.with_hint(hint) from error


@dataclass(frozen=True)
class LoadUnit(InstallsOurUnit):
    """Have systemd load the unit and enable it at boot. An interrupted run may have left that undone."""

    host: str

    disturbs = None  # systemd reads the unit, but restarts nothing

    def __str__(self) -> str:
        return "load and enable etcd.service"

    def run(self, host: Host, progress: Progress) -> None:
        host.run(units.load_unit())


@dataclass(frozen=True)
class StartEtcd(StartsOurUnit):
    """Start etcd without waiting: etcd is ready only once there is a quorum."""

    host: str
    after: tuple[str, ...] = ()
    """Peer URLs of members that start before it, each of which gets a `HEAD_START`.

    A member with data asks the others for the hash of their data before it responds itself. Members that start at
    the same instant wait for each other until etcd gives up, after seven seconds each (`InitialCorruptCheck`).
    """
    credential: Credential | None = field(default=None, repr=False, compare=False)
    """The host's peer certificate, to send those members a request. Without it, only the TLS handshake can be tested,
    which succeeds long before they respond."""
    wait: bool = False
    """Whether the host then waits briefly for etcd to be ready. Waiting costs the host less than being observed."""
    runner: Stoppable = OUR_UNIT  # what starts and stops the member, such as a unit or a static pod
    copy: StartCopy | None = None  # a copy of the data to make first, if the start may erase the data

    disturbs = None  # restarts only what systemd is about to start again: there is no process

    def __str__(self) -> str:
        start = f"start etcd{_reload_remark(self.runner)}"
        return f"{self.copy}, and {start}" if self.copy else start

    def run(self, host: Host, progress: Progress) -> None:
        if self.copy:
            self.copy.make(host)
        end = time.monotonic() + HEAD_START * len(self.after)
        for url in self.after:
            while not _responds(host, url, self.credential, HEAD_START) and time.monotonic() < end:
                time.sleep(0.1)
        host.run(self.runner.start_command())
        if self.wait:
            host.run(units.await_start())


@dataclass(frozen=True)
class RestartEtcd(StartsOurUnit):
    """Restart etcd without waiting for readiness. The stage's gate must be a `Permit`."""

    host: str

    @property
    def disturbs(self) -> Intent:
        return Intent(Act.RESTART, self.host)

    def __str__(self) -> str:
        return "restart etcd"

    def run(self, host: Host, progress: Progress) -> None:
        host.run(units.restart())


@dataclass(frozen=True)
class RestartByRunner(RestartEtcd):
    """Restart a member that another tool has installed."""

    runner: Stoppable = OUR_UNIT
    pid: int = 0  # of the running etcd
    copy: StartCopy | None = None
    """The copy of the data to make while the member is stopped. If copying fails or is interrupted, it stays stopped."""

    def __str__(self) -> str:
        restart = f"stop etcd, {self.copy}, and start etcd" if self.copy else super().__str__()
        return restart + _reload_remark(self.runner)

    def run(self, host: Host, progress: Progress) -> None:
        if not self.copy:
            host.run(self.runner.restart_command(self.pid))
            return
        host.run(self.runner.stop_command())
        self.copy.make(host)
        host.run(self.runner.start_command())


@dataclass(frozen=True)
class RestartAsUser(RestartEtcd):
    """Restart a member whose data is root's, and give the data to its user while it is stopped.

    The owner cannot change earlier: in our unit's sandbox, an etcd that runs as root cannot open another user's files.
    """

    user: str = ""
    directories: tuple[str, ...] = ()

    def __str__(self) -> str:
        return f"restart etcd, and give {' and '.join(self.directories)} to the user {self.user} meanwhile"

    def run(self, host: Host, progress: Progress) -> None:
        words = (self.user, *self.directories)
        host.run(Command(scripts.load("systemd/restart_as"), words, about=str(self), timeout=180))


@dataclass(frozen=True)
class StopEtcd:
    """Stop etcd and keep it enabled. The stage's gate must be a `Permit`."""

    host: str
    after: tuple[str, ...] = ()
    """Peer URLs of members that stop first. The step waits at most `HEAD_START` seconds until they no longer respond."""
    replaced: bool = False
    """Whether its data is replaced next. Then etcd is killed after 1 s, because clients' watch streams would delay
    its exit by 7 s more. As after a power loss, all that it has acknowledged is in its log."""
    runner: Stoppable = OUR_UNIT

    @property
    def disturbs(self) -> Intent:
        return Intent(Act.STOP, self.host)

    def __str__(self) -> str:
        return "stop etcd"

    def run(self, host: Host, progress: Progress) -> None:
        end = time.monotonic() + HEAD_START
        for url in self.after:
            while time.monotonic() < end and _responds(host, url, credential=None, seconds=1.0):
                time.sleep(0.05)
        host.run(self.runner.stop_command(kill=self.replaced))


@dataclass(frozen=True)
class Remove:
    """Remove files, links and directories that a deploy has installed."""

    host: str
    title: str
    paths: tuple[str, ...]
    parents: tuple[str, ...] = ()
    """Directories that are removed too, if they are empty then."""
    certificates: str = ""
    """The directory with one subdirectory for each set of certificates. Only those subdirectories are removed."""

    disturbs = None  # planned only after the stop of the member that uses the files

    def __str__(self) -> str:
        return self.title

    def run(self, host: Host, progress: Progress) -> None:
        words = (self.certificates, *self.paths, "--", *self.parents)
        host.run(Command(scripts.load("files/remove"), words, about=self.title, timeout=600))


@dataclass(frozen=True)
class ForgetUnit:
    """Disable and remove the unit; an operator's drop-ins stay where they are."""

    host: str

    disturbs = None  # a running process does not need its unit file

    def __str__(self) -> str:
        return f"disable and remove {Layout.UNIT}"

    def run(self, host: Host, progress: Progress) -> None:
        host.run(units.forget_unit(Layout.UNIT))


def _reload_remark(runner: Stoppable) -> str:
    return f", after systemd has reloaded the edited {runner.service}" if runner.reloads else ""


def _responds(host: Host, url: str, credential: Credential | None, seconds: float) -> bool:
    from ...observed.connectivity.wire import responds  # noqa: PLC0415 (showing a plan loads no cryptography)

    return responds(host, url, credential, seconds)
