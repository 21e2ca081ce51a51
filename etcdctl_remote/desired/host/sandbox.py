"""What the unit's sandbox keeps etcd from: a path that it would not see, or not write. Pure.

The rules are systemd's own (systemd.exec(5), src/core/namespace.c): below what is inaccessible nothing is
seen; a fresh, empty directory hides all but what is bound into it; else the longest path decides.
"""

from __future__ import annotations

import posixpath
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Literal

Kind = Literal["inaccessible", "empty", "read-only", "bound"]
LISTS: Mapping[str, Kind] = {
    "InaccessiblePaths": "inaccessible",
    "TemporaryFileSystem": "empty",
    "ReadOnlyPaths": "read-only",
    "BindPaths": "bound",
    "BindReadOnlyPaths": "bound",
}
HOMES = ("/home", "/root", "/run/user")
OPTIONS = (*LISTS, "PrivateTmp", "ProtectHome")
"""All that decides. ProtectSystem does not: each directory that etcd writes to has a ReadWritePaths of its own."""
_TRUE = ("1", "yes", "y", "true", "t", "on")


@dataclass(frozen=True)
class Restriction:
    """What one option does to a path and all below it."""

    path: str
    kind: Kind
    option: str

    @property
    def reads(self) -> bool:
        """Whether it lets etcd read, and no more."""
        return self.kind == "read-only" or (self.kind == "bound" and self.option == "BindReadOnlyPaths")

    def __str__(self) -> str:
        does = "may only read" if self.reads else "hides"
        return f"the unit {does} {self.path.rstrip('/')}/ ({self.option})"


def restriction(path: str, options: Mapping[str, Sequence[str]], *, writes: bool) -> Restriction | None:
    """Find what stands between etcd and a path: its `options` are those of the unit, each as its lines.

    `writes`: it has to be written to as well; the unit then has a `ReadWritePaths` for it.
    """
    around = sorted(
        (one for one in _restrictions(options) if _within(path, one.path)), key=lambda one: len(one.path)
    )
    shut = next((one for one in around if one.kind == "inaccessible"), None)
    if shut:
        return shut
    made = [one for one in around if one.kind in ("empty", "bound")]
    if made and made[-1].kind == "empty":
        return made[-1]
    # Of two lines for the same path the stricter one counts, and ours is for this very path.
    return next((one for one in around if writes and one.path == path and one.reads), None)


def _within(path: str, outer: str) -> bool:
    return f"{path}/".startswith(f"{outer.rstrip('/')}/")


def _restrictions(options: Mapping[str, Sequence[str]]) -> Iterator[Restriction]:
    if _last(options, "PrivateTmp") in (*_TRUE, "disconnected"):
        yield from (Restriction(path, "empty", "PrivateTmp") for path in ("/tmp", "/var/tmp"))  # noqa: S108
    home = _last(options, "ProtectHome")
    if home in (*_TRUE, "tmpfs"):
        yield from (
            Restriction(path, "empty" if home == "tmpfs" else "inaccessible", "ProtectHome") for path in HOMES
        )
    for option, kind in LISTS.items():
        for word in _words(options.get(option, ())):
            source, _, place = word.partition(":")
            # Bound from elsewhere it is another directory, and the one that we look after is hidden.
            other = kind == "bound" and place.partition(":")[0] not in ("", source)
            path = place.partition(":")[0] if other else source
            yield Restriction(posixpath.normpath(path), "empty" if other else kind, option)


def _last(options: Mapping[str, Sequence[str]], key: str) -> str:
    return (options.get(key) or ("",))[-1].strip().lower()


def _words(lines: Sequence[str]) -> Iterator[str]:
    """List the absolute paths of a list's lines, with what follows them; an empty line takes back those before it."""
    words: list[str] = []
    for line in lines:
        words = [*words, *line.split()] if line.strip() else []
    plain = (word.strip("\"'").lstrip("-+") for word in words)
    yield from (word for word in plain if word.startswith("/"))
