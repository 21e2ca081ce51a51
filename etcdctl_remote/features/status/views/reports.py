"""`status` and `check`: their text and their documents."""

from collections import Counter
from collections.abc import Iterable
from dataclasses import replace
from typing import TYPE_CHECKING

from ....console.run.copies import copies_document, copies_table
from ....console.terminal.commands import Commands
from ....console.terminal.output import Renderable
from ....console.terminal.tables import GAP, Cell, Table
from ....observed.data.quota import NEARLY_FULL_SHARE
from ....observed.health import StatusRow
from ....observed.host.findings import CheckResult, Grade, worst_last
from ....values.groups import grouped
from ....values.quantities import join_words, pluralize, size
from ...backups.views.known import NO_BACKUP_FIELDS, backup_fields, describe_newest
from ..report import Status
from .findings import blocks_of, findings_document
from .health import error_fields

if TYPE_CHECKING:
    from ....observed.host.change_record import Record
    from ..protection import Protection

HEADINGS = (
    "NODE",
    "MEMBER ID",
    "ROLE",
    "VERSION",
    ">DB SIZE",
    ">IN USE",
    ">TERM",
    ">INDEX",
    ">LAG",
    "ALARMS",
    ">CERT DAYS",
    "ERROR",
)

_ROLE_STYLES = {"leader": "green", "unstarted": "yellow", "not a member": "yellow", "unknown": "yellow"}
STATE_COLOURS = {"healthy": "green", "degraded": "yellow", "down": "red", "unknown": "yellow"}
MAX_HOST_HEADINGS_WIDTH = 60  # in the grid of checks
_NO_QUORUM = -1  # the value of `Status.tolerates` if there is no quorum
_MARKS = {Grade.PASS: "✓", Grade.WARN: "warn", Grade.FAIL: "FAIL"}
_GRADE_STYLES = {Grade.PASS: "green", Grade.WARN: "yellow", Grade.FAIL: "red"}


def status_table(status: Status, *, terminal: bool = False, commands: Commands | None = None) -> Table:
    """Show one row for each member, then how many more may fail, then what to do. A terminal also gets the endpoints."""
    urls = [row.endpoint for row in status.members if row.endpoint and row.role != "learner"]
    endpoints = [Cell(f"endpoints: {','.join(urls)}")] if urls and terminal else []
    last_change = [Cell(f"last change: by {status.last_change.by}")] if status.last_change else []
    from_logs = (Cell(f"warning: {each.node}: {each.text}", "yellow") for each in status.log_warnings)
    blocks = replace(blocks_of(status.findings), commands=commands or Commands())
    # Below the table, each only if there is any: the failed connections, the copies of the data, the findings.
    below: Renderable | None = blocks if blocks.blocks else None
    if status.copies:
        below = replace(copies_table(status.copies), followed_by=below)
    return Table(
        HEADINGS,
        _without_unknown_columns([_status_row(status, row) for row in status.members]),
        before=(Cell(_state_line(status), STATE_COLOURS[status.state]), Cell(_headline(status), "bold")),
        after=(*endpoints, *last_change, *_protection_lines(status), *from_logs, _tolerance(status)),
        followed_by=_links_table(status, below) if status.links else below,
        optional=(">INDEX", ">TERM", "MEMBER ID", ">IN USE", ">CERT DAYS", ">LAG"),
    )


def _protection_lines(status: Status) -> list[Cell]:
    """Give the newest backup's age, and the warnings. Above a fault's repair, only lost keys are worth the room."""
    protection = status.protection
    if protection is None:
        return []
    is_late = any(warning.code == "backup-late" for warning in protection.warnings)
    shown = (line for line in protection.warnings if status.state == "healthy" or line.code == "fewer-keys")
    warnings = (Cell(f"warning: {warning}", "yellow") for warning in shown)
    return [Cell(describe_newest(protection.backups, protection.at), "yellow" if is_late else ""), *warnings]


def _protection_fields(protection: Protection | None) -> dict[str, object]:
    warnings = protection.warnings if protection else ()
    return {
        **(backup_fields(protection.backups, protection.at) if protection else NO_BACKUP_FIELDS),
        "warnings": [warning.sentence for warning in warnings],
        "warning_codes": [warning.code for warning in warnings],
    }


def _without_unknown_columns(rows: list[tuple[Cell | str, ...]]) -> tuple[tuple[Cell | str, ...], ...]:
    """Empty the columns in which no member has a value, so that the table leaves them out."""
    has_value = [any(cell not in ("-", Cell("-")) for cell in column) for column in zip(*rows, strict=True)]
    return tuple(tuple(cell if has_value[index] else "" for index, cell in enumerate(row)) for row in rows)


def _links_table(status: Status, below: Renderable | None) -> Table:
    """Show how far a new connection gets from each member to each other one."""
    names = dict.fromkeys(row.name for row in status.members)
    sources = [name for name in names if any(name == source for source, _ in status.links)]
    targets = [name for name in names if any(name == target for _, target in status.links)]

    def cell(source: str, target: str) -> Cell:
        outcome = status.links.get((source, target), "·")
        return Cell(outcome, {"ok": "green", "·": "", "not tried": "yellow"}.get(outcome, "red"))

    rows = tuple((Cell(source), *(cell(source, target) for target in targets)) for source in sources)
    return Table(("FROM", *(f"TO {target}" for target in targets)), rows, followed_by=below)


def _state_line(status: Status) -> str:
    if status.split:
        return f"{status.cluster} is split: its members no longer form one cluster"
    if status.state == "unknown":
        return f"{status.cluster} cannot be checked: it may be healthy or down"
    if status.tolerates == _NO_QUORUM:
        why = "the members cannot connect to each other" if status.links else _describe_not_starting(status)
        return f"{status.cluster} is down{f': {why}' if why else ''}"
    if status.revision_fell:
        return f"{status.cluster} is {status.state}: its revision has fallen, so data is missing"
    if status.writes_fail:
        return f"{status.cluster} is down: it answers reads, but takes no writes"
    if status.alarms:
        return f"{status.cluster} is {status.state}: writes are refused"
    if status.unhealthy and set(status.unhealthy) == set(status.not_starting):
        return f"{status.cluster} is {status.state}: {_describe_not_starting(status)}"
    see_below = f": see {', '.join(status.unhealthy)} below" if status.unhealthy else ""
    return f"{status.cluster} is {status.state}{see_below}"


def _describe_not_starting(status: Status) -> str:
    names = status.not_starting
    return f"{join_words(names)} {'does' if len(names) == 1 else 'do'} not start" if names else ""


def _headline(status: Status) -> str:
    no_leader = "no leader" if status.tolerates == _NO_QUORUM else "no leader seen"
    parts = [
        status.cluster,
        f"cluster id {status.cluster_id:x}" if status.cluster_id is not None else "no cluster id seen",
        f"etcd {status.version}" if status.version else "no version seen",
        f"leader {status.leader}" if status.leader else no_leader,
    ]
    return ", ".join(parts)


def _status_row(status: Status, row: StatusRow) -> tuple[Cell | str, ...]:
    no_alarms = "none" if row.version else "-"  # only a member that answered has a version
    is_silent = row.unresponsive or row.role == "unreachable"
    return (
        row.node or "-",
        _hex_id(row.id) or "-",
        Cell(row.role, "red" if is_silent else _ROLE_STYLES.get(row.role, "")),
        row.version or "-",
        "-" if row.db_size is None else size(row.db_size),
        "-" if row.db_in_use is None else size(row.db_in_use),
        _number(row.raft_term),
        _number(row.raft_index),
        _number(row.applied_lag),
        Cell(" ".join(row.alarms), "red") if row.alarms else no_alarms,
        days_cell(row.cert_days, expiring=status.has_expiring_certificate(row)),
        Cell(row.error, "red"),
    )


def days_cell(days: int | None, *, expiring: bool) -> Cell:
    if days is None:
        return Cell("-")
    return Cell(str(days), "red" if expiring or days < 0 else "")


def quota_cell(used: float | None) -> Cell:
    if used is None:
        return Cell("-")
    return Cell(f"{used:.0%}", "red" if used >= NEARLY_FULL_SHARE else "")


def _tolerance(status: Status) -> Cell:
    if status.split:
        return Cell("a write to one side does not reach the others", "red")
    tolerates = status.tolerates  # how many more voters may fail; None if unknown
    if tolerates is None:
        unseen = [row.node for row in status.members if row.role == "unreachable" and row.node]
        why = f"{', '.join(unseen)} cannot be reached" if unseen else "the members run, but cannot be asked"
        if not unseen and any(row.denied for row in status.members):
            why = "etcd's auth denies the request"
        return Cell(f"cannot tell whether there is a quorum: {why}", "yellow")
    if tolerates < 0:
        text = "there is no quorum: the cluster accepts no writes until a majority of the members is healthy"
        return Cell(text, "red")
    if status.alarms:
        alarms = " and ".join(status.alarms)
        return Cell(f"the cluster accepts no writes while the alarm {alarms} is active", "red")
    if status.writes_fail:
        return Cell("the cluster has a quorum, but writes time out", "red")
    if needed := [item.nodes[0] for item in status.findings if item.code == "last-endpoint"]:
        return Cell(
            f"no spare endpoint: the loss of {join_words(needed)} cuts off the old port's clients", "yellow"
        )
    if tolerates == 0:
        only_links_fail = status.links and all(row.version for row in status.members)
        outcome = "can stop" if only_links_fail else "stops"  # it depends on which member fails
        return Cell(f"no spare member: one more failure {outcome} the cluster", "yellow")
    return Cell(f"tolerates the loss of {pluralize(tolerates, 'more member')}", "green")


def _number(value: int | None) -> str:
    return "-" if value is None else str(value)


def _hex_id(value: int | None) -> str | None:
    return None if value is None else f"{value:x}"


def status_document(status: Status) -> dict[str, object]:
    """Return the JSON shape of `status`; ids are hex strings, null means not seen."""
    copies = {"copies": copies_document(status.copies)} if status.copies else {}
    links = [
        {"from": source, "to": target, "result": str(result)}
        for (source, target), result in status.links.items()
    ]
    return {
        "cluster": status.cluster,
        "state": status.state,
        "cluster_id": _hex_id(status.cluster_id),
        "version": status.version,
        "leader": status.leader,
        "tolerates": status.tolerates,
        "members": [
            {**vars(row), "id": _hex_id(row.id), "alarms": list(row.alarms), **error_fields(row.error)}
            for row in status.members
        ],
        "advice": list(status.advice),
        "advice_codes": [line.code for line in status.advice],
        "findings": findings_document(blocks_of(status.findings)),
        "last_change": status.last_change and _last_change(status.last_change),
        **_protection_fields(status.protection),
        **copies,
        **({"log_warnings": list(map(vars, status.log_warnings))} if status.log_warnings else {}),
        **({"connections": links} if links else {}),
    }


def _last_change(record: Record) -> dict[str, object]:
    return {**vars(record.by), "store": record.store and record.store.number}


def findings_table(findings: Iterable[CheckResult]) -> Table:
    """Show every check, the failures last, right above the summary."""
    by_grade = worst_last(findings)
    rows = tuple((f.node, f.check, Cell(str(f.result), _GRADE_STYLES[f.result]), f.message) for f in by_grade)
    lines = (Cell(line) for finding in by_grade for line in finding.lines)
    return Table(("NODE", "CHECK", "RESULT", "MESSAGE"), rows, after=(*lines, _summary(by_grade)))


def findings_grid(findings: Iterable[CheckResult]) -> Table:
    """Show one row for each check and one column for each host, then each different finding once."""
    as_checked = tuple(findings)
    by_grade = worst_last(as_checked)
    nodes = list(dict.fromkeys(finding.node for finding in as_checked))
    worst_marks = {  # the worst finding comes last, and so overwrites the others
        (finding.check, finding.node): Cell(_MARKS[finding.result], _GRADE_STYLES[finding.result])
        for finding in by_grade
    }
    rows = []
    for check in dict.fromkeys(finding.check for finding in as_checked):
        marks = [worst_marks.get((check, node), "") for node in nodes]
        rows.append((check, *marks))
    details = _details(by_grade)
    headings, legend = _host_headings(nodes)
    return Table(("CHECK", *headings), tuple(rows), legend, after=(Cell(""), *details, _summary(by_grade)))


def _details(by_grade: Iterable[CheckResult]) -> list[Cell]:
    """Show each different warning or failure once, with the hosts that have it."""
    faults = (finding for finding in by_grade if finding.result is not Grade.PASS)
    by_words = grouped(((each.result, each.check, each.message, each.lines), each.node) for each in faults)
    details = []
    for (result, check, message, lines), hosts in by_words.items():
        details.append(Cell(f"{result}: {check} on {' '.join(hosts)}: {message}", _GRADE_STYLES[result]))
        details.extend(map(Cell, lines))
    return details


def _host_headings(nodes: list[str]) -> tuple[list[str], tuple[Cell, ...]]:
    """Return the hosts' names; or, if these are too long to stand side by side, numbers and their legend."""
    if len(GAP.join(nodes)) <= MAX_HOST_HEADINGS_WIDTH:
        return nodes, ()
    numbered = {f"#{number}": node for number, node in enumerate(nodes, 1)}
    return list(numbered), tuple(Cell(f"{number} is {node}") for number, node in numbered.items())


def _summary(findings: tuple[CheckResult, ...]) -> Cell:
    count = Counter(finding.result for finding in findings)
    failing = list(dict.fromkeys(f.node for f in findings if f.result is Grade.FAIL))
    where = f" on {' '.join(failing)}" if failing else ""
    text = f"{count[Grade.PASS]} passed, {count[Grade.WARN]} warned, {count[Grade.FAIL]} failed{where}"
    worst = next((grade for grade in (Grade.FAIL, Grade.WARN) if count[grade]), Grade.PASS)
    return Cell(text, _GRADE_STYLES[worst])
