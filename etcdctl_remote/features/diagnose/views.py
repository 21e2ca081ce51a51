"""`diagnose`: the timeline, then each cause with its numbers and what helps."""

from collections.abc import Iterator
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta

from ...console.terminal.clean import one_line
from ...console.terminal.style import Paint
from ...console.terminal.tables import Cell, Table
from ...values.quantities import age, seconds
from .diagnose import SAMPLE_SECONDS, Findings
from .rules import RULES

MAX_SHOWN_EVENTS = 15
DAY_SECONDS = 86400


@dataclass(frozen=True)
class DiagnosisView:
    """The findings as text. The causes come last, where they cannot scroll away."""

    findings: Findings

    def text(self, paint: Paint, width: int | None = None) -> str:
        evidence = self.findings.evidence
        moments = self.findings.timeline
        span = evidence.now - evidence.since  # the examined period; all times are in seconds
        time_format = "%H:%M:%S" if span < DAY_SECONDS else "%m-%d %H:%M:%S"
        rows = tuple(
            (f"{_time(moment.at):{time_format}}", moment.node, moment.what)
            for moment in moments[-MAX_SHOWN_EVENTS:]
        )
        title = f"{evidence.cluster.name}, the last {_span(span)}"
        if len(moments) > MAX_SHOWN_EVENTS:
            title += f" ({len(moments) - MAX_SHOWN_EVENTS} earlier events are only in the JSON output)"
        title += "" if moments else ": no election, restart or slow period was seen"
        table = Table(("UTC", "NODE", "EVENT"), rows, before=(Cell(title, "bold"),)).text(paint, width)
        gaps = "\n".join(paint(f"not seen: {one_line(gap)}", "dim") for gap in self.findings.gaps)
        return "\n\n".join(filter(None, (table, gaps, *self._causes(paint))))

    def _causes(self, paint: Paint) -> Iterator[str]:
        evidence = self.findings.evidence
        for cause in self.findings.causes:
            finding = cause.finding
            when = "now" if cause.ended_at is None else f"until {_span(evidence.now - cause.ended_at)} ago"
            head = paint(
                f"{finding.node}: {cause.title}, {when}", "red" if cause.ended_at is None else "yellow"
            )
            yield f"{head}\n  {one_line(finding.description)}\n  → {one_line(str(finding.fix))}"
        if not self.findings.causes:
            nodes = ", ".join(member.node for member in evidence.members)
            yield (
                f"{paint('no cause found', 'bold')} in the logs of {nodes}, or in {SAMPLE_SECONDS} s of their "
                "metrics and hosts\n"
                f"  looked for: {'; '.join(rule.title for rule in RULES)}\n"
                "  → most causes show only while they last: run it again then"
            )


def _span(length: float) -> str:
    return seconds(max(0.0, length)) if length < 120 else age(timedelta(seconds=round(length)))


def _time(at: float) -> datetime:
    return datetime.fromtimestamp(at, UTC)


def document(findings: Findings) -> dict[str, object]:
    """Return the JSON shape of `diagnose`. `until` is null for a cause that lasts."""
    return {
        "findings": [
            {
                "code": cause.finding.code,
                "node": cause.finding.node,
                "cause": cause.title,
                "evidence": cause.finding.description,
                "help": str(cause.finding.fix),
                "until": cause.ended_at and _time(cause.ended_at).isoformat(timespec="seconds"),
            }
            for cause in findings.causes
        ],
        "timeline": [
            {"at": _time(moment.at).isoformat(timespec="seconds"), "node": moment.node, "event": moment.what}
            for moment in findings.timeline
        ],
        "down": list(findings.down),
        "not_seen": list(findings.gaps),
    }
