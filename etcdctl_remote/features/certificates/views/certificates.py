"""`certs`: its text and its document.

A `Row` of the report is one certificate at one *place* (see `_LEGEND`), and `Row.leaf` is that certificate, even a CA's.
The tables merge the places at which a certificate is in the same state.
"""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from datetime import timedelta

from ....console.terminal.style import Paint
from ....console.terminal.tables import Cell, Table
from ....desired.inventory.durations import duration
from ....observed.certificates.report_model import (
    APPLICATION,
    CLIENT_CA,
    CLIENT_INTERMEDIATE,
    LAPTOP,
    MILD,
    PEER_CA,
    PEER_INTERMEDIATE,
    SEVERITY,
    CertReport,
    Row,
    Validity,
)
from ....values.fix import Fix, by_hand, run
from ....values.groups import grouped

FINGERPRINT_DIGITS = 8  # in the table; the document has all of them
_NO_NODE = "-"  # the `Row.node` of a CA in the certificate store
_SHOWN_CA_ROLES = {
    CLIENT_CA: "client",
    PEER_CA: "peer",
    CLIENT_INTERMEDIATE: "client intermediate",
    PEER_INTERMEDIATE: "peer intermediate",
}
_VERDICT_WORDS: Mapping[str, str] = {Validity.OPEN_KEY: "exposed key"}
"""Verdicts that the table words differently. JSON has the verdict itself."""
_LEAF_HEADINGS = ("NODE", "ROLE", "WHERE", "EXPIRES", ">DAYS", "SHA256", "VERDICT")
_AUTHORITY_HEADINGS = ("CA", "FOR", "WHERE", "EXPIRES", ">DAYS", "SHA256", "VERDICT")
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
            if not report.from_store:
                why = "has no certificate that can be read"
            return Table(headings=(), rows=(), before=(Cell(f"{report.cluster} {why}"),)).text(paint, width)
        authorities = tuple(row for row in report.rows if row.authority)
        leaves = tuple(row for row in report.rows if not row.authority)
        all_nodes = frozenset(row.node for row in leaves if row.role != APPLICATION)
        authority_table = Table(
            _AUTHORITY_HEADINGS, _authority_rows(authorities, all_nodes), before=notes, optional=_OPTIONAL
        )
        legend = [Cell(_LEGEND, "dim")] if width else []
        after = (*legend, *_fixes(report.rows), *self._closing_lines())
        leaf_table = Table(_LEAF_HEADINGS, _leaf_rows(leaves), after=after, optional=_OPTIONAL)
        return f"{authority_table.text(paint, width)}\n\n{leaf_table.text(paint, width)}"

    def _closing_lines(self) -> Iterable[Cell]:
        if self.limit is not None:
            yield from _failure_lines(self.report, self.limit)
        if first := self.report.first_to_expire:
            yield Cell(_first_to_expire(first), _style(first.verdict))


def _authority_rows(rows: tuple[Row, ...], all_nodes: frozenset[str]) -> tuple[tuple[Cell | str, ...], ...]:
    """Build the table's rows for the CAs. The places where a CA has the same verdict and faults share one row."""
    lines = []
    for group in _group_rows(rows, _state_key):
        first = group[0]
        nodes = list(dict.fromkeys(row.node for row in group if row.place != LAPTOP))
        where = [LAPTOP] if any(row.place == LAPTOP for row in group) else []
        if len(nodes) > 1 and all_nodes <= {*nodes}:
            where.append("all nodes")
        elif nodes:
            where.append(" ".join(nodes))
        signs_new_certificates = any(row.signs for row in group)
        roles = dict.fromkeys(_SHOWN_CA_ROLES[row.role] for row in group)
        subject = first.leaf.subject if first.leaf else "-"
        ok_text = "ok, active CA" if signs_new_certificates else "ok"
        lines.append((subject, " ".join(roles), ", ".join(where), *_cells(first, ok_text)))
    return tuple(lines)


def _leaf_rows(rows: tuple[Row, ...]) -> tuple[tuple[Cell | str, ...], ...]:
    lines: list[tuple[Cell | str, ...]] = []
    for places in _group_rows(rows, _certificate_key):
        groups = _group_rows(places, _state_key)
        for group in groups:
            # "wire:2379" is shortened to "wire" if all places of the certificate share one row.
            where = [row.place if len(groups) > 1 else row.place.partition(":")[0] for row in group]
            first = group[0]
            lines.append((first.node, first.role, " ".join(where), *_cells(first, _ok_text(first))))
    return tuple(lines)


def _certificate_key(row: Row) -> tuple[str, str, str]:
    """Identify a certificate by node and role; an application's also by its fingerprint."""
    return row.node, row.role, _fingerprint(row) if row.role == APPLICATION else ""


def _state_key(row: Row) -> tuple[str, Validity, str]:
    """Group the places of a certificate: those with the same fingerprint, verdict and faults share one table row."""
    return _fingerprint(row), row.verdict, _describe_faults(row)


def _ok_text(row: Row) -> str:
    """Name the CA of an application's certificate: nothing else in the table shows which one it is."""
    return f"ok, issued by {row.leaf.issuer}" if row.role == APPLICATION and row.leaf else "ok"


def _group_rows(rows: Iterable[Row], key: Callable[[Row], object]) -> list[list[Row]]:
    return list(grouped((key(row), row) for row in rows).values())


def _cells(row: Row, ok_text: str) -> tuple[Cell | str, ...]:
    style = _style(row.verdict)
    verdict = _describe_faults(row) if row.faults else ok_text
    if row.leaf is None:
        return ("-", "-", "-", Cell(verdict, style))
    return (
        f"{row.leaf.not_after:%Y-%m-%d}",
        Cell(str(row.days), style),
        _fingerprint(row)[:FINGERPRINT_DIGITS],
        Cell(verdict, style),
    )


def _style(verdict: Validity) -> str:
    if verdict is Validity.OK:
        return "green"
    return "yellow" if verdict in MILD else "red"


def _fingerprint(row: Row) -> str:
    return row.leaf.fingerprint if row.leaf else ""


def _describe_faults(row: Row) -> str:
    """List all faults at one place. The most serious comes first, with its details."""
    if not row.faults:
        return ""
    first, *others = (_VERDICT_WORDS.get(fault.code, fault.code) for fault in row.faults)
    return "; ".join([f"{first}: {row.faults[0].problem}", *others])


def _fixes(rows: Iterable[Row]) -> Iterable[Cell]:
    """List each fix once, with the certificates it concerns; the most serious first."""
    faults = [(fault, row) for row in rows for fault in row.faults if fault.fix]
    worst_first = sorted(faults, key=lambda pair: -SEVERITY[pair[0].code])
    for fix, fixed_rows in grouped((fault.fix, row) for fault, row in worst_first).items():
        yield Cell(f"→ {_names(fixed_rows)}: {fix}", "yellow")


def _names(rows: Iterable[Row]) -> str:
    """Name certificates briefly: `n1 (server, peer), n2 (client CA)`."""
    by_node = grouped((LAPTOP if row.node == _NO_NODE else row.node, row.role) for row in rows)
    return ", ".join(f"{node} ({', '.join(dict.fromkeys(roles))})" for node, roles in by_node.items())


def _failure_lines(report: CertReport, limit: timedelta) -> Iterable[Cell]:
    """List what fails `--fail-within`: first the faulty certificates, then those that only expire too soon, with a fix."""
    faulty: list[Row] = []
    expiring_by_fix: dict[Fix, list[Row]] = {}
    for row in report.failing(limit):
        if row.verdict in MILD:  # no fault by itself, so the row fails only by its expiry date
            expiring_by_fix.setdefault(_advise_renewal(report, row, limit), []).append(row)
        else:
            faulty.append(row)
    if faulty:
        yield Cell(f"fails: {_names(faulty)}", "red")
    for fix, rows in expiring_by_fix.items():
        yield Cell(f"fails: {_names(rows)}: expires within {duration(limit)}: {fix}", "red")


def _advise_renewal(report: CertReport, row: Row, limit: timedelta) -> Fix:
    """Name the command that issues a certificate valid beyond the limit, or say that none can."""
    if row.renew_by or not report.from_store:
        return row.renew_by or by_hand("renew it with the tool that issued it")
    key = "ca_days" if row.authority else "leaf_days"
    days = report.ca_days if row.authority else report.leaf_days
    if days and limit >= timedelta(days=days):
        return by_hand(
            f"a new one would too, because `pki.{key}` is {days}; lower --fail-within, or raise that setting"
        )
    return run("rotate-certs", ca=True) if row.authority else run("rotate-certs", within=duration(limit))


def _first_to_expire(row: Row) -> str:
    if row.leaf is None or row.days is None:
        return ""
    whose = "" if row.node == _NO_NODE else f" of {row.node}"
    certificate = (
        f"the {row.role} {row.leaf.subject}" if row.authority else f"the {row.role} certificate{whose}"
    )
    if row.days < 0:
        return f"{certificate} expired on {row.leaf.not_after:%Y-%m-%d}"
    return f"first to expire: {certificate}, on {row.leaf.not_after:%Y-%m-%d}, in {row.days} days"


def document(report: CertReport, limit: timedelta | None = None) -> dict[str, object]:
    """Return the JSON shape of `certs`: every certificate at every place; null means not seen."""
    first = report.first_to_expire
    return {
        "cluster": report.cluster,
        "taken": report.taken.isoformat(timespec="seconds"),
        "verdict": str(report.verdict),
        "authorities": [_row_document(row, limit) for row in report.rows if row.authority],
        "certificates": [_row_document(row, limit) for row in report.rows if not row.authority],
        "first_to_expire": _row_document(first, limit) if first else None,
        "notes": list(report.notes),
        "unreachable": dict(report.unreachable),
    }


def _row_document(row: Row, limit: timedelta | None) -> Mapping[str, object]:
    leaf = row.leaf
    file = row.file
    failing = None if limit is None else row.failing(limit)
    return {
        "node": None if row.node == _NO_NODE else row.node,
        "role": row.role,
        "place": row.place,
        "verdict": str(row.verdict),
        "faults": [
            {"verdict": str(fault.code), "seen": fault.problem, "do": str(fault.fix)} for fault in row.faults
        ],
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
