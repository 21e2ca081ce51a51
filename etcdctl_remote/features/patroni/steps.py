"""The step that changes some keys of a snapshot, before any member is built from it."""

import shutil
import tempfile
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from pathlib import Path

from ... import scripts
from ...pki.temporary_root import temporary_root
from ...plan.step import Progress, adding_up
from ...plan.steps.restore import MARGIN, restore_timeout
from ...plan.steps.snapshot import receive_snapshot
from ...remote.host import Command, Host
from ...values.secret import Login


def request(verb: str, *words: bytes) -> str:
    """Write a line for `etcdctl txn`. Every byte is escaped, so a space or quote cannot split a key or value."""
    escaped = ("".join(f"\\x{byte:02x}" for byte in word) for word in words)
    return " ".join((verb, "--", *(f'"{word}"' for word in escaped)))


@dataclass(frozen=True)
class EditSnapshot:
    """Upload a snapshot to a temporary etcd that no client can reach, and download the result."""

    host: str
    title: str
    snapshot: Path
    into: Path
    requests: Callable[[Path], Iterable[str]] = field(repr=False, compare=False)
    """Returns the lines of the transaction for a snapshot, which may not exist yet when the plan is made."""
    data: str  # the host's data directory, in which the temporary etcd works
    user: str  # etcd's system user
    tool: str  # etcdutl, or etcdctl for 3.4
    login: Login | None = None
    """An etcd user and password to put into the snapshot, with the role root."""

    disturbs = None  # starts a temporary etcd, in its own directory and on sockets there

    def __str__(self) -> str:
        return self.title

    def run(self, host: Host, progress: Progress) -> str | None:
        self.into.unlink(missing_ok=True)
        lines = "".join(f"{line}\n" for line in self.requests(self.snapshot))
        if not (lines or self.login):
            self.into.symlink_to(self.snapshot.absolute())
            return "no key was found to change"
        size = self.snapshot.stat().st_size
        needed_kib = (2 * size + MARGIN) // 1024
        values = (self.data, self.user, self.tool, temporary_root(), str(needed_kib))
        command = Command(
            scripts.load("patroni/edit"), values, about=self.title, timeout=restore_timeout(size)
        )
        with tempfile.TemporaryFile(dir=self.into.parent) as payload, self.snapshot.open("rb") as snapshot:
            # The script reads a line `USER PASSWORD` (or an empty one), the requests, an empty line, and the snapshot.
            if self.login:
                payload.write(f"{self.login.user} ".encode() + self.login.password.reveal)
            payload.write(f"\n{lines}\n".encode())
            shutil.copyfileobj(snapshot, payload)
            payload.seek(0)
            receive_snapshot(host, command, self.into, adding_up(progress, size), size=size, stdin=payload)
        return None
