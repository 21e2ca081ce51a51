"""Write a new inventory. An existing file is never overwritten."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

from ...desired.inventory import reader
from ...desired.inventory.init import SshFlags, new_inventory
from ...errors import UsageError


def init(path: str, *, cluster: str, nodes: Sequence[str], version: str, login: SshFlags) -> Path:
    """Write the inventory and return its path."""
    target = Path(path or "inventory.yaml").expanduser()
    if login.key and not login.key.startswith("~") and target.parent != Path():
        login = replace(
            login, key=str(Path(login.key).absolute())
        )  # the inventory's paths start at its folder
    text = new_inventory(cluster, nodes, version or None, login)
    try:
        reader.parse(text, target)
    except UsageError as error:
        raise UsageError(
            error.message, "nothing was written: correct the flags, and run the task again"
        ) from error
    try:
        _create(target, text)
    except FileExistsError as error:
        raise UsageError(
            f"{target} already exists; nothing was written", "choose another path with --inventory"
        ) from error
    except OSError as error:
        hint = "choose another path with --inventory, in a folder that exists and is writable"
        raise UsageError(f"{target} cannot be written: {error.strerror}", hint) from error
    return target


def _create(target: Path, text: str) -> None:
    """Write the whole file or nothing: a partial inventory would block the next `init`."""
    target.touch(exist_ok=False)
    try:
        target.write_text(text, encoding="utf-8")
    except OSError:
        target.unlink()
        raise
