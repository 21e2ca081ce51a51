"""`certs`: its text and its document."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from datetime import timedelta

from ...desired.inventory.durations import duration
from ...observed.certificates.report_model import (
    APPLICATION,
    CLIENT_CA,
    CLIENT_INTERMEDIATE,
    LAPTOP,
    MILD,
    PEER_CA,
    PEER_INTERMEDIATE,
    CertReport,
    Flaw,
    Row,
    Validity,
    worst_first,
)
from ..terminal.style import Paint
from ..terminal.tables import Cell, Table

SHORT = 8
"""Hex digits of a fingerprint in the table; the document has all of them."""
_CA_ROLES = {
    CLIENT_CA: "client",
    PEER_CA: "peer",
    CLIENT_INTERMEDIATE: "client intermediate",
    PEER_INTERMEDIATE: "peer intermediate",
}
"""The roles as the table of CAs shows them."""
_SHOWN = {Validity.OPEN_KEY: "exposed key"}
"""Verdicts that the table words differently. JSON has the verdict itself."""
_HEAD = ("NODE", "ROLE", "WHERE", "EXPIRES", ">DAYS", "SHA256", "VERDICT")
_AUTHORITIES = ("CA", "FOR", "WHERE", "EXPIRES", ">DAYS", "SHA256", "VERDICT")
_OPTIONAL = ("SHA256", "EXPIRES")
_LEGEND = "laptop: in your certs folder; disk: on the host; wire: served by etcd now"


@dataclass(frozen=True)
class CertificatesView:
    """CAs, then the nodes' certificates, what to do, and what expires first."""

    report: CertReport
    limit: timedelta | None = None
    """What `--fail-within` asked for."""

    def text(self, paint: Paint, width: int | None = None) -> str:
        report = self.report
        notes = tuple(Cell(f"note: {note}", "yellow") for note in report.notes)
        if not report.deployed:
            why = "is not deployed yet, so it has no certificates. Next: `deploy`"
            line = Cell(
                f"{report.cluster} {why if report.from_store else 'has no certificate that can be read'}"
            )
            return Table((), (), before=(line,)).text(paint, width)
        authorities = tuple(row for row in report.rows if row.authority)
        leaves = tuple(row for row in report.rows if not row.authority)
        everywhere = frozenset(row.node for row in leaves if row.role != APPLICATION)
        above = Table(
            _AUTHORITIES, _authority_rows(authorities, everywhere), before=notes, optional=_OPTIONAL
        )
        after = (*([Cell(_LEGEND, "dim")] if width else []), *_fixes(report.rows), *self._closing())
        below = Table(_HEAD, _leaf_rows(leaves), after=after, optional=_OPTIONAL)
        return f"{above.text(paint, width)}\n\n{below.text(paint, width)}"

    def _closing(self) -> Iterable[Cell]:
        if self.limit is not None:
            yield from _failing(self.report, self.limit)
        if first := self.report.first:
            yield Cell(_first_to_expire(first), _style(first.verdict))


def _authority_rows(rows: tuple[Row, ...], everywhere: frozenset[str]) -> tuple[tuple[Cell | str, ...], ...]:
    """Put what is the same at several places into one row."""
    shown = []
    for same in _grouped(rows, lambda row: (_digest(row), row.verdict, _describe_faults(row))):
        first = same[0]
        nodes = list(dict.fromkeys(row.node for row in same if row.place != LAPTOP))
        where = [LAPTOP] if any(row.place == LAPTOP for row in same) else []
        if len(nodes) > 1 and everywhere <= {*nodes}:
            where.append("all nodes")
        elif nodes:
            where.append(" ".join(nodes))
        signs = any(row.signs for row in same)
        roles = dict.fromkeys(_CA_ROLES[row.role] for row in same)
        subject = first.leaf.subject if first.leaf else "-"
        shown.append(
            (subject, " ".join(roles), ", ".join(where), *_facts(first, "ok, active CA" if signs else "ok"))
        )
    return tuple(shown)


def _leaf_rows(rows: tuple[Row, ...]) -> tuple[tuple[Cell | str, ...], ...]:
    shown: list[tuple[Cell | str, ...]] = []
    for places in _grouped(rows, lambda row: (row.node, row.role, row.role == APPLICATION and _digest(row))):
        groups = _grouped(places, lambda row: (_digest(row), row.verdict, _describe_faults(row)))
        for same in groups:
            where = [row.place if len(groups) > 1 else row.place.partition(":")[0] for row in same]
            shown.append((same[0].node, same[0].role, " ".join(where), *_facts(same[0], _ok_text(same[0]))))
    return tuple(shown)


def _ok_text(row: Row) -> str:
    """Name the CA of an application's certificate: nothing else in the table shows which one it is."""
    return f"ok, issued by {row.leaf.issuer}" if row.role == APPLICATION and row.leaf else "ok"


def _grouped(rows: Iterable[Row], key: Callable[[Row], object]) -> list[list[Row]]:
    groups: dict[object, list[Row]] = {}
    for row in rows:
        groups.setdefault(key(row), []).append(row)
    return list(groups.values())


def _facts(row: Row, fine: str) -> tuple[Cell | str, ...]:
    style = _style(row.verdict)
    verdict = _describe_faults(row) if row.faults else fine
    if row.leaf is None:
        return ("-", "-", "-", Cell(verdict, style))
    return (
        f"{row.leaf.not_after:%Y-%m-%d}",
        Cell(str(row.days), style),
        _digest(row)[:SHORT],
        Cell(verdict, style),
    )


def _style(verdict: Validity) -> str:
    if verdict is Validity.OK:
        return "green"
    return "yellow" if verdict in MILD else "red"


def _digest(row: Row) -> str:
    return row.leaf.fingerprint if row.leaf else ""


def _describe_faults(row: Row) -> str:
    """List all faults at one place. The most serious comes first, with its details."""
    if not row.faults:
        return ""
    first, *others = (_SHOWN.get(fault.verdict, str(fault.verdict)) for fault in row.faults)
    return "; ".join([f"{first}: {row.faults[0].seen}", *others])


def _fixes(rows: Iterable[Row]) -> Iterable[Cell]:
    """List each fix once, with the certificates it concerns; the most serious first."""
    faults: list[tuple[Flaw, Row]] = [(fault, row) for row in rows for fault in row.faults if fault.do]
    order = {fault: number for number, fault in enumerate(worst_first(fault for fault, _ in faults))}
    concerned: dict[str, list[Row]] = {}
    for fault, row in sorted(faults, key=lambda pair: order[pair[0]]):
        concerned.setdefault(fault.do, []).append(row)
    for fix, fixed_rows in concerned.items():
        yield Cell(f"→ {_names(fixed_rows)}: {fix}", "yellow")


def _names(rows: Iterable[Row]) -> str:
    """Name certificates shortly: `n1 (server, peer), n2 (client CA)`."""
    roles: dict[str, dict[str, None]] = {}
    for row in rows:
        roles.setdefault(LAPTOP if row.node == "-" else row.node, {})[row.role] = None
    return ", ".join(f"{node} ({', '.join(some)})" for node, some in roles.items())


def _failing(report: CertReport, limit: timedelta) -> Iterable[Cell]:
    """List the certificates that fail with a fault, then those that only expire too soon, with the fix."""
    bad: list[Row] = []
    ending: dict[str, list[Row]] = {}
    for row in report.failing(limit):
        if row.verdict in MILD:
            ending.setdefault(_renewal(report, row, limit), []).append(row)
        else:
            bad.append(row)
    if bad:
        yield Cell(f"fails: {_names(bad)}", "red")
    for renew, some in ending.items():
        yield Cell(f"fails: {_names(some)}: expires within {duration(limit)}: {renew}", "red")


def _renewal(report: CertReport, row: Row, limit: timedelta) -> str:
    """Name the command that issues a certificate valid beyond the limit, or say that none can."""
    if row.renew_by:
        return f"`{row.renew_by}`"
    if not report.from_store:
        return "renew it with the tool that issued it"
    key = "ca_days" if row.authority else "leaf_days"
    days = report.ca_days if row.authority else report.leaf_days
    if days and limit >= timedelta(days=days):
        return (
            f"a new one would too, because `pki.{key}` is {days}; lower --fail-within, or raise that setting"
        )
    return "`rotate-certs --ca`" if row.authority else f"`rotate-certs --within {duration(limit)}`"


def _first_to_expire(row: Row) -> str:
    """Say which certificate expires first, and when. The advice for it is shown above this line."""
    if row.leaf is None or row.days is None:
        return ""
    whose = "" if row.node == "-" else f" of {row.node}"
    what = f"the {row.role} {row.leaf.subject}" if row.authority else f"the {row.role} certificate{whose}"
    if row.days < 0:
        return f"{what} expired on {row.leaf.not_after:%Y-%m-%d}"
    return f"first to expire: {what}, on {row.leaf.not_after:%Y-%m-%d}, in {row.days} days"


def document(report: CertReport, limit: timedelta | None = None) -> dict[str, object]:
    """Return the JSON shape of `certs`: every certificate at every place; null means not seen."""
    first = report.first
    return {
        "cluster": report.cluster,
        "taken": report.taken.isoformat(timespec="seconds"),
        "verdict": str(report.verdict),
        "authorities": [_record(row, limit) for row in report.rows if row.authority],
        "certificates": [_record(row, limit) for row in report.rows if not row.authority],
        "first_to_expire": _record(first, limit) if first else None,
        "notes": list(report.notes),
        "unreachable": dict(report.unreachable),
    }


def _record(row: Row, limit: timedelta | None) -> Mapping[str, object]:
    leaf = row.leaf
    file = row.file
    failing = None if limit is None else row.failing(limit)
    return {
        "node": None if row.node == "-" else row.node,
        "role": row.role,
        "place": row.place,
        "verdict": str(row.verdict),
        "faults": [{"verdict": str(f.verdict), "seen": f.seen, "do": f.do} for f in row.faults],
        "failing": failing,
        "days_left": row.days,
        "signs": row.signs if row.authority else None,
        "mode": f"{file.mode:04o}" if file else None,
        "owner": f"{file.owner}:{file.group}" if file else None,
        "subject": leaf and leaf.subject,
        "issuer": leaf and leaf.issuer,
        "names": leaf and sorted(leaf.names),
        "usages": leaf and list(leaf.usages),
        "serial": leaf and leaf.serial,
        "fingerprint": leaf and leaf.fingerprint,
        "key_type": leaf and leaf.key_type,
        "not_before": leaf and leaf.not_before.isoformat(),
        "not_after": leaf and leaf.not_after.isoformat(),
    }
