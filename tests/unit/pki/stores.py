"""Helpers for tests of the certificate store: read its files, and watch or kill its writes."""

import os
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pytest

from etcdctl_remote.desired.inventory.model import NodeSpec

NOW = datetime(2030, 5, 17, 12, tzinfo=UTC)
NODES = tuple(NodeSpec(f"n{i}", f"n{i}", address=f"10.0.0.{i}") for i in (1, 2, 3))


def contents(root: Path) -> dict[str, bytes]:
    """Read every file below a directory."""
    return {str(path.relative_to(root)): path.read_bytes() for path in root.rglob("*") if path.is_file()}


@contextmanager
def before_each_change(hook: Callable[[str], object]) -> Iterator[None]:
    """Call `hook` before each system call that changes the disk, with a description of the call."""

    def watch(name: str, describe: Callable[..., str]) -> None:
        call = getattr(os, name)

        def wrapper(*args: Any, **kwargs: Any) -> Any:
            if description := describe(*args):
                hook(description)
            return call(*args, **kwargs)

        patch.setattr(os, name, wrapper)

    with pytest.MonkeyPatch.context() as patch:
        watch("open", lambda path, flags, *_: f"write {path}" if flags & os.O_EXCL else "")
        watch("fsync", lambda number: f"fsync {Path(f'/proc/self/fd/{number}').readlink()}")
        watch("mkdir", lambda path, *_: f"mkdir {path}")
        watch("symlink", lambda target, path, *_: f"symlink {path} {target}")
        for name in ("rename", "replace"):
            watch(name, lambda old, new: f"rename {old} {new}")
        for name in ("unlink", "rmdir"):
            watch(name, lambda path: f"delete {path}")
        yield


class _Killed(BaseException):
    """Unwinds the work. It is no `Exception`, so no handler of errors sees it."""


def killed_at(change: int, work: Callable[[], object], kind: str = "") -> bool:
    """Kill `work` before its disk change number `change`, from 0. Return False if it has ended earlier.

    Every later change fails too, so the work cannot clean up, as after SIGKILL. With `kind`, only such changes are counted.
    """
    begun: list[str] = []

    def die(step: str) -> None:
        if step.startswith(kind):
            begun.append(step)
        if len(begun) > change:
            raise _Killed

    with suppress(_Killed), before_each_change(die):
        work()
    return len(begun) > change
