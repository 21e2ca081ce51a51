"""Read files with the rights of etcd's user. etcd's settings choose the paths, so reading as root would be unsafe."""

import re
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Literal

from ... import scripts
from ...remote.host import Command, Host
from ...values import untrusted

UNREACHABLE = "/proc/0/"
"""The prefix for a path inside a stopped container. No process has the id 0, so such a file reads as missing."""
_GROUP = re.compile(r"[A-Za-z0-9_][A-Za-z0-9._@-]{0,254}")


@dataclass(frozen=True)
class Reader:
    """The user as whom files are read, and the process whose view of the file system counts."""

    user: str = "0"
    """A name or an ID."""
    groups: tuple[str, ...] = ()
    """The groups that etcd's unit adds to those of that user."""
    pid: int = 0
    """etcd's process, if it runs. Its unit may mount other files at a path, or give it the right to read any file."""

    @property
    def account(self) -> str:
        """The user and the groups, as `scripts/lib/as_user.sh` takes them."""
        return ":".join((self.user, *filter(_GROUP.fullmatch, self.groups)))

    @property
    def arguments(self) -> tuple[str, str]:
        """`$user` and `$pid` of `scripts/lib/etcd_view.sh`."""
        return self.account, str(self.pid)


ROOT = Reader()


def read_files(
    host: Host,
    reader: Reader,
    part: Literal["whole", "certificates", "exists", "unchanged"],
    paths: Sequence[str],
    *,
    secret: bool = False,
) -> dict[str, bytes]:
    """Read files by absolute path: whole, only their PEM certificates, or just `yes` if they exist. Skip unreadable ones.

    With `unchanged`, `yes` says that a file is as it was when the reader's process started.
    """
    values = (*reader.arguments, part, *paths)
    command = Command(
        scripts.load("attach/read"), values, "read etcd's files", writes=False, prints_secret=secret
    )
    contents = map(untrusted.from_base64, host.run(command).text.split("\n") if paths else ())
    return {path: content for path, content in zip(paths, contents, strict=False) if content}
