"""The tasks that bring a whole cluster back."""

from __future__ import annotations

import functools
from typing import TYPE_CHECKING

from invoke.context import Context

from .flags import helps
from .running import Asked, change, changing, consent_on, screen, ways_on

if TYPE_CHECKING:
    from ..plan.step import Plan


@changing
@helps(
    from_="latest, a name that `backup.list` shows, a file, or an address",
    undo="put back what was there before the last restore",
    foreign="take a backup of another cluster",
)
def restore(
    context: Context, asked: Asked, from_: str = "", undo: bool = False, foreign: bool = False
) -> None:
    """Restore a whole cluster from a backup, onto the same hosts or blank ones: --from latest, a file, an address.

    Everything is checked and prepared before anybody stops. Needs --confirm CLUSTER, given or typed.
    --undo puts back what was there before. Another cluster's backup takes --foreign.
    """
    from dataclasses import replace

    from ..backups.spool import spool
    from ..console.arriving import arriving
    from ..desired.inventory import reader
    from ..errors import UsageError
    from ..operations.backups.fetch import Fetcher, located
    from ..operations.recovery.rebuild import hint_on_lost_host
    from ..operations.recovery.restore import accept
    from ..operations.recovery.restore import restore as operation
    from ..operations.recovery.undo import undo as back
    from ..operations.session import spool_dir
    from ..pki.store import Store
    from .flags import inventory_path

    if undo and from_:
        raise UsageError(
            "--undo and --from: one at a time", "--undo puts back what was there before the last restore"
        )
    if undo and foreign:
        raise UsageError("--undo and --foreign: one at a time", "--foreign belongs to --from")
    if not (undo or from_):
        raise UsageError("which backup?", "--from latest, --from FILE, --from sftp://…; or --undo alone")
    if undo:
        done = "what was there before the restore serves again. Next: `health`, `backup`"
        with spool(spool_dir()) as folder, hint_on_lost_host("restore --undo"):
            undone = functools.partial(back, folder=folder)
            change("restore", undone, asked, done, noted={"undo": True})
        return
    cluster, out = reader.load(inventory_path(asked.inventory)), screen(asked.output)

    def told(todo: Plan) -> None:
        if asked.confirm:  # else the question says it
            out.warn(todo.title)

    with spool(spool_dir()) as folder:
        stores, name = located(cluster, from_, ways_on(out).password)
        with arriving(out, "fetch the backup") as sent:
            fetching = Fetcher(cluster, stores, folder, sent, foreign=foreign)
            source = fetching.take(name, with_pki=Store.beside(cluster).load() is None)
        consent = consent_on(out, yes=asked.yes, dry_run=asked.dry_run)
        if done := accept(cluster, source, replace(consent, show=told, confirm=asked.confirm)):
            out.note(done)
        run = functools.partial(operation, backup=source)
        done = "every member serves what the backup holds. Next: `health`, `backup`"
        with hint_on_lost_host("restore"):
            change("restore", run, asked, done, noted={"from": source.name, "foreign": foreign})


@changing
@helps(node="take what this one holds (default: the one whose log goes furthest)")
def recover(context: Context, asked: Asked, node: str = "") -> None:
    """Bring a cluster back whose quorum is lost for good, out of the data that goes furthest, or that of --node.

    The question says what may be lost. Needs --confirm CLUSTER, given or typed.
    """
    from ..backups.spool import spool
    from ..operations.members import arguments
    from ..operations.recovery.rebuild import hint_on_lost_host
    from ..operations.recovery.recover import recover as operation
    from ..operations.session import spool_dir
    from .flags import inventory_path

    path = inventory_path(asked.inventory)
    arguments.known(path, node)
    with spool(spool_dir()) as folder, hint_on_lost_host("recover"):
        run = functools.partial(operation, folder=folder, node=node)
        change(
            "recover",
            run,
            asked,
            "every member serves. Next: `health`, `backup`",
            partial=asked.dry_run,
            noted={"node": node},
        )


TASKS = (restore, recover)
