"""Pick from the reports of other tasks what needs a person, each with its fix. Pure."""

from collections.abc import Iterable, Iterator
from dataclasses import replace

from ...errors import Problem
from ...observed.certificates.report_model import APPLICATION, MILD, CertReport, Row, Validity, restated
from ...pki.reasons import needs_attention
from ...plan.step import Plan
from ...values.codes import Coded
from ...values.finding import Finding, Trait
from ...values.fix import Fix, by_hand, run, see
from ...values.quantities import age
from ..backups.list import Listings, StoreListing
from ..backups.stored.losses import advise_lost_keys
from ..status.report import Status

HARMLESS = frozenset({
    "behind", "change-running", "client-rejected",  # these pass by themselves
    "even-voters", "no-tls",  # the operator has chosen these
    "not-checked", "store-missing",  # a fresh checkout; the part that needs the store says so
})  # fmt: skip
"""The advice of `status` that is no reason for a mail every hour, while the cluster is healthy."""


LASTING = frozenset({"alarm", "quota-nearly-full", "disk-nearly-full", "few-inodes", "unreachable"})
"""The findings that a running change does not explain. All others wait for the next run, which sees its result."""
TAKES_HOSTS_AWAY = ("reboot", "readdress")


def describe_failure(work: str, problem: Problem) -> Finding:
    hosts = "".join(f"; {host}: {text}" for host, text in problem.hosts.items())
    return Finding(problem.code, f"{work} failed: {problem.message}{hosts}", by_hand(problem.hint))


def about_health(status: Status) -> list[Finding]:
    """Take the findings of `status`, except on certificates that are only due: `about_certificates` judges those."""
    findings = [finding for finding in status.findings if finding.code != "certificate-expiring"]
    serious = [each for each in findings if not (each.code in HARMLESS or each.has(Trait.CAN_WAIT))]
    if status.changed_by:
        lasting = LASTING - {"unreachable"} if status.changed_by in TAKES_HOSTS_AWAY else LASTING
        return [finding for finding in serious if finding.code in lasting]
    if status.state_as_deployed == "healthy":
        return serious
    state = Finding("unhealthy", f"{status.cluster} is {status.state}", see("status"))
    return findings if serious else [state, *findings]


def about_renewal(plan: Plan) -> Iterator[Finding]:
    for note in plan.notes:
        if isinstance(note, Coded) and note.code == "client-not-reloaded":
            yield Finding("client-not-reloaded", str(note))
    if plan.incomplete:
        warnings = (note for note in plan.notes if isinstance(note, str) or note.kind != "fact")
        reasons = "".join(f"; {note}" for note in warnings)
        yield Finding(
            "renewal-incomplete", f"the renewal is incomplete{reasons}", _after_repair(run("rotate-certs"))
        )


def _after_repair(fix: Fix) -> Fix:
    return by_hand("remove the cause").then(fix)


def about_certificates(report: CertReport, status: Status | None) -> Iterator[Finding]:
    """Name wrong certificates and those that end soon, with one finding for each kind of flaw and its fix."""
    if report.damaged:
        yield Finding("wrong-certificate", f"the certificate store cannot be read: {report.damaged}")
    rows_by_flaw: dict[tuple[str, Fix], list[Row]] = {}
    for row in _without_explained_flaws(report.rows, status) if status else report.rows:
        if flaw := _urgent_flaw(row, report):
            rows_by_flaw.setdefault((flaw.code, flaw.fix), []).append(row)
    for (verdict, _), rows in rows_by_flaw.items():
        first = min(rows, key=lambda row: row.days or 0)
        flaw = next(flaw for flaw in first.faults if flaw.code == verdict)
        yield restated(
            flaw,
            _names(rows),
            other_code="not-checked" if verdict == Validity.NOT_SEEN else "wrong-certificate",
        )


def _without_explained_flaws(rows: Iterable[Row], status: Status) -> Iterator[Row]:
    """Drop the flaws that `status` reports, or that only follow from this inventory or from a running change."""
    explained = set[Validity]()
    has_unreachable = any(member.role == "unreachable" for member in status.members)
    if status.state != "healthy" or has_unreachable or status.gap.moves_ports:
        explained.add(Validity.NOT_SEEN)
    if status.changed_by:
        explained = set(Validity) - {Validity.EXPIRING, Validity.EXPIRED}
    for row in rows:
        if row.role == APPLICATION and not status.changed_by:
            yield row
        elif row.role == APPLICATION or row.node not in status.gap.astray:
            yield replace(row, faults=tuple(flaw for flaw in row.faults if flaw.code not in explained))


def _urgent_flaw(row: Row, report: CertReport) -> Finding | None:
    if row.verdict not in MILD:
        return row.faults[0]
    if row.leaf and not row.is_withdrawn and needs_attention(row.leaf, report.taken):
        return next((flaw for flaw in row.faults if flaw.code == Validity.EXPIRING), None)
    return None


def _names(rows: Iterable[Row]) -> str:
    """Name certificates briefly: `the certificates of n1, n2`, or `the client CA`."""
    cas = dict.fromkeys(f"the {row.role}" for row in rows if row.authority and row.leaf)
    owners = dict.fromkeys(row.node for row in rows if not (row.authority and row.leaf))
    leaves = [f"a certificate of {', '.join(owners)}"] if owners else []
    return ", ".join((*cas, *leaves))


def about_created_folders(folders: Iterable[str]) -> Iterator[Finding]:
    """Name the locations that were missing, although this is not the first backup."""
    for folder in folders:
        problem = f"the backup location {folder} was missing, and was created"
        yield Finding(
            "disk-unmounted", problem, details=("If you expected a disk or share there, it is not mounted",)
        )


def about_backups(listings: Listings, *, backup_follows: bool) -> Iterator[Finding]:
    """Judge each location. `backup_follows` is for a dry run, whose real run would end the lateness."""
    for place in listings.places:
        if place.problem:
            yield describe_failure("reading the backups", place.problem)
        elif listings.late(place) and not backup_follows:
            yield _describe_late(listings, place)
    if lost_keys := next((place.lost_keys for place in listings.places if place.lost_keys), ""):
        yield advise_lost_keys(lost_keys)


def _describe_late(listings: Listings, place: StoreListing) -> Finding:
    problem = f"{place.url} has no drilled backup of the last {age(listings.max_age)}"
    return Finding("backup-late", problem, _after_repair(run("backup")))
