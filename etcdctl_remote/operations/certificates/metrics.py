"""The certificates' dates as a Prometheus textfile."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

from ...observed.certificates.verdicts import MILD, Report, Row
from .. import prometheus
from ..prometheus import Sample

_HELP = {
    "certificate_not_after_timestamp_seconds": "When a certificate ends, as it was seen at one place.",
    "certificate_ok": "1 if nothing but its age is wrong with a certificate at this place, else 0.",
    "ca_not_after_timestamp_seconds": "When a CA ends, as it was seen at one place.",
    "ca_ok": "1 if nothing but its age is wrong with what is trusted at this place, else 0.",
    "certs_last_run_timestamp_seconds": "When the certificates were last looked at.",
    "certs_unreachable_hosts": "Hosts that could not be looked at in that run.",
}


def write(path: Path, report: Report) -> None:
    """Replace the file."""
    prometheus.write(path, exposition(report))


def exposition(report: Report) -> str:
    """Render all of it."""
    return prometheus.rendered(_HELP, report.cluster, _samples(report))


def _samples(report: Report) -> Iterator[Sample]:
    for row in report.rows:
        if row.gone:
            continue
        kind = "ca" if row.authority else "certificate"
        if row.leaf:
            named = {**_where(row), "subject": row.leaf.subject, "serial": row.leaf.serial}
            yield f"{kind}_not_after_timestamp_seconds", named, row.leaf.not_after.timestamp()
        yield f"{kind}_ok", _where(row), float(row.verdict in MILD)
    yield "certs_last_run_timestamp_seconds", {}, report.taken.timestamp()
    yield "certs_unreachable_hosts", {}, len(report.unreachable)


def _where(row: Row) -> dict[str, str]:
    return {"node": "" if row.node == "-" else row.node, "role": row.role, "place": row.place}
