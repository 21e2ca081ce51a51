"""What the preflight found: one line for each node and check."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from enum import StrEnum


class Grade(StrEnum):
    """A failure may block a task; a warning never does."""

    PASS = "pass"  # noqa: S105 (the word, not a password)
    WARN = "warn"
    FAIL = "fail"


@dataclass(frozen=True)
class CheckResult:
    """One check on one node. `message` is the value seen if the check has passed, and otherwise the fix."""

    node: str
    check: str
    result: Grade
    message: str
    lines: tuple[str, ...] = ()
    """What to paste into the inventory."""
    tls: bool = False
    """Whether a TLS handshake failed: other certificates may help."""


_SEVERITY = {Grade.PASS: 0, Grade.WARN: 1, Grade.FAIL: 2}


def worst_last(findings: Iterable[CheckResult]) -> tuple[CheckResult, ...]:
    """Sort by severity, the worst last, because a terminal shows the end of a long table.

    Findings of the same severity keep their order.
    """
    return tuple(sorted(findings, key=lambda finding: _SEVERITY[finding.result]))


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
