"""Which inventory a task works with: the flag, the environment, or inventory.yaml here."""

import os
import shlex
import stat
from pathlib import Path

from ...errors import UsageError

ENVIRONMENT = "ETCDCTLREMOTE_INVENTORY"
FORMER_ENVIRONMENT = "ETCDCTL_REMOTE_INVENTORY"
"""Still accepted. It was renamed because etcdctl warns of every `ETCDCTL_…` variable that it does not know."""
_VARIABLES = (ENVIRONMENT, FORMER_ENVIRONMENT)
DEFAULT = "inventory.yaml"


def choose_inventory(flag_value: str) -> Path:
    """Return the inventory to use. Raise UsageError if it is missing, or a folder."""
    chosen = flag_value or default_inventory()
    try:
        path = Path(chosen).expanduser()
        mode = path.stat().st_mode
    except FileNotFoundError, NotADirectoryError:
        raise UsageError(
            f"{path}: no such file",
            "go to the folder of your inventory, or give its path with -i; for a new cluster, run "
            f"`init{inventory_flag(flag_value)}`",
        ) from None
    except OSError as error:
        raise UsageError(f"{path}: cannot be read: {error.strerror}") from error
    except RuntimeError as error:  # `~user` names an unknown user
        raise UsageError(f"{chosen}: {error}") from error
    if stat.S_ISDIR(mode):
        raise UsageError(f"{path} is a folder", f"give a file, for example -i {path / DEFAULT}")
    return path


def default_inventory() -> str:
    """Return the inventory of a task that has no `-i`. Raise UsageError if the environment leaves that in doubt."""
    variables = _variables()
    for name, value in variables.items():
        if not value:
            raise UsageError(
                f"${name} is set but empty, perhaps from a variable that is not set; nothing was run",
                f"choose the inventory with -i, or give the variable a value, or run `unset {name}`",
            )
    paths = sorted(set(variables.values()))
    if len(paths) > 1:
        raise UsageError(
            f"${ENVIRONMENT} and ${FORMER_ENVIRONMENT} name different inventories: {' and '.join(paths)}",
            f"choose the inventory with -i, or unset one of them: `unset {FORMER_ENVIRONMENT}`",
        )
    return paths[0] if paths else DEFAULT


def _variables() -> dict[str, str]:
    return {name: os.environ[name] for name in _VARIABLES if name in os.environ}


def inventory_flag(flag_value: str) -> str:
    """Return the ` -i PATH` that a printed command needs to use the chosen inventory; "" for the default one.

    An inventory from the environment is named too, because the variable may be set for one command only.
    """
    from_environment = _variables().values()
    named = (
        [flag_value, *from_environment] if flag_value else list(filter(None, from_environment))
    )  # the first is used
    if all(os.path.realpath(path) == os.path.realpath(DEFAULT) for path in named):
        return ""
    return f" -i {shlex.quote(os.path.expanduser(named[0]))}"  # noqa: PTH111 (Path's raises for an unknown user)
