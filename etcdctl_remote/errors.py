"""Every way the program can fail, as one small tree.

An error says which host, what was tried, what was seen (the message) and what to do
(the hint). `hosts` has one line for each host, so that a second failure is never lost.
An error about a single host names it in `host`.
"""

import json
import re
import zlib
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager
from typing import TYPE_CHECKING, Self

from .values.codes import Coded, code_of

if TYPE_CHECKING:
    from .values.finding import Finding
    from .values.fix import Fix


class Problem(Exception):
    """Something the operator must know; ends the task with `exit_code`."""

    exit_code = 1
    code = "failed"
    """For JSON and the journal; a `Coded` message gives a more exact one. Our code tells errors apart by their class."""

    def __init__(
        self,
        message: str,
        hint: str | Fix = "",
        hosts: Mapping[str, str | Finding] | None = None,
        *,
        rerun: bool = False,
    ) -> None:
        super().__init__(message)
        self.code = code_of(message) or self.code
        self.message = message
        self.what = message
        """The message without "nothing was changed", for a task that reports it after changes of its own."""
        self.hint = str(hint)
        self.hosts: dict[str, str] = {
            host: text if isinstance(text, str) else text.sentence for host, text in (hosts or {}).items()
        }
        self.host_codes = {host: code_of(text) or self.code for host, text in self.hosts.items()}
        self.host = ""
        self.rerun = rerun
        """Whether the hint already says to run the task again."""

    @classmethod
    def of(cls, finding: Finding) -> Self:
        """Make the problem of a finding the message, and its fix the hint."""
        return cls(finding.description, finding.fix)

    @classmethod
    def unchanged(
        cls,
        message: str,
        hint: str | Fix = "",
        hosts: Mapping[str, str | Finding] | None = None,
        *,
        rerun: bool = False,
    ) -> Self:
        """Make a problem that says "nothing was changed". Never write these words yourself: see `what`."""
        return mark_unchanged(cls(message, hint, hosts, rerun=rerun))

    @property
    def by_host(self) -> dict[str, str]:
        """What was seen on each host, also for an error about a single host."""
        if self.hosts:
            return self.hosts
        return {self.host: message_without_host(self.host, self)} if self.host else {}

    @property
    def details(self) -> tuple[str, ...]:
        """The lines below the message: one for each host, then the hint."""
        host_lines = tuple(f"  {host}: {text}" for host, text in self.hosts.items())
        return (*host_lines, f"  → {self.hint}") if self.hint else host_lines

    def with_rerun(self, advice: str) -> str:
        """Return the hint with the advice to run the task again, unless it has such advice."""
        return self.hint if self.rerun else "; ".join(filter(None, (self.hint, advice)))

    def __str__(self) -> str:
        """Render everything known, one line each: message, hosts, hint."""
        return "\n".join((self.message, *self.details))


class Failed(Problem):
    """A step was tried and did not work. Exit code 1."""


class UsageError(Problem):
    """The command line or the inventory is wrong; nothing was touched. Exit code 2."""

    exit_code = 2
    code = "usage"


class BadInventory(UsageError):
    """The inventory has mistakes. The message quotes its keys."""

    code = "inventory"
    mistakes: tuple[str, ...] = ()
    """The mistakes without their places, for an inventory that is not in a file."""


class NoTerminal(UsageError):
    """The task has a question, and nobody to ask."""

    code = "no-terminal"


class Unreachable(Problem):
    """A host cannot be reached or logged in to. Exit code 3."""

    exit_code = 3
    code = "unreachable"


class Refused(Problem):
    """The task would be unsafe, so nothing was done. Exit code 4."""

    exit_code = 4
    code = "refused"


class NotOurs(Refused):
    """The host belongs to another cluster, or has an etcd that something else installed."""

    code = "not-ours"


class Locked(Refused):
    """Another run is at work on the cluster."""

    code = "locked"


class Overdue(Refused):
    """A command reached its host after its safety check had expired."""

    code = "overdue"


class Damaged(Refused):
    """A stored file, such as a backup, is not what was saved."""


class Interrupted(Problem):
    """The operator pressed Ctrl-C, or something sent SIGTERM. Exit code 130."""

    exit_code = 130
    code = "interrupted"


class LeftAtQuestion(KeyboardInterrupt):
    """The operator pressed Ctrl-C instead of answering a question, so nothing was changed."""


class HostKeyRefused(Unreachable):
    """The host's SSH key is unknown or has changed."""

    code = "host-key"


class LoginFailed(Unreachable):
    """The host answers, but does not let us in, or sudo does not."""

    code = "login"


class SudoFailed(LoginFailed):
    """The login works, but sudo is missing, refuses, or lacks its password."""

    code = "sudo"


class ConnectionLost(Unreachable):
    """The connection broke, or the host stopped responding, during a command."""

    code = "connection-lost"


class CommandFailed(Failed):
    """A remote command ended with a non-zero exit code."""

    code = "command-failed"

    def __init__(self, host: str, about: str, exit_status: int, stderr: str, hint: str | Fix = "") -> None:
        reason = stderr.strip() or "no message"
        super().__init__(f"{host}: {about}: exit {exit_status}: {reason}", hint)
        self.host = host
        self.about = about
        self.exit_status = exit_status
        self.stderr = stderr

    def with_hint(self, hint: str) -> CommandFailed:
        return CommandFailed(self.host, self.about, self.exit_status, self.stderr, hint)


class TooSoon(CommandFailed):
    """etcd refused for a reason that may pass within seconds, and changed nothing."""


class TimedOut(Failed):
    """A remote command, or something awaited, did not finish by its deadline."""

    code = "timed-out"


def refuse_mistakes(errors: Iterable[UsageError]) -> None:
    """Raise one error with all the mistakes; do nothing if there are none."""
    mistakes = list(errors)
    if len(mistakes) == 1:
        raise mistakes[0]
    if mistakes:
        hints = dict.fromkeys(mistake.hint for mistake in mistakes if mistake.hint)
        raise UsageError("; ".join(mistake.message for mistake in mistakes), "; ".join(hints))


@contextmanager
def collect_into(mistakes: list[UsageError]) -> Iterator[None]:
    """Add a mistake to `mistakes` and continue, so that `refuse_mistakes` reports all at once."""
    try:
        yield
    except UsageError as mistake:
        mistakes.append(mistake)


def gather(failures: Mapping[str, Exception], doing: str) -> Problem:
    """Combine the failures of several hosts into one error of the most serious kind; nothing is lost.

    The most serious comes first: unreachable, refused, failed, wrong usage. `doing` is the work, as in "DOING failed".
    """
    problems = {host: _as_problem(host, error, doing) for host, error in failures.items()}
    if len(problems) == 1:
        host, problem = problems.popitem()
        return set_host(host, problem)
    kind = _most_serious_kind(problems)
    host_lines = {host: _host_line(host, problem) for host, problem in problems.items()}
    rerun = any(problem.rerun for problem in problems.values())
    return kind(f"{doing} failed on {len(problems)} hosts", _hints(problems), host_lines, rerun=rerun)


def _most_serious_kind(problems: Mapping[str, Problem]) -> type[Problem]:
    for kind in (Unreachable, Refused, Failed, UsageError):
        if any(isinstance(problem, kind) for problem in problems.values()):
            return kind
    return Failed


def split_answers[T](
    answers: Mapping[str, T | Exception], doing: str
) -> tuple[dict[str, T], dict[str, Problem]]:
    """Split what hosts answered into results and problems. Any other exception is a bug, and is raised."""
    failures = {host: answer for host, answer in answers.items() if isinstance(answer, Exception)}
    if bugs := {host: answer for host, answer in failures.items() if not isinstance(answer, Problem)}:
        raise gather(bugs, doing)
    results = {host: answer for host, answer in answers.items() if not isinstance(answer, Exception)}
    return results, {host: answer for host, answer in failures.items() if isinstance(answer, Problem)}


def set_host(host: str, problem: Problem) -> Problem:
    problem.host = host
    return problem


def mark_unchanged[P: Problem](problem: P, *lines: str) -> P:
    """Add "nothing was changed" to the problem's message, then any further lines, and return the problem."""
    problem.message = "\n".join((f"{problem.what}; nothing was changed", *lines))
    problem.what = "\n".join((problem.what, *lines))
    return problem


@contextmanager
def attribute_to_host(host: str) -> Iterator[None]:
    """Record this host in any problem raised inside."""
    try:
        yield
    except Problem as problem:
        set_host(host, problem)
        raise


def none_reached(problems: Mapping[str, Problem]) -> Unreachable:
    """Return the error for when no host can be reached, with each host's reason and what to do."""
    host_lines = {host: _host_line(host, problem) for host, problem in problems.items()}
    return Unreachable("all hosts are unreachable", _hints(problems), host_lines)


def message_without_host(host: str, problem: Problem) -> Coded:
    """Return the message without the host's name, for callers that show the name themselves."""
    return Coded(problem.code, problem.message.removeprefix(f"{host}: "))


def error_text(host: str, error: BaseException) -> str:
    """Render any error with its details, but without the host's name."""
    if isinstance(error, Problem):
        return "\n".join((message_without_host(host, error), *error.details))
    return describe_error(error)


CLOSED = "it closed the connection"
"""The error when the other side closes without a response."""


def describe_error(error: BaseException) -> str:
    """Say why a connection or a request failed, without Python's wording. What etcd answered is kept."""
    import http.client  # noqa: PLC0415 (`--help` loads this module, and these two are slow)
    import ssl  # noqa: PLC0415

    match error:
        case (
            ConnectionResetError()
            | BrokenPipeError()
            | EOFError()
            | ssl.SSLEOFError()
            | ssl.SSLZeroReturnError()
            | http.client.IncompleteRead()
        ):
            return CLOSED
        case ssl.SSLCertVerificationError(verify_message=why):
            return f"its certificate is not accepted: {why}"
        case ssl.SSLError(reason=str(code)):  # a constant of OpenSSL, such as TLSV1_ALERT_UNKNOWN_CA
            return code.lower().replace("_", " ")
        case http.client.HTTPException() | zlib.error():
            return "it responds, but not with HTTP"
        case json.JSONDecodeError() | UnicodeDecodeError() | RecursionError():
            return "its response cannot be read"
        case TimeoutError(strerror=None):
            return "no answer in time"
        case OSError(strerror=str(reason), filename=None):
            return reason
        case _:
            return str(error) or "it failed without a reason"


_COMMAND = re.compile("`(?:mkdir|ssh)[^`]*`")
"""A command in backticks that starts with `mkdir` or `ssh`. It names one host, so it differs between hosts' hints."""


def _hints(problems: Mapping[str, Problem]) -> str:
    """Join the hints without repeats. If hints differ only in their commands, show the first host's."""
    hosts_by_hint: dict[str, list[str]] = {}
    for host, problem in problems.items():
        if problem.hint:
            hosts_by_hint.setdefault(_COMMAND.sub("", problem.hint), []).append(host)
    hints = []
    for first_host, *other_hosts in hosts_by_hint.values():
        differ = any(problems[host].hint != problems[first_host].hint for host in other_hosts)
        likewise = f" (for {first_host}; do the same for {', '.join(other_hosts)})" if differ else ""
        hints.append(problems[first_host].hint + likewise)
    return "; ".join(hints)


def _as_problem(host: str, error: Exception, doing: str) -> Problem:
    if isinstance(error, Problem):
        return error
    problem = Failed(f"{host}: {doing}: {type(error).__name__}: {error}")
    problem.__cause__ = error
    return problem


def _host_line(host: str, problem: Problem) -> Coded:
    """Return one host's line: its message without its name, then the problem's own lines for hosts."""
    lines = (
        message_without_host(host, problem),
        *(f"{name}: {text}" for name, text in problem.hosts.items()),
    )
    return Coded(problem.code, "; ".join(lines))
