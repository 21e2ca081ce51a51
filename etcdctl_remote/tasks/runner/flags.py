"""What all tasks share: common flags, and the way errors become messages and exit codes.

No task has a required positional argument: Invoke would take `--help` as its value and run
the task (pyinvoke/invoke#982). For the same reason, a value that looks like a flag is refused.

No flag takes an empty value. A script gives one when its variable is unset, and the task would then use the flag's default:
another inventory, all nodes, or all keys.
"""

import functools
import os
import sys
import traceback
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any

from invoke.context import Context
from invoke.exceptions import Exit
from invoke.parser.argument import Argument
from invoke.tasks import Task

from ...console.terminal.std_streams import ensure_streams
from ...errors import BadInventory, Failed, Interrupted, LeftAtQuestion, Problem, UsageError
from ...values.secret import redact
from .inventory_choice import ENVIRONMENT, choose_inventory
from .last_lines import ending_with_unfinished
from .printed_commands import commands, remember_inventory
from .signals import interrupt_on_sigterm

__all__ = [
    "ENVIRONMENT",
    "HELP",
    "SHORT",
    "ShortFlagTask",
    "choose_inventory",
    "command",
    "helps",
    "name_or_node",
]

SHORT = {"inventory": "i", "output": "o", "yes": "y", "dry_run": "n", "command": "c", "follow": "f"}

HELP = {
    "inventory": f"the inventory file (default: ${ENVIRONMENT} if set, else inventory.yaml)",
    "output": "the output format: text or json (default: text)",
    "yes": "do not ask for confirmation; does not replace --confirm",
    "dry_run": "show what would be done, and change nothing",
    "confirm": "for scripts: the cluster's name; accepts the loss, outage or risk to the quorum that the task is for",
    "allow": "for scripts, with --confirm: also accept the danger with this code, which a dry run lists; can be repeated",
    "outdated": "go on although another folder has changed certificates or access since; the plan lists what comes back",
    "unshared": "for a repair: install a new CA even if its key cannot be written to `pki.shared`",
    "partial": "if damaged data has no true state, save the readable pages; keys may be missing, old, or back from deletion",
    "diff": "show the plan with all its steps and diffs",
    "no_canary": "do not run the canary (test writes and reads that measure what applications see during the change)",
}
"""Flags that mean the same in all tasks. Other flags get their help beside their task: see `helps`."""

DURATION_FLAGS = ("within", "fail_within", "older_than", "since")
"""Flags that take a duration. A value like `-5d` is reported as a negative duration, not as a flag."""


@dataclass(frozen=True)
class BadValue:
    """A typed value that is empty, or no whole number as it should be. It is refused once the output format is known."""

    typed: str

    def __str__(self) -> str:
        return self.typed


class ValueArgument(Argument):
    """A flag that takes a value, and marks a bad one. Invoke's own would crash with a traceback on a bad number."""

    @classmethod
    def of(cls, flag: Argument) -> ValueArgument:
        """Return a copy of the flag that checks its value."""
        copy = cls(flag.name)
        vars(copy).update(vars(flag))
        # Makes Invoke demand a value of a repeatable flag too. It would ignore a last `--prefix` without one.
        copy.raw_value = None
        return copy

    def set_value(self, value: Any, cast: bool = True) -> None:
        """Store a value. Without `cast`, Invoke wants it unchecked."""
        is_bad_number = self.kind is int and not (str(value).isdecimal() and int(value) > 0)
        if cast and (value == "" or is_bad_number):
            super().set_value(BadValue(str(value)), cast=False)
        else:
            super().set_value(value, cast)


class ShortFlagTask(Task):  # type: ignore[type-arg]
    """An Invoke task whose short flags come from `SHORT`, not from the order of its arguments."""

    def arg_opts(self, name: str, default: str, taken_names: set[str]) -> dict[str, Any]:
        opts = super().arg_opts(name, default, taken_names)
        long = opts["names"][0]
        opts["names"] = (long, SHORT[name]) if name in SHORT else (long,)
        if name == "name" and vars(self.body).get("names_node"):
            opts["names"] += ("node",)
        opts["help"] = vars(self.body).get("help", {}).get(name) or HELP.get(name)  # `helps` stores it
        return opts

    def get_arguments(self, ignore_unknown_help: bool | None = None) -> list[Argument]:
        flags = super().get_arguments(ignore_unknown_help)
        return [ValueArgument.of(flag) if flag.takes_value else flag for flag in flags]


@contextmanager
def report_problems(output: str, *, changes: bool = False) -> Iterator[None]:
    """Show a problem in the chosen format, and exit with its code. With `changes`, Ctrl-C also says how to continue."""
    try:
        yield
    except Exit, BrokenPipeError:
        raise
    except (Exception, KeyboardInterrupt) as error:
        from ...console.terminal.failures import show
        from ...console.terminal.output import Output

        problem = _problem(error, changes)
        # Task names in backticks get `-i FILE`. But in a message about the inventory, `backup` names a section.
        not_tasks = ("backup",) if isinstance(problem, BadInventory) else ()
        show(Output("json" if output == "json" else "text", commands=commands(but=not_tasks)), problem)
        raise Exit(code=problem.exit_code) from error


def _problem(error: BaseException, changes: bool) -> Problem:
    """Describe why a task ended and what to do next. For a bug, print the traceback first."""
    if isinstance(error, Problem):
        return error
    if isinstance(error, LeftAtQuestion):
        return Interrupted.unchanged("interrupted at the question")
    if isinstance(error, KeyboardInterrupt):
        hint = str(error) or "run the task again: it continues from the cluster's current state"
        return Interrupted("interrupted", hint if changes else "")
    if isinstance(error, OSError) and error.filename:
        return Failed(
            f"{error.filename}: {error.strerror}", "check that path on this computer, then run the task again"
        )
    print(redact("".join(traceback.format_exception(error))), file=sys.stderr, end="")
    description = "".join(traceback.format_exception_only(error)).strip()
    return Failed(
        f"this is a bug in etcdctl-remote: {description}",
        "report it with the traceback above; `audit` shows what was done before the error",
    )


def refuse_flags(arguments: Mapping[str, Any]) -> None:
    """Refuse the values that are wrong for every task."""
    for name, value in arguments.items():
        # A repeatable flag has no empty default, so an empty item counts also if a user's own task has passed it.
        words = [word or BadValue("") for word in value] if isinstance(value, list) else [value]
        for word in words:
            if isinstance(word, str | BadValue):
                _refuse_value(name, word)
    choose_output(arguments.get("output", "text"))
    if codes := arguments.get("allow"):
        from .allow import parse_allowed

        parse_allowed(codes)


def _refuse_value(name: str, value: str | BadValue) -> None:
    flag = f"--{name.rstrip('_').replace('_', '-')}"
    if value == BadValue(""):
        raise UsageError(
            f"{flag} was given an empty value, perhaps by a variable that is not set; nothing was run",
            "give it a value, or leave the flag out",
        )
    if isinstance(value, BadValue):
        raise UsageError(f"{flag} {value}: must be a whole number, 1 or more")
    if _looks_like_flag(name, value):  # a value was forgotten, or --help came too late
        raise UsageError(f"{flag} was given the value {value!r}, which looks like a flag", "give it a value")


def _looks_like_flag(name: str, value: str) -> bool:
    is_for_etcdctl = name == "command"  # its arguments may begin with a flag
    is_duration = name in DURATION_FLAGS and value[1:2].isdecimal()  # such as -5d
    return value.startswith("-") and len(value) > 1 and not (is_for_etcdctl or is_duration)


def choose_output(output: str) -> str:
    if output not in ("text", "json"):
        raise UsageError(f"--output {output}: unknown format", "use text or json")
    return output


Body = Callable[..., None]


def helps(**texts: str) -> Callable[[Body], Body]:
    """Set the help of a task's own flags. Write it below `command`."""

    def attach(body: Body) -> Body:
        vars(body)["help"] = texts
        return body

    return attach


def name_or_node(body: Body) -> Body:
    """Let a task's --name also be typed as --node, which all other tasks use for a node. Write it below `command`."""
    vars(body)["names_node"] = True
    return body


def command(body: Body) -> ShortFlagTask:
    """Make a function a task: its problems become messages and exit codes."""

    @functools.wraps(body)
    def guarded_body(context: Context, **arguments: Any) -> None:
        # Invoke turns bytecode caching off, so every run would compile everything again.
        sys.dont_write_bytecode = bool(sys.flags.dont_write_bytecode)
        from ...console.terminal.output import SIGN_OF_LIFE

        ensure_streams()
        output = str(arguments.get("output", "text"))
        changes = "dry_run" in arguments and not (arguments["dry_run"] or context.config.run.dry)
        with (
            interrupt_on_sigterm(),
            remember_inventory(str(arguments.get("inventory") or "")),
            ending_with_unfinished(),
            report_problems(output, changes=changes),
            SIGN_OF_LIFE.shown_on(sys.stderr, os.environ),  # the elapsed time, while nothing else is shown
        ):
            refuse_flags(arguments)
            if context.config.run.dry:  # Invoke's own --dry, before the task
                if "dry_run" not in arguments:
                    raise UsageError(
                        "--dry: this task has no dry run; nothing was done", "leave out --dry to run the task"
                    )
                arguments["dry_run"] = True
            body(context, **arguments)

    return ShortFlagTask(guarded_body, auto_shortflags=False)
