"""What every task has in common: flags with one meaning, errors shown, exit codes kept.

No task has a required positional argument: Invoke would take `--help` for its value and run
the task (pyinvoke/invoke#982). For the same reason a value that looks like a flag is refused.
"""

from __future__ import annotations

import functools
import signal
import sys
import threading
import time
import traceback
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from types import FrameType
from typing import Any

from invoke.context import Context
from invoke.exceptions import Exit
from invoke.parser.argument import Argument
from invoke.tasks import Task

from ..errors import Failed, Interrupted, LeftAtQuestion, Problem, UsageError
from ..secret import redacted
from ..std_streams import ensure_streams
from .inventory_choice import ENVIRONMENT, inventory_path

__all__ = ["ENVIRONMENT", "HELP", "SHORT", "Command", "command", "helps", "inventory_path"]

SHORT = {"inventory": "i", "output": "o", "yes": "y", "dry_run": "n", "command": "c", "follow": "f"}

HELP = {
    "inventory": f"the inventory file (default inventory.yaml, or ${ENVIRONMENT})",
    "output": "text or json",
    "yes": "do not ask",
    "dry_run": "show what would be done; nothing is touched",
    "confirm": "the cluster's name: agreement to what can cost data, or the quorum",
    "no_canary": "do not write and read meanwhile to measure what applications see",
}
"""The flags that mean the same in all tasks. The help of any other stands beside its task: see `helps`."""

SPANS = ("within", "fail_within", "older_than")
"""Flags with a span of time: a negative one is told as such."""

ONE_BREATH = 0.5
"""Seconds in which a further SIGTERM is the same one."""


class NoNumber(str):
    """What was given where a whole number belongs; refused once it is known how to tell."""


class Whole(Argument):
    """A flag with a whole number. Invoke ends with a traceback where it gets something else."""

    @classmethod
    def of(cls, given: Argument) -> Whole:
        """The same flag, careful with its value."""
        return cls(names=given.names, kind=int, default=given.default, help=given.help)

    def set_value(self, value: Any, cast: bool = True) -> None:
        """Take a number; anything else is kept as what it is."""
        good = not cast or (str(value).isdecimal() and int(value) > 0)
        super().set_value(value if good else NoNumber(value), cast and good)


class Command(Task):  # type: ignore[type-arg]
    """An Invoke task whose short flags are chosen by us, not by the order of its arguments."""

    def arg_opts(self, name: str, default: str, taken_names: set[str]) -> dict[str, Any]:
        opts = super().arg_opts(name, default, taken_names)
        long = opts["names"][0]
        opts["names"] = (long, SHORT[name]) if name in SHORT else (long,)
        opts["help"] = vars(self.body).get("help", {}).get(name) or HELP.get(name)
        return opts

    def get_arguments(self, ignore_unknown_help: bool | None = None) -> list[Argument]:
        found = super().get_arguments(ignore_unknown_help)
        return [Whole.of(one) if one.kind is int else one for one in found]


@contextmanager
def reported(output: str, *, changes: bool = False) -> Iterator[None]:
    """Show a problem as the format asks for, and end with its exit code."""
    try:
        yield
    except (Exit, BrokenPipeError):
        raise
    except (Exception, KeyboardInterrupt) as ended:
        from ..console.failures import show
        from ..console.output import Output

        problem = _problem(ended, changes)
        show(Output("json" if output == "json" else "text"), problem)
        raise Exit(code=problem.exit_code) from ended


def _problem(ended: BaseException, changes: bool) -> Problem:
    """Say what ended a task and what to do next; of a bug the traceback is printed first."""
    if isinstance(ended, Problem):
        return ended
    if isinstance(ended, LeftAtQuestion):
        return Interrupted("interrupted at the question; nothing was changed")
    if isinstance(ended, KeyboardInterrupt):
        again = str(ended) or "run the task again: it goes on from where the cluster is"
        return Interrupted("interrupted", again if changes else "")
    print(redacted("".join(traceback.format_exception(ended))), file=sys.stderr, end="")
    seen = "".join(traceback.format_exception_only(ended)).strip()
    return Failed(f"a bug: {seen}", "report it with the lines above; `audit` lists what was done before")


@contextmanager
def terminable() -> Iterator[None]:
    """Have SIGTERM end the task as Ctrl-C does: told, noted in the journal, the locks let go.

    It does whatever Ctrl-C would do at that moment, so a second one ends the program at once. `timeout`
    sends it to the process and to its group, twice in one breath: that is no second wish.
    """
    main = threading.current_thread() is threading.main_thread()
    if not main or signal.getsignal(signal.SIGTERM) is not signal.SIG_DFL:
        yield
        return
    first: list[float] = []

    def end(number: int, frame: FrameType | None) -> None:
        now = time.monotonic()
        if first and now - first[0] < ONE_BREATH:
            return
        first.append(now)
        pressed = signal.getsignal(signal.SIGINT)
        (pressed if callable(pressed) else signal.default_int_handler)(number, frame)

    signal.signal(signal.SIGTERM, end)
    try:
        yield
    finally:
        signal.signal(signal.SIGTERM, signal.SIG_DFL)


def refuse_flags(arguments: dict[str, object]) -> None:
    """Refuse values that look like flags: a value was forgotten, or --help came too late; and no numbers."""
    for name, value in arguments.items():
        if isinstance(value, NoNumber):
            raise UsageError(f"--{name.replace('_', '-')} {value}: not a whole number from 1")
        if name in SPANS and isinstance(value, str) and value[1:2].isdecimal():
            continue
        values = value if isinstance(value, list) else [value]
        flags = [v for v in values if isinstance(v, str) and v.startswith("-") and len(v) > 1]
        if flags and name != "command":
            raise UsageError(
                f"--{name.replace('_', '-')} was given the value {flags[0]!r}", "give it a value"
            )


def choose_output(output: str) -> str:
    """Check --output."""
    if output not in ("text", "json"):
        raise UsageError(f"--output {output}", "text or json")
    return output


Body = Callable[..., None]


def helps(**texts: str) -> Callable[[Body], Body]:
    """Give the flags of one task their help; written below `command`."""

    def attach(body: Body) -> Body:
        vars(body)["help"] = texts
        return body

    return attach


def command(body: Body) -> Command:
    """Make a function a task: its problems become messages and exit codes."""

    @functools.wraps(body)
    def run(context: Context, **arguments: Any) -> None:
        # Invoke turns bytecode off, and then each run compiles everything anew.
        sys.dont_write_bytecode = bool(sys.flags.dont_write_bytecode)
        ensure_streams()
        output = str(arguments.get("output", "text"))
        changes = "dry_run" in arguments and not (arguments["dry_run"] or context.config.run.dry)
        with terminable(), reported(output, changes=changes):
            refuse_flags(arguments)
            choose_output(output)
            if context.config.run.dry:
                if "dry_run" not in arguments:
                    raise UsageError("--dry: this task has no dry run", "leave it out; nothing was done")
                arguments["dry_run"] = True
            body(context, **arguments)

    return Command(run, auto_shortflags=False)
