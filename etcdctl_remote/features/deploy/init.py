"""Write a new inventory. An existing file is never overwritten."""

import os
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

from ...desired.inventory import reader
from ...desired.inventory.init import SshFlags, new_inventory
from ...desired.inventory.model import ClusterSpec
from ...errors import UsageError


def init(path: str, *, cluster: str, nodes: Sequence[str], version: str, login: SshFlags) -> ClusterSpec:
    """Write the inventory, and return what it says."""
    target = Path(path or "inventory.yaml").expanduser()
    reader.refuse_ansible(target, "init", cluster)
    text = new_inventory(cluster, nodes, version or None, with_absolute_paths(login, target))
    try:
        written = reader.parse(text, target)
    except UsageError as error:
        raise UsageError(
            error.message, "nothing was written: correct the flags, and run the task again"
        ) from error
    write_new(target, text)
    return written


def with_absolute_paths(login: SshFlags, target: Path) -> SshFlags:
    """Make the SSH paths absolute if `target` is not in the current folder: an inventory's paths start at its own folder."""

    def absolute(text: str) -> str:
        if not text or text.startswith("~") or target.parent == Path():
            return text
        return str(Path(text).absolute())

    return replace(login, key=absolute(login.key), known_hosts=absolute(login.known_hosts))


def refuse_existing(target: Path) -> None:
    if os.path.lexists(target):
        raise UsageError(
            f"{target} already exists; nothing was written", "choose another path with --inventory"
        )


def write_new(target: Path, text: str) -> None:
    refuse_existing(target)
    try:
        _create(target, text)
    except OSError as error:
        hint = "choose another path with --inventory, in a folder that exists and is writable"
        raise UsageError(f"{target} cannot be written: {error.strerror}", hint) from error


def _create(target: Path, text: str) -> None:
    """Write the whole file or nothing: a partial inventory would block the next `init`."""
    target.touch(exist_ok=False)
    try:
        target.write_text(text, encoding="utf-8")
    except OSError:
        target.unlink()
        raise
