"""The tasks that restart members, and ask whether something may be done to one; like `tasks`: no logic."""

from __future__ import annotations

from typing import TYPE_CHECKING

from invoke.context import Context
from invoke.exceptions import Exit

from .flags import command, helps, inventory_path
from .running import Asked, change, changing, look, screen

if TYPE_CHECKING:
    from ..operations.consent import Consent
    from ..operations.session import Session
    from ..plan.step import Plan


@changing
@helps(
    node="only this node; repeatable", again="has no effect: every run restarts all members that are named"
)
def restart(
    context: Context,
    asked: Asked,
    node: list[str] = [],  # noqa: B006 (Invoke reads the default as "repeatable")
    again: bool = False,
) -> None:
    """Restart members one by one, the leader last after handing over; --node NAME (repeatable) only these.

    After an interrupted run, the next one restarts every member again.
    """
    from ..desired.inventory.reader import load
    from ..operations.certificates.rotate import refuse_unknown

    refuse_unknown(node, load(inventory_path(asked.inventory)))

    def run(opened: Session, consent: Consent) -> Plan:
        from ..operations.deploy.restart import restart as operation

        return operation(opened, consent, node)

    done = "every member that was to restart has, and serves"
    change("restart", run, asked, done, partial=True, noted={"node": node, "again": again})


@command
@helps(
    act="stop, restart, remove, promote, defragment or move-leader",
    node="to which member: a node, or a member's hex id; repeatable, then all at one time",
)
def may(
    context: Context,
    inventory: str = "",
    output: str = "text",
    act: str = "restart",
    node: list[str] = [],  # noqa: B006 (Invoke reads the default as "repeatable")
) -> None:
    """Ask the gate: --act stop|restart|remove|promote|defragment|move-leader --node NAME; exit 4 if it says no.

    Exit 4 also where it takes --confirm CLUSTER. Several nodes are meant at one time.
    """
    from ..console.verdicts import verdict_document, verdict_table
    from ..operations.status.gate import may as operation
    from ..operations.status.gate import refuse_bad

    refuse_bad(inventory_path(inventory), act, node)
    found = look("may", lambda opened: operation(opened, act, node), inventory, output)
    screen(output).result(verdict_table(found), verdict_document(found))
    if not found.free:
        raise Exit(code=4)
