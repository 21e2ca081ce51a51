"""The tasks that bring a whole cluster back."""

from __future__ import annotations

import functools
from dataclasses import replace
from typing import TYPE_CHECKING

from invoke.context import Context

from ..errors import UsageError
from .flags import helps, inventory_path
from .running import ChangeFlags, change, changing, consent_on, screen, user_interface

if TYPE_CHECKING:
    from pathlib import Path

    from ..operations.backups.fetch import FetchedBackup
    from ..plan.step import Plan


@changing
@helps(
    from_="latest, a name that `backup.list` shows, a file, or an address",
    undo="put back what was there before the last restore",
    foreign="take a backup of another cluster",
)
def restore(
    context: Context, asked: ChangeFlags, from_: str = "", undo: bool = False, foreign: bool = False
) -> None:
    """Restore a whole cluster from a backup, onto the same hosts or blank ones: --from latest, a file, an address.

    Everything is checked and prepared before anybody stops. Needs --confirm CLUSTER, given or typed.
    --undo puts back what was there before. Another cluster's backup takes --foreign.
    """
    if undo and (from_ or foreign):
        raise UsageError(
            f"--undo and {'--from' if from_ else '--foreign'}: one at a time",
            "--undo alone puts back what was there before the last restore",
        )
    if undo:
        _undo(asked)
    elif from_:
        _restore(asked, from_, foreign=foreign)
    else:
        raise UsageError("which backup?", "--from latest, --from FILE, --from sftp://…; or --undo alone")


def _restore(asked: ChangeFlags, source: str, *, foreign: bool) -> None:
    from ..backups.spool import spool
    from ..operations.recovery.rebuild import hint_on_lost_host
    from ..operations.recovery.restore import restore as operation
    from ..operations.session import spool_dir

    with spool(spool_dir()) as folder:
        backup = _accepted(asked, source, folder, foreign=foreign)
        run = functools.partial(operation, backup=backup)
        done = "every member serves what the backup holds. Next: `health`, `backup`"
        with hint_on_lost_host("restore"):
            change("restore", run, asked, done, noted={"from": backup.name, "foreign": foreign})


def _accepted(asked: ChangeFlags, source: str, folder: Path, *, foreign: bool) -> FetchedBackup:
    """Fetch the backup into `folder` and check it, before any host is contacted."""
    from ..console.transfer_progress import transfer_progress
    from ..desired.inventory.reader import load
    from ..operations.backups.fetch import Fetcher, located
    from ..operations.recovery.restore import accept
    from ..pki.store import Store

    cluster, out = load(inventory_path(asked.inventory)), screen(asked.output)
    stores, name = located(cluster, source, user_interface(out).password)
    with transfer_progress(out, "fetch the backup") as sent:
        fetcher = Fetcher(cluster, stores, folder, sent, foreign=foreign)
        backup = fetcher.take(name, with_pki=Store.beside(cluster).load() is None)

    def show(todo: Plan) -> None:
        if asked.confirm:  # else the question says it
            out.warn(todo.title)

    consent = consent_on(out, yes=asked.yes, dry_run=asked.dry_run)
    out.note(accept(cluster, backup, replace(consent, show=show, confirm=asked.confirm)))
    return backup


def _undo(asked: ChangeFlags) -> None:
    from ..backups.spool import spool
    from ..operations.recovery.rebuild import hint_on_lost_host
    from ..operations.recovery.undo import undo as operation
    from ..operations.session import spool_dir

    done = "what was there before the restore serves again. Next: `health`, `backup`"
    with spool(spool_dir()) as folder, hint_on_lost_host("restore --undo"):
        change("restore", functools.partial(operation, folder=folder), asked, done, noted={"undo": True})


@changing
@helps(node="take what this one holds (default: the one whose log goes furthest)")
def recover(context: Context, asked: ChangeFlags, node: str = "") -> None:
    """Bring a cluster back whose quorum is lost for good, out of the data that goes furthest, or that of --node.

    The question says what may be lost. Needs --confirm CLUSTER, given or typed.
    """
    from ..backups.spool import spool
    from ..operations.members import arguments
    from ..operations.recovery.rebuild import hint_on_lost_host
    from ..operations.recovery.recover import recover as operation
    from ..operations.session import spool_dir

    path = inventory_path(asked.inventory)
    arguments.known(path, node)
    with spool(spool_dir()) as folder, hint_on_lost_host("recover"):
        run = functools.partial(operation, folder=folder, node=node)
        done = "every member serves. Next: `health`, `backup`"
        change("recover", run, asked, done, partial=asked.dry_run, noted={"node": node})


TASKS = (restore, recover)
