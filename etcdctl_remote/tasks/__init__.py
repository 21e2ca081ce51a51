"""The Invoke collection: arguments → operation → exit code; no logic.

Everything heavy is imported inside the tasks, so that `--help` and completion stay fast.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from invoke.collection import Collection
from invoke.context import Context
from invoke.exceptions import Exit

from ..errors import UsageError
from . import backups, certificates, lab, members, upkeep
from .flags import command, helps, inventory_path
from .recovery import recover, restore
from .releases import downgrade, upgrade, versions
from .rolling import may, restart
from .rotate import rotate_certs
from .running import Asked, change, changing, consent_on, look, screen, show_plan, ways_on

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from ..console.output import Output, Shown
    from ..operations.consent import Consent
    from ..operations.session import Session
    from ..plan.step import Plan


# -- start -------------------------------------------------------------------------------------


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
    from ..desired.inventory.reader import load
    from ..operations.deploy import init as operation

    if schema:
        screen("json").result("", operation.json_schema())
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
        ways = ways_on(out, listen)
        with session(inventory_path(inventory), "check", "command", partial=True, ways=ways) as opened:
            findings = operation(opened)
            failing = any(finding.result is Result.FAIL for finding in findings)
            if failing and opened.journal:
                opened.journal.exit = 1
    from ..console.reports import findings_table

    out.result(findings_table(findings), document(findings))
    if failing:
        raise Exit(code=1)


# -- change ------------------------------------------------------------------------------------


@command
def plan(context: Context, inventory: str = "", output: str = "text") -> None:
    """Show what a deploy would do, with file diffs; exit 5 if that is anything."""
    from ..operations.deploy.deploy import deploy as operation
    from ..session import session

    out = screen(output)
    with session(inventory_path(inventory), "plan", ways=ways_on(out)) as opened:
        todo = operation(opened, consent_on(out, yes=False, dry_run=True))
    show_plan(out, todo)
    if todo:
        raise Exit(code=5)


@changing
def deploy(context: Context, asked: Asked) -> None:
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

    asked = Asked(inventory, output, yes, dry_run)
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

    asked = Asked(inventory, output, yes, dry_run, confirm)
    change("stop", operation, asked, "every member is stopped. Next: `start`")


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

    def run(opened: Session, consent: Consent) -> Plan:
        return operation(opened, consent, confirm=confirm, delete_data=delete_data)

    noted = {"delete_data": delete_data, "confirm": bool(confirm)}
    asked = Asked(inventory, output, yes, dry_run)
    change("destroy", run, asked, "the cluster is gone from its hosts", noted=noted)


# -- look --------------------------------------------------------------------------------------


@command
def health(context: Context, inventory: str = "", output: str = "text") -> None:
    """Check each member by a linearizable read on its own node; exit 1 if any is unhealthy."""
    from ..console.reports import health_document, health_table
    from ..operations.status.health import health as operation

    found = look("health", operation, inventory, output)
    screen(output).result(health_table(found), health_document(found))
    if not found.healthy:
        raise Exit(code=1)


@command
def status(context: Context, inventory: str = "", output: str = "text") -> None:
    """One table of members, how many more may be lost, and what to do about what is seen."""
    from ..console.reports import status_document, status_table
    from ..operations.status.status import status as operation

    found = look("status", operation, inventory, output)
    screen(output).result(status_table(found), status_document(found))


@command
@helps(
    command="etcdctl's own arguments, quoted as one: 'member list -w table'",
    node="on this node (default: the first that can be reached)",
)
def etcdctl(context: Context, command: str = "", inventory: str = "", node: str = "") -> None:
    """Run etcdctl on a node: -c 'member list -w table'; its exit code is passed on."""
    import sys

    from ..console.passing import passing
    from ..operations.status.etcdctl import run_etcdctl as operation
    from ..operations.status.etcdctl import split, verb
    from ..session import session

    words = split(command)
    out, path = screen("text"), inventory_path(inventory)
    arguments = {"node": node, "command": verb(command)}
    typed = sys.stdin is None or sys.stdin.isatty()
    stdin = None if typed else open(0, "rb", buffering=0, closefd=False)  # noqa: SIM115
    with session(path, "etcdctl", "command", partial=True, ways=ways_on(out), arguments=arguments) as opened:
        code = operation(opened, words, node, stdin=stdin, out=passing(sys.stdout), err=passing(sys.stderr))
    if code:
        raise Exit(code=code)


@command
@helps(
    node="only this node",
    lines="how many of the last lines of each node",
    follow="go on with what comes, until Ctrl-C",
)
def logs(
    context: Context,
    inventory: str = "",
    output: str = "text",
    node: str = "",
    lines: int = 100,
    follow: bool = False,
) -> None:
    """Show the units' journals of all nodes, merged in time order."""
    from ..operations.status.logs import elsewhere, streams
    from ..session import session

    if follow and output == "json":
        raise UsageError("--follow has no end, so it is no JSON document", "leave out one of the two")
    out = screen(output)
    with session(inventory_path(inventory), "logs", partial=True, ways=ways_on(out)) as opened:
        from ..console import logs as view

        found = {
            name: (view.Entry(*fields) for fields in entries)
            for name, entries in streams(opened, node=node, lines=lines, follow=follow).items()
        }
        lost = {} if node else opened.unreachable
        for line in (*(problem.message for problem in lost.values()), *elsewhere(opened, found)):
            out.warn(line)
        if output == "json":
            out.result("", view.document(view.merge(found.values())))
        else:
            entries = view.follow(found, _broken(out)) if follow else view.merge(found.values())
            view.show(out, entries, tuple(found))
    if lost:
        raise Exit(code=3)


@command
@helps(
    run="the id of one run, as the list shows it: step by step",
    last="how many runs to list (default 20, with -o json all)",
)
def audit(context: Context, inventory: str = "", output: str = "text", run: str = "", last: int = 0) -> None:
    """List what was done to this cluster; --run ID shows one run step by step.

    The newest 20 runs, or as many as --last says; with -o json all, unless it says otherwise.
    """
    from ..plan.journal import beside

    if last and run:
        raise UsageError("--last lists runs, --run shows one", "give one of the two")
    out, path = screen(output), beside(inventory_path(inventory))
    try:
        shown, document = _read_back(path, run, last, out.warn, as_json=output == "json")
    except OSError as error:
        raise UsageError(
            f"{path} cannot be read: {error.strerror}", "make it yours, or move it away"
        ) from error
    out.result(shown, document)


def _read_back(
    path: Path, run: str, last: int, tell: Callable[[str], None], *, as_json: bool
) -> tuple[Shown | str, object]:
    """Read what `audit` shows, as a text and as a document."""
    from ..console import history
    from ..plan.entries import backwards
    from ..plan.journal import lines

    if run:
        chosen = history.one(lambda: lines(path), run)
        return history.run_table(chosen), history.run_document(chosen)
    if as_json and not last:
        return "", history.runs_document(history.runs(lines(path), tell, whole=False))
    found, older = history.newest(backwards(path), last or history.SHOWN, tell)
    return history.runs_table(found, older=older), history.runs_document(found)


def _broken(out: Output) -> Callable[[str, Exception], None]:
    """Tell of a journal that broke off, and go on with the others."""
    return lambda node, error: out.warn(f"{node}: {error}")


namespace = Collection("etcdctl_remote")
_TASKS = (
    init,
    check,
    plan,
    deploy,
    health,
    status,
    etcdctl,
    logs,
    start,
    stop,
    restart,
    may,
    versions,
    upgrade,
    downgrade,
    rotate_certs,
    restore,
    recover,
    destroy,
    audit,
)
for _task in (*_TASKS, *members.TASKS, *upkeep.TASKS):
    namespace.add_task(_task)
namespace.add_collection(upkeep.namespace)
namespace.add_collection(backups.namespace)
namespace.add_collection(certificates.namespace)
namespace.add_collection(lab.namespace)
