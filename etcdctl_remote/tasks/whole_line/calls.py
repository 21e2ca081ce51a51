"""A parsed command line as plain data: each task with the flags that were typed for it."""

import shlex
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, replace

from invoke.collection import Collection as Tasks
from invoke.parser.argument import Argument
from invoke.parser.context import ParserContext

from ..runner.flags import ShortFlagTask

Flags = Mapping[str, tuple[str, ...]]
"""The values of each typed flag, by its shortest spelling. A switch has none: `{"-y": (), "--node": ("n1",)}`."""

_WRITING_TASKS = ("etcdctl", "init", "attach", "salvage", "monitoring")
"""A task that has `-y` (--yes) can change something. These tasks can too, although they lack it."""
_READ_ONLY_FLAGS = ("-n", "--show", "--schema")
"""The flags with which a task changes nothing. `-n` is --dry-run."""


@dataclass(frozen=True)
class TaskFacts:
    """A task's flags, and whether it can change anything. A task from the user's own `tasks.py` has only a name."""

    name: str
    summary: str = ""
    flags: frozenset[str] = frozenset()
    writes: bool = False


@dataclass(frozen=True)
class Call:
    """One task of a command line."""

    task: TaskFacts
    flags: Flags

    @property
    def changes(self) -> bool:
        return self.task.writes and not any(flag in self.flags for flag in _READ_ONLY_FLAGS)

    @property
    def inventory(self) -> str:
        """The value of `-i`; empty if it was not given, or if the task is not ours and means something else by it."""
        values = self.flags.get("-i", ()) if "-i" in self.task.flags else ()
        return values[0] if values else ""

    @property
    def uses_default_inventory(self) -> bool:
        return "-i" in self.task.flags and not self.inventory

    def with_flag(self, flag: str, *values: str) -> Call:
        return replace(self, flags={**self.flags, flag: values})

    def without_flags(self, *unwanted: str) -> Call:
        return replace(
            self, flags={flag: values for flag, values in self.flags.items() if flag not in unwanted}
        )

    def __str__(self) -> str:
        return shlex.join([self.task.name, *self._words()])

    def _words(self) -> Iterator[str]:
        for flag, values in self.flags.items():
            if not values:
                yield flag
            for value in values:
                yield from (flag, value)


def task_of(name: str, tasks: Tasks) -> TaskFacts:
    """Describe the task with this name or alias."""
    task = tasks[name]
    if not isinstance(task, ShortFlagTask):
        return TaskFacts(name)
    flags = frozenset(map(_shortest_spelling, task.get_arguments()))
    summary = (task.__doc__ or "").partition("\n")[0]
    return TaskFacts(name, summary, flags, writes="-y" in flags or task.name in _WRITING_TASKS)


def call_of(context: ParserContext, tasks: Tasks, words: Collection[str]) -> Call:
    """Describe one parsed task. Invoke forgets whether an alias was typed, so look for it in the typed `words`."""
    name = next((alias for alias in context.aliases if alias in words), str(context.name))
    typed_arguments = (argument for argument in context.args.values() if argument.got_value)
    flags = {_shortest_spelling(argument): _values(argument) for argument in typed_arguments}
    return Call(task_of(name, tasks), flags)


def _shortest_spelling(argument: Argument) -> str:
    """Return the shortest way to type a flag: `-i`, `--from`, `--no-drill`."""
    name = min(argument.names, key=len).strip("_").replace("_", "-")
    if argument.default is True:  # such a switch can only be typed to turn it off
        return f"--no-{argument.names[0]}"
    return f"-{name}" if len(name) == 1 else f"--{name}"


def _values(argument: Argument) -> tuple[str, ...]:
    if not argument.takes_value:
        return ()
    if isinstance(argument.value, list):
        return tuple(map(str, argument.value))
    return (str(argument.value),)
