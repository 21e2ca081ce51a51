"""The task about backups that the nodes take on their own."""

from __future__ import annotations

import sys
from pathlib import Path
from typing import TYPE_CHECKING

from invoke.context import Context
from invoke.exceptions import Exit

from ..engine.session.task_policy import upkeep_policy
from ..values.ending import Ending
from .runner.flags import choose_inventory, command, helps
from .runner.running import ChangeFlags, look, run_and_report, screen

if TYPE_CHECKING:
    from ..engine.session.consent import Consent
    from ..engine.session.session import Session
    from ..plan.step import Plan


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
    on their own disks. The task also prints a crontab line for backups from
    this computer. --show exits 1 if the newest backup is older than two
    intervals.

    Example: `etcdctl-remote backup.schedule --every 6h`
    """
    from ..desired.inventory.reader import load
    from ..operations.backups import schedule

    request = schedule.parse_schedule_flags(every, keep, days, max_size)
    schedule.refuse_mixed(request, show=show, remove=remove)  # only one of settings, --show and --remove
    if show:
        _show(inventory, output)
        return

    def set_timers(session: Session, consent: Consent) -> Plan:
        if remove:
            return schedule.remove(session, consent)
        return schedule.backup_schedule(session, consent, request)

    on_success = (
        "the timers are removed; existing backups stay"
        if remove
        else "the timers are running. Next: `backup.schedule --show`"
    )
    journal_flags = {"every": every, "keep": keep, "days": days, "max_size": max_size, "remove": remove}
    flags = ChangeFlags(inventory, output, yes, dry_run)
    ending = Ending.of("backup.schedule", every=every, keep=keep, days=days, max_size=max_size, remove=remove)
    run_and_report(
        upkeep_policy("backup.schedule", ending), set_timers, flags, on_success, journal_flags=journal_flags
    )
    if not remove:
        cron_line = schedule.cron(load(choose_inventory(inventory)), _program())
        screen(output).note(
            f"to also take drilled backups from this computer, add this line to its crontab:\n{cron_line}"
        )


def _show(inventory: str, output: str) -> None:
    from ..console.views.schedule import schedule_document, schedule_table
    from ..operations.backups.schedule import show as operation

    report = look("backup.schedule", lambda session: operation(session, _program()), inventory, output)
    screen(output).result(schedule_table(report), schedule_document(report))
    if report.late:
        raise Exit(code=1)


def _program() -> Path:
    """Return how a crontab line calls this program: by its full path if that is known, because cron has a short PATH."""
    program = Path(sys.executable).with_name("etcdctl-remote")
    return program if program.is_file() else Path(program.name)
