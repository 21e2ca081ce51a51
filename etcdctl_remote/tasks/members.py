"""The tasks about members."""

from __future__ import annotations

import functools
from typing import TYPE_CHECKING

from invoke.context import Context
from invoke.exceptions import Exit

from .flags import command, helps, inventory_path
from .running import ChangeFlags, change, changing, look, screen

if TYPE_CHECKING:
    from ..operations.consent import Consent
    from ..operations.session import Session
    from ..plan.step import Plan


@command
def members(context: Context, inventory: str = "", output: str = "text") -> None:
    """Every listed member and every node that is none, with what to do; exit 1 if no member tells."""
    from ..console.members import members_document, members_table
    from ..operations.status.members import members as operation

    found = look("members", operation, inventory, output)
    screen(output).result(members_table(found), members_document(found))
    if not found.told:
        raise Exit(code=1)


@changing
@helps(to="the node that is to lead (default: the follower that has applied the most)")
def move_leader(context: Context, asked: ChangeFlags, to: str = "") -> None:
    """Hand leadership to --to NODE, or to the follower that has applied the most."""
    from ..operations.members import arguments as mistakes
    from ..operations.members.move_leader import move_leader as operation

    mistakes.known(inventory_path(asked.inventory), to)
    run = functools.partial(operation, to=to)
    change("move-leader", run, asked, f"{to or 'another member'} leads", partial=True, noted={"to": to})


@changing
@helps(name="only this node; repeatable (default: all of the inventory that are no members)")
def add_node(
    context: Context,
    asked: ChangeFlags,
    name: list[str] = [],  # noqa: B006 (Invoke reads the default as "repeatable")
) -> None:
    """Add nodes of the inventory that are no members: as learners, promoted once they have caught up."""
    from ..operations.members import arguments as mistakes
    from ..operations.members.add import add_node as operation

    mistakes.known(inventory_path(asked.inventory), *name)
    run = functools.partial(operation, named=tuple(dict.fromkeys(name)))
    done = "they vote and serve: seen by a majority. Next: `members`"
    change("add-node", run, asked, done, partial=True, noted={"name": name})


@changing
@helps(name="only this node (default: whoever is a learner)")
def promote(context: Context, asked: ChangeFlags, name: str = "") -> None:
    """Make a learner a voter; etcd itself refuses one that has not caught up, and nothing overrides it."""
    from ..operations.members import arguments as mistakes
    from ..operations.members.promote import promote as operation

    mistakes.known(inventory_path(asked.inventory), name)
    run = functools.partial(operation, name=name)
    change("promote", run, asked, "it votes", partial=True, noted={"name": name})


@changing
@helps(name="the node; a member of no node by its name or its id in hex")
def remove_node(context: Context, asked: ChangeFlags, name: str = "") -> None:
    """Remove --name NODE (or a member of no node, by name or id): off the list, off its host, out of the inventory.

    Data is moved aside. What leaves just a quorum needs --confirm CLUSTER, given or typed.
    """
    from ..operations.members import arguments as mistakes
    from ..operations.members.remove import remove_node as operation

    mistakes.remove_node(inventory_path(asked.inventory), name)
    run = functools.partial(operation, name=name)
    noted = {"name": name}
    done = "it is no member any more: seen by a majority"
    change("remove-node", run, asked, done, partial=True, noted=noted)


@changing
@helps(
    name="the node whose member goes",
    with_="the node of the inventory that takes its place (default: the same)",
)
def replace_node(context: Context, asked: ChangeFlags, name: str = "", with_: str = "") -> None:
    """Replace --name NODE: a dead disk by the same host, a dead host by --with NEW of the inventory."""
    from ..operations.members import arguments as mistakes
    from ..operations.members.replace import replace_node as operation

    mistakes.replace_node(inventory_path(asked.inventory), name, with_)
    run = functools.partial(operation, old=name, new=with_ or name)
    noted = {"name": name, "with": with_}
    done = "the new member votes and serves: seen by a majority"
    change("replace-node", run, asked, done, partial=True, noted=noted)


@changing
@helps(
    name="the node (default: all that are elsewhere)",
    address="its new address (default: what the inventory has)",
)
def readdress(context: Context, asked: ChangeFlags, name: str = "", address: str = "") -> None:
    """Take all members, or --name NODE, to where the inventory has them; or that one to --address IP of its host.

    One at a time. Where the old addresses are gone, and nobody finds anybody, all together, and all data is kept.
    """
    from ..backups.spool import spool
    from ..operations.members import arguments as mistakes
    from ..operations.recovery.rebuild import hint_on_lost_host
    from ..operations.session import spool_dir

    mistakes.readdress(inventory_path(asked.inventory), name, address)

    def run(opened: Session, consent: Consent) -> Plan:
        from ..operations.members.readdress import readdress as one
        from ..operations.members.relocate import relocate

        if address and opened.cluster.node(name).advertised != address:
            return one(opened, consent, name, address)
        with spool(spool_dir()) as folder:
            return relocate(opened, consent, folder, name)

    noted = {"name": name, "address": address}
    done = "who moved serves there, and all others have their links to it. Next: give applications those endpoints"
    with hint_on_lost_host("readdress"):
        change("readdress", run, asked, done, noted=noted)


TASKS = (members, move_leader, add_node, promote, remove_node, replace_node, readdress)
