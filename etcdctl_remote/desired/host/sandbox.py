"""Find paths that the unit's sandbox hides from etcd or makes read-only. Pure.

The rules are systemd's (systemd.exec(5), src/core/namespace.c). Nothing below an `inaccessible` path is visible. An `empty`
directory mounted over a path hides all below it, except what is `bound` into it. Of such mounts, the innermost decides.
"""

import posixpath
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Literal

Kind = Literal["inaccessible", "empty", "read-only", "bound"]  # `empty`: a new directory is mounted there
LISTS: Mapping[str, Kind] = {  # the options that list paths, and what each does to them
    "InaccessiblePaths": "inaccessible",
    "TemporaryFileSystem": "empty",
    "ReadOnlyPaths": "read-only",
    "BindPaths": "bound",
    "BindReadOnlyPaths": "bound",
}
HOMES = ("/home", "/root", "/run/user")
OPTIONS = (*LISTS, "PrivateTmp", "ProtectHome")
"""All options that matter. ProtectSystem does not: each directory that etcd writes to is in ReadWritePaths."""
_TRUE = ("1", "yes", "y", "true", "t", "on")
_SYSTEM = {**dict.fromkeys(_TRUE, ("/usr", "/boot")), "full": ("/usr", "/boot", "/etc"), "strict": ("/",)}
"""What each value of ProtectSystem makes read-only."""


@dataclass(frozen=True)
class Restriction:
    """What one option does to a path and all below it."""

    path: str
    kind: Kind
    option: str

    @property
    def is_read_only(self) -> bool:
        return self.kind == "read-only" or (self.kind == "bound" and self.option == "BindReadOnlyPaths")

    def __str__(self) -> str:
        place = f"{self.path.rstrip('/')}/"
        effect = f"makes {place} read-only" if self.is_read_only else f"hides {place} from etcd"
        return f"the systemd unit {effect} ({self.option})"


def restriction(path: str, options: Mapping[str, Sequence[str]], *, writes: bool) -> Restriction | None:
    """Find the restriction that keeps etcd from a path. `options` are the unit's, each as a list of lines.

    `writes`: etcd must also write to the path; the unit then has a `ReadWritePaths` line for it.
    """
    enclosing = [rule for rule in _restrictions(options) if _is_within(path, rule.path)]
    enclosing.sort(key=lambda rule: len(rule.path))  # the innermost last
    for rule in enclosing:
        if rule.kind == "inaccessible":
            return rule
    mounts = [rule for rule in enclosing if rule.kind in ("empty", "bound")]
    if mounts and mounts[-1].kind == "empty":
        return mounts[-1]
    # Our `ReadWritePaths` line for `path` beats a read-only parent. It loses only to a read-only rule for `path` itself.
    return next((rule for rule in enclosing if writes and rule.path == path and rule.is_read_only), None)


def hiding_option(path: str, options: Mapping[str, Sequence[str]]) -> str:
    """Name the option that hides a path in any unit, even another tool's; empty if none does, or if it is a bind mount."""
    rule = restriction(path, options, writes=False)
    return rule.option if rule and not rule.option.startswith("Bind") else ""


def protecting_option(path: str, options: Mapping[str, Sequence[str]]) -> str:
    """Name the option that makes a path read-only in any unit. Ignores `ReadWritePaths`: a write has already failed."""
    if any(_is_within(path, outer) for outer in _listed_paths(options.get("ReadOnlyPaths", ()))):
        return "ReadOnlyPaths"
    protected = _SYSTEM.get(_last_value(options, "ProtectSystem"), ())
    return "ProtectSystem" if any(_is_within(path, outer) for outer in protected) else ""


def _is_within(path: str, outer: str) -> bool:
    return f"{path}/".startswith(f"{outer.rstrip('/')}/")


def _restrictions(options: Mapping[str, Sequence[str]]) -> Iterator[Restriction]:
    if _last_value(options, "PrivateTmp") in (*_TRUE, "disconnected"):
        yield from (Restriction(path, "empty", "PrivateTmp") for path in ("/tmp", "/var/tmp"))  # noqa: S108
    home = _last_value(options, "ProtectHome")
    if home in (*_TRUE, "tmpfs"):
        home_kind: Kind = "empty" if home == "tmpfs" else "inaccessible"
        yield from (Restriction(path, home_kind, "ProtectHome") for path in HOMES)
    for option, kind in LISTS.items():
        for word in _listed_paths(options.get(option, ())):
            source, _, rest = word.partition(":")  # a bind mount is SOURCE[:DESTINATION[:OPTIONS]]
            destination, _, _ = rest.partition(":")
            if kind == "bound" and destination not in ("", source):
                # A bind mount from another source hides the directory that we manage.
                yield Restriction(posixpath.normpath(destination), "empty", option)
            else:
                yield Restriction(posixpath.normpath(source), kind, option)


def _last_value(options: Mapping[str, Sequence[str]], key: str) -> str:
    lines = options.get(key)
    return lines[-1].strip().lower() if lines else ""


def _listed_paths(lines: Sequence[str]) -> Iterator[str]:
    """List the absolute paths in an option's lines, each with any suffix after a colon. An empty line resets the list."""
    words: list[str] = []
    for line in lines:
        words = [*words, *line.split()] if line.strip() else []
    unquoted = (word.strip("\"'").lstrip("-+") for word in words)  # systemd allows the prefixes - and +
    yield from (word for word in unquoted if word.startswith("/"))
