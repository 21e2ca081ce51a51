"""Do what is due, with the procedures of `backup`, `backup.prune` and `rotate-certs`, and collect what needs a person.

Dangers, and what is done about them:

- Nobody watches. So no plan may stop a member or have a danger, not even at a terminal: see `refuse_harm`.
- The inventory may be older or newer than the cluster. No edit is applied: certificates are renewed like for like, only
  for nodes that are `deployed`, and `backups/deployed_rules.py` guards the backups.
- A new folder may be thrown away after the run, and with it the renewed store: see `refuse_unkept_store`.
- One broken part, such as a full location, could starve the others for months. Each part runs whatever the others did.
- A mail every hour teaches people to ignore it. A held lock is no finding, until a certificate is near its end.

Each part has a session of its own, with that task's checks, lock and entries in the journal.
"""

from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass, field
from datetime import UTC, datetime
from functools import partial
from pathlib import Path

from ...desired.inventory.model import ClusterSpec
from ...engine.session import prometheus
from ...engine.session.consent import Consent
from ...engine.session.session import Session
from ...errors import Locked, Problem, Refused
from ...local.background import start_in_background
from ...observed.certificates.report_model import CertReport
from ...observed.host.change_record import Record
from ...pki.generation import UPKEEP
from ...plan.permit import dangers, stops
from ...plan.step import Plan
from ...values.codes import Coded
from ...values.dangers import Danger
from ...values.finding import Finding
from ..backups import list as backups
from ..backups.deployed_rules import CATCH_UP, record_in_backups, refuse_outdated_keep, unattended_exposures
from ..backups.known import has_stored_before
from ..backups.list import Listings, StoreListing
from ..backups.locations.open import Ask, open_backup_stores
from ..backups.publish import SavedBackup
from ..backups.stored.provenance import Provenance, read_provenance
from ..backups.unkept import about_unkept, as_kept
from ..backups.vanished import find_vanished, record_changes
from ..certificates import metrics
from ..certificates.list import certs
from ..certificates.rotate import rotate
from ..converge.renewal import MAY_BE_THROWN_AWAY
from ..status.report import Status
from ..status.status import status
from . import deployed, due, findings


@dataclass(frozen=True)
class Procedures:
    """The work of other tasks. The runner supplies it, because only the runner opens sessions."""

    connect: Callable[[], AbstractContextManager[Session]]
    """Opens a session that only reads."""
    back_up: Callable[[], SavedBackup]
    prune: Callable[[], tuple[Iterable[str], Iterable[Problem]]]
    """Returns the names of the deleted backups, and what went wrong."""
    renew: Callable[[], Plan]
    password: Ask | None = None


@dataclass
class Report:
    """What one run did, or in a dry run would do, and what it found."""

    cluster: str
    dry_run: bool
    backup_due: bool = False
    backup: str = ""
    deleted: list[str] = field(default_factory=list)
    renewal: Plan | None = None
    renewal_waits: bool = False
    """Whether another run held the lock."""
    findings: list[Finding] = field(default_factory=list)

    @contextmanager
    def attempt(self, work: str) -> Iterator[None]:
        """Turn a failure of this block into a finding."""
        try:
            yield
        except Problem as problem:
            self.findings.append(findings.describe_failure(work, problem))


@dataclass
class _Look:
    """What the hosts showed; None for a part that failed."""

    status: Status | None = None
    certificates: CertReport | None = None
    renewal_due: bool = False
    unlisted_members: Sequence[Finding] = ()
    record: Record | None = None
    exposed: Sequence[Danger] = ()
    failure: Problem | None = None

    def findings(self) -> Iterator[Finding]:
        if self.failure:
            yield findings.describe_failure("the check", self.failure)
        if self.status:
            yield from findings.about_health(self.status)
        if self.status and self.certificates:  # without a status, no host has answered
            yield from findings.about_certificates(self.certificates, self.status)
        yield from self.unlisted_members


def maintain(cluster: ClusterSpec, run: Procedures, metrics_file: Path | None, *, dry_run: bool) -> Report:
    report = Report(cluster.name, dry_run)
    # Read once: the backup may create a signing key, by which no earlier backup would count, and no loss would show.
    list_backups = partial(_list_backups, cluster, run, read_provenance(cluster))
    listing = start_in_background(list_backups)
    look = _look(run)
    versions = look.status.versions if look.status else ()
    listings = listing.result().for_running(versions)
    report.findings.extend(find_vanished(cluster, listings))

    report.backup_due = due.is_backup_due(listings, look.status)
    if report.backup_due and look.exposed:
        with report.attempt("the backup"):
            refuse_exposure(look.exposed)
    elif report.backup_due and not dry_run:
        _back_up(cluster, report, run)
        listings = list_backups()
    if any(place.to_delete for place in listings.places):
        with report.attempt("pruning"):
            refuse_outdated_keep(cluster, look.record or record_in_backups(listings))
            _prune(report, run, listings)
        listings = listings if dry_run else list_backups()
    if look.renewal_due:
        _renew(report, run)
        look = look if dry_run or report.renewal_waits else _look(run)

    listings = listings.for_running(versions)
    if not dry_run:
        with report.attempt("recording the backups"):
            record_changes(cluster, listings, "maintain")

    report.findings[:0] = look.findings()
    report.findings.extend(findings.about_backups(listings, backup_follows=dry_run and report.backup_due))
    report.findings.extend(about_unkept(cluster))
    if metrics_file and not dry_run:
        with report.attempt("writing the metrics"):
            of_certificates = metrics.exposition(look.certificates) if look.certificates else ""
            prometheus.write(metrics_file, of_certificates + backups.exposition(as_kept(cluster, listings)))
    return report


def renew(session: Session, consent: Consent) -> Plan:
    """Renew the members' certificates that are due, as they are."""
    return rotate(deployed.with_renewable_nodes(session), consent, UPKEEP)


def refuse_exposure(exposed: Sequence[Danger]) -> None:
    """Refuse a backup that the wrong people could read."""
    if exposed:
        raise Refused(Coded("inventory-outdated", f"backups have stopped: {'; '.join(exposed)}"), CATCH_UP)


def refuse_harm(plan: Plan) -> None:
    """Refuse a renewal that is no routine, such as the replacement of an expired CA."""
    stopped = ", ".join(dict.fromkeys(step.host for step in plan.steps if stops(step)))
    harm = (*dangers(plan), *([f"it would stop etcd on {stopped}"] if stopped else ()))
    if harm:
        raise Refused(
            f"it needs a person: {'; '.join(harm)}", "run `rotate-certs`, which shows its plan and asks"
        )


def refuse_unkept_store(session: Session) -> None:
    """Refuse a renewal in a new folder, unless `pki.shared` takes the store. If the folder lasts, its next run renews."""
    if not session.cluster.pki.shared:
        hint = "if it is thrown away, set `pki.shared`, or run `rotate-certs` in a folder that is kept"
        raise Refused(Coded("renewal-left", MAY_BE_THROWN_AWAY), hint)
    if failure := session.guards.try_sharing():
        message = f"this folder is new, and its store cannot be shared: {failure}"
        raise Refused(Coded("renewal-left", message), "remove the cause; the next run then renews")


def _look(run: Procedures) -> _Look:
    look = _Look()
    try:
        with run.connect() as session:
            look.record = session.records.last
            look.exposed = unattended_exposures(session)
            members = deployed.with_deployed_nodes(session)
            # First, because its metrics also tell of unreachable hosts.
            look.certificates = deployed.without_wished_names(certs(members))
            look.renewal_due = bool(members.fleet.hosts) and due.is_renewal_due(members, look.certificates)
            look.unlisted_members = list(deployed.about_unlisted_members(session, look.certificates.taken))
            look.status = status(session)
    except Problem as problem:
        look.failure = problem
    return look


def _list_backups(cluster: ClusterSpec, run: Procedures, provenance: Provenance) -> Listings:
    now = datetime.now(UTC)
    try:
        return backups.read_listings(
            cluster, open_backup_stores(cluster, run.password), now, provenance=provenance
        )
    except Problem as problem:  # such as missing credentials
        places = tuple(StoreListing(url, problem=problem) for url in cluster.backup.to)
        return Listings(cluster.name, now, cluster.backup.max_age, places)


def _back_up(cluster: ClusterSpec, report: Report, run: Procedures) -> None:
    expects_folders = has_stored_before(cluster)
    with report.attempt("the backup"):
        saved = run.back_up()
        report.backup = saved.manifest.name if saved.stored_in else ""
        report.findings.extend(saved.problems)
        if expects_folders:
            report.findings.extend(findings.about_created_folders(saved.created_folders))


def _prune(report: Report, run: Procedures, listings: Listings) -> None:
    if report.dry_run:
        report.deleted = [backup.name for place in listings.places for backup in place.to_delete]
        return
    deleted, problems = run.prune()
    report.deleted += deleted
    report.findings.extend(findings.describe_failure("pruning", problem) for problem in problems)


def _renew(report: Report, run: Procedures) -> None:
    with report.attempt("the renewal"):
        try:
            plan = run.renew()
        except Locked:
            report.renewal_waits = True
            return
        if report.dry_run:  # the real run refuses in place of its question
            refuse_harm(plan)
        report.renewal = plan
        report.findings.extend(findings.about_renewal(plan))
