"""Tab completion. The shell's script passes the words so far; nothing here opens a connection."""

from collections.abc import Iterable, Sequence
from contextlib import suppress
from itertools import pairwise
from pathlib import Path

from invoke.context import Context

from ..errors import Problem, UsageError
from ..values.dangers import Circumstance
from .collection import all_tasks
from .help import EVERY_KEY, topics
from .runner.flags import choose_inventory, command, helps

FILES = "<files>"
"""Tells the script to offer file names."""
SHELLS = ("bash", "zsh", "fish")
"""Each shell has its script beside this file."""
_CHOICES = {  # the values of flags, by the flag's long name
    "output": "text json",
    "level": "debug info warn error",
    "act": "stop restart remove promote defragment move-leader",
    "kind": "apiserver prometheus patroni gateway",
    "ca-only": "client peer",
    "only": "server peer client",
    "allow": " ".join(Circumstance),
}
_PATHS = (  # the flags that take a path
    "inventory",
    "file",
    "out",
    "metrics",
    "csr",
    "crl",
    "identity",
    "key",
    "known-hosts",
    "import",
    "from",
)


@command
@helps(shell="bash, zsh or fish; write it after the task")  # noqa: S604 (no shell is started)
def completion(context: Context, shell: str = "") -> None:
    """Print the script for tab completion.

    It completes tasks, flags, nodes, local backups and versions, without a
    connection. Save it, and source that file in ~/.bashrc or ~/.zshrc; for
    fish, save it in ~/.config/fish/completions.

    Example: `etcdctl-remote completion bash`
    """
    if shell not in SHELLS:
        raise UsageError(f"completion {shell}: expected a shell", f"choose from {', '.join(SHELLS)}")
    print(Path(__file__).with_suffix(f".{shell}").read_text("utf-8"), end="")


def candidates(words: Sequence[str]) -> list[str]:
    """Complete the last word. The earlier ones are normalised: the task comes first, as `backup.list`."""
    *before, last = words
    with suppress(Problem, OSError):
        choices = list(_next_words(before, last))
        if choices == [FILES]:
            return choices
        return [choice for choice in choices if choice.startswith(last)]
    return []


def _next_words(before: Sequence[str], last: str) -> Iterable[str]:
    """Return the words that may follow `before`: tasks, flags, or the values of a flag."""
    contexts = {  # Invoke's description of each task's flags, by the task's names
        name: context
        for context in all_tasks().to_contexts()
        for name in (context.name, *context.aliases)
        if name
    }
    context = contexts.get(before[0]) if before else None
    if context is None:  # no task yet
        return [FILES] if before and before[-1] in ("-i", "--inventory") else sorted(contexts)
    task = context.name or ""
    previous = before[-1]
    flag = context.flags.get(context.flags.aliases.get(previous, previous))
    if flag and flag.takes_value:
        inventories = [value for name, value in pairwise(before) if name in ("-i", "--inventory")]
        inventory = inventories[-1] if inventories else ""
        long_name = flag.names[0].strip("_").replace("_", "-")
        return _values(task, long_name, inventory, last)
    if not last.startswith("-"):  # three tasks take a word without a flag
        match task:
            case "help":
                return ["topics", EVERY_KEY, *topics(), *contexts]
            case "completion":
                return SHELLS
            case "overview":
                return [FILES]
    return sorted(name for name in (*context.flag_names(), "--debug") if name.startswith("--"))


def _values(task: str, flag: str, inventory: str, last: str) -> Iterable[str]:
    from ..desired.inventory.reader import load

    if flag in _CHOICES:
        return _CHOICES[flag].split()
    takes_backup = (task, flag) in (("restore", "from"), ("backup.verify", "name"))
    # A backup is completed by its name, until a slash shows that a path is being typed.
    wants_backup_name = takes_backup and "/" not in last
    if flag in _PATHS and not wants_backup_name:
        return [FILES]
    cluster = load(choose_inventory(inventory))
    if takes_backup:
        from ..features.backups.locations.folder import local_names

        return ["latest", *local_names(cluster)] if task == "restore" else list(local_names(cluster))
    if flag == "to" and task in ("upgrade", "downgrade"):
        from ..desired.etcd.versions import minor_versions, newest

        patches = map(newest, minor_versions())
        if task == "upgrade":
            return [str(patch) for patch in patches if patch > cluster.version]
        return [str(patch) for patch in patches if patch < cluster.version]
    name_means_node = not task.startswith(("certs.", "lab."))
    takes_node = flag in ("node", "with", "to") or (flag == "name" and name_means_node)
    return [node.name for node in cluster.nodes] if takes_node else []
