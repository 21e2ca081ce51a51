"""Show what went wrong: what was seen, on which hosts, and what to do."""

from contextlib import suppress
from dataclasses import dataclass

from ...errors import Failed, Problem
from ...values.codes import code_of
from .clean import clean
from .output import Output
from .style import Paint, plain


@dataclass(frozen=True)
class ProblemView:
    problem: Problem

    def text(self, paint: Paint = plain, width: int | None = None) -> str:
        lines = [f"{paint('error:', 'red')} {_indent_later_lines(self.problem.message, '  ')}"]
        for host, detail in self.problem.hosts.items():
            lines.append(f"  {paint(host, 'cyan')}: {_indent_later_lines(detail, '    ')}")
        if self.problem.hint:
            lines.append(paint(f"  → {_indent_later_lines(self.problem.hint, '    ')}", "yellow"))
        return "\n".join(lines)


def show(output: Output, problem: Problem) -> None:
    """Write the failure to standard error and, with JSON, also as the run's document."""
    output.inform(ProblemView(problem))
    if output.format == "json" and not output.json_written:
        with suppress(Failed, SystemExit):  # if this write fails, the error was already shown above
            output.result("", document(problem))


def document(problem: Problem) -> dict[str, object]:
    return {
        "error": clean(problem.message),
        "error_code": problem.code,
        "hint": clean(problem.hint),
        "hosts": {host: clean(detail) for host, detail in problem.by_host.items()},
        "host_codes": {host: code_of(detail) or problem.code for host, detail in problem.by_host.items()},
    }


def _indent_later_lines(text: str, indent: str) -> str:
    return f"\n{indent}".join(clean(text).strip().splitlines())
