"""The tasks that change what members run, and tell of it."""

from __future__ import annotations

import functools
from typing import TYPE_CHECKING

from invoke.context import Context

from ..errors import UsageError
from .flags import command, helps, inventory_path
from .running import ChangeFlags, change, changing, look, screen

if TYPE_CHECKING:
    from ..operations.consent import Consent
    from ..operations.session import Session
    from ..plan.step import Plan


@command
def versions(context: Context, inventory: str = "", output: str = "text") -> None:
    """Show what runs, what is wanted, what is newest, the advisories that concern it, and the way out."""
    from ..console.versions import versions_document, versions_table
    from ..operations.status.versions import looked_up

    found = look("versions", looked_up, inventory, output)
    screen(output).result(versions_table(found), versions_document(found))


@changing
@helps(to="the release to run, X.Y.Z", pause="stop after each member; the same command goes on")
def upgrade(context: Context, asked: ChangeFlags, to: str = "", pause: bool = False) -> None:
    """Bring the cluster to a newer release, --to X.Y.Z, over all between, member by member; --pause after each."""
    from ..desired.etcd.upgrade_path import asked_for
    from ..desired.inventory.reader import load
    from ..operations.releases.upgrade import Request
    from ..operations.releases.upgrade import upgrade as operation

    if not to:
        raise UsageError("to which release?", "give --to X.Y.Z; `versions` lists the newest of each line")
    target = asked_for(to)
    load(inventory_path(asked.inventory))
    run = functools.partial(operation, request=Request(target, pause))
    change("upgrade", run, asked, "done", noted={"to": to, "pause": pause})


@changing
@helps(to="the line to go back to, X.Y, or an older patch of the one that runs, X.Y.Z")
def downgrade(context: Context, asked: ChangeFlags, to: str = "") -> None:
    """Take the cluster back one line while it serves, --to X.Y, or to an older patch of its line, --to X.Y.Z."""
    from ..desired.etcd.upgrade_path import asked_for, line_of

    if not to:
        raise UsageError("to which line?", "give --to X.Y, or --to X.Y.Z for an older patch")
    patch = to.count(".") == 2
    target = asked_for(to) if patch else line_of(to)

    def run(opened: Session, consent: Consent) -> Plan:
        from ..operations.releases.downgrade import downgrade as operation
        from ..operations.releases.upgrade import Request, upgrade

        if patch:
            return upgrade(opened, consent, Request(target, older_patch=True))
        return operation(opened, consent, target)

    change("downgrade", run, asked, "done", noted={"to": to})


TASKS = (versions, upgrade, downgrade)
