"""Steps that put a release of etcd on a host, into a directory of its own."""

import time
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path

from ... import scripts
from ...desired.layout import Layout
from ...errors import CommandFailed
from ...observed.diagnosis.log_patterns import TRUST_PROGRAMS
from ...remote import files
from ...remote.host import Command, Host
from ...values.secret import Login
from ..step import Progress, adding_up

BAD_ARCHIVE = 65
"""Exit code of the script if the archive has no usable etcd (EX_DATAERR)."""
FORBIDDEN = 77
"""Exit code of the scripts if the host does not allow etcd to run (EX_NOPERM)."""
SLOW_UPLOAD_SECONDS = 20.0
"""If an upload takes more seconds than this, the operator is told that hosts can download etcd."""
SPEED_SAMPLE_SECONDS = 3.0  # how long an upload runs before its speed is judged
WINDOW = 2 << 20
"""Bytes that SSH accepts before it has sent any. They do not count for an upload's speed."""


@dataclass(frozen=True)
class Origin:
    """Where hosts download an archive themselves."""

    url: str
    login: Login | None
    acquire: Callable[[], object] = field(compare=False)
    """Gets the archive onto this computer, for a host that cannot download it."""


@dataclass(frozen=True)
class InstallRelease:
    """Get the release archive onto the host, verify it there, and unpack it into its version's directory."""

    host: str
    version: str
    archive: Path
    sha256: str
    origin: Origin | None = None
    releases: str = Layout.RELEASES

    disturbs = None  # into a directory of its own

    def __str__(self) -> str:
        source = f", downloaded by the host from {self.origin.url} if it can" if self.origin else ""
        return f"install etcd {self.version} into {Layout.release(self.version, self.releases)}{source}"

    def run(self, host: Host, progress: Progress) -> None:
        release = Layout.release(self.version, self.releases)
        archive = f"{self.releases}/{self.archive.name}"
        if self.origin is None:
            self._upload(host, archive, _with_slow_upload_advice(progress))
        elif why := files.download(host, self.origin.url, self.origin.login, archive, self.sha256):
            remark = f"cannot download {self.origin.url}: {why.rstrip('.')}; sending it from this computer"
            progress(0, 0, remark)  # no bytes yet, only the remark on the failed download
            self.origin.acquire()
            self._upload(host, archive, progress)
        about = f"unpack {archive}"
        try:
            host.run(Command(scripts.load("install/unpack"), (archive, release), about=about, timeout=300))
        except CommandFailed as error:
            raise self._with_hint(error) from error

    def _upload(self, host: Host, to: str, progress: Callable[[int, int], None]) -> None:
        files.upload(
            host, self.archive, to, self.sha256, sent=adding_up(progress, self.archive.stat().st_size)
        )

    def _with_hint(self, error: CommandFailed) -> CommandFailed:
        """Add a hint for a wrong archive, a forbidden program or a full disk."""
        if error.exit_status == FORBIDDEN:
            return error.with_hint(advise_allowing(self.host, self.releases))
        hint = (
            f"{self.archive} is not a release archive of etcd {self.version} for this host: check `release` in the "
            "inventory, and that `release.sha256` is the checksum of the right archive"
            if error.exit_status == BAD_ARCHIVE
            else files.with_write_hint(error).hint
        )
        return error.with_hint(hint)


def advise_allowing(host: str, releases: str = Layout.RELEASES) -> str:
    """Say what helps if a host does not allow etcd's programs to run."""
    return (
        f"if fapolicyd is active on {host}, run {TRUST_PROGRAMS} there. Otherwise look for noexec in "
        f"`findmnt -T {releases}`, and for SELinux in `sudo ausearch -m avc -ts recent`. Then run the task again"
    )


def _with_slow_upload_advice(progress: Progress) -> Callable[[int, int], None]:
    """Pass progress on, and say once that hosts can download if the upload will take long."""
    began = time.monotonic()
    advised = False

    def report(done: int, total: int) -> None:
        nonlocal advised
        took = time.monotonic() - began
        # The projected time, took * total / done, is at most SLOW_UPLOAD_SECONDS. Both sizes leave out WINDOW.
        fast_enough = took * (total - WINDOW) <= SLOW_UPLOAD_SECONDS * (done - WINDOW)
        if advised or took < SPEED_SAMPLE_SECONDS or fast_enough:
            progress(done, total)
            return
        advised = True
        faster = "with `release: {fetch: hosts}` in the inventory, each host downloads etcd itself"
        progress(done, total, f"this upload takes more than {SLOW_UPLOAD_SECONDS:g} s; {faster}")

    return report


@dataclass(frozen=True)
class UnpackPackage:
    """Have the host download its distribution's etcd, and unpack the programs into the version's directory."""

    host: str
    version: str
    build: str  # the version of the distribution's package

    disturbs = None  # a running process keeps its old program

    def __str__(self) -> str:
        return f"unpack the distribution's etcd {self.build} into {Layout.release(self.version)}"

    def run(self, host: Host, progress: Progress) -> None:
        words = (Layout.release(self.version), self.build)
        try:
            host.run(Command(scripts.load("install/package"), words, about=str(self), timeout=900))
        except CommandFailed as error:
            if error.exit_status == FORBIDDEN:
                raise error.with_hint(advise_allowing(self.host)) from error
            hint = f"check that `apt-get download etcd-server={self.build} etcd-client={self.build}` works on that host"
            error.hint = files.with_write_hint(error).hint if error.exit_status == files.NO_SPACE else hint
            raise
