"""The tasks `backup.*`. Each loads its code only when it runs. The *journal* is the local record of runs."""

import functools
import sys
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path
from typing import TYPE_CHECKING

from invoke.context import Context
from invoke.exceptions import Exit

from ..engine.session.cache import work_folder
from ..engine.session.task_policy import StoreUse, read_policy, upkeep_policy
from ..errors import Problem
from ..local import presence
from ..values.ending import Ending
from .runner.flags import command, helps
from .runner.inventory_choice import choose_inventory
from .runner.running import (
    ChangeFlags,
    changing_without_question,
    consent_on,
    look,
    run_and_report,
    screen,
    show_dry_run,
    user_interface,
)

if TYPE_CHECKING:
    from ..desired.inventory.model import ClusterSpec
    from ..engine.session.user_interface import UserInterface
    from ..features.backups.list import Listings
    from ..features.backups.publish import SavedBackup
    from ..features.backups.save import BackupRequest
    from ..features.backups.timer_backups import TimerBackups
    from ..values.dangers import Danger


@command
@helps(
    node="take the snapshot from this node (default: the most up-to-date follower)",
    drill="skip the drill, which restores the backup as a test and compares it with the member's data",
    with_pki="also save all certificates and keys, encrypted for `backup.encrypt`; "
    "a restore on blank hosts then needs the backup, the inventory and the key in `backup.identity`",
    accept="accept the present data although most keys are gone, the revision has fallen, or a member has newer data",
)
def backup_save(
    context: Context,
    node: str = "",
    drill: bool = True,
    with_pki: bool = False,
    inventory: str = "",
    output: str = "text",
    accept: bool = False,
    partial: bool = False,
    confirm: str = "",
    allow: list[str] = [],  # noqa: B006 (Invoke reads the default as "repeatable")
    yes: bool = False,
    dry_run: bool = False,
) -> None:
    """Take a backup of the cluster's data.

    Saves a snapshot, compares the members, runs a drill (a test restore), and
    stores the snapshot with its manifest in every backup location (`backup.to`
    in the inventory). Exits 1 if any step fails, or a member holds other data.
    Without a quorum, it saves the best member as unconfirmed, and exits 1.
    If the cluster's revision has fallen, the backup does not count either.
    It asks only if another folder has deployed a `backup.encrypt` that keeps
    out someone who could read this backup.

    Example: `etcdctl-remote backup`
    """
    from ..console.run.progress import progress
    from ..desired.inventory.reader import load
    from ..features.backups.deployed_rules import exposures
    from ..features.backups.save import BackupRequest
    from ..features.backups.unkept import about_unkept
    from ..features.backups.views.backup_results import saved_document, saved_text
    from ..features.members import arguments
    from ..plan.step import Plan
    from .runner.allow import parse_allowed

    out = screen(output)
    path = choose_inventory(inventory)
    arguments.refuse_unknown_names(path, node)
    cluster = load(path)
    consent = consent_on(out, yes=yes, dry_run=dry_run)
    consent = replace(
        consent, cluster=cluster.name, inventory=path, confirm=confirm, allowed=parse_allowed(allow)
    )
    consent.refuse_other_name()
    plan = Plan(
        f"back up {cluster.name} to {', '.join(cluster.backup.to)}", if_empty="a backup changes no host"
    )
    if dry_run:
        dangers = look("backup", exposures, inventory, output)
        show_dry_run(out, plan.with_dangers(dangers), ChangeFlags(inventory, output, yes, dry_run, confirm))
        return

    def ask(dangers: Sequence[Danger]) -> None:
        consent.obtain(plan.with_dangers(dangers))

    request = BackupRequest(drill, node, accept=accept, partial=partial)
    with progress(out) as listen:
        result = take_backup(
            path, user_interface(out, listen), request, accept_dangers=ask, with_pki=with_pki
        )
    result = replace(result, warnings=(*result.warnings, *about_unkept(cluster)))
    for warning in (*result.problems, *result.warnings):
        out.warn(warning.sentence)
    out.result(saved_text(result), saved_document(result))
    if result.problems:
        raise Exit(code=1)


def take_backup(
    path: Path,
    ui: UserInterface,
    request: BackupRequest,
    *,
    accept_dangers: Callable[[Sequence[Danger]], None],
    with_pki: bool = False,
) -> SavedBackup:
    """Connect, and take a backup. Unlike the inventory's key, `with_pki` refuses if there is no certificate store.

    `accept_dangers` is called only if there are any, and raises unless the backup may be taken.
    """
    from ..desired.inventory.reader import load
    from ..features.backups.deployed_rules import exposures
    from ..features.backups.locations.open import open_backup_stores
    from ..features.backups.save import backup, refuse_locked_out
    from ..features.backups.with_pki import seal_pki
    from .runner.open_session import catch_up, open_session

    cluster = load(path)
    refuse_locked_out(cluster)  # if our own key could not decrypt the backup
    stores = open_backup_stores(cluster, ui.password)
    if with_pki:
        catch_up(path, ui)  # update the local certificate store from the shared one
        request = replace(request, pki=seal_pki(cluster))
    journal_flags = {
        "node": request.node,
        "drill": request.drill,
        "with_pki": with_pki,
        "accept": request.accept,
    }
    policy = read_policy("backup", mode="command")  # may run commands on hosts, without the lock
    with work_folder() as folder, open_session(path, policy, ui=ui, arguments=journal_flags) as session:
        if dangers := exposures(session):
            accept_dangers(dangers)
        result = backup(session, stores, folder, request)
        if result.problems and session.journal:
            session.journal.exit = 1
    return result


@changing_without_question
@helps(
    name="verify only the backup with this name, in whichever backup location it is",
    all_="verify all backups (default: the newest in each backup location)",
)
def backup_verify(
    context: Context, name: str = "", all_: bool = False, inventory: str = "", output: str = "text"
) -> None:
    """Check that stored backups can be restored.

    Runs a drill (a test restore) of the newest backup in each backup location.
    The cluster's data is not changed. Exits 1 if a backup fails.

    Example: `etcdctl-remote backup.verify --all`
    """
    from ..console.run.progress import progress
    from ..features.backups.locations.open import open_backup_stores
    from ..features.backups.verify import verify as operation
    from ..features.backups.views.backup_results import verified_document, verified_table
    from .runner.open_session import open_session

    out = screen(output)
    path = choose_inventory(inventory)
    journal_flags = {"name": name, "all": all_}
    with progress(out) as listen, work_folder() as folder:
        ui = user_interface(out, listen)
        policy = read_policy("backup.verify", mode="command")  # may run commands on hosts, without the lock
        with open_session(path, policy, ui=ui, arguments=journal_flags) as session:
            stores = open_backup_stores(session.cluster, ui.password)
            verification = operation(session, stores, folder, name, everything=all_)
            if not verification.ok and session.journal:
                session.journal.exit = 1
    for warning in verification.store_errors:
        out.warn(warning)
    out.result(verified_table(verification), verified_document(verification))
    if not verification.ok:
        raise Exit(code=1)


@command
@helps(
    check="exit 1 if a backup location has no drilled backup newer than backup.max_age",
    metrics="also write Prometheus metrics to this file, for example backups.prom",
)
def backup_list(
    context: Context, inventory: str = "", output: str = "text", check: bool = False, metrics: str = ""
) -> None:
    """List the backups in every location and on the hosts.

    Shows each backup's age, whether it passed a drill (a test restore), and
    which rule of `backup.keep` keeps it. Exits 1 if a backup location cannot
    be read. For monitoring, use --check or --metrics: they contact no host.

    Example: `etcdctl-remote backup.list --check`
    """
    from ..desired.inventory.reader import load
    from ..engine.session.prometheus import require_writable
    from ..features.backups.list import read_listings, write_metrics
    from ..features.backups.locations.open import open_backup_stores
    from ..features.backups.timer_backups import TimerBackups
    from ..features.backups.unkept import about_unkept, as_kept
    from ..features.backups.views.all_backups import AllBackups

    out = screen(output)
    metrics_file = Path(metrics).expanduser() if metrics else None
    if metrics_file:
        require_writable(metrics_file)
    cluster = load(choose_inventory(inventory))
    stores = open_backup_stores(cluster, user_interface(out).password)
    timers = TimerBackups(cluster.name) if check or metrics else list_on_hosts(cluster, inventory, output)
    report = read_listings(cluster, stores, datetime.now(UTC))
    if check or metrics:
        report = as_kept(cluster, report)
    for finding in about_unkept(cluster):
        out.warn(finding.sentence)
    view = AllBackups(cluster, report, timers)
    out.result(view, view.document())
    if metrics_file:
        write_metrics(metrics_file, report)
    if report.store_errors or (check and not report.ok):
        raise Exit(code=1)


def list_on_hosts(cluster: ClusterSpec, inventory: str, output: str) -> TimerBackups:
    """Ask the hosts for their timers' backups. No fault of theirs may hide the locations: the hosts may all be lost."""
    from ..desired.inventory.abilities import allows
    from ..features.backups.timer_backups import TimerBackups, none_listed, read_timer_backups

    if not allows(cluster, "backup.schedule"):
        return TimerBackups(cluster.name)
    try:
        return look("backup.list", read_timer_backups, inventory, output, StoreUse.UNCHECKED)
    except Problem as problem:
        return none_listed(cluster, problem)


@command
def backup_prune(
    context: Context, inventory: str = "", output: str = "text", yes: bool = False, dry_run: bool = False
) -> None:
    """Delete old backups.

    Deletes the backups that `backup.keep` in the inventory does not keep. This
    cannot be undone, except in a bucket that keeps old versions. Always keeps
    the newest backup, the newest that passed a drill (a test restore), and the
    newest that includes certificates. Keeps the last backup from before a loss
    of data for 30 days, and a backup with writes that the cluster has given up
    until you delete its files. Deletes nothing if another folder has deployed
    another `backup.keep`.

    Example: `etcdctl-remote backup.prune --dry-run`
    """
    from ..console.terminal.ask import TerminalAsker
    from ..features.backups.list import read_listings
    from ..features.backups.locations.open import open_backup_stores
    from ..features.backups.prune import PruneResult, describe_unknown_files, prune
    from ..features.backups.views.backup_list import BackupsView, prune_result, question
    from .runner.open_session import open_journal

    out = screen(output)
    ui = user_interface(out)
    journal_flags = {"yes": yes, "dry_run": dry_run}
    with open_journal(choose_inventory(inventory), "backup.prune", journal_flags, ui) as (cluster, journal):
        stores = open_backup_stores(cluster, ui.password)
        report = read_listings(cluster, stores, datetime.now(UTC), check_files=True)
        for line in describe_unknown_files(report):
            out.warn(line)
        if any(place.to_delete for place in report.places):
            _refuse_outdated_keep(cluster, report, ui)
        to_delete = BackupsView(report, only_to_delete=True)
        if dry_run:
            out.show(to_delete)  # as the result
            result = PruneResult(deleted=(), problems=tuple(report.store_errors.values()))
        else:
            out.inform(to_delete)  # as the background of the question
            result = prune(
                report, stores, lambda: yes or TerminalAsker(out).confirm(question(report)), journal
            )
        journal.exit = 1 if result.problems else 0
    for problem in result.problems:
        out.warn(str(problem))
    out.result(*prune_result(report, result, dry_run=dry_run))
    if result.problems:
        raise Exit(code=1)


def _refuse_outdated_keep(cluster: ClusterSpec, report: Listings, ui: UserInterface) -> None:
    """Ask the hosts which rule is deployed, if the backups show that they keep a record. They need not answer."""
    from ..features.backups.deployed_rules import record_in_backups, refuse_outdated_keep
    from .runner.open_session import open_session

    if record := record_in_backups(report):
        with suppress(Problem), open_session(cluster.source, read_policy("backup.prune"), ui=ui) as session:
            record = session.records.last or record
    refuse_outdated_keep(cluster, record)


@command
@helps(
    every="how often a backup is taken, from 5m to 1d, for example 15m or 1h (default: unchanged, or 6h for a new schedule)",
    keep="the maximum number of backups on each node (default: unchanged, or 14)",
    days="delete backups older than this many days (default: unchanged, or 30)",
    max_size="the maximum total size of the backups on each node (default: unchanged, or 10G)",
    show="show each node's backups, last run and next run, and change nothing",
    remove="remove the schedule from all nodes; existing backups stay",
)
def backup_schedule(
    context: Context,
    every: str = "",
    keep: int = 0,
    days: int = 0,
    max_size: str = "",
    show: bool = False,
    remove: bool = False,
    inventory: str = "",
    output: str = "text",
    yes: bool = False,
    dry_run: bool = False,
) -> None:
    """Schedule automatic backups on the nodes.

    Installs a timer on every node. The nodes take turns, and keep the backups
    on their own disks. If the inventory has `backup.schedule`, the task applies
    that key with these flags, and updates it. It also prints a crontab line for
    backups from this computer. --show exits 1 if the newest backup is older
    than two intervals.

    Example: `etcdctl-remote backup.schedule --every 6h`
    """
    from ..desired.inventory.reader import load
    from ..features.backups import schedule
    from ..features.backups.set_schedule import set_schedule

    request = schedule.parse_schedule_flags(every, keep, days, max_size)
    schedule.refuse_mixed(request, show=show, remove=remove)  # only one of settings, --show and --remove
    if show:
        _show(inventory, output)
        return

    set_timers = functools.partial(set_schedule, request=False if remove else request)
    on_success = (
        "the timers are removed; existing backups stay"
        if remove
        else "the timers are running. Next: `backup.schedule --show`"
    )
    journal_flags = {"every": every, "keep": keep, "days": days, "max_size": max_size, "remove": remove}
    flags = ChangeFlags(inventory, output, yes, dry_run)
    ending = Ending.of("backup.schedule", every=every, keep=keep, days=days, max_size=max_size, remove=remove)
    policy = replace(upkeep_policy("backup.schedule", ending), sets_schedule=True)
    run_and_report(policy, set_timers, flags, on_success, journal_flags=journal_flags)
    if not remove:
        cron_line = schedule.cron(load(choose_inventory(inventory)), _program())
        screen(output).note(
            f"to also take drilled backups from this computer, add this line to its crontab:\n{cron_line}"
        )


def _show(inventory: str, output: str) -> None:
    from ..features.backups.schedule import show as operation
    from ..features.backups.views.schedule import schedule_document, schedule_table

    report = look("backup.schedule", lambda session: operation(session, _program()), inventory, output)
    screen(output).result(schedule_table(report), schedule_document(report))
    if report.late:
        raise Exit(code=1)


def _program() -> Path:
    """Return how a crontab line calls this program: by its full path if that is known, because cron has a short PATH."""
    program = Path(sys.executable).with_name("etcdctl-remote")
    return program if presence.is_file(program) else Path(program.name)
