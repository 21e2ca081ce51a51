"""The commands that advice names: one of our tasks, or a line for a host's shell."""

import shlex
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Self

FlagValue = bool | int | str | Sequence[str] | None


@dataclass(frozen=True)
class TaskCall:
    """A task with its flags. A flag without a value has an empty one."""

    task: str
    flags: tuple[tuple[str, str], ...] = ()

    @classmethod
    def of(cls, task: str, **flags: FlagValue) -> Self:
        """Take the flags as a task gets them, and leave out those that were not given."""
        pairs = []
        for name, given in flags.items():
            flag = name.rstrip("_").replace("_", "-")
            values = given if isinstance(given, list | tuple) else [given]
            pairs += [(flag, "" if value is True else str(value)) for value in values if value]
        return cls(task, tuple(pairs))

    def __str__(self) -> str:
        words = [self.task]
        for flag, value in self.flags:
            words += (f"-{flag}" if len(flag) == 1 else f"--{flag}", value)
        return shlex.join(filter(None, words))


@dataclass(frozen=True)
class ShellLine:
    """A command for the shell of `host`, which is empty if the text around it says where."""

    line: str
    host: str = ""

    def __str__(self) -> str:
        return self.line
