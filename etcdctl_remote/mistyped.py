"""What a mistyped command line was probably meant to be."""

from __future__ import annotations

import re

from invoke.exceptions import ParseError

from .desired.inventory.suggest import nearest
from .tasks import namespace

_FLAG = re.compile(r"<Argument: (\w+)[^>]*>")
"""How Invoke shows a flag in its messages."""
_UNKNOWN = re.compile(r"No idea what '([^']+)' is")


def explained(error: ParseError, program: str = "etcdctl-remote") -> str:
    """Return Invoke's message with what helps: the word that is near, and where the flags are listed."""
    said = _FLAG.sub(lambda found: f"--{found[1].strip('_').replace('_', '-')}", Exception.__str__(error))
    task = (error.context.name if error.context else None) or ""
    lines = [said]
    if way := _way(said, task, program):
        lines.append(way)
    if task:
        lines.append(f"`{program} {task} --help` lists its flags")
    return "\n".join(lines)


def _way(said: str, task: str, program: str) -> str:
    """Say what to type instead of the word that Invoke does not know."""
    unknown = _UNKNOWN.search(said)
    if unknown is None:
        return ""
    word = unknown[1]
    if not task and any(word in context.flags for context in namespace.to_contexts()):
        return f"flags stand behind their task: `{program} TASK {word} …`"
    found = _meant(word, task)
    return f"did you mean `{found}`?" if found else ""


_CORE = ("--help", "--list", "--version", "--dry")


def _meant(word: str, task: str) -> str | None:
    """Find the task or the flag that a mistyped word is near to; `backup list` is `backup.list`."""
    if word.startswith("-"):
        known = [flag for flag in _flags(task) if flag.startswith("--")] if task else _CORE
        return nearest(word, known) if word.startswith("--") else None
    if word == "help":
        return f"{task} --help".strip()
    names = [name for own, others in namespace.task_names.items() for name in (own, *others)]
    group = f"{task.partition('.')[0]}.{word}"
    if not task or group in names:
        return group if task else nearest(word, names)
    if word.endswith((".yaml", ".yml")):
        return f"-i {word}"
    return f"etcdctl -c '{word} …'" if task == "etcdctl" else None


def _flags(task: str) -> list[str]:
    contexts = {context.name: context for context in namespace.to_contexts()} if task else {}
    return list(contexts[task].flags) if task in contexts else []
