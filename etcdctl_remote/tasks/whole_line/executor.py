"""Check a whole command line before its first task runs: `restart -y help`, for example, would really restart."""

import os
from collections.abc import Sequence
from typing import Any

from invoke.executor import Executor
from invoke.parser.context import ParserContext
from invoke.parser.parser import ParseResult
from invoke.program import Program
from invoke.tasks import Call as InvokeCall

from ...console.terminal.std_streams import ensure_streams
from ...errors import UsageError
from ..runner.flags import ShortFlagTask, refuse_flags, report_problems
from ..runner.inventory_choice import DEFAULT, default_inventory
from .calls import Call, TaskFacts, call_of, task_of
from .doubts import Line, Surroundings, judge

_INVOKE_EXECUTE = Program.execute  # the original, which `use_under_invoke` replaces


class WholeLineExecutor(Executor):
    """Invoke's executor, but it ignores no typed word, and runs no task of a line that is wrong or doubtful."""

    typed: Sequence[InvokeCall] = ()
    """The line's calls of our tasks (each is a `ShortFlagTask`)."""

    def execute(self, *tasks: Any) -> dict[Any, Any]:
        our_tasks = tuple(
            context for context in tasks if isinstance(self.collection[context.name], ShortFlagTask)
        )
        if our_tasks and self.core is not None:
            ensure_streams()
            self.typed = self.normalize(our_tasks)
            line = [self._call(context) for context in tasks]
            refuse_remainder(self.core, line)
            if len(line) > 1:
                with report_problems(_output_format(line)):
                    self._check(line)
        return super().execute(*tasks)

    def dedupe(self, calls: list[InvokeCall]) -> list[InvokeCall]:
        """Run our tasks as often as they were typed. Invoke would end `start stop start` with a stopped cluster."""
        return [call for index, call in enumerate(calls) if call in self.typed or call not in calls[:index]]

    def _check(self, line: Line) -> None:
        for call in self.typed:
            refuse_flags(call.kwargs)
        surroundings = self._surroundings(line)
        if self.config.run.dry:  # with `--dry` before the first task, no task changes anything
            return
        if doubt := judge(line, surroundings):
            from .question import ask_or_refuse

            ask_or_refuse(line, doubt)

    def _call(self, context: ParserContext) -> Call:
        return call_of(context, self.collection, self.core.unparsed if self.core else ())

    def _surroundings(self, line: Line) -> Surroundings:
        """Raise UsageError if a task needs the default inventory, and the environment leaves that in doubt."""
        default = default_inventory() if any(call.uses_default_inventory for call in line) else DEFAULT
        spellings = (call.inventory for call in line if _real_path(call.inventory) == _real_path(default))
        return Surroundings(self._find_task, default, frozenset(spellings))

    def _find_task(self, name: str) -> TaskFacts | None:
        return task_of(name, self.collection) if name in self.collection.task_names else None


def refuse_remainder(core: ParseResult, line: Line) -> None:
    """Refuse words after `--`, which Invoke would drop."""
    if not core.remainder:
        return
    hint = "leave out `--`"
    if line and "-c" in line[-1].task.flags:  # the task `etcdctl`
        hint = "put all arguments for etcdctl in quotes after -c, for example `etcdctl -c 'get KEY'`"
    with report_problems(_output_format(line)):
        raise UsageError(f"no task reads the words after `--` ({core.remainder}); nothing was run", hint)


def use_under_invoke() -> None:
    """Make `invoke` use this executor, unless it has one of the user's. Lines without our tasks run as before."""
    Program.execute = _run_whole_line  # type: ignore[method-assign,assignment]


def _run_whole_line(program: Program) -> None:
    if program.executor_class is Executor:
        program.executor_class = WholeLineExecutor
    has_our_task = any(isinstance(program.collection[task.name], ShortFlagTask) for task in program.tasks)
    if has_our_task and (program.args.debug.value or os.environ.get("INVOKE_DEBUG")):
        from ..runner.debug import show_debug_log

        show_debug_log(program.tasks)
    _INVOKE_EXECUTE(program)


def _output_format(line: Line) -> str:
    return "json" if any(call.flags.get("-o") == ("json",) for call in line) else "text"


def _real_path(path: str) -> str:
    return os.path.realpath(os.path.expanduser(path))  # noqa: PTH111 (Path's raises for an unknown user)
