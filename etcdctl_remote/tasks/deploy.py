"""The tasks that set a cluster up, start and stop it, and take it away."""

from __future__ import annotations

import functools

from invoke.context import Context
from invoke.exceptions import Exit

from .flags import command, helps, inventory_path
from .running import ChangeFlags, change, changing, consent_on, screen, show_plan, user_interface


@command
@helps(
    cluster="the cluster's name",
    node="NAME=ADDRESS; repeatable, once for each node",
    version="the etcd release, for example 3.6.14 (default: the newest that is known)",
    user="the login user (default: what OpenSSH's configuration says)",
    inventory="the file to write (default inventory.yaml); never over one",
    schema="write the inventory's JSON Schema to standard output instead",
)
def init(
    context: Context,
    cluster: str = "",
    node: list[str] = [],  # noqa: B006 (Invoke reads the default as "repeatable")
    version: str = "",
    user: str = "",
    inventory: str = "",
    output: str = "text",
    schema: bool = False,
) -> None:
    """Write an inventory: --cluster NAME --node n1=10.0.0.11 (repeatable); never over a file.

    With --schema, write a JSON Schema for editors to standard output instead.
    """
    from ..desired.inventory.init import json_schema
    from ..desired.inventory.reader import load
    from ..operations.deploy import init as operation

    if schema:
        screen("json").result("", json_schema())
        return
    path = operation.init(inventory, cluster=cluster, nodes=node, version=version, user=user)
    out = screen(output)
    for line in load(path).warnings:
        out.warn(line)
    out.result(f"{path} written. Next: `check`, then `deploy`.", {"inventory": str(path)})


@command
def check(context: Context, inventory: str = "", output: str = "text") -> None:
    """Preflight: everything that can spoil a deploy, as a table with values and fixes."""
    from ..console.progress import progress
    from ..observed.findings import Result, document
    from ..operations.deploy.check import check as operation
    from ..session import session

    out = screen(output)
    with progress(out) as listen:
        ui = user_interface(out, listen)
        with session(inventory_path(inventory), "check", "command", partial=True, ui=ui) as opened:
            findings = operation(opened)
            failing = any(finding.result is Result.FAIL for finding in findings)
            if failing and opened.journal:
                opened.journal.exit = 1
    from ..console.reports import findings_table

    out.result(findings_table(findings), document(findings))
    if failing:
        raise Exit(code=1)


@command
def plan(context: Context, inventory: str = "", output: str = "text") -> None:
    """Show what a deploy would do, with file diffs; exit 5 if that is anything."""
    from ..operations.deploy.deploy import deploy as operation
    from ..session import session

    out = screen(output)
    with session(inventory_path(inventory), "plan", ui=user_interface(out)) as opened:
        todo = operation(opened, consent_on(out, yes=False, dry_run=True))
    show_plan(out, todo)
    if todo:
        raise Exit(code=5)


@changing
def deploy(context: Context, asked: ChangeFlags) -> None:
    """Bring every host to what the inventory says: first start together, later changes rolling.

    Where a restart interrupts service (one or two members), it needs --confirm CLUSTER, given or typed.
    """
    from ..operations.deploy.deploy import deploy as operation

    done = "every member serves. Next: `health`, `status`; keep a copy of the certs folder in a safe place"
    change("deploy", operation, asked, done)


@command
def start(
    context: Context, inventory: str = "", output: str = "text", yes: bool = False, dry_run: bool = False
) -> None:
    """Start all members that have their data."""
    from ..operations.deploy.start_stop import start as operation

    asked = ChangeFlags(inventory, output, yes, dry_run)
    change("start", operation, asked, "every started member serves", partial=True)


@command
def stop(
    context: Context,
    inventory: str = "",
    output: str = "text",
    confirm: str = "",
    yes: bool = False,
    dry_run: bool = False,
) -> None:
    """Stop all members; everything that needs etcd stops working until `start`.

    Needs --confirm CLUSTER, given or typed; --yes alone is never enough.
    """
    from ..operations.deploy.start_stop import stop as operation

    asked = ChangeFlags(inventory, output, yes, dry_run, confirm)
    change("stop", operation, asked, "every member is stopped. Next: `start`")


@changing
@helps(
    node="only this node; repeatable", again="has no effect: every run restarts all members that are named"
)
def restart(
    context: Context,
    asked: ChangeFlags,
    node: list[str] = [],  # noqa: B006 (Invoke reads the default as "repeatable")
    again: bool = False,
) -> None:
    """Restart members one by one, the leader last after handing over; --node NAME (repeatable) only these.

    After an interrupted run, the next one restarts every member again.
    """
    from ..desired.inventory.reader import load
    from ..operations.certificates.rotate import refuse_unknown
    from ..operations.deploy.restart import restart as operation

    refuse_unknown(node, load(inventory_path(asked.inventory)))
    run = functools.partial(operation, nodes=node)
    done = "every member that was to restart has, and serves"
    change("restart", run, asked, done, partial=True, noted={"node": node, "again": again})


@command
@helps(delete_data="delete the data directories instead of moving them aside")
def destroy(
    context: Context,
    inventory: str = "",
    output: str = "text",
    confirm: str = "",
    delete_data: bool = False,
    yes: bool = False,
    dry_run: bool = False,
) -> None:
    """Stop the cluster and remove what deploy installed; data is moved aside with a date.

    Needs --confirm CLUSTER, given or typed; --yes alone is never enough.
    --delete-data deletes the data directories instead of moving them aside.
    """
    from ..operations.deploy.destroy import destroy as operation

    run = functools.partial(operation, confirm=confirm, delete_data=delete_data)
    noted = {"delete_data": delete_data, "confirm": bool(confirm)}
    asked = ChangeFlags(inventory, output, yes, dry_run)
    change("destroy", run, asked, "the cluster is gone from its hosts", noted=noted)


TASKS = (init, check, plan, deploy, start, stop, restart, destroy)
