"""What the gate said: its text and its document."""

from __future__ import annotations

from typing import Any

from ...observed.health import MemberView
from ...operations.status.may import GateAnswer
from ...values.codes import code_of
from ..terminal.tables import Cell, Table

HEADINGS = ("MEMBER", "KIND", "COUNTS FOR QUORUM", "WHY NOT")


def verdict_table(asked: GateAnswer) -> Table:
    """Show which members count for the quorum, then the answer and its reasons."""
    rows = tuple(
        (
            member.name,
            _kind(member),
            Cell("yes", "green") if member.counts_for_quorum else Cell("no", "yellow"),
            _why(member),
        )
        for member in asked.members
    )
    return Table(HEADINGS, rows, after=tuple(_answer(asked)))


def _kind(member: MemberView) -> str:
    return "voter" if member.voter else "learner"


def _why(member: MemberView) -> str:
    cut = f"no link to {', '.join(sorted(member.cut))}" if member.cut else ""
    return "; ".join(filter(None, (member.why, cut)))


def _answer(asked: GateAnswer) -> list[Cell]:
    what = f"{asked.act} {', '.join(asked.nodes)}"
    if asked.verdict.refusals:
        return [Cell(f"no: {what}", "red"), *(Cell(f"→ {line}", "red") for line in asked.verdict.refusals)]
    risks = [Cell(f"→ {risk.value}", "yellow") for risk in asked.verdict.risks]
    if asked.verdict.severe:
        return [Cell(f"only with --confirm {asked.cluster}: {what}", "yellow"), *risks]
    return [Cell(f"yes: {what}", "green"), *risks]


def verdict_document(asked: GateAnswer) -> dict[str, Any]:
    """Return the JSON shape of `may`."""
    members = [
        {
            "name": member.name,
            "voter": member.voter,
            "counts": member.counts_for_quorum,
            "why": member.why,
            "why_code": code_of(member.why),
            "no_link_to": sorted(member.cut),
        }
        for member in asked.members
    ]
    if asked.verdict.refusals:
        answer = "no"
    elif asked.verdict.severe:
        answer = "confirm"
    else:
        answer = "yes"
    return {
        "act": str(asked.act),
        "nodes": list(asked.nodes),
        "answer": answer,
        "refusals": list(asked.verdict.refusals),
        "refusal_codes": [line.code for line in asked.verdict.refusals],
        "risks": [risk.value for risk in asked.verdict.risks],
        "risk_codes": [risk.value.code for risk in asked.verdict.risks],
        "members": members,
    }
