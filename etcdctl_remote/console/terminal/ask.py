"""Ask the person at the terminal. Where there is none, a question raises NoTerminal."""

import getpass
import sys
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import TextIO

from ...errors import LeftAtQuestion, NoTerminal, UsageError, mark_unchanged
from ...values.secret import Secret
from .clean import one_line
from .output import SIGN_OF_LIFE, Output


@dataclass(frozen=True)
class TerminalAsker:
    """Asks the operator: questions go to standard error, answers come from standard input."""

    output: Output
    stdin: TextIO = field(default_factory=lambda: sys.stdin)
    read_without_echo: Callable[[str], str] = getpass.getpass

    @property
    def present(self) -> bool:
        """Whether there is a terminal to show the question and read the answer."""
        return self.stdin.isatty() and self.output.stderr.isatty()

    def confirm(self, question: str) -> bool:
        """Ask yes or no. Anything but yes means no, and the user is told so."""
        self._require_terminal(question, "check the plan first with `--dry-run`, then give --yes")
        answer = self._answer(f"{one_line(question)} [y/N]: ")
        return answer.lower() in ("y", "yes") or self._abort(answer)

    def confirm_by_name(self, cluster: str, cost: str) -> bool:
        """Ask for the cluster's name below a risky plan. Without a terminal, refuse and quote `cost`: what can be lost."""
        if not self.present:
            problem = NoTerminal("this plan needs your confirmation, and there is no terminal")
            raise mark_unchanged(problem, f"  The risk: {one_line(cost)}")
        self._release_terminal()
        answer = self._answer(f"Type the name of the cluster ({cluster}) to continue: ")
        return answer == cluster or self._abort(answer)

    def _abort(self, answer: str) -> bool:
        self.output.note(f"aborted (the answer was {answer!r}): nothing was changed")
        return False

    def password(self, prompt: str) -> Secret:
        """Read a password or passphrase without echo; it is kept in memory only."""
        hint = "run the task from a terminal"
        self._require_terminal(prompt, hint)
        try:
            with SIGN_OF_LIFE.hidden(self.output.stderr):
                return Secret(self.read_without_echo(f"{one_line(prompt)}: ").encode())
        except EOFError:
            raise UsageError(f"{one_line(prompt)}: nothing was typed", hint) from None

    def _require_terminal(self, question: str, hint: str) -> None:
        if not self.present:
            text = one_line(question)
            cannot = " Cannot" if text.endswith("?") else ": cannot"  # after "?" a new sentence begins
            raise NoTerminal(f"{text}{cannot} ask without a terminal", hint)
        self._release_terminal()

    def _release_terminal(self) -> None:
        """Make the live progress display, if there is one, stop drawing over the question."""
        if self.output.release_terminal:
            self.output.release_terminal()

    def _answer(self, prompt: str) -> str:
        """Read a line. The end of input (Ctrl-D) counts as an empty line."""
        try:
            with SIGN_OF_LIFE.hidden(self.output.stderr):
                self.output.stderr.write(prompt)
                self.output.stderr.flush()
                line = self.stdin.readline()
        except KeyboardInterrupt as interrupt:
            self.output.stderr.write("\n")
            raise LeftAtQuestion from interrupt
        if not line.endswith("\n"):  # after Ctrl-D the cursor is still behind the prompt
            self.output.stderr.write("\n")
        return line.strip()
