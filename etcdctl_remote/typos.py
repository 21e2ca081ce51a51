"""What a mistyped command line was probably meant to be."""

from __future__ import annotations

import re

from invoke.exceptions import ParseError

from .desired.inventory.suggest import nearest
from .tasks import namespace

_FLAG = re.compile(r"<Argument: (\w+)[^>]*>")
"""How Invoke shows a flag in its messages."""
_CORE = ("--help", "--list", "--version", "--dry")
_UNKNOWN = re.compile(r"No idea what '([^']+)' is")


def explained(error: ParseError, program: str = "etcdctl-remote") -> str:
    """Return Invoke's message, with the closest valid word and where to find the flags."""
    said = _FLAG.sub(lambda found: f"--{found[1].strip('_').replace('_', '-')}", Exception.__str__(error))
    task = (error.context.name if error.context else None) or ""
    lines = [said]
    if (unknown := _UNKNOWN.search(said)) and (meant := _meant(unknown[1], task)):
        lines.append(f"did you mean `{meant}`?")
    if task:
        lines.append(f"`{program} {task} --help` lists its flags")
    else:
        lines.append(f"usage: `{program} TASK FLAGS`; `{program} --list` lists the tasks")
    return "\n".join(lines)


def _meant(word: str, task: str) -> str | None:
    """Find the task or the flag that a mistyped word is near to; `backup list` is `backup.list`."""
    if word.startswith("--"):
        flags = [
            flag for context in namespace.to_contexts() if context.name == task for flag in context.flags
        ]
        return nearest(word, flags or _CORE)
    names = [name for own, others in namespace.task_names.items() for name in (own, *others)]
    if not task:
        return nearest(word, names)
    grouped = f"{task.partition('.')[0]}.{word}"
    return grouped if grouped in names else None
