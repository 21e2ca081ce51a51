"""Tab completion. The shell's script passes the words so far; nothing here opens a connection."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from contextlib import suppress
from itertools import pairwise
from pathlib import Path

from invoke.context import Context

from ..errors import Problem, UsageError
from . import all_tasks
from .help import topics
from .runner.flags import command, helps, inventory_path

FILES = "<files>"
"""Tells the script to offer file names."""
SHELLS = ("bash", "zsh", "fish")
"""Each has its script beside this file."""
_CHOICES = {
    "output": "text json",
    "level": "debug info warn error",
    "act": "stop restart remove promote defragment move-leader",
    "kind": "apiserver prometheus patroni gateway",
    "ca-only": "client peer",
    "only": "server peer client",
}
_PATHS = (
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
    """Complete the last of these words; they are already rewritten as `command_line` does it."""
    *before, last = words
    with suppress(Problem, OSError):
        found = list(_following(before, last))
        return found if found == [FILES] else [each for each in found if each.startswith(last)]
    return []


def _following(before: Sequence[str], last: str) -> Iterable[str]:

    contexts = {
        name: each for each in all_tasks().to_contexts() for name in (each.name, *each.aliases) if name
    }
    context = contexts.get(before[0]) if before else None
    flag = context.flags.get(context.flags.aliases.get(before[-1], before[-1])) if context else None
    if context is None:
        return [FILES] if before[-1:] in (["-i"], ["--inventory"]) else sorted(contexts)
    task = context.name or ""
    if flag and flag.takes_value:
        chosen = [value for name, value in pairwise(before) if name in ("-i", "--inventory")]
        return _values(task, flag.names[0].strip("_").replace("_", "-"), chosen[-1] if chosen else "", last)
    if not last.startswith("-") and task in ("help", "completion", "overview"):
        return {"help": ["topics", *topics(), *contexts], "completion": list(SHELLS), "overview": [FILES]}[
            task
        ]
    return sorted(name for name in context.flag_names() if name.startswith("--"))


def _values(task: str, flag: str, inventory: str, last: str) -> Iterable[str]:
    from ..desired.inventory.reader import load

    if flag in _CHOICES:
        return _CHOICES[flag].split()
    backup = (task, flag) in (("restore", "from"), ("backup.verify", "name"))
    if flag in _PATHS and not (backup and "/" not in last):
        return [FILES]
    cluster = load(inventory_path(inventory))
    if backup:
        from ..backups.folder import local_names

        return ["latest", *local_names(cluster)] if task == "restore" else list(local_names(cluster))
    if flag == "to" and task in ("upgrade", "downgrade"):
        from ..desired.etcd.versions import lines, newest

        known = (each for each in map(newest, lines()) if each != cluster.version)
        return [str(each) for each in known if (each > cluster.version) == (task == "upgrade")]
    of_nodes = flag in ("node", "with", "to") or (flag == "name" and not task.startswith(("certs.", "lab.")))
    return [node.name for node in cluster.nodes] if of_nodes else []
