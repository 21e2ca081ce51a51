"""Accept the forms that people type, by rewriting them into those that Invoke parses."""

from collections.abc import Sequence
from itertools import pairwise

from ..collection import FAMILIES, all_tasks, tasks_up_to

IMPLIED_FLAGS = {"overview": "--file", "help": "--topic", "completion": "--shell"}
"""The tasks that take bare words, and the flag that such a word gets: `help logs` means `help --topic logs`."""
_EARLY_FLAGS = ("-i", "--inventory", "-o", "--output")
"""The flags that may stand before the task. Each takes a value."""
_EARLY_SWITCHES = ("-d", "--debug")
"""The flags without a value that may stand among them."""


def rewrite_words(words: Sequence[str]) -> list[str]:
    """Turn `-i FILE backup list` into `backup.list -i FILE`, and `help logs` into `help --topic logs`."""
    rest = list(words)
    early = list[str]()  # the flags before the task, with their values
    while len(rest) > 1 and _flag_name(rest[0]) in (*_EARLY_FLAGS, *_EARLY_SWITCHES):
        count = 2 if rest[0] in _EARLY_FLAGS else 1  # `-i FILE` is two words, `--inventory=FILE` one
        early = [*early, *rest[:count]]
        rest = rest[count:]
    if not rest:
        return early
    task, *rest = rest
    # Join `backup list` into `backup.list`; but not `certs backup`, where the second word is a task of its own.
    if rest and _is_in_family(task, rest[0]) and rest[0] not in all_tasks():
        task = f"{task}.{rest.pop(0)}"
    if task == "may":
        rest = _with_act_flag(rest)
    if flag := IMPLIED_FLAGS.get(task):
        rest = _with_implied_flag(rest, flag)
    if early and _has_second_task(task, rest):  # the second task would not get `-i`, so change nothing
        return list(words)
    return [task, *early, *rest]


def _is_in_family(family: str, word: str) -> bool:
    name = f"{family}.{word}"
    return family in FAMILIES and not word.startswith("-") and name in tasks_up_to(name).task_names


def _flag_name(word: str) -> str:
    return word.partition("=")[0]


def _with_implied_flag(words: list[str], flag: str) -> list[str]:
    """Put `flag` before each word that is neither a flag nor the value of one."""
    return [
        word if previous in (*_EARLY_FLAGS, flag) or word.startswith("-") else f"{flag}={word}"
        for previous, word in pairwise(("", *words))
    ]


def _with_act_flag(words: list[str]) -> list[str]:
    """Read `may restart --node n1` as `may --act restart --node n1`.

    The word after `--act` or `--node` ends the arguments of `may`, so a later bare word is the next task, and stays.
    """
    for index, (previous, word) in enumerate(pairwise(("", *words))):
        if _flag_name(word) in ("--act", "--node"):
            break
        if not word.startswith("-") and previous not in _EARLY_FLAGS:
            return [*words[:index], "--act", *words[index:]]
    return words


def _has_second_task(task: str, rest: Sequence[str]) -> bool:
    """Whether a word of `rest` is the name of a task, and not the value of one of the first task's flags."""
    contexts = tasks_up_to(task).to_contexts()  # Invoke's parsers: one for each task, with its flags
    task_context = next((context for context in contexts if task in (context.name, *context.aliases)), None)
    flags = task_context.flags if task_context else {}
    return any(
        word in all_tasks() and not (previous in flags and flags[previous].takes_value)
        for previous, word in pairwise(("", *rest))
    )
