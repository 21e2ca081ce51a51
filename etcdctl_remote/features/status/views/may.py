"""`may`: whether the safety check (the *gate*) allows an action, such as restarting a node; as text and as a document."""

from typing import Any

from ....console.terminal.tables import Cell, Table
from ....observed.health import MemberView
from ....values.codes import code_of
from ..may import GateAnswer

HEADINGS = ("MEMBER", "KIND", "COUNTS FOR QUORUM", "WHY NOT")


def verdict_table(gate: GateAnswer) -> Table:
    """Show which members count for the quorum, then the answer and its reasons."""
    rows = tuple(
        (
            member.name,
            "voter" if member.voter else "learner",
            Cell("yes", "green") if member.counts_for_quorum else Cell("no", "yellow"),
            _why_not_counted(member),
        )
        for member in gate.members
    )
    return Table(HEADINGS, rows, after=tuple(_answer(gate)))


def _why_not_counted(member: MemberView) -> str:
    missing_links = f"no link to {', '.join(sorted(member.cut))}" if member.cut else ""
    return "; ".join(filter(None, (member.why, missing_links)))


def _answer(gate: GateAnswer) -> list[Cell]:
    action = f"{gate.act} {', '.join(gate.nodes)}"
    if gate.verdict.refusals:
        return [Cell(f"no: {action}", "red"), *(Cell(f"→ {line}", "red") for line in gate.verdict.refusals)]
    risks = [Cell(f"→ {risk.value}", "yellow") for risk in gate.verdict.risks]
    if gate.verdict.severe:  # a risk for which the operator must type the cluster's name
        return [Cell(f"only if you accept the risk: {action}", "yellow"), *risks]
    return [Cell(f"yes: {action}", "green"), *risks]


def verdict_document(gate: GateAnswer) -> dict[str, Any]:
    members = [
        {
            "name": member.name,
            "voter": member.voter,
            "counts": member.counts_for_quorum,
            "why": member.why,
            "why_code": code_of(member.why),
            "no_link_to": sorted(member.cut),
        }
        for member in gate.members
    ]
    return {
        "act": str(gate.act),
        "nodes": list(gate.nodes),
        "answer": gate.word,
        "refusals": list(gate.verdict.refusals),
        "refusal_codes": [line.code for line in gate.verdict.refusals],
        "risks": [risk.value for risk in gate.verdict.risks],
        "risk_codes": [risk.value.code for risk in gate.verdict.risks],
        "members": members,
    }
