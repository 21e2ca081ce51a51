"""The tasks that look at a cluster, and the one that runs etcdctl on it."""

import sys
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING

from invoke.context import Context
from invoke.exceptions import Exit

from ..desired.inventory.durations import parse_duration
from ..engine.session.task_policy import StoreUse, read_policy
from ..errors import Problem, UsageError
from .runner.deferred import Deferred
from .runner.flags import choose_inventory, command, helps
from .runner.last_lines import leave_out
from .runner.printed_commands import commands, remember_inventory
from .runner.running import look, screen, user_interface

if TYPE_CHECKING:
    from ..console.terminal.output import Output
    from ..desired.inventory.model import NodeSpec
    from ..engine.session.session import Session
    from ..features.backups.fetch import FetchedBackup
    from ..features.status.report import Status
    from ..features.status.views.logs import LogLine
    from ..observed.data.wal_size import WalSize
    from ..observed.health import HealthReport

MAX_DEPTH = 20  # the most levels of prefixes that `usage` shows


@command
def health(context: Context, inventory: str = "", output: str = "text") -> None:
    """Check whether every member is healthy.

    Tests a read and a write on each node; both need a quorum. Changes
    no key. Exits 1 if any member is unhealthy, and 3 if no host is reachable.

    Example: `etcdctl-remote health`
    """

    @Deferred  # imports the operation while the SSH logins wait for the network
    def operation() -> Callable[[Session], HealthReport]:
        from ..features.status.health import health

        return health

    report = look("health", operation, inventory, output, StoreUse.UNCHECKED)
    from ..features.status.views.health import health_document, health_table

    screen(output).result(health_table(report), health_document(report))
    if not report.healthy:
        raise Exit(code=1)


@command
@helps(watch="keep showing load, latency and events until you press q; in a pipe, print each change")
def status(context: Context, inventory: str = "", output: str = "text", watch: bool = False) -> None:
    """Show the state of the cluster, and what to fix.

    Shows a table of the members, how many more may fail, and advice for each
    problem. Changes nothing. Exits 0 even if the cluster is unhealthy: for
    monitoring, use `health`.

    Example: `etcdctl-remote status`
    """

    @Deferred
    def operation() -> Callable[[Session], Status]:
        from ..features.status.status import status

        return status

    if watch:
        return _watch(inventory, output)
    report = look("status", operation, inventory, output)
    leave_out({line.code for line in report.advice})  # or the closing reminders would repeat this advice
    from ..features.status.views.reports import status_document, status_table

    out = screen(output)
    return out.result(
        status_table(report, terminal=bool(out.width), commands=out.commands), status_document(report)
    )


def _watch(inventory: str, output: str) -> None:
    from ..features.status.views.watch import show
    from ..features.status.watch.watch import Passwords, watch_members
    from .runner.open_session import open_session

    if output == "json":
        raise UsageError("--watch cannot be used with --output json", "leave out one of the two")
    out = screen(output)
    ui = user_interface(out)
    passwords = Passwords(ui.password)  # remembers them: the live view cannot ask when it reconnects
    ui = replace(ui, password=passwords.ask if ui.password else None)
    with (
        open_session(choose_inventory(inventory), read_policy("status"), ui=ui) as session,
        watch_members(session, passwords.repeat) as watch,
    ):
        show(out, watch)


@command
@helps(
    act="the action: stop, restart, remove, promote, defragment or move-leader; "
    "you can also write it right after the task, without the flag (default: restart)",
    node="a node name or a member's hex id (required); repeat the flag to ask about several at the same time",
)
def may(
    context: Context,
    inventory: str = "",
    output: str = "text",
    act: str = "restart",
    node: list[str] = [],  # noqa: B006 (Invoke reads the default as "repeatable")
) -> None:
    """Ask whether an action on a member is safe now.

    Runs the safety check that other tasks run before they disturb a member,
    and shows which members count for the quorum. For a stop or a restart, it
    also tries the unit's next start. Changes nothing. Exits 0 if the action is
    safe, and 4 if it is refused or puts the quorum at risk.

    Example: `etcdctl-remote may --act restart --node n2`
    """
    from ..features.status.may import may as operation
    from ..features.status.may import refuse_bad_arguments
    from ..features.status.views.may import verdict_document, verdict_table
    from .runner.open_session import open_session

    refuse_bad_arguments(choose_inventory(inventory), act, node)
    policy = read_policy("may", "command")  # for the trial start
    with open_session(choose_inventory(inventory), policy, ui=user_interface(screen(output))) as session:
        answer = operation(session, act, node)
    screen(output).result(verdict_table(answer), verdict_document(answer))
    if answer.word != "yes":  # refused, or allowed only at a risk to the quorum
        raise Exit(code=4)


@command
@helps(
    command="the arguments for etcdctl, in one pair of quotes (required)",
    node="run it on this node (default: the first whose member runs)",
)
def etcdctl(context: Context, command: str = "", inventory: str = "", node: str = "") -> None:
    """Run an etcdctl command on a node.

    Sets the endpoint and certificates for you, and exits with etcdctl's exit
    code. There is no question and no safety check: `del` deletes at once.
    Commands that change members or the leader, and `defrag`, are refused; the
    error names the task to use. Files that etcdctl writes stay on the node.

    Example: `etcdctl-remote etcdctl -c 'member list -w table'`
    """
    from ..features.status.etcdctl import run_etcdctl as operation
    from ..features.status.etcdctl import split, typed_flags, verb
    from ..features.status.views.passthrough import passthrough
    from .runner.open_session import open_session

    words = split(command)
    out = screen("text")
    path = choose_inventory(inventory)
    arguments = {"node": node, "command": verb(command)}  # for the journal; later words may hold a password
    has_no_input = sys.stdin is None or sys.stdin.isatty()
    stdin = None if has_no_input else open(0, "rb", buffering=0, closefd=False)  # noqa: SIM115
    policy = read_policy("etcdctl", "command", StoreUse.UNCHECKED)
    only_node = "" if "--endpoints" in typed_flags(words) else node  # other endpoints are checked first
    with open_session(
        path, policy, ui=user_interface(out), arguments=arguments, only_node=only_node
    ) as session:
        code = operation(
            session, words, node, stdin=stdin, out=passthrough(sys.stdout), err=passthrough(sys.stderr)
        )
    if code:
        raise Exit(code=code)


@command
@helps(
    node="show only this node (default: all nodes)",
    lines="how many of the last lines to show from each node (default: 10 on a terminal; "
    "100 in a pipe, as JSON, or with --level or --raw; 20000 with --since)",
    level="show only this level and above: debug, info, warn or error",
    since="show only this last span, such as 30m or 2d",
    raw="on a terminal, show the lines as etcd wrote them",
    follow="keep showing new lines until you press Ctrl-C",
)
def logs(
    context: Context,
    inventory: str = "",
    output: str = "text",
    node: str = "",
    lines: int = 0,
    follow: bool = False,
    level: str = "",
    since: str = "",
    raw: bool = False,
) -> None:
    """Show etcd's logs from all nodes.

    Reads the systemd journal of each node and merges the lines by time. Exits
    3 if a host is unreachable; the other hosts are still shown.

    Example: `etcdctl-remote logs --level warn --since 1h`
    """
    from ..features.status.logs import SEARCHED_LINES, LogFilter, log_file_notes, streams
    from ..observed.member.log_entry import LEVELS
    from .runner.open_session import open_session

    if follow and output == "json":
        raise UsageError("--follow cannot be used with --output json", "leave out one of the two")
    if level not in ("", *LEVELS):
        raise UsageError(f"--level {level}: unknown level", f"choose from {', '.join(LEVELS)}")
    seconds = int(parse_duration(since, "--since").total_seconds()) if since else 0
    out = screen(output)
    reformats = output == "text" and bool(out.width) and not raw  # only a terminal has a width
    shows_last_ten = reformats and not (lines or since or level)
    if shows_last_ten:
        lines = 10
    elif not lines:
        lines = SEARCHED_LINES if since else 100
    log_filter = LogFilter(lines, follow, level, seconds)
    policy = read_policy("logs", store=StoreUse.UNCHECKED)
    with open_session(choose_inventory(inventory), policy, ui=user_interface(out), only_node=node) as session:
        from ..features.status.views import logs as view

        journals = {
            name: (view.LogLine(*fields) for fields in entries)
            for name, entries in streams(session, log_filter, node).items()
        }
        unreachable = {} if node else session.unreachable
        warnings = [problem.message for problem in unreachable.values()]
        warnings += log_file_notes(session, journals)
        for line in warnings:
            out.warn(line)
        if output == "json":
            out.result("", view.document(view.merge(journals.values())))
        else:
            _show_journals(out, journals, follow=follow, readable=reformats)
    if shows_last_ten and not follow:
        out.note("These are the last 10 lines of each node.", "dim")
        out.note("For more, add --lines 100, --since 1h or --level warn.", "dim")
    if unreachable:
        raise Exit(code=3)


def _show_journals(
    out: Output, journals: Mapping[str, Iterable[LogLine]], *, follow: bool, readable: bool
) -> None:
    from ..features.status.views import logs as view

    log = view.ReadableLog(out, tuple(journals))  # folds repeats; `write_counts` says how many there were
    entries = (
        view.follow(journals, out.warn, tick=log.write_counts) if follow else view.merge(journals.values())
    )
    if readable:
        log.show(entries)
    else:
        view.show(out, entries, tuple(journals))


@command
@helps(
    run="show the steps of the run with this id (the list shows the ids)",
    last="how many runs to list (default: 20; with -o json, all)",
)
def audit(context: Context, inventory: str = "", output: str = "text", run: str = "", last: int = 0) -> None:
    """List past runs on this cluster.

    Reads the journal file beside the inventory, and contacts no host.

    Example: `etcdctl-remote audit --last 5`
    """
    from ..features.status.views import audit as history
    from ..plan.journal_entries import journal_path, read_backwards

    if last and run:
        raise UsageError("--last cannot be used with --run", "use --last to list runs, or --run to show one")
    out = screen(output)
    lines = read_backwards(journal_path(choose_inventory(inventory)))  # of the journal file, newest first
    if run:
        chosen = history.find_run(lines, run)
        out.result(history.run_table(chosen), history.run_document(chosen))
        return
    default_limit = None if output == "json" else history.DEFAULT_RUN_COUNT
    runs, older = history.newest_runs(lines, last or default_limit, out.warn)
    out.result(history.runs_table(runs, older=older), history.runs_document(runs))


@command
@helps(file="an inventory; write the files after the task (default: all in this folder)")
def overview(context: Context, file: list[str] = [], output: str = "text") -> None:  # noqa: B006 (repeatable)
    """Show many clusters, one row each.

    Asks all at once, and prints each row when its cluster has answered. It
    changes nothing and asks for no password. Exits 0 if all are healthy, and
    otherwise with the highest code: 1 unhealthy, 2 bad inventory, 3 unreachable.

    Example: `etcdctl-remote overview prod.yaml test.yaml`
    """
    from ..features.status.overview import Summary, inventories, summary
    from ..features.status.views.overview import OverviewRow, document
    from ..remote.fleet import HOSTS, Fleet
    from .runner.open_session import open_session

    paths = list(dict.fromkeys(map(Path, file))) or list(inventories(Path()))
    if not paths:
        raise UsageError("there is no inventory in this folder", "name the files, or go to their folder")
    documents: dict[Path, object] = {}  # each cluster's part of the JSON output

    def show_cluster(path: Path) -> Summary:
        try:
            with open_session(choose_inventory(str(path)), read_policy("overview")) as session:
                result = summary(session, path)
        except Problem as problem:
            result = Summary(path, problem=problem)
        with remember_inventory(str(path)), suppress(SystemExit):  # exit: the output pipe was closed
            documents[path] = commands().all_with_inventory(document(result))  # its advice gets `-i PATH`
            screen(output).show(OverviewRow(paths, result))
        return result

    screen(output).show(OverviewRow(paths))  # the headings
    # `spread` runs a function in threads and handles Ctrl-C, so an empty fleet serves as a pool. `HOSTS` is its size.
    answers = Fleet({}).spread({str(path): path for path in paths}, show_cluster, HOSTS).values()
    for answer in answers:
        if isinstance(answer, Exception):  # a bug: `show_cluster` catches every expected problem
            raise answer
    summaries = [answer for answer in answers if isinstance(answer, Summary)]
    screen(output).result("", {"clusters": [documents[path] for path in paths]})
    if worst := max(answer.exit_code for answer in summaries):
        raise Exit(code=worst)


@command
@helps(
    from_="read this backup: latest, a name, a file, a URL or NODE:NAME (default: a fresh snapshot)",
    node="take the snapshot from this node (default: a follower)",
    prefix="show only the keys with this prefix",
    depth="how many levels of prefixes to show (default: 2)",
)
def usage(
    context: Context,
    inventory: str = "",
    output: str = "text",
    from_: str = "",
    node: str = "",
    prefix: str = "",
    depth: int = 2,
) -> None:
    """Show what fills the database.

    Splits its size into live keys, history and free pages, then by prefix.
    It reads a snapshot on this computer, so the cluster gets no range
    requests. Shows no values, and changes nothing.

    Example: `etcdctl-remote usage --prefix /registry/ --depth 1`
    """
    from ..desired.inventory.reader import load
    from ..engine.session.cache import work_folder
    from ..features.status.usage import usage as operation
    from ..features.status.views.usage import UsageView, document
    from ..observed.diagnosis.remedies import OURS, wording_of
    from ..values.untrusted import typed_key

    if from_ and node:
        raise UsageError("--node cannot be used with --from", "leave out one of the two")
    out = screen(output)
    with work_folder() as folder:
        if from_:
            backup = _fetch_backup(inventory, out, from_, folder)
            title = backup.name
            path = backup.path
            wal = None
            retention = ""
        else:
            source, path, wal = _take_snapshot(choose_inventory(inventory), out, node, folder)
            title = f"the database of {source.name}"
            retention = source.settings.get("auto-compaction-retention", "")
        report = replace(operation(path, typed_key(prefix), min(depth, MAX_DEPTH)), wal=wal)
    # The advice differs for a cluster that another tool manages. A backup may have no inventory, and gets the default.
    wording = OURS if from_ else wording_of(load(choose_inventory(inventory)))
    view = UsageView(title, report, live=not from_, wording=wording, retention=retention)
    out.result(view, {"source": title, **document(report)})


def _fetch_backup(inventory: str, out: Output, source: str, folder: Path) -> FetchedBackup:
    """Fetch a backup of any cluster. A plain file needs no inventory. Only a copy on a host needs a connection."""
    from ..console.run.progress import progress
    from ..console.run.transfer_progress import transfer_progress
    from ..features.backups.fetch import fetch_plain_file, is_plain_file
    from ..features.backups.fetch_from_host import HostCopy, local_snapshot
    from ..features.backups.latest_doubts import BackupUse
    from .recovery import choose_backup
    from .runner.open_session import open_session

    if is_plain_file(source):
        with transfer_progress(out, "fetch the backup") as count_bytes:
            return fetch_plain_file(source, folder, count_bytes)
    chosen = choose_backup(inventory, out, source, folder, BackupUse(only_reads=True), foreign=True)
    if not isinstance(chosen, HostCopy):  # it is fetched already
        return chosen
    path = choose_inventory(inventory)
    with (
        progress(out) as listen,
        open_session(path, read_policy("usage", "command"), ui=user_interface(out, listen)) as session,
    ):
        return local_snapshot(session, chosen)


def _take_snapshot(
    inventory: Path, out: Output, node: str, folder: Path
) -> tuple[NodeSpec, Path, WalSize | None]:
    """Save a fresh snapshot. Return its node, its file, and the size of its member's write-ahead log."""
    from ..console.run.progress import progress
    from ..features.backups.save import save_fresh_snapshot
    from ..features.members.arguments import refuse_unknown_names
    from ..observed.data.wal_size import measure
    from .runner.open_session import open_session

    refuse_unknown_names(inventory, node)
    with (
        progress(out) as listen,
        open_session(inventory, read_policy("usage", "command"), ui=user_interface(out, listen)) as session,
    ):
        session.require_a_host()
        source_node, path = save_fresh_snapshot(session, folder, node)
        try:
            wal = measure(session.observer.placement(source_node).wal, session.fleet.hosts[source_node])
        except Problem as problem:
            session.ui.tell(f"warning: the size of the write-ahead log is unknown: {problem.message}")
            wal = None
    return session.cluster.node(source_node), path, wal
