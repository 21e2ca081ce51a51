"""The task `maintain`, which runs the procedures of other tasks without their screens."""

from collections.abc import Iterable
from dataclasses import replace
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from invoke.context import Context
from invoke.exceptions import Exit

from ..engine.session.task_policy import ClientUpdate, read_policy
from ..engine.session.user_interface import UserInterface
from ..values.ending import Ending
from .runner.flags import command, helps
from .runner.inventory_choice import choose_inventory
from .runner.running import consent_on, screen, user_interface

if TYPE_CHECKING:
    from ..console.terminal.output import Output
    from ..engine.session.consent import Consent
    from ..errors import Problem
    from ..features.backups.publish import SavedBackup
    from ..plan.step import Plan


@command
@helps(metrics="also write the Prometheus metrics of backups and certificates to this file")
def maintain(
    context: Context,
    inventory: str = "",
    output: str = "text",
    yes: bool = False,
    dry_run: bool = False,
    metrics: str = "",
) -> None:
    """Back up, prune and renew what is due; for cron.

    Takes a backup if the newest is older than a quarter of `backup.max_age`,
    deletes old backups, and renews the certificates that are due. Then checks
    the health, the certificates and the backups. Prints nothing if no person
    is needed, and otherwise exits 1. Never stops a member, accepts a danger,
    or applies an edit of the inventory to the cluster.

    Example: `etcdctl-remote maintain -y`
    """
    from ..desired.inventory.reader import load
    from ..features.converge.renewal import is_new_folder
    from ..features.maintain.maintain import Procedures
    from ..features.maintain.maintain import maintain as operation
    from ..features.maintain.views.report import report_document, report_text
    from ..values.finding import Finding
    from .runner.open_session import open_session

    out = screen(output)
    path = choose_inventory(inventory)
    cluster = load(path)
    may_be_thrown_away = yes and is_new_folder(cluster)  # asked before the backup writes the journal
    warnings: list[str] = []
    ui = UserInterface(password=user_interface(out).password, warn=warnings.append)
    consent = _consent(out, yes=yes, dry_run=dry_run)
    procedures = Procedures(
        connect=partial(open_session, path, read_policy("maintain"), ui=ui),
        back_up=partial(_back_up, path, ui),
        prune=partial(_prune, path, ui, consent),
        renew=partial(_renew, path, ui, consent, may_be_thrown_away=may_be_thrown_away),
        password=ui.password,
    )
    metrics_file = Path(metrics).expanduser() if metrics else None
    report = operation(cluster, procedures, metrics_file, dry_run=dry_run)
    report.findings.extend(Finding("warning", warning) for warning in warnings)
    out.result(report_text(report, out.commands), report_document(report))
    if report.findings:
        raise Exit(code=1)


def _consent(out: Output, *, yes: bool, dry_run: bool) -> Consent:
    from ..features.maintain.maintain import refuse_harm

    usual = consent_on(out, yes=yes, dry_run=dry_run)

    def show(plan: Plan) -> None:
        refuse_harm(plan)
        if not yes:
            usual.show(plan)

    return replace(usual, show=show)


def _back_up(path: Path, ui: UserInterface) -> SavedBackup:
    from ..features.backups.save import BackupRequest
    from ..features.maintain.maintain import refuse_exposure
    from .backups import take_backup

    return take_backup(path, ui, BackupRequest(), accept_dangers=refuse_exposure)


def _prune(path: Path, ui: UserInterface, consent: Consent) -> tuple[Iterable[str], Iterable[Problem]]:
    from ..features.backups.list import read_listings
    from ..features.backups.locations.open import open_backup_stores
    from ..features.backups.prune import prune
    from ..features.backups.views.backup_list import question
    from .runner.open_session import open_journal

    with open_journal(path, "backup.prune", {"yes": consent.yes}, ui) as (cluster, journal):
        stores = open_backup_stores(cluster, ui.password)
        report = read_listings(cluster, stores, datetime.now(UTC), check_files=True)
        result = prune(
            report, stores, lambda: consent.yes or consent.asker.confirm(question(report)), journal
        )
        journal.exit = 1 if result.problems else 0
    return [backup.name for _, backup in result.deleted], result.problems


def _renew(path: Path, ui: UserInterface, consent: Consent, *, may_be_thrown_away: bool) -> Plan:
    from ..features.maintain.maintain import refuse_unkept_store, renew
    from ..pki.generation import UPKEEP
    from .certificates import RENEWAL
    from .runner.open_session import open_session
    from .runner.parts import run_with_parts

    policy = replace(
        RENEWAL, unshared=False, clients=ClientUpdate(to_renew=UPKEEP), ending=Ending("rotate-certs")
    )
    ui = replace(ui, work_left=[])
    if consent.dry_run:
        policy = replace(policy, mode="read", dry_run=True)
        ui = replace(ui, skipped_checks=[])
    with open_session(path, policy, ui=ui, arguments={"yes": consent.yes}) as session:

        def show(plan: Plan) -> None:
            consent.show(plan)
            if may_be_thrown_away:
                refuse_unkept_store(session)

        in_session = replace(
            consent,
            show=show,
            cluster=session.cluster.name,
            inventory=path,
            refuse_edited_inventory=session.guards.refuse_edited_inventory,
        )
        plan = run_with_parts(session, in_session, policy, renew)
        if plan and consent.dry_run and may_be_thrown_away:  # a dry run shows no plan
            refuse_unkept_store(session)
        if plan.incomplete and session.journal:
            session.journal.exit = 1
    for part in ui.work_left:  # such as updating the shared store
        plan = plan.then(part)
    return plan
