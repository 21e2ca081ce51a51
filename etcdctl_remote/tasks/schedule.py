"""The task about backups that the nodes take on their own."""

from __future__ import annotations

from typing import TYPE_CHECKING

from invoke.context import Context
from invoke.exceptions import Exit

from .flags import command, helps, inventory_path
from .running import ChangeFlags, change, look, screen

if TYPE_CHECKING:
    from pathlib import Path

    from ..operations.consent import Consent
    from ..operations.session import Session
    from ..plan.step import Plan


@command
@helps(
    every="how often one of the nodes takes a backup: 15m, 1h, 6h, 1d (default 6h)",
    keep="how many each node keeps at most (default 14)",
    days="remove those that are older (default 30)",
    max_size="how much they may take on each node, 10G say (default 10G)",
    show="only show what each node has, did last, and does next",
    remove="take the schedule away from all nodes; backups stay",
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
    """Have the nodes take backups on their own, one at a time: --every 6h; --show; --remove.

    Prints a line for this computer's crontab, too. With --show exit 1 if the newest backup is older than two intervals.
    """
    from ..desired.inventory.reader import load
    from ..operations.backups import schedule as operation

    wanted = operation.asked(every, keep, days, max_size)
    operation.refuse_mixed(wanted, show=show, remove=remove)
    if show:
        _show(inventory, output)
        return

    def run(opened: Session, consent: Consent) -> Plan:
        if remove:
            return operation.remove(opened, consent)
        return operation.backup_schedule(opened, consent, wanted)

    done = (
        "the timers are gone; backups stay where they are"
        if remove
        else "the timers run. Next: `backup.schedule --show`"
    )
    noted = {"every": every, "keep": keep, "days": days, "max_size": max_size, "remove": remove}
    change(
        "backup.schedule", run, ChangeFlags(inventory, output, yes, dry_run), done, partial=True, noted=noted
    )
    if not remove:
        line = operation.cron(load(inventory_path(inventory)), _program())
        screen(output).note(f"for the crontab of this computer, with a drill of each backup:\n{line}")


def _show(inventory: str, output: str) -> None:
    from ..console.schedule import schedule_document, schedule_table
    from ..operations.backups.schedule import show as operation

    found = look("backup.schedule", lambda opened: operation(opened, _program()), inventory, output)
    screen(output).result(schedule_table(found), schedule_document(found))
    if found.late:
        raise Exit(code=1)


def _program() -> Path:
    """Return this program by its whole path, where it lies beside its Python: cron knows few folders."""
    import sys
    from pathlib import Path

    found = Path(sys.executable).with_name("etcdctl-remote")
    return found if found.is_file() else Path(found.name)
