"""The installed program `etcdctl-remote`: Invoke with our tasks built in. Late imports keep the start fast."""

import atexit
import gc
import os
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress

from invoke.collection import Collection
from invoke.exceptions import ParseError
from invoke.parser.argument import Argument
from invoke.program import Program

from . import __version__
from .console.terminal.std_streams import handle_write_errors, note
from .tasks.collection import all_tasks, tasks_up_to
from .tasks.command_line.rewriting import rewrite_words

OPTIONS = {
    "complete": "print the words that complete a command line (shells call this)",
    "print-completion-script": "print the tab completion script for bash, zsh or fish",
    "write-pyc": "write Python bytecode files",
    "debug": "show each login, script and request on standard error",
    "list-depth": "with --list: show only this many levels of task names",
    "list-format": "with --list: flat (default), nested or json",
    "help": "show this help, or the help of one task",
    "list": "list the tasks by name: all, or one family such as `certs`",
    "dry": "the same as --dry-run after the task",
    "version": "show the version",
}
"""Invoke's options that we keep, with their help. The others are for local shell commands: no task runs any."""


class EtcdctlRemote(Program):
    """Invoke's program with our help screens, and with exit code 2 for wrong usage."""

    debug_before_task = False
    """Whether `--debug` was typed before the task. `parse_core_args` hides that from Invoke."""

    def core_args(self) -> list[Argument]:
        options = [argument for argument in super().core_args() if argument.name in OPTIONS]
        for argument in options:
            argument.help = OPTIONS[str(argument.name)]
        return options

    def create_config(self) -> None:
        """Ignore Invoke's own files if they cannot be read: `sudo -u` often keeps the caller's HOME."""
        try:
            super().create_config()
        except OSError:
            self.config = self.config_class(lazy=True)

    def update_config(self, merge: bool = True) -> None:
        """Apply only `--dry`: Invoke's method expects the options that `core_args` leaves out."""
        dry = {"run": {"dry": True}} if self.args["dry"].value else {}
        self.config.load_overrides(dry, merge=merge)

    def no_tasks_given(self) -> None:
        from .tasks.whole_line.executor import refuse_remainder

        refuse_remainder(self.core, [])  # the remainder is what follows `--`
        super().no_tasks_given()

    def execute(self) -> None:
        """Run the tasks. A line with several tasks, or with words after `--`, is first checked as a whole."""
        if self.debug_before_task or self.args.debug.value or os.environ.get("INVOKE_DEBUG"):
            from .tasks.runner.debug import show_debug_log

            show_debug_log(self.tasks)
        if len(self.tasks) > 1 or self.core.remainder:
            from .tasks.whole_line.executor import WholeLineExecutor

            self.executor_class = WholeLineExecutor
            self.collection = all_tasks()  # the line may have meant a task that is not loaded yet
        super().execute()

    def print_help(self) -> None:
        from .tasks.help import print_tasks

        print_tasks(self.binary)

    def print_task_help(self, name: str) -> None:
        from .tasks.help import print_task

        print_task(self.binary, name)

    def parse_core(self, argv: list[str] | None) -> None:
        with _exit_on_wrong_usage():
            super().parse_core(argv)
        # Invoke has turned bytecode caching off, so every run would compile the tasks again.
        sys.dont_write_bytecode = bool(sys.flags.dont_write_bytecode)

    def parse_core_args(self) -> None:
        """Hide `--debug` from Invoke: its own debug log would print the tasks' arguments. `execute` turns ours on."""
        super().parse_core_args()
        self.debug_before_task = self.args.debug.value
        self.args.debug.value = False

    def parse_tasks(self) -> None:
        """Parse the command line, and load only the task modules up to the one that has the first task.

        All task modules are loaded for help, listing and completion, or if that parse fails.
        """
        self.core.unparsed = rewrite_words(self.core.unparsed)  # such as `backup list` to `backup.list`
        if self.core.unparsed:
            with suppress(ParseError):
                self._parse_with(tasks_up_to(self.core.unparsed[0]))
                if not any(self.args[option].value for option in ("help", "list", "complete")):
                    return
        with _exit_on_wrong_usage():
            self._parse_with(all_tasks())

    def _parse_with(self, tasks: Collection) -> None:
        self.collection = tasks
        self.scoped_collection = tasks
        super().parse_tasks()

    def parse_cleanup(self) -> None:
        with _exit_on_wrong_usage():
            super().parse_cleanup()


@contextmanager
def _exit_on_wrong_usage() -> Iterator[None]:
    try:
        yield
    except ParseError as error:
        from .tasks.command_line.typos import explain_parse_error

        note(explain_parse_error(error))
        raise SystemExit(2) from error


def main() -> None:
    """Run `etcdctl-remote TASK …`."""
    if os.environ.get("ETCDCTLREMOTE_COMPLETE") and len(sys.argv) > 1:  # set by our completion scripts
        from .tasks.completion import candidates

        *finished_words, current_word = sys.argv[1:]
        print(*candidates([*rewrite_words(finished_words), current_word]), sep="\n")
        return
    program = EtcdctlRemote(
        version=__version__,
        namespace=Collection(),  # `parse_tasks` loads the tasks
        name="etcdctl-remote",
        binary="etcdctl-remote",
        binary_names=["etcdctl-remote"],
    )
    # Nearly all objects are modules and classes that live to the end. Searching them for cycles, while they
    # load and again at the exit, takes a tenth of a second.
    gc.set_threshold(50_000)
    atexit.register(gc.freeze)
    with handle_write_errors():
        program.run()
