"""Read files with the rights of etcd's user. Its settings choose the paths, so it must gain nothing by that."""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from typing import Literal

from ... import scripts
from ...remote.host import Command, Host
from ...values import untrusted

UNREACHABLE = "/proc/0/"
"""The prefix of a file inside a stopped container, which the host cannot read."""
_GROUP = re.compile(r"[A-Za-z0-9_][A-Za-z0-9._@-]{0,254}")


def with_groups(user: str, groups: Iterable[str]) -> str:
    """Spell a user and the groups that etcd's unit adds, as `scripts/lib/as_user.sh` takes them."""
    return ":".join((user, *filter(_GROUP.fullmatch, groups)))


def read_files(
    host: Host,
    user: str,
    part: Literal["whole", "certificates", "exists"],
    paths: Sequence[str],
    *,
    secret: bool = False,
) -> dict[str, bytes]:
    """Read files as a user, who may be spelled `with_groups`. Those that are missing or closed to that user are left out."""
    values = (user, part, *paths)
    command = Command(scripts.load("attach/read"), values, "read etcd's files", writes=False, secret=secret)
    contents = map(untrusted.decoded, host.run(command).text.split("\n") if paths else ())
    return {path: content for path, content in zip(paths, contents, strict=False) if content}
