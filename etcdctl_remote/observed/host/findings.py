"""What the preflight found: one line for each node and check."""

from collections.abc import Iterable
from dataclasses import dataclass
from enum import StrEnum

from ...errors import Problem, message_without_host
from ...values.fix import NO_FIX, Fix, by_hand


class Grade(StrEnum):
    """A failure may block a task; a warning never does. The worst is last."""

    PASS = "pass"  # noqa: S105 (the word, not a password)
    WARN = "warn"
    FAIL = "fail"


@dataclass(frozen=True)
class CheckResult:
    """One row of `check`. Unlike a `Finding`, it may say that all is well."""

    node: str
    check: str
    result: Grade
    seen: str
    fix: Fix = NO_FIX
    lines: tuple[str, ...] = ()
    """What to paste into the inventory."""
    tls: bool = False
    """Whether a TLS handshake failed: other certificates may help."""

    @property
    def message(self) -> str:
        return f"{self.seen}: {self.fix}" if self.fix else self.seen


def failed_check(node: str, check: str, problem: Problem) -> CheckResult:
    return CheckResult(node, check, Grade.FAIL, message_without_host(node, problem), by_hand(problem.hint))


def worst_last(findings: Iterable[CheckResult]) -> tuple[CheckResult, ...]:
    """Sort by severity, the worst last, because a terminal shows the end of a long table.

    Findings of the same severity keep their order.
    """
    return tuple(sorted(findings, key=lambda finding: list(Grade).index(finding.result)))


def document(findings: Iterable[CheckResult]) -> dict[str, object]:
    """Return the JSON shape: `{"result": [{"node", "check", "result", "message"}]}`; some have `lines`, too."""
    return {"result": [_as_json(finding) for finding in worst_last(findings)]}


def _as_json(finding: CheckResult) -> dict[str, object]:
    entry: dict[str, object] = {
        "node": finding.node,
        "check": finding.check,
        "result": str(finding.result),
        "message": finding.message,
    }
    if finding.lines:
        entry["lines"] = list(finding.lines)
    return entry
