"""Explain a command line that Invoke cannot parse, and suggest what was meant."""

import re

from invoke.exceptions import ParseError

from ...desired.inventory.suggest import nearest
from ..collection import all_tasks

_FLAG = re.compile(r"<\w*Argument: (\w+)[^>]*>")
"""How Invoke shows a flag in its messages: `<Argument: dry_run (d)>`, which we turn into `--dry-run`."""
_CORE_FLAGS = ("--help", "--list", "--version", "--dry", "--debug")
_VERBOSE = re.compile("-v+|--verbose(=.*)?")
_RENEWAL = re.compile(r"(cert\w*[.-])?(renew|rotate)([.-]cert\w*)?")
"""Other tools' names for `rotate-certs`. By its letters, `certs renew` is nearest to `certs.revoke`."""
_UNKNOWN = re.compile(r"No idea what '(?P<word>[^']+)' is")


def explain_parse_error(error: ParseError, program: str = "etcdctl-remote") -> str:
    """Return Invoke's message, with the closest valid word and where to find the flags."""
    invokes_message = Exception.__str__(error)  # not `str`: `checkout.py` makes that call this function
    message = _FLAG.sub(lambda flag: f"--{flag[1].strip('_').replace('_', '-')}", invokes_message)
    task = (error.context.name if error.context else None) or ""
    unknown = _UNKNOWN.search(message)
    lines = [f"error: unknown task or flag: {unknown['word']}" if unknown else f"error: {message}"]
    if unknown and (advice := _advice(unknown["word"], task)):
        lines.append(advice)
    if task:
        lines.append(f"`{program} {task} --help` lists its flags")
    else:
        lines.append(f"usage: `{program} TASK FLAGS`; `{program} --list` lists the tasks")
    return "\n".join(lines)


def _advice(word: str, task: str) -> str | None:
    """Say where an unknown word belongs, or which was meant. `task` is the task before the word; empty if there is none."""
    if _VERBOSE.fullmatch(word):
        return "to see each login, script and request, use `--debug`"
    if not task and word in _flags(task=None):
        return f"put {word} after the task"
    certs_task = f"certs.{task.partition('.')[0]}"  # `certs backup --out` is parsed as the task `backup`
    if word in _flags(certs_task):
        return f"{word} is a flag of `{certs_task}`, which is written with a dot"
    if _RENEWAL.fullmatch(word):
        return "did you mean `rotate-certs`?"
    if suggestion := _nearest_word(word, task):
        return f"did you mean `{suggestion}`?"
    if task == "etcdctl":
        return "put all arguments for etcdctl in quotes after -c, for example `etcdctl -c 'get KEY'`"
    flag = next((flag for flag in ("--node", "--name") if flag in _flags(task)), None)
    return f"a name needs its flag: `{flag} {word}`" if flag and not word.startswith("-") else None


def _flags(task: str | None) -> list[str]:
    """List the flags of one task, or with None those of all tasks."""
    contexts = (context for context in all_tasks().to_contexts() if task in (None, context.name))
    return [flag for context in contexts for flag in (*context.flags, *context.flags.aliases)]


def _nearest_word(word: str, task: str) -> str | None:
    if word.startswith("--"):
        return nearest(word, [*_flags(task), "--debug"] if task else _CORE_FLAGS)
    names = [name for task_name, aliases in all_tasks().task_names.items() for name in (task_name, *aliases)]
    if not task:
        return nearest(word, names)
    family = task.partition(".")[0]  # for `backup lst`, look among `backup.*`
    return nearest(f"{family}.{word}", [name for name in names if name.startswith(f"{family}.")])
