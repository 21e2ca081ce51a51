"""`maintain`: its text, which is empty if no person is needed, and its document."""

from collections.abc import Iterator
from dataclasses import replace

from ....console.terminal.commands import Commands
from ....console.terminal.tables import Cell, Table
from ....values.quantities import pluralize
from ...status.views.findings import Blocks, blocks_of, findings_document
from ..maintain import Report


def report_text(report: Report, commands: Commands) -> Table:
    lines = [Cell(f"{report.cluster}: {line}") for line in _planned_work(report)] if report.dry_run else []
    blocks = None
    if report.findings:
        lines.append(Cell(f"{report.cluster} needs attention", "red"))
        blocks = replace(_blocks(report), commands=commands)
    return Table(headings=(), rows=(), before=tuple(lines), followed_by=blocks)


def _planned_work(report: Report) -> Iterator[str]:
    if report.backup_due:
        yield "a backup would be taken, and old ones pruned after it"
    if report.deleted:
        yield f"{pluralize(len(report.deleted), 'backup')} would be deleted; `backup.prune -n` lists them"
    if report.renewal:
        yield "certificates would be renewed; `rotate-certs -n` shows the plan"
    if not (report.backup_due or report.deleted or report.renewal):
        yield "nothing would be done"


def _blocks(report: Report) -> Blocks:
    return blocks_of(dict.fromkeys(report.findings))


def report_document(report: Report) -> dict[str, object]:
    return {
        "cluster": report.cluster,
        "well": not report.findings,
        "dry_run": report.dry_run,
        "backup_due": report.backup_due,
        "backup": report.backup or None,
        "deleted": list(dict.fromkeys(report.deleted)),
        "renewed": bool(report.renewal),
        "renewal_waits": report.renewal_waits,
        "findings": findings_document(_blocks(report)),
    }
