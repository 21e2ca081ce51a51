"""`backup.schedule --show`: the scheduled backups on each node, as a table and as a document."""

from collections.abc import Iterator
from datetime import datetime

from ....console.terminal.tables import Cell, Table
from ....values.quantities import age, size
from ..schedule import LATE_AFTER_INTERVALS, ScheduleReport, describe
from ..stored.on_nodes import OnNode

MAX_NAMED_MANIFESTS = 3
"""How many invalid manifests are named for each node. The folder's owner could put any number there."""


def schedule_table(report: ScheduleReport) -> Table:
    """Show one row for each node, and whether the newest backup is recent enough."""
    rows = tuple(_row(node) for node in report.reports.values())
    before: tuple[Cell, ...] = ()
    if report.schedule:
        before = (Cell(f"scheduled backups of {report.cluster}: {describe(report.schedule)}", "bold"),)
    unchecked = tuple(
        Cell(f"could not check {name}: {why}", "yellow") for name, why in report.unreachable.items()
    )
    headings = ("NODE", ">BACKUPS", ">SIZE", "NEWEST", "NEXT", "LAST RUN")
    after = (*unchecked, *_ignored_manifests(report), *_outdated_scripts(report), _verdict(report))
    return Table(headings, rows, before, after, optional=("NEWEST", ">SIZE"))


def _ignored_manifests(report: ScheduleReport) -> Iterator[Cell]:
    """Name the newest ignored manifests on each node. Each text begins with a file name, which sorts by date."""
    for node in report.reports.values():
        for manifest in sorted(node.skipped_manifests)[-MAX_NAMED_MANIFESTS:]:
            yield Cell(f"{node.node}: ignored: {manifest}", "yellow")


def _outdated_scripts(report: ScheduleReport) -> Iterator[Cell]:
    if outdated := [node.node for node in report.reports.values() if not node.script_is_current]:
        yield Cell(
            f"{', '.join(outdated)}: the backup script is not from this version of etcdctl-remote, so some backups may be "
            "skipped; run `backup.schedule` to update it",
            "yellow",
        )


def _row(node: OnNode) -> tuple[Cell | str, ...]:
    if node.schedule is None:
        return node.node, "", "", "", Cell("none", "yellow"), "no schedule; run `backup.schedule`"
    invalid = f" and {node.invalid} with an invalid manifest" if node.invalid else ""
    last_run = f"{_timestamp(node.last_line_at)} {node.last_line}" if node.last_line else ""
    return (
        node.node,
        f"{len(node.backups)}{invalid}",
        size(sum(backup.size for backup in node.backups)),
        _timestamp(node.backups[-1].taken_at) if node.backups else "-",
        _timestamp(node.next_run_at) if node.timer_is_on else Cell("its timer is off", "red"),
        Cell(f"FAILED ({node.result}): {last_run}", "red") if node.failed else last_run,
    )


def _verdict(report: ScheduleReport) -> Cell:
    if report.schedule is None:
        return Cell("no node has a backup schedule; run `backup.schedule`", "red")
    if report.newest is None:
        return Cell("no reachable node has a backup", "red")
    text = f"the newest backup is {age(report.at - report.newest)} old"
    if report.late:
        return Cell(
            f"{text}, more than {LATE_AFTER_INTERVALS} intervals; to see why, run `journalctl -u etcd-backup` on the nodes",
            "red",
        )
    return Cell(text, "green")


def _timestamp(at: datetime | None) -> str:
    return f"{at:%Y-%m-%dT%H:%M:%SZ}" if at else "-"


def schedule_document(report: ScheduleReport) -> dict[str, object]:
    """Return the JSON shape of `backup.schedule --show`. Sizes are bytes."""
    schedule = report.schedule
    return {
        "cluster": report.cluster,
        "schedule": schedule
        and {
            "every_seconds": int(schedule.every.total_seconds()),
            "keep": schedule.keep,
            "days": schedule.days,
            "max_size": schedule.max_size,
            "nodes": list(schedule.nodes),
        },
        "newest": report.newest and report.newest.isoformat(),
        "late": report.late,
        "nodes": [_node_document(node) for node in report.reports.values()],
        "unreachable": dict(report.unreachable),
        "cron": report.cron,
    }


def _node_document(node: OnNode) -> dict[str, object]:
    return {
        "node": node.node,
        "scheduled": node.schedule is not None and node.timer_is_on,
        "current": node.script_is_current,
        "next": node.next_run_at and node.next_run_at.isoformat(),
        "last": {
            "result": node.result,
            "said": node.last_line,
            "at": node.last_line_at and node.last_line_at.isoformat(),
        },
        "backups": [
            {
                "name": backup.name,
                "taken_at": backup.taken_at.isoformat(),
                "size": backup.size,
                "sha256": backup.sha256,
            }
            for backup in node.backups
        ],
        "strange": node.invalid,  # how many manifests are invalid
        "passed_over": list(node.skipped_manifests),
    }
