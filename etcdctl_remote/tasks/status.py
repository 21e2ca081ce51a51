"""The tasks that look at a cluster, and the one that runs etcdctl on it."""

from __future__ import annotations

from invoke.context import Context
from invoke.exceptions import Exit

from ..errors import UsageError
from .flags import command, helps, inventory_path
from .running import look, screen, user_interface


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


@command
@helps(
    command="etcdctl's own arguments, quoted as one: 'member list -w table'",
    node="on this node (default: the first that can be reached)",
)
def etcdctl(context: Context, command: str = "", inventory: str = "", node: str = "") -> None:
    """Run etcdctl on a node: -c 'member list -w table'; its exit code is passed on."""
    import sys

    from ..console.passthrough import passthrough
    from ..operations.status.etcdctl import run_etcdctl as operation
    from ..operations.status.etcdctl import split, verb
    from ..session import session

    words = split(command)
    out, path = screen("text"), inventory_path(inventory)
    arguments = {"node": node, "command": verb(command)}
    typed = sys.stdin is None or sys.stdin.isatty()
    stdin = None if typed else open(0, "rb", buffering=0, closefd=False)  # noqa: SIM115
    with session(
        path, "etcdctl", "command", partial=True, ui=user_interface(out), arguments=arguments
    ) as opened:
        code = operation(
            opened, words, node, stdin=stdin, out=passthrough(sys.stdout), err=passthrough(sys.stderr)
        )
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
    with session(inventory_path(inventory), "logs", partial=True, ui=user_interface(out)) as opened:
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
            entries = view.follow(found, out.warn) if follow else view.merge(found.values())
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
    from ..console import history
    from ..plan.entries import backwards
    from ..plan.journal import beside

    if last and run:
        raise UsageError("--last lists runs, --run shows one", "give one of the two")
    out, lines = screen(output), backwards(beside(inventory_path(inventory)))
    if run:
        chosen = history.one(lines, run)
        out.result(history.run_table(chosen), history.run_document(chosen))
        return
    found, older = history.newest(lines, last or (None if output == "json" else history.SHOWN), out.warn)
    out.result(history.runs_table(found, older=older), history.runs_document(found))


TASKS = (health, status, may, etcdctl, logs, audit)
