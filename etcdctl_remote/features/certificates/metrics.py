"""Write the report of `certs` as a Prometheus textfile. Each row is one certificate at one *place*, such as a disk."""

from collections.abc import Iterator
from pathlib import Path

from ...engine.session import prometheus
from ...engine.session.prometheus import Sample
from ...observed.certificates.report_model import MILD, CertReport, Row, Validity

_HELP = {
    "certificate_not_after_timestamp_seconds": "When the certificate seen at this place expires.",
    "certificate_ok": "1 if the certificate at this place has no problem other than a coming expiry, else 0.",
    "ca_not_after_timestamp_seconds": "When the CA seen at this place expires.",
    "ca_ok": "1 if the CAs trusted at this place have no problem other than a coming expiry, else 0.",
    "certs_last_run_timestamp_seconds": "When the certificates were last checked.",
    "certs_unreachable_hosts": "Hosts that could not be checked in that run.",
}


def write(path: Path, report: CertReport) -> None:
    prometheus.write(path, exposition(report))


def exposition(report: CertReport) -> str:
    return prometheus.render(_HELP, report.cluster, _samples(report))


def _samples(report: CertReport) -> Iterator[Sample]:
    for row in report.rows:
        if row.is_withdrawn:
            continue
        if row.verdict is Validity.NOT_SEEN:  # a member that is down has an alert of its own
            continue
        kind = "ca" if row.authority else "certificate"
        if row.leaf:
            labels = {**_labels(row), "subject": row.leaf.subject, "serial": row.leaf.serial}
            yield f"{kind}_not_after_timestamp_seconds", labels, row.leaf.not_after.timestamp()
        yield f"{kind}_ok", _labels(row), float(row.verdict in MILD)  # MILD: the verdicts that are no failure
    yield "certs_last_run_timestamp_seconds", {}, report.taken.timestamp()
    yield "certs_unreachable_hosts", {}, len(report.unreachable)


def _labels(row: Row) -> dict[str, str]:
    node = "" if row.node == "-" else row.node  # "-" marks a CA on this computer
    return {"node": node, "role": row.role, "place": row.place}
