"""Which inventory a task works with: the flag, the environment, or inventory.yaml here."""

from __future__ import annotations

import os
import stat
from pathlib import Path

from ..errors import UsageError

ENVIRONMENT = "ETCDCTLREMOTE_INVENTORY"
FORMER = "ETCDCTL_REMOTE_INVENTORY"
"""Its older name, of which every plain etcdctl says that it does not know it: it takes all `ETCDCTL_…` for its own."""
DEFAULT = "inventory.yaml"


def inventory_path(given: str) -> Path:
    """Return the inventory to use; UsageError where it is no file, or an example."""
    set_ = {os.environ[name] for name in (ENVIRONMENT, FORMER) if os.environ.get(name)}
    if not given and len(set_) > 1:
        raise UsageError(
            f"${ENVIRONMENT} and ${FORMER} name different inventories: {' and '.join(sorted(set_))}",
            f"unset one of them, or name the inventory with -i: `unset {FORMER}`",
        )
    named = given or next(iter(set_), "")
    try:
        path = Path(named or DEFAULT).expanduser()
        mode = path.stat().st_mode
    except (FileNotFoundError, NotADirectoryError):
        raise UsageError(
            f"{path}: no such file", "make one with `init`, or name it with --inventory"
        ) from None
    except OSError as error:
        raise UsageError(f"{path}: cannot be read: {error.strerror}") from error
    except RuntimeError as error:
        raise UsageError(f"{named}: {error}") from error
    if stat.S_ISDIR(mode):
        raise UsageError(
            f"{path} is a folder", f"name the file, such as -i {path / DEFAULT}; `init` writes one"
        )
    if stat.S_ISREG(mode):
        _refuse_example(path)
    return path


def _refuse_example(path: Path) -> None:
    """Refuse the example of a checkout, which lies where a task looks first, and copies of it."""
    from ..desired.inventory.examples import example_host
    from ..desired.inventory.reader import load

    try:
        host = example_host(load(path))
    except UsageError:
        return  # who reads it next says it at its place
    if host:
        labs = sorted(Path(".lab").glob(f"*/{DEFAULT}"))
        lab = f"; that of a lab here: -i {labs[0]}" if labs else ""
        raise UsageError(
            f"{path} is an example, and no cluster of yours: {host} is a name that only examples have",
            f"name your inventory with -i or ${ENVIRONMENT}, or write one: `init --inventory FILE`{lab}",
        )
